# recover/rehearse.bash: starts a throwaway copy (host-copy), and runs this script again in there; sourced by recover for
# rehearsal/command.bash, and by move for its trial.
#
# No node answers in the copy, so the recovery is that of a lost cluster. Nothing is undone afterwards, because nothing outside the
# copy has changed.
# shellcheck shell=bash
# shellcheck source=../recover/variables.bash
source "${BASH_SOURCE[0]%/*}/variables.bash"
# shellcheck source=/dev/null # shellcheck reads it by itself
source "${BASH_SOURCE[0]%/*}/../rehearsal/failures.bash"

copy_unit=caxton-rehearsal.service
copy_changes=/var/lib/caxton-rehearsal/copy                              # as in host-copy
copy_lacks=-sys_module,-sys_time,-sys_rawio,-sys_boot,-syslog,-mac_admin # capabilities, as in host-copy
copy_run=/run/caxton-rehearsal                                           # exists only in the copy
copy_reserve_bytes=100000000

# ---- outside the copy

# forget_environment: a bare system knows nothing of the caller's shell, but for the way to the storage and the packages.
forget_environment() {
    local name
    for name in $(compgen -e); do
        [[ $name == @(AWS_*|*_proxy|*_PROXY|CX_WORDS|TZ) ]] || export -n "${name?}"
    done
    export PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin HOME=/root USER=root LOGNAME=root LANG=C.UTF-8
}

# in_copy COMMAND…: it runs under the copy's limits, and ends with the copy. It gets only the standard descriptors.
in_copy() (
    pid=$(<"$scratch/copy")
    group=$(sed -n 's/^0:://p' "/proc/$pid/cgroup" 2>/dev/null) && echo 0 2>/dev/null >"/sys/fs/cgroup$group/cgroup.procs" || return
    close_inherited
    [[ ! -e $scratch/room.json ]] || forget_environment
    exec choom -n 1000 -- nice -n 19 ionice --class idle \
        nsenter --target "$pid" --pid --mount --uts --ipc --net --cgroup --root --wd setpriv --bounding-set "$copy_lacks" "$@"
)

is_copy_gone() {
    [[ $(systemctl show --property LoadState --value "$copy_unit") == not-found ]]
}

has_copy_started() {
    { [[ -s $scratch/copy ]] && in_copy test -S /run/systemd/private; } || is_copy_gone
}

stop_copy() {
    systemctl stop "$copy_unit" 2>/dev/null || true # it may have ended by itself
    [[ ! -e $copy_changes ]] || give_up io "the copy's data is still in $copy_changes" "sudo $lib/host-copy remove"
}

# start_copy_unit [OPTION…]: systemd removes the copy, so that also happens after kill -9. The options are for systemd-run. Control groups
# share by their weights only among siblings, so the unit stands beside system.slice. Swap and keyrings have no namespace.
start_copy_unit() {
    if [[ $(systemctl is-active "$copy_unit") == deactivating ]]; then stop_copy; fi
    tool systemd-run --quiet --collect --unit "$copy_unit" --slice=-.slice --description "Caxton: rehearsal of a recovery" \
        --property={Delegate=yes,KillSignal=SIGKILL,TasksMax=infinity,TimeoutStopSec=30min} \
        --property=SystemCall{'Filter=~@swap @keyring',ErrorNumber=ENOSYS} "$@" \
        --property "ExecStopPost=$lib/host-copy remove" "$lib/host-copy" run "$scratch" 2>/dev/null
}

# await_copy: false, with $scratch/reason, if this host can't run one. The copy gets only the CPU time that nobody else wants, so
# the long wait for its files asks systemd nothing.
await_copy() {
    local deadline=$((SECONDS + 3600))
    while [[ ! -s $scratch/copy && -d /sys/fs/cgroup/$copy_unit ]] && ((SECONDS < deadline)); do sleep 1; done
    if ! poll $((deadline - SECONDS)) has_copy_started || is_copy_gone; then
        echo "this host can't run an isolated copy: $({ grep -m 2 '^E: ' "$scratch/copy.log" || tail -n 2 "$scratch/copy.log"; } | paste -sd ' ')" >"$scratch/reason"
        return 1
    fi
    in_copy timeout --foreground "$timeout" systemctl is-system-running --wait >/dev/null || true # the checks judge the units that matter
}

# has_copy_room: a program on a full disk fails with all kinds of errors.
has_copy_room() {
    local free
    free=$(stat --file-system --format '%a %S' "/proc/$(<"$scratch/copy")/root/" 2>/dev/null | awk '{printf "%.0f\n", $1 * $2}' | integer 0) || return 0
    ((free > copy_reserve_bytes))
}

# run_in_copy DIRECTORY CALLER CONNECTION WORD…: runs this script there, as if CALLER had come by that connection of ssh, if any.
run_in_copy() {
    in_copy env --chdir "$1" --default-signal=INT,QUIT --unset={TMPDIR,SUDO_USER,CX_PROGRESS_FILE} "CX_REHEARSED_BY=$2" \
        "CX_CONFIG=$host_config" "SSH_CONNECTION=$3" "$BASH" "$script" "${@:4}"
}

# ---- in the copy

settle_in_copy() {
    export CX_REHEARSAL_NETWORK=$copy_run/network LANGUAGE=en # the errors of other programs are read
    mkdir -p ~/.config/caxton
    mount -t tmpfs -o mode=700 owner ~/.config/caxton # the key that a recovery leaves there must not reach a disk
    [[ -n ${option[advertise_addr]}${option[bind_addr]} ]] || option[advertise_addr]=127.0.0.1
}

is_in_copy() { [[ -e $copy_run/network ]]; }

# take_handed_files: rehearsal/command.bash has opened the kit, asked the question, and put all into the same $scratch here.
take_handed_files() {
    local key
    rm -r "$scratch"
    scratch=$(readlink "$copy_run/handed") kit_dir=$scratch/kit
    for key in credentials_file identity trusted_key ca_passphrase_file; do
        if [[ -n ${option[$key]} ]]; then option[typed_$key]=${option[$key]} option[$key]=$scratch/handed/$key; fi
    done
    option[repo]=$(<"$scratch/handed/repo") option[node_id]=$(<"$scratch/handed/node_id")
    keys_of_move=$(jq -c '{accepted: .}' "$scratch/handed/accepted.json")
    settle_in_copy
}

# add_handed_settings: completes the survey of a server that rehearses itself.
add_handed_settings() {
    local survey
    [[ -e $scratch/handed/settings.json ]] || return 0
    survey=$(jq --arg file "$scratch/handed/settings.json" '.settings += [$file]' "$scratch/survey.json")
    echo "$survey" >"$scratch/survey.json"
}

# unlock_ca: a step. The copy always has the CA, and nobody can give cx-ca-serve its passphrase there by hand.
unlock_ca() {
    local file=/run/caxton-ca-passphrase
    ! is_planned || return 0
    [[ -n ${option[ca_passphrase_file]} ]] || return 0
    install -m 0400 -o caxton-ca "${option[ca_passphrase_file]}" "$file"
    printf '\nCX_CA_SERVE="--passphrase-file %s"\n' "$file" >>/etc/default/cx
}

add_locale() { # NAME CHARSET
    echo "$1 $2" >>/etc/locale.gen && locale-gen
}

# supply_needs: a step. Nobody can prepare the copy, so this runs the commands that a recovery shows to a person. What they don't bring
# is named with its service.
supply_needs() {
    local commands words
    ! is_planned || return 0
    make_kept
    has_rest_backup || install_needed_packages # --data-only has done that
    find_lacks
    commands=$(cat /dev/null "$scratch"/lacks-?* | jq -rs 'sort_by(.kind == "directory")[].words | select(. != "\t")')
    if [[ -n $commands ]]; then
        install_some adduser locales
        while IFS=$'\t' read -ra words; do quietly "${words[@]}" || true; done <<<"$commands"
    fi
    # A person's apt starts what it installs, such as Docker.
    systemctl daemon-reload
    timeout "$timeout" systemctl start multi-user.target || true
}

# go_on_without_services: a service that fails must not hide what else will, so all starts without it. It is reported already.
go_on_without_services() {
    local name
    accept_data_losses
    for name in $(list_unfinished_backups); do
        if [[ $name != "$rest" ]]; then note_service_done "$name"; fi
    done
}

# add_rehearsal: turns the result on stdin into that of a rehearsal.
add_rehearsal() {
    local judged='{"not_tried": []}' snaps="" serving_snaps=""
    touch "$scratch/verdicts.json"
    if ! is_dry_run; then
        puts_rest_back || local facts=/dev/null
        name_lacking_packages
        judged=$(judge_failures | jq -c '(.missing[], .not_tried[] | .what) |= sub("^dump of "; "service ")')
        jq -c '.missing[]' <<<"$judged" >"$scratch/missing"
        set_accepted_aside
        serving_snaps=$(list_serving_snap_units | name_some)
        if [[ -s $kept/work/snaps.json ]]; then snaps=$(list_old_snaps | cut -d $'\x1f' -f 1); fi
    fi
    add_accepted | jq -c --argjson judged "$judged" --slurpfile missing "$scratch/missing" --slurpfile verdicts "$scratch/verdicts.json" \
        --arg dead_source "$(name_dead_source)" --arg snaps "$snaps" --arg serving_snaps "$serving_snaps" --argjson seconds "$SECONDS" \
        -f "$lib/rehearsal/result.jq"
}
