# node/reconfigure.bash: changes config.yaml of a node that exists to what the options say; sourced by bootstrap and complete-node, after start.bash.
# shellcheck shell=bash
# shellcheck source=../core/variables.bash
source "${BASH_SOURCE[0]%/*}/../core/variables.bash"
# shellcheck source=/dev/null # shellcheck reads it by itself
source "${BASH_SOURCE[0]%/*}/old-address.bash"

changed_keys="[]" # that differ between config.yaml and $scratch/config.yaml
is_settled=false  # see find_settled
has_moved=false   # the host of advertise_addr changes
moved_from=""     # that host before the change

# written_value KEY FILE: prints the value as JSON. Another data_dir hides the ca_url that the follower has found by itself.
written_value() {
    local file=$2
    if [[ $1 == ca_url ]]; then
        file=$2.alone
        sed '/^"\?data_dir"\? *:/d' "$2" >"$file"
        printf '\ndata_dir: %s\n' "$scratch/none" >>"$file"
    fi
    tool cx-config get "$1" --json --config "$file" | jq -c .value
}

# draft_value KEY JSON: sets KEY in $scratch/config.yaml, unless it has that value. Comments and other keys stay as they are.
draft_value() {
    local draft=$scratch/config.yaml before after
    before=$(written_value "$1" "$draft" | jq -c 'if type == "array" then unique else . end')
    [[ $before != "$2" ]] || return 0
    # The old value may go on in lines that are indented, or are items of a list.
    line="$1: $2" awk -v key="$1" '
        $0 ~ "^" key " *:" {print ENVIRON["line"]; is_set = is_old = 1; next}
        is_old && /^([ \t]+[^ \t#]|- )/ {next}
        /^[^ \t#\r]/ {is_old = 0}
        {print}
        END {if (!is_set) print ENVIRON["line"]}' "$draft" >"$draft.new"
    after=$(written_value "$1" "$draft.new" 2>/dev/null) ||
        give_up invalid "$1 can't be set to $2 in $CX_CONFIG: $(sed "s,^.*$draft.new[.a-z]*[:0-9 ]*,," "$scratch/reason")"
    [[ $after != "$before" ]] || return 0 # the same in other words, such as an address without its port
    mv "$draft.new" "$draft"
    changed_keys=$(jq -c --arg key "$1" '. + [$key]' <<<"$changed_keys")
}

# draft_move: if the draft advertises another host than config.yaml, the keys that name the old one follow, unless an option
# sets them. Behind NAT the new address is not the host's own, and the daemons keep listening where they did.
# shellcheck disable=SC2034 # bootstrap reads has_moved
draft_move() {
    local old new key value
    old=$(cx-config get advertise_addr --raw) new=$(planned_value advertise_addr)
    old=${old%:*} new=${new%:*}
    [[ $old != "$new" ]] || return 0
    has_moved=true moved_from=$old
    for key in bind_addr api_addr api_advertise_addr ca_url seeds; do
        [[ -z ${option[$key]-} ]] || continue
        [[ $key != @(bind_addr|api_addr) ]] || is_own_address "$new" || continue
        value=$(written_value "$key" "$scratch/config.yaml" | jq -c --arg old "$old" --arg new "$new" '
            def move: capture("^(?<scheme>https://|)(?<host>.*?)(?<port>:[0-9]+/?|)$") | .scheme + (if .host == $old then $new else .host end) + .port;
            if type == "array" then map(move) | unique else strings |= move end')
        draft_value "$key" "$value"
    done
}

# draft_gossip_port: the advertised port follows the one on which gossip listens, unless they differed before, as behind NAT.
draft_gossip_port() {
    local old new advertised
    old=$(cx-config get bind_addr --raw) new=$(planned_value bind_addr) advertised=$(planned_value advertise_addr)
    [[ ${option[advertise_addr]} != *:+([0-9]) && ${old##*:} != "${new##*:}" && ${advertised##*:} == "${old##*:}" ]] || return 0
    draft_value advertise_addr "\"${advertised%:*}:${new##*:}\""
}

sees_all_members() {
    cx-gossip status --json | jq -e '.alive >= .expected' >/dev/null
}

# verify_move: a step, in place of those that need a majority: the other hosts may have to move, too.
verify_move() {
    local deadline=$((SECONDS + 30)) address
    ! is_planned || return 0
    address=$(cx-config get advertise_addr --raw)
    readdress_own_folder "$moved_from" "${address%:*}"
    tool cx-node status --node "$(cx-config get api_advertise_addr --raw)" --timeout 10s >/dev/null
    while ! sees_all_members && ((SECONDS < deadline)); do nap 1; done
    sees_all_members || say "this node has moved, but does not see all others. On each host that has a new address, too, run:" \
        "sudo caxton bootstrap --reconfigure --advertise-addr ADDRESS --seeds $address"
}

# find_old_address: a step, after a change of address. It changes no file. An address that the host still has breaks nothing.
find_old_address() {
    local old living name
    old=$(host_of_address "$moved_from")
    ! is_planned || return 0
    if [[ $old != @(+([0-9.])|*:*) ]] || is_own_address "$moved_from"; then
        outcome=skipped
        return
    fi
    living=$(cluster_nodes alive)
    detail=$({
        search_hosts "$living" "$old"
        for name in $(cluster_nodes); do
            grep -qxF "$name" <<<"$living" || jq -nc --arg name "$name" '{node_id: $name, reason: "it is down"}'
        done
    } </dev/null | jq -sc --arg old "$old" --arg settings "$(search_settings "$(cx-config get data_dir --raw)-settings/current" "$old")" \
        '{old_addresses: [$old], other_hosts: ., settings_with_old_address: ($settings / "\n")}')
    echo "$detail" >"$scratch/old-address.json"
}

# print_old_address: tells a person what find_old_address has found.
print_old_address() {
    [[ -e $scratch/old-address.json ]] || return 0
    jq -r -L "$lib/recover" 'include "others"; [describe_other_hosts | gsub("[[:cntrl:]]"; " ")] | select(. != []) | "", .[]' "$scratch/old-address.json"
}

# tell_hosts: a step on the CA's host, after ca_url has changed. Each living host writes that to its own configuration.
tell_hosts() {
    local name words living
    ! is_planned && ! has_closed_ports || return 0
    words=(caxton security move-ca --use "$(cx-config get ca_url --raw)")
    living=$(cluster_nodes alive)
    for name in $(cluster_nodes); do
        if grep -qxF "$name" <<<"$living" && CX_REMOTE_TIMEOUT=60 on_node "$name" "${words[@]}" >/dev/null 2>&1; then
            continue
        fi
        say "$name was not told of the CA's new address. If it follows the settings, it finds the CA; else run there: sudo ${words[*]}"
    done
    : >"$scratch/reason"
}

# save_draft: $scratch/config.yaml replaces the configuration, which keeps its owner and mode.
save_draft() {
    local temp=$CX_CONFIG.new
    cp --preserve --remove-destination "$CX_CONFIG" "$temp"
    cat "$scratch/config.yaml" >"$temp"
    sync "$temp"
    mv -T "$temp" "$CX_CONFIG"
}

# find_settled: sets is_settled when --reconfigure finds a finished node that runs as wanted. Then bootstrap does not judge its health:
# the caller's next step may be the fix, such as other settings or the removal of a dead node.
# shellcheck disable=SC2034 # bootstrap reads it
find_settled() {
    ${option[reconfigure]} && [[ $changed_keys == "[]" && -z ${option[token_file]} && -e $CX_CONFIG ]] || return 0
    ! is_first_bootstrap && is_running || return 0
    is_settled=true
}

# reconfigure: a step. The node stops before the file changes, so that after an interruption no node runs with the old values.
# start_node starts it again.
reconfigure() {
    if [[ $changed_keys == "[]" ]]; then
        outcome=skipped
        return
    fi
    detail=$(jq -c '{changed: true, keys: .}' <<<"$changed_keys")
    ! is_planned || return 0
    if has_unit caxton.service; then
        tool systemctl stop caxton cx-gossip cx-node cx-health-watch
    elif is_running; then
        say "$(jq -r 'join(", ")' <<<"$changed_keys"): the change counts from the next restart of the node"
    fi
    if [[ $changed_keys == *'"ca_url"'* ]]; then
        ! has_unit cx-ca-serve.service || ! cx-config has-ca >/dev/null || tool systemctl stop cx-ca-serve # its certificate names it
        rm -f "$(cx-config get data_dir --raw)-settings/ca_url"                                            # where the follower has last found the CA
    fi
    save_draft
}
