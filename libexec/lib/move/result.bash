# move/result.bash: what the commands of a move print; sourced by move.
# shellcheck shell=bash
# shellcheck disable=SC2016 # jq has its own variables
# shellcheck source=../recover/variables.bash
source "${BASH_SOURCE[0]%/*}/../recover/variables.bash"

# print_move_result: the result is on stdin. The exit status is 1 while something is missing.
print_move_result() {
    local result
    result=$(jq -c '{missing: [], notes: [], next: []} + .' | add_systems | mark_result)
    pause_ticker
    if is_for_people; then
        jq -r -f "$lib/move/page.jq" <<<"$result" | fit
        tell_of_old_login
    else
        print_result "$result" move
    fi
    jq -e '.missing == [] or .dry_run' <<<"$result" >/dev/null
}

# add_advice: adds to the result on stdin what a person must do or know after a move.
add_advice() {
    add_addresses | add_owners | jq -c --slurpfile old "$facts" --arg vpn "$vpn_units" '. + {stays_behind: ($old[0].stays_behind // []),
        vpn: [$old[0].inventory.unit | to_entries[] | select((.key | test($vpn)) and (.key != "openvpn.service")).key]}'
}
