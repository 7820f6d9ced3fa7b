# node/bootstrap-end.bash: what bootstrap prints at its end: the next steps, and the command for further hosts.
# shellcheck shell=bash
# shellcheck source=../core/variables.bash
source "${BASH_SOURCE[0]%/*}/../core/variables.bash"

declare is_seed own_folder own_role joined_group

# invite: sets invitation to the command for the next hosts, and prints it as the last record. The token must not appear in a
# file or in the list of processes, so it is not written to the journal.
invite() {
    local answer words="sudo caxton bootstrap --token-file -"
    [[ ${option[hosts]} != 0 && -n $(cx-config get ca_url --raw) ]] && cx-config has-ca >/dev/null || return 0
    if needs_opening; then
        say "cx listens only on loopback, so there is no token. To open the ports and add hosts: sudo caxton bootstrap --hosts 2"
        return
    fi
    answer=$(tool cx-ca token create --hosts "${option[hosts]}" --json)
    # `caxton setup` takes any other token, and one that --hosts has asked for, as a sign that the ports are needed.
    [[ -e $(first_token_file) || -n ${given[hosts]-} ]] || jq -r .id <<<"$answer" | write_file "$(first_token_file)"
    invitation="echo $(jq -r .token <<<"$answer") | $words"
    is_for_people || jq -c --arg words "$words" --argjson changed "$changed" --arg time "$(utc_time)" --arg run "$run_id" '{time: $time, run_id: $run, phase: "next", step: "invite",
        status: "ok", detail: {command: "echo \(.token) | \($words)", hosts, expires_at}, $changed}' <<<"$answer"
}

# print_host: for a person at the terminal.
print_host() {
    local cluster members
    cluster=$(cx-config get cluster --raw)
    members=$(cx-gossip members --status alive --json 2>/dev/null | jq .count) || members=1
    echo
    if $is_seed; then
        echo "${option[node_id]} is the first node of the cluster $cluster."
    else
        echo "${option[node_id]} is a node of the cluster $cluster, which has $members nodes now."
    fi
    echo "  its address           $(cx-config get advertise_addr --raw)"
    echo "  list the nodes        sudo caxton cluster members"
    echo "  check its health      sudo caxton status"
    if [[ -n $own_folder ]]; then
        echo "  your certificate      $own_folder${own_role:+ ($own_role)}"
    fi
    if $joined_group && [[ -n $own_folder ]]; then
        echo "  without sudo          after your next login (you are in the group caxton)"
    elif $joined_group; then
        echo "  without sudo          copy ~/.config/caxton from the host where you have"
        echo "                        your certificate, and log in again"
    fi
    if ! follows_settings; then
        echo "  follow the settings   sudo caxton config opt-in --help"
        has_backups || echo "  no backups yet        sudo caxton backup keygen"
    elif jq -e .id "$scratch/settings" >/dev/null 2>&1; then
        echo "  its settings          version $(jq .version "$scratch/settings"): sudo caxton config status"
    fi
}

print_next_command() {
    follows_settings || return 0
    if ! has_backups; then
        printf '\n%s\n' "Next, set up alerts and backups$($is_seed || echo " on the first host"). If more hosts are to join, add them first." "  sudo caxton setup"
    elif ! $is_seed; then
        printf '\n%s\n' "Next, let cx find this host's databases and websites. On the first host:" "  sudo caxton setup"
    fi
}

# print_invitation: the command stays in one line, however long, so that it can be copied.
print_invitation() {
    [[ -n $invitation ]] || return 0
    echo
    echo "Only if you have more hosts: to add up to ${option[hosts]} within an hour, install the"
    echo "package on each, and run:"
    echo
    echo "  $invitation"
}
