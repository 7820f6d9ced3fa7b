# rebuild/gate.bash: keeps out of a host that is not back yet whom the lost one has kept out; sourced by host.bash.
#
# The team's own firewall and fail2ban are held like all units, and a prepared server may wait for days. Nobody can tell whom their
# rules would let in, so sshd, which is all that listens, admits none of the old accounts meanwhile.
# shellcheck shell=bash
# shellcheck disable=SC2016 # jq has its own variables
# shellcheck source=../recover/variables.bash
source "${BASH_SOURCE[0]%/*}/../recover/variables.bash"

# ---- sshd

# list_admitted: prints root, and all who have run a command of this move.
list_admitted() {
    { echo root && cat "$kept/work/callers"; } | sort -u
}

# describe_gate: prints a drop-in for the units of sshd. An option holds whatever the restored sshd_config says, and adds to its DenyUsers.
describe_gate() {
    local own denied
    # shellcheck source=/dev/null
    own=$([[ ! -f /etc/default/ssh ]] || source /etc/default/ssh && echo "${SSHD_OPTS-}")
    denied=$(old_value '.accounts[].name | select(IN(($admitted / "\n")[]) | not) | "-oDenyUsers=" + gsub("[^-A-Za-z0-9_.]"; "?")' \
        --arg admitted "$(list_admitted)" | paste -sd ' ')
    printf '%s\n' '# Until caxton move has finished.' '[Service]' EnvironmentFile= "Environment=\"SSHD_OPTS=${own//\"/\\\"} $denied\""
}

# shut_old_accounts_out: a step, before they get their passwords. The drop-in ends with the holds of the units.
shut_old_accounts_out() {
    local text
    if is_planned || ! is_rest_pending; then return 0; fi
    { echo "$caller" && { logname 2>/dev/null || true; }; } >>"$kept/work/callers"
    text=$(describe_gate)
    write_holds "$text" ssh.service ssh@.service sshd@.service
    sync -f "$holds"
    if [[ $(cat "$kept/work/gate" 2>/dev/null) != "$text" ]]; then
        systemctl daemon-reload
        systemctl try-restart ssh.service 2>/dev/null || true # there may be none; sessions go on
        echo "$text" >"$kept/work/gate"
    fi
}

# admit_old_accounts: once the holds are gone, and the units that protect have started.
admit_old_accounts() {
    [[ -e $kept/work/gate ]] || return 0
    systemctl try-restart ssh.service 2>/dev/null || true # there may be none
    rm "$kept/work/gate"
}

# withholds_old_login: sshd admits root and the caller from everywhere. So a prepared server gives them their old keys and passwords
# only if strangers have reached the old sshd, too.
withholds_old_login() {
    [[ $recovering == "$preparation" ]] || return 1
    [[ $(old_value '[(.inventory.sshd.port // "" | scan("[0-9]+")) as $port | .inventory.reach["\($port)/tcp " + ("IPv4", "IPv6")] | values]
        | unique != ["open"]') == true ]]
}

# list_withheld_keys: prints the files that must not get the old keys yet.
list_withheld_keys() {
    local name home
    withholds_old_login && [[ -e $kept/work/callers ]] || return 0
    while IFS= read -r name; do
        home=$(getent passwd -- "$name" | cut -d : -f 6) || continue
        printf '%s\n' "$home"/.ssh/authorized_keys{,2}
    done < <(list_admitted)
}

note_gate() {
    local how=""
    if is_dry_run; then return 0; fi
    if withholds_old_login; then how=", with the keys and passwords that this server has given them"; fi
    add_note "Until --finish, ssh admits none of the old accounts here, only $(list_admitted | name_some)$how."
}

# ---- the team's own firewall

# list_own_firewalls: prints the held units that are one by their name, their program or their place in a boot. One that waits for
# another held unit, such as Docker, can't start ahead of it.
list_own_firewalls() {
    local unit after units=()
    mapfile -t units < <(old_value '.enabled[] | select(endswith(".service"))' | only_restored)
    ((${#units[@]})) || return 0
    while read -r unit after; do
        if ! tr ' ' '\n' <<<"$after" | only_restored | grep -Fx -f <(printf '%s\n' "${units[@]}") >/dev/null; then echo "$unit"; fi
    done < <(systemctl show --property Id,Type,ExecStart,Before,After -- "${units[@]}" 2>/dev/null |
        awk -v RS= -F '\n' '{split("", value); for (i = 1; i <= NF; i++) value[substr($i, 1, index($i, "=") - 1)] = substr($i, index($i, "=") + 1)}
            value["Id"] ~ /^(firewall|firewalld|ferm|shorewall6?|firehol|csf)[.]/ ||
            value["Type"] == "oneshot" && (value["Id"] value["ExecStart"] ~ /firewall|ip6?tables|nftables|\/nft / || value["Before"] ~ /network-pre[.]target/) {
                print value["Id"], value["After"]
            }')
}

# start_own_firewalls: a step, before any database listens. A prepared server starts nothing, and untried rules could lock its caller out.
start_own_firewalls() {
    local units=()
    if is_planned || [[ $recovering == "$preparation" || ! -d /run/systemd/system ]] || ! is_rest_pending; then return 0; fi
    mapfile -t units < <(list_own_firewalls)
    ((${#units[@]})) || return 0
    release_units "${units[@]}"
    switch_each_unit start "${units[@]}" 2>/dev/null # start_host_units tries again, and the comparison names what has failed
}
