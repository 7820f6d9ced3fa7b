# rebuild/units.bash: keeps the units of a lost host off until all data is back, and starts them; sourced by host.bash.
#
# A unit is held by a drop-in with a condition that is never met. So it also stays off after a reboot, and an attempt to start it
# is no failure.
# shellcheck shell=bash
# shellcheck disable=SC2016 # jq has its own variables
# shellcheck source=../recover/variables.bash
source "${BASH_SOURCE[0]%/*}/../recover/variables.bash"

holds=/etc/systemd/system.control

# The steps restore_login and set_up_firewall look after these.
units_with_own_step='^(sshd?|nftables|netfilter-persistent|ufw)[.][a-z]+$'

# only_restored: prints those of the units on stdin that the recovery holds and starts.
only_restored() {
    grep -E '^[A-Za-z0-9][-A-Za-z0-9_.:@\\]*\.(service|socket|timer|path)$' | grep -vE -e "$machine_units" -e "$units_with_own_step" | sort -u || true
}

vpn_units='^(wg-quick@|tailscaled[.]|openvpn|zerotier|strongswan|ipsec[.]|cloudflared[.@]|netbird[.@]|nebula[.@]|tinc[.@]|teleport[.])'

# without_running_vpn: prints the other units of stdin. The caller may be here by that VPN.
without_running_vpn() {
    local unit
    while IFS= read -r unit; do
        if [[ $unit =~ $vpn_units ]] && systemctl is-active --quiet -- "$unit"; then continue; fi
        echo "$unit"
    done
}

# read_facts running|inventory: host-facts asks the managers of users, who must get none of our open files.
read_facts() {
    (close_inherited && exec "$lib/host-facts" "$1" </dev/null)
}

# list_restored_units: prints what was enabled or ran on the lost host, and what its packages have enabled here. On another release,
# the units that nobody has enabled may have other names.
list_restored_units() {
    {
        old_value '.enabled[]'
        is_other_release || old_value '.running[]'
        read_facts running | jq -r '.enabled[]' | grep -vFx -f "$kept/work/own-units" || true
    } | only_restored
}

# list_lingering: prints the users whose own units run without a login. Their files in /var/lib may not be back yet.
list_lingering() {
    {
        old_value '.running[] | select(contains("/")) | sub("/.*"; "")'
        ls /var/lib/systemd/linger 2>/dev/null || true
    } | sort -u
}

# write_holds TEXT UNIT…: gives each that drop-in.
write_holds() (
    (($# > 1)) || return 0
    umask 022
    units=("${@:2}") units=("${units[@]/#/$holds/}")
    mkdir -p "${units[@]/%/.d}"
    for unit in "${units[@]}"; do echo "$1" >"$unit.d/caxton-recovery.conf"; done
)

# hold_units: a step, and again when packages have brought more.
hold_units() {
    if is_planned || [[ ! -d /run/systemd/system ]] || is_disk_back /; then return 0; fi
    hold_and_stop_units
}

# hold_and_stop_units: a move may wait for days, in which this host boots and people log in. So it holds all users' managers.
hold_and_stop_units() {
    local name units=() text=$'# Until caxton recover or move has restored all data.\n[Unit]\nConditionPathExists=!/'
    [[ -e $kept/work/own-units ]] || read_facts running | jq -r '.enabled[]' >"$kept/work/own-units"
    mapfile -t units < <(
        { list_restored_units && old_value '.running[]' | only_restored; } | sort -u | without_running_vpn
        printf '%s\n' {cron,anacron,atd,rc-local}.service anacron.timer
        for name in $(list_lingering); do is_in_charge "$name" || echo "user@$(id -u -- "$name").service"; done
    )
    write_holds "$text" "${units[@]}"
    if is_move; then write_holds "$text" user@.service; fi
    sync -f "$holds"
    systemctl daemon-reload
    switch_each_unit stop "${units[@]}" 2>/dev/null # most are not installed yet
}

# release_units [UNIT…]: without a UNIT, all of them.
release_units() {
    local unit files=("$holds"/*.d/caxton-recovery.conf)
    ((${#files[@]})) || return 0
    if (($#)); then
        files=()
        for unit; do files+=("$holds/$unit.d/caxton-recovery.conf"); done
    fi
    rm -f "${files[@]}"
    rmdir --ignore-fail-on-non-empty "${files[@]%/*}" "$holds" 2>/dev/null || true # some were never held
    systemctl daemon-reload
}

# release_service NAME: its database must run to load a dump.
release_service() {
    local units=()
    mapfile -t units < <(described "$1" '.units[], .backup.streams[]?.unit[]?')
    ((${#units[@]})) && compgen -G "$holds/*.d/caxton-recovery.conf" >/dev/null || return 0
    reload_units
    mapfile -t -O "${#units[@]}" units < <(systemctl show --property Wants,Requires --value -- "${units[@]}" | tr ' ' '\n' | only_restored)
    release_units "${units[@]}"
}

# apply_settings: does what a boot or an install script would do with the restored files.
apply_settings() {
    make_logs
    quietly ldconfig || true
    if [[ -s /etc/locale.gen ]]; then quietly locale-gen --keep-existing || true; fi
    repeat_choices
    [[ -d /run/systemd/system ]] || return 0
    systemctl daemon-reload
    quietly systemd-tmpfiles --create || true
    switch_each_unit try-reload-or-restart apparmor.service dbus.service 2>/dev/null
    systemctl try-restart ssh.service 2>/dev/null || true # for the old host keys; sessions go on
}

# ---- the start

# start_user_units NAME: the user's manager may have run since before its units were back.
start_user_units() {
    local uid run_as=()
    uid=$(id -u -- "$1" 2>/dev/null) && systemctl start "user@$uid.service" || return 0
    set_run_as_user "$uid:"
    (detach timeout --kill-after 5 10m "${run_as[@]}" env "XDG_RUNTIME_DIR=/run/user/$uid" bash -c 'systemctl --user daemon-reload
        systemctl --user reset-failed
        systemctl --user start {sockets,timers,paths}.target default.target') </dev/null &>/dev/null || true # the comparison names what has failed
}

start_restored_units() {
    local name units=()
    mapfile -t units < <(list_restored_units)
    if [[ -x /etc/rc.local ]]; then units+=(rc-local.service); fi
    if [[ $(old_value 'any(.enabled[]; . == "ssh.service")') == true ]] && ! systemctl is-active --quiet ssh.socket; then units+=(ssh.service); fi
    release_units
    if ! is_service_done "$rest"; then rm -f /run/crond.reboot; fi # cron then runs its lines of @reboot
    systemctl reset-failed -- "${units[@]}" 2>/dev/null || true
    switch_each_unit start "${units[@]}" 2>/dev/null # the comparison names what has failed
    for name in $(list_lingering); do start_user_units "$name"; done
}

may_start_units() {
    waits_only_for_rest && { are_rest_files_back || is_rest_given_up; }
}

# start_host_units: a step. The rest of the host is the last to be done, so its backup never has a host that is half back.
start_host_units() {
    ! is_planned || return 0
    if ! may_start_units; then
        outcome=skipped detail="cron and the restored units wait for all data"
        return
    fi
    allow_starts
    if ! is_disk_back /; then
        release_units
    elif [[ -d /run/systemd/system ]]; then
        finish_mounts
        prepare_containers_for_units
        start_restored_units
        start_containers
    else
        say "this host has no systemd: start its services yourself"
    fi
    admit_old_accounts
    if is_rest_pending; then
        note_old_files
        if choose_backup "$rest"; then add_restored "service $rest"; fi
        note_service_done "$rest"
    fi
    start_other_services
}
