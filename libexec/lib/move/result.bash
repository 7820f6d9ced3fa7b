# move/result.bash: what the commands of a move print; sourced by move.
# shellcheck shell=bash
# shellcheck disable=SC2154,SC2034,SC2016 # recover/data.bash and journal.bash declare the variables; jq has its own

step_titles+=(
    [keep_facts]="note what the old host has"
    [take_name]="take the old host's name"
    [revoke_lost_node]="revoke the old node's certificates"
    [find_lost_owners]="find the owners' certificates of the old host"
    [revoke_lost_owners]="revoke the owners' certificates of the old host"
    [compare_with_lost_host]="compare this host with the old one"
    [save_preparation]="choose the backups"
    [fetch_service_files]="fetch the files of the services"
    [try_dumps]="try the dumps"
    [await_node]="start the node"
    [load_databases]="load the dumps"
    [claim_name]="show the storage that this host takes over"
    [restore_all_services]="start the services"
    [note_hand_over]="note what runs"
    [stop_timers]="stop timers and cron, and let their jobs end"
    [stop_writers]="stop your services and cx"
    [save_databases]="dump the databases"
    [stop_databases]="stop the databases"
    [save_files]="make the last backups"
    [seal_hand_over]="make the code"
    [void_code]="make the code void"
    [start_again]="start everything again"
)
folded_steps+=(save_preparation await_node check_code claim_name end_silence note_hand_over seal_hand_over)

# print_move_result: the result is on stdin. The exit status is 1 while something is missing.
print_move_result() {
    local result
    result=$(jq -c '{missing: [], notes: [], next: []} + .' | mark_result)
    pause_ticker
    if is_for_people; then
        jq -r -f "$lib/move/page.jq" <<<"$result" | fit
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
