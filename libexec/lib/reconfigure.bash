# reconfigure.bash: changes config.yaml of a node that exists to what the options say; sourced by bootstrap and complete-node, after start.bash.
# shellcheck shell=bash
# shellcheck source=variables.bash
source "${BASH_SOURCE[0]%/*}/variables.bash"

changed_keys="[]" # that differ between config.yaml and $scratch/config.yaml
is_settled=false  # see find_settled

# draft_value KEY JSON: sets KEY in $scratch/config.yaml, unless it has that value. Comments and other keys stay as they are.
draft_value() {
    local draft=$scratch/config.yaml before after
    before=$(tool cx-config get "$1" --json --config "$draft" | jq -c '.value | if type == "array" then unique else . end')
    [[ $before != "$2" ]] || return 0
    # The old value may go on in lines that are indented, or are items of a list.
    line="$1: $2" awk -v key="$1" '
        $0 ~ "^" key " *:" {print ENVIRON["line"]; is_set = is_old = 1; next}
        is_old && /^([ \t]+[^ \t#]|- )/ {next}
        /^[^ \t#\r]/ {is_old = 0}
        {print}
        END {if (!is_set) print ENVIRON["line"]}' "$draft" >"$draft.new"
    after=$(tool cx-config get "$1" --json --config "$draft.new" 2>/dev/null | jq -c .value) ||
        give_up invalid "$1 can't be set to $2 in $CX_CONFIG: $(sed "s,^.*$draft.new[:0-9 ]*,," "$scratch/reason")"
    [[ $after != "$before" ]] || return 0 # the same in other words, such as an address without its port
    mv "$draft.new" "$draft"
    changed_keys=$(jq -c --arg key "$1" '. + [$key]' <<<"$changed_keys")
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
    save_draft
}
