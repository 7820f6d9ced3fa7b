# rebuild/shut-ports.bash: shuts the ports that the lost host kept from strangers by rules that have not come back, such as those of
# a hook of the network, or typed ones; sourced by host.bash. It uses a table of nftables of its own, which a unit loads at boot.
# shellcheck shell=bash
# shellcheck disable=SC2016 # jq has its own variables
# shellcheck source=../recover/variables.bash
source "${BASH_SOURCE[0]%/*}/../recover/variables.bash"

shut_table=cx_shut_ports
shut_rules=/etc/cx-shut-ports.nft
shut_clients=/etc/cx-shut-ports.d/clients.nft # the team's, so it comes back as their other files do
shut_unit=/etc/systemd/system/cx-shut-ports.service

# list_exposed_ports: prints "PORT/PROTOCOL FAMILY" for each that only cx's table would keep from strangers.
list_exposed_ports() {
    local ports=() reach
    mapfile -t ports < <(old_value 'include "firewall"; shut_ports($units; $sshd / "\n")[]' -L "$lib/recover" \
        --arg units "$machine_units" --arg sshd "$(list_ssh_ports)")
    ((${#ports[@]})) || return 0
    reach=$("$lib/firewall/reach" --without "$shut_table" ${CX_REHEARSAL_NETWORK:+--cards-of "$CX_REHEARSAL_NETWORK"} "${ports[@]}")
    old_value 'include "firewall"; exposed_ports($reach / "\n"; $listening / "\n")[]' -L "$lib/recover" --arg reach "$reach" \
        --arg listening "$(ss --no-header --listening --tcp --udp --numeric | awk '{sub(/.*:/, "", $5); print $5 "/" $1}')"
}

# list_front_cards: prints those by which strangers come, as firewall/reach takes them.
list_front_cards() {
    { on_network ip -4 -j route show default && on_network ip -6 -j route show default; } |
        jq -rs --argjson links "$(on_network ip -j address show scope global)" '[add[] | .dev, .nexthops[]?.dev | strings]
            | if . == [] then [first($links[] | select(any(.addr_info[]?; .local)).ifname)] else unique end | .[]'
}

list_member_addresses() {
    local address
    for address in $(plan_value '.living[].addr | strings'); do host_of_address "$address"; done | grep -Ex '[0-9.]+|[0-9a-f]*:[0-9a-f:]+' || true
}

# describe_shut_rules PORTS: the chain comes before the address translation, by which Docker passes other rules by.
describe_shut_rules() {
    echo "# Of caxton recover or move. They write this file anew, so put your own lines into $shut_clients."
    printf '%s\n' "table inet $shut_table" "delete table inet $shut_table" "table inet $shut_table {" '    chain strangers {' \
        '        type filter hook prerouting priority mangle;'
    {
        echo "iifname != { $(list_front_cards | sed 's/.*/"&"/' | paste -sd ,) } accept"
        printf '%s\n' 'ct state established,related accept' 'fib daddr type != local accept'
        list_member_addresses | awk '{print (/:/ ? "ip6" : "ip"), "saddr", $0, "accept"}'
        echo "include \"${shut_clients%/*}/*.nft\""
        awk -F '[/ ]' '{print "meta nfproto", tolower($3), $2, "dport", $1, "drop"}' <<<"$1"
    } | sed 's/^/        /'
    printf '%s\n' '    }' '}'
}

# describe_shut_unit: nftables.service flushes all tables, so this unit follows each start and reload of it. A shutdown leaves the table.
describe_shut_unit() {
    printf '%s\n' '[Unit]' 'Description=Caxton: shut the ports that the lost host kept from strangers' DefaultDependencies=no \
        'After=nftables.service' Wants=network-pre.target 'Before=network-pre.target sysinit.target' {PartOf,ReloadPropagatedFrom}=nftables.service \
        '[Service]' Type=oneshot RemainAfterExit=yes Exec{Start,Reload}"=/usr/sbin/nft --file $shut_rules" \
        "ExecStop=-/usr/sbin/nft delete table inet $shut_table" '[Install]' 'WantedBy=sysinit.target nftables.service'
}

install_nftables() {
    ! type -P nft >/dev/null || return 0
    update_lists
    try_install nftables || true
    allow_starts
    type -P nft >/dev/null || { echo "nftables can't be installed (see $kept/packages.log)" >"$scratch/reason" && return 1; }
}

# load_shut_rules PORTS: false, with $scratch/reason, if they are not in force.
load_shut_rules() {
    install_nftables || return
    (umask 022 && mkdir -p "${shut_clients%/*}")
    describe_shut_rules "$1" | write_public "$shut_rules"
    tool nft --file "$shut_rules" || return
    describe_shut_unit | write_public "$shut_unit" && tool systemctl enable --quiet --now "${shut_unit##*/}"
}

remove_shut_rules() {
    [[ -e $shut_unit ]] || return 0
    systemctl disable --quiet --now "${shut_unit##*/}"
    rm -f "$shut_unit" "$shut_rules"
}

# shut_exposed_ports: makes the table fit what the team's firewall leaves open now.
shut_exposed_ports() {
    local ports
    ports=$(list_exposed_ports)
    if [[ -z $ports ]]; then
        remove_shut_rules
    elif ! load_shut_rules "$ports"; then
        ${option[force]} || fail_step "strangers would reach $(cut -d ' ' -f 1 <<<"$ports" | uniq | name_some), and --force accepts that: $(<"$scratch/reason")"
    fi
}

# shut_ports: a step, after the team's firewalls and before any service. It is done once, since the owner may end the rule.
shut_ports() {
    step_has_work "shut ports" || return 0
    [[ ! -d /run/systemd/system ]] || shut_exposed_ports
    note_step_done "shut ports"
}

has_shut_ports() { has_rest_backup && [[ -e $shut_unit ]] && systemctl is-enabled --quiet "${shut_unit##*/}" 2>/dev/null; }

# list_shut_ports: prints PORT/PROTOCOL for each that the table shuts.
list_shut_ports() {
    has_shut_ports || return 0
    awk '$NF == "drop" {print $(NF - 1) "/" $(NF - 3)}' "$shut_rules" | uniq
}

# report_unknown_clients: a port's clients are missing until the team's file names that port. The old rules may have let in a CDN or
# an application's server, and no trial can find out whom.
report_unknown_clients() {
    local port match advice append="| sudo tee -a $shut_clients" end="sudo systemctl disable --now ${shut_unit##*/}"
    for port in $(list_shut_ports); do
        match="${port#*/} dport ${port%/*}"
        if grep -rqsFw --include '*.nft' -- "$match" "${shut_clients%/*}"; then continue; fi
        advice="to admit a client: echo '$match ip saddr ADDRESS accept' $append && sudo systemctl reload ${shut_unit##*/};"
        advice+=" if it has none: echo '# $match has no clients' $append; or load your own rules, and end cx's: $end. Then run this command again"
        if ${option[rehearse]} && ! is_move; then advice="let a unit load those rules on ${option[node_id]}, make a backup there, and rehearse again"; fi
        add_missing "clients of $port" "the lost host's rules for this port are not in force here, so cx shuts it to all but the cluster's hosts" "$advice"
    done
}

# review_shut_ports: a step. A unit that has started since may have loaded the team's rules, which know whom to let in.
review_shut_ports() {
    if is_planned || is_rest_pending; then return 0; fi
    shut_exposed_ports
    report_unknown_clients
}

# describe_shut_ports: prints a note for the result.
describe_shut_ports() {
    has_shut_ports || return 0
    echo "The lost host kept $(list_shut_ports | name_some) from strangers by rules that are not in force here. So cx shuts that to all but the" \
        "cluster's hosts and those in $shut_clients. When your own firewall does it, run: sudo systemctl disable --now ${shut_unit##*/}"
}
