# move/result.bash: what the commands of a move print; sourced by move.
# shellcheck shell=bash
# shellcheck disable=SC2154,SC2034,SC2016 # recover/data.bash and journal.bash declare the variables; jq has its own

step_titles+=(
    [keep_facts]="note what the old host has"
    [take_name]="take the old host's name"
    [revoke_lost_node]="revoke the old node's certificates"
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
    [save_files]="make the last backups"
    [seal_hand_over]="make the code"
    [void_code]="make the code void"
    [start_again]="start everything again"
)

# print_move_result: the result is on stdin. The exit status is 1 while something is missing.
print_move_result() {
    local result
    result=$(jq -c '{missing: [], notes: [], next: []} + .' | mark_result)
    if is_for_people; then
        jq -r -f "$lib/move/page.jq" <<<"$result" | fit
    else
        print_result "$result" move
    fi
    jq -e '.missing == [] or .dry_run' <<<"$result" >/dev/null
}

# list_site_names: prints the names of the sites that this host serves, and of those that it watches at its old address.
list_site_names() {
    local name
    {
        "$lib/find-websites" 2>/dev/null | cut -d ' ' -f 1 || true # a broken server is among what is missing
        for name in $(list_watched "$(planned_value data_dir)-settings/current" | sed -E 's,^[a-z]+://([^/:?]*).*,\1,' | grep '[a-z]\.[a-z]'); do
            if [[ $lost == cluster ]] || timeout 3 getent ahosts "$name" | grep -wFf <(list_lost_addresses) >/dev/null; then echo "$name"; fi
        done
    } | sort -u
}

# add_advice: adds to the result on stdin what a person must do or know after a move.
add_advice() {
    jq -c --slurpfile old "$facts" --arg names "$(list_site_names)" --arg vpn "$vpn_units" --argjson here "$(ip -j address show scope global)" \
        --argjson routes "$({ ip -4 -j route show default && ip -6 -j route show default; } | jq -s add)" '
        . + {names: ($names / "\n"), stays_behind: ($old[0].stays_behind // []),
             addresses: [$here[] | select(.ifname | IN($routes[]?.dev)).addr_info[].local | strings],
             vpn: [$old[0].inventory.unit | to_entries[] | select((.key | test($vpn)) and (.key != "openvpn.service")).key]}'
}
