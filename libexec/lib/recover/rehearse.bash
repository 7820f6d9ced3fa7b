# recover/rehearse.bash: `caxton recover --rehearse`; sourced by recover, and by move for its trial.
#
# The command boots a throwaway copy of this host (host-copy), and runs itself again in there. No node answers in the copy, so the
# recovery is that of a lost cluster. Nothing is undone afterwards, because nothing outside the copy has changed.
# shellcheck shell=bash
# shellcheck source=../recover/variables.bash
source "${BASH_SOURCE[0]%/*}/variables.bash"

copy_unit=caxton-rehearsal.service
copy_changes=/var/lib/caxton-rehearsal/copy # as in host-copy
copy_run=/run/caxton-rehearsal              # exists only in the copy

# ---- on the spare host

need_spare_host() {
    local file
    for file in "$CX_CONFIG" "$service_config"; do
        if [[ -e $file.recovering ]] || CX_CONFIG=$file has_been_node; then
            give_up exists "this host is a member of a cluster, or has the data of one: see $file" "rehearse on an empty spare host"
        fi
    done
    ((EUID == 0)) || give_up permission "only root can rehearse a recovery" "sudo caxton recover, with the same options"
    [[ -d /run/systemd/system && -e /sys/fs/cgroup/cgroup.controllers ]] ||
        give_up unavailable "a rehearsal needs systemd and control groups of version 2, to keep its services from other hosts" \
            "rehearse on a virtual machine with Debian"
}

in_copy() {
    nsenter --target "$(<"$scratch/copy")" --pid --mount --uts --ipc --net --cgroup --root --wd "$@"
}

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

end_copy() {
    trap '' INT TERM HUP
    rm -rf "$scratch"
    stop_copy
}

# boot_copy: false, with $scratch/reason, if this host can't run one. systemd removes the copy, so that also happens after kill -9.
boot_copy() {
    if [[ $(systemctl is-active "$copy_unit") == deactivating ]]; then stop_copy; fi
    tool systemd-run --quiet --collect --unit "$copy_unit" --description "Caxton: rehearsal of a recovery" \
        --property={Delegate=yes,KillSignal=SIGKILL,TasksMax=infinity,TimeoutStopSec=30min} \
        --property "ExecStopPost=$lib/host-copy remove" "$lib/host-copy" run "$scratch" 2>/dev/null || return
    if ! poll 1800 has_copy_started || is_copy_gone; then
        stop_copy
        echo "this host can't run an isolated copy of itself: $(tail -n 2 "$scratch/copy.log" | paste -sd ' ')" >"$scratch/reason"
        return 1
    fi
    in_copy timeout --foreground "$timeout" systemctl is-system-running --wait >/dev/null || true # the checks judge the units that matter
}

start_copy() {
    poll 5 is_copy_gone || give_up busy "another rehearsal is running on this host" "wait for it, or: sudo systemctl stop $copy_unit"
    trap end_copy EXIT
    trap 'exit 130' INT
    trap 'exit 143' TERM
    trap 'exit 129' HUP
    say "starting a copy of this host that reaches no other host"
    tick "start the copy"
    boot_copy || give_up unavailable "$(<"$scratch/reason")" "a rehearsal needs namespaces and overlay file systems, as a virtual machine has them"
    [[ ! -e $scratch/in-memory ]] || say "the restored data must fit into half of the memory. For more, mount ext4 or XFS at ${copy_changes%/*}"
}

# hand_in_files: the copy has a /run and a /dev/shm of its own, and careful people keep the kit there.
hand_in_files() {
    local key path
    in_copy mkdir -p "$PWD"
    for key in kit passphrase_file credentials_file identity trusted_key ca_passphrase_file; do
        [[ -f ${option[$key]} ]] || continue
        path=$(realpath -m -- "${option[$key]}")
        # shellcheck disable=SC2094 # two file systems
        [[ $path != /@(run|dev/shm)/* ]] || in_copy install -D -m 0600 /dev/stdin "$path" <"${option[$key]}"
    done
}

# run_in_copy WORD…: runs this script there.
run_in_copy() {
    in_copy env --chdir "$PWD" --default-signal=INT,QUIT --unset={TMPDIR,SUDO_USER,CX_PROGRESS_FILE} "CX_REHEARSED_BY=${SUDO_USER-}" \
        "CX_CONFIG=$host_config" "SSH_CONNECTION=$(find_connection)" "$BASH" "$script" "$@"
}

# enter_rehearsal: returns only in the copy.
enter_rehearsal() {
    if [[ -e $copy_run/network ]]; then
        settle_in_copy
        return
    fi
    need_spare_host
    keep_scratch_in_memory # a unit may see another /tmp
    start_copy
    hand_in_files
    pause_ticker
    # Bash handles a signal at once only in `wait`.
    run_in_copy "${script_arguments[@]}" <&0 &
    wait $!
    exit
}

# ---- in the copy

settle_in_copy() {
    export CX_REHEARSAL_NETWORK=$copy_run/network
    mkdir -p ~/.config/caxton
    mount -t tmpfs -o mode=700 owner ~/.config/caxton # the key that a recovery leaves there must not reach a disk
    [[ -n ${option[advertise_addr]}${option[bind_addr]} ]] || option[advertise_addr]=127.0.0.1
}

# unlock_ca: a step. The copy always has the CA, and nobody can give cx-ca-serve its passphrase there by hand.
unlock_ca() {
    local file=/run/caxton-ca-passphrase
    ! is_planned || return 0
    [[ -n ${option[ca_passphrase_file]} ]] || return 0
    install -m 0400 -o caxton-ca "${option[ca_passphrase_file]}" "$file"
    printf '\nCX_CA_SERVE="--passphrase-file %s"\n' "$file" >>/etc/default/cx
}

# add_rehearsal: completes the result on stdin.
add_rehearsal() {
    touch "$scratch/verdicts.json"
    jq -c --slurpfile verdicts "$scratch/verdicts.json" --argjson seconds "$SECONDS" '. + {rehearsal: true, duration_seconds: $seconds,
        checks: [$verdicts[].checks[] | {service, name, status, message, verdict}],
        changed: false, held: false, previous: [], owner_certificate: null, next: [.next[] + " --rehearse"]}'
}
