# patch/restarts.bash: restarts the services and daemons that an update or its rollback concerns; sourced by turn.bash.
# shellcheck shell=bash disable=SC2154 # turn.bash sets own, notes and the limits
# shellcheck source=../core/variables.bash
source "${BASH_SOURCE[0]%/*}/../core/variables.bash"

# A restart of these units would end sessions, cut the host off, open it, or stop all its containers. They wait for a reboot.
spared_names=(
    'dbus.*' systemd-logind elogind '.*getty' user rc-local 'gdm3?' lightdm sddm 'xrdp.*'
    networking ifup systemd-networkd 'NetworkManager.*' ModemManager connman 'dhcpcd.*' 'dhclient.*' 'wpa_supplicant.*' iwd 'ppp.*'
    'ovs.*' 'openvswitch.*' frr 'bird6?' iscsid
    '.*vpn.*' 'wg-.*' 'wireguard.*' tailscaled zerotier-one netbird nebula tinc 'strongswan.*' ipsec xl2tpd ocserv
    'cloudflared.*' 'autossh.*' warp-svc '.*tunnel.*'
    '.*firewall.*' nftables 'ip6?tables' netfilter-persistent ufw ferm 'shorewall.*'
    docker 'snap[.].*' containerd podman crio 'k3s.*' 'rke2-.*' kubelet 'lx[cd].*' 'incus.*' libvirtd 'virtlo(g|ck)d' systemd-nspawn
)
spared_units="^($(IFS='|' && echo "${spared_names[*]}"))(@.*)?([.]service)?\$"

# ---- what systemd knows

# select_units CONDITION [OUTPUT]: prints the units of stdin whose properties meet the condition. Both arguments are for jq.
select_units() {
    local triggers properties=Id,Type,UnitFileState,RefuseManualStop,RefuseManualStart,Before,PartOf,TriggeredBy,StopWhenUnneeded
    uses_systemd || { cat >/dev/null && return; }
    triggers=$(systemctl list-units --plain --no-legend --type=socket,timer,path --state=active | cut -d ' ' -f 1)
    sed '/^$/d' | sort -u |
        xargs -r -d '\n' systemctl show "--property=$properties,ActiveState,Result,InvocationID" -- |
        jq -Rrs --arg spared "$spared_units" --arg triggers "$triggers" "$(<"${BASH_SOURCE[0]%/*}/units.jq") | select($1) | ${2:-.Id}"
}

# list_running_daemons: prints each daemon that may be restarted, and a word that changes with each of its starts.
list_running_daemons() {
    uses_systemd || return 0
    systemctl list-units --plain --no-legend --type=service --state=running | cut -d ' ' -f 1 |
        select_units may_restart '"\(.Id) \(.InvocationID)"'
}

# note_running_daemons: the note names the daemons that the turn must start if they are down.
note_running_daemons() { list_running_daemons | cut -d ' ' -f 1 >>"$notes/daemons-v1"; }

list_left_down() { read_note daemons-v1 | select_units is_down; }

# note_left_down: at the end of a turn, because a daemon that ends later may have been stopped by its owner.
note_left_down() {
    local names
    names=$(list_left_down) && write_file "$notes/daemons-v1" <<<"$names"
}

forget_daemons() { rm -f "$notes/daemons-v1"; }

# list_units_to_restart STALE_UNITS: a stopped unit is stale, too, if it has left a process behind.
list_units_to_restart() {
    select_units '.ActiveState | IN("inactive", "failed") | not' <<<"$1"
    list_left_down
}

# explain_down_daemons: prints which of the daemons that the step `restart` names in its detail are down; nothing when all run.
explain_down_daemons() {
    tr ' ' '\n' <<<"${step_detail["$phase/restart/$own"]:-$detail}" | sed -n '/\.service$/p' |
        select_units is_down '"\(.Id) is down since its restart"' | paste -sd ';'
}

# ---- restarts

# list_restartable_services: prints the description of each service that has units, and no spared one.
list_restartable_services() {
    list_descriptions "$own" | jq -c --arg spared "$spared_units" '.[] | select(.units != [] and all(.units[]; test($spared) | not))'
}

# list_unrestartable UNITS: prints those that restart neither as a daemon nor with a service.
list_unrestartable() {
    [[ -n $1 ]] || return 0
    local described
    described=$(list_restartable_services | jq -r '.units[]' | xargs -r -d '\n' systemctl show --property=Id,ConsistsOf --value -- | tr ' ' '\n')
    grep -vxF -e "$described" -e "$(select_units may_restart <<<"$1")" <<<"$1" || true
}

# list_concerned PACKAGES UNITS: prints the services that have one of these, or whose unit has failed.
list_concerned() {
    local name package units unit
    list_descriptions "$own" | jq -r '.[] | select(.units != []) | "\(.name) \(.package // "-") \(.units | join(" "))"' |
        while read -r name package units; do
            if grep -qxF -e "$package" <<<"$1"; then echo "$name"; fi
            # shellcheck disable=SC2086 # a list of units; postgresql.service consists of the units of its servers
            for unit in $(systemctl show --property=Id,ConsistsOf --value -- $units); do
                if grep -qxF -e "$unit" <<<"$2" || systemctl is-failed --quiet -- "$unit"; then echo "$name"; fi
            done
        done
}

# restart_services PACKAGES UNITS: we can't see which scripts and data a process has read, so a copy restarts if another one serves
# meanwhile. The only copy restarts if the update concerns it.
restart_services() {
    local name names wanted
    wanted=$(list_concerned "$@" && list_published null 0 | jq -r --arg own "$own" '.published[] | select(.node_id != $own).names[]?')
    names=$(list_restartable_services | jq -r --arg wanted "$wanted" '.name | select(IN(($wanted / "\n")[]))')
    names=$(in_drain_order "$names" | tac)
    for name in $names; do
        service_step "$own" restart "$name" "$step_seconds" >/dev/null
        detail+=${detail:+ }$name
    done
}

# restart_daemons UNITS: those that may be restarted, in one call, so that systemd keeps their order.
restart_daemons() {
    local names units
    names=$(select_units may_restart <<<"$1")
    [[ -n $names ]] || return 0
    mapfile -t units <<<"$names"
    systemctl reset-failed -- "${units[@]}" 2>/dev/null || true
    start_seconds=$step_seconds switch_each_unit restart "${units[@]}" # systemd may try again; await_daemons judges the result
    detail+=${detail:+ }${units[*]}
}

# restart_concerned PACKAGES UNITS: names in $detail what it has restarted.
restart_concerned() {
    local before restarted
    before=$(list_running_daemons)
    restart_services "$@"
    if [[ $reboot != never || $phase == rollback ]]; then
        restarted=$(list_running_daemons | grep -vxF -e "$before" | cut -d ' ' -f 1) || true
        restart_daemons "$(grep -vxF -e "$restarted" <<<"$2")"
    fi
    await_daemons
    if [[ -z $detail ]]; then outcome=skipped detail="the updates concern no service"; fi
}

await_daemons() { await_none "$health_timeout" "the daemons" explain_down_daemons; }
