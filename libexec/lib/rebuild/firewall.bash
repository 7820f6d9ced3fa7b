# rebuild/firewall.bash: loads the firewalls whose files login.bash has put back; sourced by host.bash. A ufw that only this host
# has stays on, and lets in what the lost host served. recover/firewall.jq decides what that is.
# shellcheck shell=bash
# shellcheck disable=SC2016 # jq has its own variables
# shellcheck source=../recover/variables.bash
source "${BASH_SOURCE[0]%/*}/../recover/variables.bash"

# ---- a ufw that only this host has

is_ufw_added() {
    grep -qsx ENABLED=yes /etc/ufw/ufw.conf && type -P ufw >/dev/null || return 1
    [[ $(old_value 'include "firewall"; uses_ufw' -L "$lib/recover") == false ]]
}

# plan_ufw REFUSED: prints the plan of recover/firewall.jq. REFUSED is empty unless the old nftables.conf was put aside.
plan_ufw() {
    old_value 'include "firewall"; plan_ufw($units; any(.enabled[]; . == "nftables.service") and $refused == "")' -c -L "$lib/recover" \
        --arg units "$machine_units" --arg refused "$1"
}

# announce_ufw: before the question.
announce_ufw() {
    is_ufw_added || return 0
    if [[ $(old_value 'any(.packages[]; .name == "netfilter-persistent")') == true ]]; then
        say "the lost host's firewall, netfilter-persistent, takes the place of this host's ufw, since Debian can't install both"
        return
    fi
    say "$(plan_ufw "" | jq -r '"this host\u0027s firewall, ufw, stays on. It will allow " + (["ssh", .ports[].port] - ["22/tcp"] | join(", "))
        + (.links | if . == [] then "" else ", and what comes by " + join(", ") end)
        + (.databases | if . == [] then "" else ". The ports of databases stay shut: " + join(", ") end)')"
}

# allow_ports PLAN: those of sshd first. A rule that names a port already is somebody's choice, which `ufw allow` might replace.
allow_ports() {
    local rules port family
    local -A everywhere=([IPv4]=0.0.0.0/0 [IPv6]=::/0 [both]=any)
    rules=$(ufw show added | sed -E "s/ comment '.*//; s/ (ssh|OpenSSH)\b/ 22/") || true
    while read -r port family; do
        if grep -qP "^ufw (?!route ).*[ ,]${port%/*}\b(?![.:])(?!.*(/| proto )(?!${port#*/})(tcp|udp))" <<<"$rules"; then continue; fi
        rules+=$'\n'"ufw allow $port"
        quietly ufw allow proto "${port#*/}" to "${everywhere[$family]}" port "${port%/*}" || true # the comparison names it
    done < <(
        { sshd -G || sshd -T || true; } 2>/dev/null | awk '$1 == "listenaddress" {sub(/.*:/, "", $2); print $2 "/tcp both"}'
        jq -r '.ports[] | "\(.port) \(.family // "both")"' <<<"$1"
    )
}

# allow_links PLAN: ufw would drop what VPNs and containers send to this host, and all that it forwards. What goes into a VPN is
# allowed only if the lost host had no firewall that could have dropped it.
allow_links() {
    local link rule rules
    while IFS= read -r link; do
        if [[ -e /sys/class/net/$link/device ]] || on_network ip route show default | grep -F " dev $link " >/dev/null; then continue; fi
        rules=("allow in" "route allow in")
        if [[ $link != @(docker*|br-+) && $(old_value .firewall) == false ]]; then rules+=("route allow out"); fi
        for rule in "${rules[@]}"; do
            # shellcheck disable=SC2086 # words
            quietly ufw $rule on "$link" || add_note "This host's ufw may drop the traffic of $link, since this has failed: sudo ufw $rule on ${link@Q}"
        done
    done < <(jq -r '.links[]' <<<"$1")
}

open_ufw() {
    local plan note
    plan=$(plan_ufw "$(list_refused_paths | grep ^/etc/nftables || true)")
    allow_ports "$plan"
    allow_links "$plan"
    while IFS= read -r note; do add_note "$note"; done < <(jq -r '
        def allow_from: split("/") | "sudo ufw allow from ADDRESS to any port \(.[0]) proto \(.[1])";
        "This host has ufw on, which the lost host did not use. It allows what strangers reached there, and drops all else: see sudo ufw status",
        (.databases | select(. != []) | "ufw keeps the ports of databases shut: \(join(", ")). Let a host in with: \(.[0] | allow_from); or all with: sudo ufw allow \(.[0])"),
        (.restricted | select(. != []) | "ufw also shuts \(join(", ")) to the hosts that the old firewall may have let in. For each of them: \(.[0] | allow_from)")' <<<"$plan")
}

# ---- the step

# start_firewalls: ufw is the last, since nftables.conf may flush its rules.
start_firewalls() {
    local unit
    [[ -d /run/systemd/system ]] || return 0
    for unit in nftables netfilter-persistent ufw; do
        systemctl is-enabled --quiet "$unit" 2>/dev/null || continue
        systemctl restart "$unit" || true # the comparison names it
    done
}

# set_up_firewall: a step. It comes before Docker, whose rules nftables.conf would flush.
set_up_firewall() {
    step_has_work firewall || return 0
    switch_each_unit restart systemd-{modules-load,sysctl}.service 2>/dev/null # a container has neither
    if is_ufw_added; then open_ufw; fi
    start_firewalls
    note_step_done firewall
}
