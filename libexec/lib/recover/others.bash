# recover/others.bash: finds who else knows this host by its old address: DNS, and the other hosts of the cluster; sourced by
# recover/command.bash. others.jq has the words for it.
# shellcheck shell=bash
# shellcheck disable=SC2016 # jq has its own variables
# shellcheck source=../recover/variables.bash
source "${BASH_SOURCE[0]%/*}/variables.bash"
# shellcheck source=/dev/null # shellcheck reads it by itself
source "${BASH_SOURCE[0]%/*}/../node/old-address.bash"

# ask_others FILTER [OPTION…]: as old_value, with the functions of others.jq. Without a backup of the rest of the host, the input is {}.
ask_others() {
    if has_rest_backup; then cat "$facts"; else echo '{}'; fi | jq -rc -L "$lib/recover" "${@:2}" "include \"others\"; $1"
}

# list_old_addresses: prints the addresses that this host has lost. Without a backup of the rest, only that of the node is known.
list_old_addresses() {
    local address
    if has_rest_backup; then
        list_lost_addresses
        return
    fi
    address=$(jq -r '.advertise_addr // ""' "$scratch/host.json")
    if [[ $address =~ ^([0-9.]+|\[[0-9a-f:]+\]):[0-9]+$ ]] && ! is_own_address "$address"; then host_of_address "$address"; fi
}

# find_settings: prints the directory of the cluster's settings. The first command of a move has only the planned ones.
find_settings() {
    local settings
    settings=$(planned_value data_dir)-settings/current
    if [[ -e $settings ]]; then echo "$settings"; else echo "$scratch/planned"; fi
}

# ---- DNS

# list_watched_names: prints the names of the sites that the cluster watches at this host's old address.
list_watched_names() {
    local name
    for name in $(list_watched "$(find_settings)" | sed -E 's,^[a-z]+://([^/:?]*).*,\1,' | grep '[a-z]\.[a-z]'); do
        if [[ $lost == cluster ]] || timeout 3 getent ahosts "$name" | grep -wFf <(list_old_addresses) >/dev/null; then echo "$name"; fi
    done
}

# list_site_names: prints the names that DNS must lead here. A backup of an earlier release may have none, or lack those of containers,
# so this host is asked, too.
list_site_names() {
    {
        ask_others '.names[]?'
        if [[ $(ask_others 'has("names") and (.containers | length) == 0') == false ]]; then "$lib/find-websites" --names || true; fi
        list_watched_names
    } | sort -u
}

list_new_addresses() {
    { ip -4 -j route show default && ip -6 -j route show default; } | jq -rs --argjson here "$(ip -j address show scope global)" '
        add as $routes | $here[] | select(.ifname | IN($routes[]?.dev)).addr_info[].local | strings'
}

# ---- the other hosts

# search_other_hosts ADDRESS…: prints {node_id, files} for each other member, or {node_id, reason} if it could not be asked.
search_other_hosts() {
    local names
    names=$(plan_value '.living[].node_id')
    [[ -z $names ]] || as_workstation search_hosts "$names" "$@"
    plan_value 'select(.lost != "cluster").others[] | {node_id: ., reason: "it is down"} | tojson'
}

# search_for_moved_members: prints those that came back at another address before this host did, with its files that have the old one.
search_for_moved_members() {
    local name old new
    while read -r name old new; do
        { "$lib/find-address" --with-machine "$old" || true; } | cut -f 2- | jq -Rcn --arg name "$name" --arg old "$old" --arg new "$new" \
            '{node_id: $name, old_address: $old, address: $new, files: [inputs]} | select(.files != [])'
    done < <(jq -r -L "$lib/recover" --slurpfile host "$scratch/host.json" 'include "others"; moved_members($host[0].members)' "$scratch/recovery.json")
}

# add_addresses: adds to the result on stdin this host's old and new addresses, and what must follow them.
add_addresses() {
    local old=() hosts="" moved="" settings="" dns
    {
        mapfile -t old < <(list_old_addresses)
        if may_change_system && ! is_dry_run; then
            ((${#old[@]} == 0)) || hosts=$(search_other_hosts "${old[@]}") settings=$(search_settings "$(find_settings)" "${old[@]}")
            moved=$(search_for_moved_members)
        fi
        dns=$(ask_others 'judge_dns($names / "\n"; $old / " "; $new / "\n")' --rawfile names <(printf %s "$(list_site_names)") \
            --arg old "${old[*]}" --arg new "$(list_new_addresses)")
    } </dev/null
    jq -c --slurpfile dns <(echo "$dns") --slurpfile hosts <(echo "$hosts") --slurpfile moved <(echo "$moved") --arg settings "$settings" \
        '. + $dns[0] + {other_hosts: $hosts, moved_members: $moved, settings_with_old_address: ($settings / "\n")}'
}
