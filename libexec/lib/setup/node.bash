# setup/node.bash: makes a host that is in no cluster a lone node, for `caxton setup`; sourced after dialogue.bash, node/person.bash and
# node/stop.bash. Only a running node can try the answers. So it is made before the first question, and taken back unless the last
# answer is good.
# shellcheck shell=bash
# shellcheck source=../core/variables.bash
source "${BASH_SOURCE[0]%/*}/../core/variables.bash"

declare service_config daemon_defaults person own_folder wanted_ports
default_data_dir=/var/lib/caxton
is_node_on_trial=false
was_in_group=true

has_no_settings() {
    [[ ! -e $default_data_dir-settings/current ]]
}

# needs_node: true on a host without a configuration, and where a setup was killed before it had started the last daemon.
needs_node() {
    [[ ${CX_CONFIG:-$service_config} == "$service_config" ]] && ! is_only_for_sites && ! is_only_for_ports || return 1
    [[ -e $service_config ]] || return 0
    ((EUID == 0)) && has_closed_ports && has_no_settings && ! ca_answers "$(cx-config get ca_url --raw)"
}

# refuse_earlier_cluster: only the person knows whether that cluster is to come back.
refuse_earlier_cluster() {
    local path
    for path in "${service_config%/*}"/{purged,certs/node.crt,ca/ca.key} "$service_config.recovering" "$default_data_dir"/{registry,queues}.db; do
        [[ ! -e $path ]] || give_up exists "this host was in a cluster before: it has $path" \
            "sudo caxton bootstrap brings that node back, or says what does. To begin anew: sudo caxton reset"
    done
    [[ ! -d $own_folder || -z $(ls -A "$own_folder") ]] ||
        give_up exists "$own_folder has the files of another cluster" "move it away; or run sudo caxton bootstrap, which renames it"
}

# list_node_files: prints what is in the places where a node keeps its files, each with a NUL. A host that is no node may have
# keys of its own backups there.
list_node_files() {
    local etc=${service_config%/*}
    {
        find -H "$etc"/{certs,ca,backup} "$default_data_dir"{,-settings} /run/caxton -mindepth 1 -maxdepth 1 -print0
        find "$service_config"{,.ports,.unfinished} "$default_data_dir-services" -maxdepth 0 -print0
    } 2>/dev/null | LC_ALL=C sort -z || true
}

begin_trial() {
    list_node_files >"$scratch/files-before"
    [[ ! -e $daemon_defaults ]] || cp -p "$daemon_defaults" "$scratch/daemon-defaults"
    [[ " $(id -nG "$person") " == *" caxton "* ]] || was_in_group=false
    is_node_on_trial=true
}

# make_node: a terminal sees the steps of bootstrap. Its exit status 1 would mean here that the settings are made.
make_node() {
    # shellcheck disable=SC2034 # find_person sets them
    local home name status=0 words=(--lone "${dry[@]}")
    export CX_CONFIG=$service_config
    if [[ ! -e $service_config ]]; then
        find_person
        refuse_earlier_cluster
        is_dry_run || begin_trial
    fi
    changed=true
    ! ${option[quiet]} || words+=(--quiet)
    if is_on_terminal && ! is_dry_run; then bootstrap "${words[@]}"; else bootstrap "${words[@]}" --json >/dev/null; fi </dev/null || status=$?
    ((status != 1)) || give_up unavailable "cx did not start on this host" "fix the reason above, and run the same command again"
    ((status == 0)) || exit "$status"
}

# plan_node: the dry run on a host without a node. The tools that try an answer need one, so this checks only the forms.
plan_node() {
    local pair question value
    for pair in notify_file/receiver heartbeat_file/heartbeat storage/destination credentials_file/ passphrase_file/; do
        question=${pair%/*} value=${option[${pair%/*}]}
        [[ -n $value ]] || continue
        [[ $question != *_file ]] || value=$(read_clean "$value")
        [[ $value != @(\~|.|..)/* ]] || value=$(full_path "$value")
        [[ $pair == */ ]] || parse_answer "${pair#*/}" <<<"$value" >/dev/null
    done
    if is_for_people; then
        echo "A dry run: nothing was sent or changed. Setup would make this host a lone node."
    else
        echo '{"status": "unknown", "checks": [], "problems": [], "to_copy": []}' | mark_result
    fi
}

keep_node() {
    $is_node_on_trial || return 0
    is_node_on_trial=false
    [[ $wanted_ports == open ]] || tell_closed_ports
}

# take_node_back: runs when setup ends early. A node stays if somebody has meanwhile given it settings, or invited a host. The
# logs stay, too, and so does a new ssh key, which the storage may know already.
take_node_back() (
    set -e
    $is_node_on_trial && has_no_settings && [[ $(ports_state) != open* ]] || exit 0
    trap '' INT TERM HUP
    option[log_dir]="" option[cluster]=caxton
    lock_host 300 # a signal may have left bootstrap running
    stop_daemons "$default_data_dir"
    list_node_files | LC_ALL=C comm -z -13 "$scratch/files-before" - | xargs -0 rm -rf --one-file-system --
    if [[ -e $scratch/daemon-defaults ]]; then cp -p "$scratch/daemon-defaults" "$daemon_defaults"; else rm -f "$daemon_defaults"; fi
    [[ ! -d $own_folder ]] || as_owner "${own_folder%/.config/caxton}" rm -rf "$own_folder" </dev/null
    $was_in_group || gpasswd --delete "$person" caxton &>/dev/null || true # bootstrap may not have come so far
)
