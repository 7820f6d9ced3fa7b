# rehearsal/command.bash: `caxton recover --rehearse`, outside the copy; sourced by recover.
#
# A server rehearses itself with the keys that root has there, and a spare host rehearses any node with a kit. Both boot a bare system
# (bare-root.bash), install cx in it, and run this script again in there, with the same options (../recover/rehearse.bash).
#
#   room.bash      how much disk and memory the copy gets, and what is lent to it
#   guard.bash     when it must not begin, or must end
#   verdict.bash   what its end means, and the record of that
#
# Their files in $scratch:
#
#   room.json      see bare-root.bash
#   copy.out       the records of the recovery in the copy. The last one is its result, if it has come so far
#   copy.errors    its stderr
#   stopped        why the rehearsal was ended or not begun. Its first line counts
#   rehearsal.log  all that was said in the copy
# shellcheck shell=bash
# shellcheck source=../recover/variables.bash
source "${BASH_SOURCE[0]%/*}/../recover/variables.bash"

is_own_rehearsal() { [[ -z ${option[kit]} ]]; }

is_node_here() {
    local file
    for file in "$CX_CONFIG" "$service_config"; do
        if [[ -e $file.recovering ]] || CX_CONFIG=$file has_been_node; then return 0; fi
    done
    return 1
}

# claim_rehearsal FILE: false if another command has. A lock would last in the programs that a killed one has left running.
claim_rehearsal() {
    local status=1
    lock_file 8 "$1" 10 || return
    if ! read_pid "$1" >/dev/null; then write_pid "$1" && status=0; fi
    exec 8>&-
    return "$status"
}

need_fit_host() {
    ((EUID == 0)) || give_up permission "only root can rehearse a recovery" "sudo caxton recover, with the same options"
    if is_own_rehearsal; then
        is_node_here || give_up usage "--kit is missing" "only a server that has cx set up can rehearse without a kit"
        option[node_id]=${option[node_id]:-$(cx-config get node_id --raw)}
        [[ ${option[node_id]} == "$(cx-config get node_id --raw)" ]] ||
            give_up usage "--node-id: a server rehearses only itself" "for ${option[node_id]}, use a spare host and --kit FILE"
    elif is_node_here; then
        give_up exists "this host is a member of a cluster, or has the data of one" "leave --kit out to rehearse this host, or use an empty spare host"
    fi
    [[ -d /run/systemd/system && -e /sys/fs/cgroup/cgroup.controllers ]] ||
        give_up unavailable "a rehearsal needs systemd and control groups of version 2, to keep its services from other hosts" \
            "rehearse on a virtual machine with Debian"
    if ! claim_rehearsal /run/caxton-rehearsal.pid || ! poll 5 is_copy_gone; then
        give_up busy "another rehearsal is running on this host" "wait for it, or: sudo systemctl stop $copy_unit"
    fi
}

# stop_rehearsal REASON: it counts as not tried. Always false.
stop_rehearsal() {
    echo "$1" >>"$scratch/stopped"
    return 1
}

list_lacking_programs() {
    type -P mmdebstrap >/dev/null || echo mmdebstrap
    type -P mkfs.ext4 >/dev/null || echo e2fsprogs
}

confirm_rehearsal() {
    local lacking
    lacking=$(list_lacking_programs | paste -sd ' ')
    say "this recovers ${option[node_id]:-the node} from the storage, in a throwaway copy that reaches no other host.${lacking:+ It first installs $lacking.}"
    confirm "Rehearse the recovery? This host's services and data stay as they are."
}

# install_programs: many images tell apt to leave out what cx only recommends.
install_programs() {
    local names=()
    mapfile -t names < <(list_lacking_programs)
    ((${#names[@]})) || return 0
    ! is_dry_run || stop_rehearsal "a dry run does not install ${names[*]}" || return
    tick "install ${names[*]}"
    apt-get update &>/dev/null </dev/null || true # a source of the team's may be gone
    DEBIAN_FRONTEND=noninteractive NEEDRESTART_SUSPEND=1 tool apt-get install --yes --no-install-recommends --no-remove \
        -o DPkg::Lock::Timeout=600 "${names[@]}" &>/dev/null </dev/null || stop_rehearsal "${names[*]} can't be installed: $(<"$scratch/reason")"
}

# open_keys: sets kit_dir, in memory.
open_keys() {
    if ! is_own_rehearsal; then
        open_kit
        forget_keys_after_kill
        return
    fi
    keep_scratch_in_memory
    forget_keys_after_kill
    kit_dir=$scratch/kit
    [[ -e $(cx-config get ca_dir --raw)/ca.key ]] ||
        give_up unavailable "only the host with the CA can rehearse itself" "rehearse this one on a spare host, with --kit FILE --node-id ${option[node_id]}"
    cx-backup kit open --this-host --output "$kit_dir" --json >"$scratch/kit.json"
}

# back_up_first: a service whose backup fails is rehearsed from its last good one, as it would be recovered.
back_up_first() {
    is_own_rehearsal && ! is_dry_run || return 0
    tick "make a backup"
    tool cx-backup create --wait 1h --progress none --quiet --json &>/dev/null </dev/null || say "the backup has failed: $(<"$scratch/reason")"
}

# find_settings_package: only a kit opens the storage's copy of it. The check `recoverable` says whether that is there.
find_settings_package() {
    local tree
    tree=$(realpath -e "$(cx-config get data_dir --raw)-settings/current" 2>/dev/null) ||
        give_up unavailable "this host does not follow the cluster's settings" "rehearse it on a spare host, with --kit FILE"
    echo "${tree%/*/*}/versions/${tree##*/}.json"
}

# gather_handed_files: see take_handed_files.
gather_handed_files() {
    local key reason package handed=$scratch/handed
    mkdir "$handed"
    for key in credentials_file identity trusted_key ca_passphrase_file; do
        [[ -n ${option[$key]} ]] || continue
        cat -- "${option[$key]}" 2>/dev/null >"$handed/$key" || give_up not_found "--${key//_/-}: ${option[$key]} can't be read"
    done
    if [[ -d ${option[repo]} ]]; then option[repo]=$(realpath -- "${option[repo]}"); fi
    for key in repo node_id; do echo "${option[$key]}" >"$handed/$key"; done
    list_accepted_in_rehearsal >"$handed/accepted.json"
    if is_own_rehearsal; then
        package=$(find_settings_package) && cp "$package" "$handed/settings.json" || exit
    fi
    reason=$("$lib/kit-start" "$handed" "$(realpath "$(type -P cx-backup)")" "" "" false)
    rm -rf "$handed/tree"
    [[ -z $reason ]] || stop_rehearsal "the copy needs a package of cx: $reason"
}

# install_cx_in_copy: as the page in a kit says. Only apt's download uses the host's network.
install_cx_in_copy() {
    local install=(env DEBIAN_FRONTEND=noninteractive apt-get install --yes --no-install-recommends /run/cx.deb)
    tick "install cx in the copy"
    in_copy install -m 0644 /dev/stdin /run/cx.deb <"$scratch/handed/cx.deb" &&
        tool in_copy nsenter "--net=$copy_run/network" "${install[@]}" --download-only &>/dev/null </dev/null &&
        tool in_copy "${install[@]}" &>/dev/null </dev/null && return
    stop_rehearsal "cx can't be installed in the copy: $(<"$scratch/reason")"
}

# recover_in_copy: shows the records as they come, but for the result.
recover_in_copy() {
    local line word words=(--yes --json)
    for word in "${script_arguments[@]}"; do
        [[ $word == @(--yes|--json|--table) ]] || words+=("$word")
    done
    in_copy mkdir -m 0700 "$scratch" && tar -c -C "$scratch" --exclude cx.deb kit kit.json handed room.json | in_copy tar -x -C "$scratch" &&
        in_copy ln -s "$scratch" "$copy_run/handed" || return
    step_titles+=([take_name]="give the copy its name" [compare_with_lost_host]="compare the copy with the original")
    tick "look at the backups"
    while IFS= read -r line; do
        echo "$line" >>"$scratch/copy.out"
        [[ $line == *'"phase":"result"'* ]] || show_record "$line"
    done < <(close_inherited && run_in_copy / root "" "${words[@]}" </dev/null 2>"$scratch/copy.errors")
}

# run_copy: false if the recovery in it was not begun.
run_copy() {
    local limits=()
    mapfile -t limits < <(list_copy_limits)
    tick "make a bare system"
    start_copy_unit "${limits[@]/#/--property=}" || stop_rehearsal "$(<"$scratch/reason")" || return
    start_guard
    await_copy || stop_rehearsal "$(<"$scratch/reason")" || return
    install_cx_in_copy && recover_in_copy
}

end_copy() {
    trap '' INT TERM HUP
    pause_ticker
    rm -rf "$scratch"
    stop_copy
}

# rehearse: does not return.
rehearse() {
    need_fit_host
    need_answer "Rehearse the recovery?"
    open_keys
    confirm_rehearsal
    trap end_copy EXIT
    trap 'exit 130' INT
    trap 'exit 143' TERM
    trap 'exit 129' HUP
    if ${option[if_due]}; then note_timed_start; fi
    touch "$scratch"/{copy.out,copy.errors,stopped}
    if may_begin && can_open_ca_key && gather_handed_files && back_up_first && tick "measure what the copy needs" &&
        at_lowest_priority plan_room && install_programs && may_begin; then
        run_copy || true
    fi
    end_guard
    keep_evidence
    tick "remove the copy"
    stop_copy
    end_rehearsal
}
