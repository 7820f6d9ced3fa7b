# recover/config.bash: plans config.yaml for the host that replaces a lost one; sourced by recover, after recover/look.bash. It
# writes only to $scratch.
# shellcheck shell=bash
# shellcheck source=../recover/variables.bash
source "${BASH_SOURCE[0]%/*}/variables.bash"

directory_keys=(data_dir cert_dir log_dir run_dir ca_dir policy_dir)

# show_written_config FILE: prints its values with their origins. A copy is read, since closed ports would hide the addresses.
show_written_config() {
    cat "$1" >"$scratch/written.yaml"
    cx-config show --origin --json --config "$scratch/written.yaml"
}

# read_old_config: writes the configuration to start from to $scratch/old-config.json, with the origins of its values. That is
# the backup's, else the kit's; keys of this host's own file go first.
read_old_config() {
    local file files=("$scratch"/old/config/*.y*ml "$scratch"/old/config/*.json) filter=.
    file=$scratch/old/config/config.yaml
    [[ -f $file ]] || file=${files[0]-$kit_dir/config.yaml}
    [[ -f $file ]] || file=/dev/null
    # The kit has the configuration of another host: only what all hosts share is taken from it.
    # shellcheck disable=SC2016 # variables of jq
    if [[ $file == "$kit_dir"/* && $(kit_value node_id) != "${option[node_id]}" ]]; then
        filter='with_entries(select(.key | IN("gossip_profile", "gossip_keys_by", "encrypt", "store", "max_agents") | not).value.origin = "default")
            | .advertise_addr.value = ($host[0].advertise_addr // ":7946")
            | .api_addr = {origin: "proof:", value: ($host[0].api_addr // "0.0.0.0:8080" | sub("^.*:"; "0.0.0.0:"))}
            | .tags = {origin: "proof:", value: ($host[0].tags // {} | to_entries | map("\(.key)=\(.value)"))}'
    fi
    show_written_config "$file" | jq --slurpfile host "$scratch/host.json" "$filter" >"$scratch/of-backup.json"
    echo '{}' >"$scratch/of-host.json"
    [[ ! -e $CX_CONFIG ]] || show_written_config "$CX_CONFIG" | jq 'with_entries(select(.value.origin | contains(":")))' >"$scratch/of-host.json"
    jq -s add "$scratch"/of-{backup,host}.json >"$scratch/old-config.json"
}

# choose_address: prints the address that an option names, else the old one if this host has it, else the one by which this
# host reaches the cluster.
choose_address() {
    local address=${option[advertise_addr]} peers=()
    [[ -n $address || ${option[bind_addr]} == @(|0.0.0.0*|"[::]"*) ]] || address=${option[bind_addr]}
    if [[ -z $address ]]; then
        # An address that the old file did not set would be derived from this host.
        address=$(jq -r --slurpfile host "$scratch/host.json" 'if .advertise_addr.origin | contains(":") then .advertise_addr.value
            else $host[0].advertise_addr // .advertise_addr.value end' "$scratch/old-config.json")
        if ! is_own_address "$address"; then
            mapfile -t peers < <(
                plan_value '.living[].addr | strings'
                echo "$address"
            )
            address=$(source_address "${peers[@]}")
        fi
    fi
    [[ -n $address ]] || give_up usage "this host has no address that others could reach" "name one with --advertise-addr"
    [[ $address != [!\[]*:*:* && $address != ::* ]] || address="[$address]"
    echo "$address"
}

# confirm_unusual_values: an intruder may have written them, or signed the backup. Root will write to the directories and give them
# to that user, and a command would let an intruder keep that user on the new host.
confirm_unusual_values() {
    local key path unusual=() reply
    for key in "${directory_keys[@]}"; do
        path=$(jq -r --arg key "$key" '.[$key] | select(.origin | contains(":")).value' "$scratch/of-backup.json")
        [[ -n $path && -z ${option[$key]-} && $path != "$(own_value "$key")" ]] || continue
        jq -e --arg key "$key" 'has($key)' "$scratch/of-host.json" >/dev/null || unusual+=("$key ${path@Q}")
    done
    path=$(jq -r '.store.value | capture("[?&]passfile=(?<path>[^&]*)").path' "$scratch/of-backup.json")
    [[ -z $path || -e $CX_CONFIG || $(realpath -ms "$path") == "${CX_CONFIG%/*}"/* ]] || unusual+=("passfile ${path@Q}")
    path=$(jq -c '.on_members_change.value | select(length > 0)' "$scratch/of-backup.json")
    [[ -z $path ]] || jq -e 'has("on_members_change")' "$scratch/of-host.json" >/dev/null || unusual+=("on_members_change $path")
    ((${#unusual[@]})) && ! ${option[yes]} || return 0
    printf -v path '%s, ' "${unusual[@]}"
    path="the lost host's configuration has unusual values: ${path%, }"
    if is_dry_run; then
        say "$path; you will be asked to confirm them"
        return
    fi
    can_ask || give_up usage "$path" "confirm them with --yes, or set others with --data-dir and the like, or in $CX_CONFIG"
    ask "$path. Use them? [y/N] "
    [[ $reply == [yY]* ]] || give_up busy "not confirmed: nothing was done" "set others with --data-dir and the like, or in $CX_CONFIG"
}

# plan_config: writes $scratch/config.yaml. Its seeds and its bootstrap_expect count only living nodes: see node/majority.bash.
plan_config() {
    local address key words=() set
    if has_restored_node_data && [[ -e $CX_CONFIG ]]; then
        cp "$CX_CONFIG" "$scratch/config.yaml"
        return
    fi
    read_old_config
    confirm_unusual_values
    address=$(choose_address)
    for key in bind_addr api_addr data_dir cert_dir log_dir run_dir; do
        [[ -z ${option[$key]} ]] || words+=("$key" "${option[$key]}")
    done
    [[ -z ${option[ca_url]} || $(plan_value .lost) == host ]] || words+=(ca_url "${option[ca_url]}")
    set=$(jq -c --slurpfile old "$scratch/old-config.json" --arg cluster "$(kit_value cluster)" --arg address "$address" '
        $old[0] as $old | ($address | if test("^(\\[.*\\]|[^:]*):[0-9]+$") then sub(":[0-9]+$"; "") else . end) as $host
        | {cluster: $cluster, node_id, seeds: [.living[].addr | strings][:5],
           bootstrap_expect: ([$old.bootstrap_expect.value, (.living | length) + 1] | min),
           ca_url: (if .lost != "host" then "https://\($host):\($old.ca_url.value | capture(":(?<port>[0-9]+)$").port // 8443)"
                    elif .ca_url != "" then .ca_url else $old.ca_url.value | select(. != "") // null end)}
        + ([$ARGS.positional | range(0; length; 2) as $at | {key: .[$at], value: .[$at + 1]}] | from_entries)' \
        "$scratch/recovery.json" --args "${words[@]}")
    jq -r --arg address "$address" --argjson set "$set" -f "$lib/recover/config.jq" "$scratch/old-config.json" >"$scratch/config.yaml"
    cx-config show --config "$scratch/config.yaml" >/dev/null
}

lost_ports_state() {
    ports_state "$scratch/old/config/config.yaml.ports" 2>/dev/null || echo closed
}

# keep_ports_choice: gives this host the lost one's choice of closed or open ports. Hosts that have joined since the backup need them open.
keep_ports_choice() {
    [[ ! -e $(ports_file) && $(plan_value '.lost == "cluster" and .others == []') == true ]] || return 0
    case $(lost_ports_state) in
        clos*) note_ports closed ;;
        open*) note_ports open ;;
    esac
}
