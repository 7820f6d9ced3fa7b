# setup/rest.bash: the question of `caxton setup` about the rest of each host; sourced after answers.bash.
# shellcheck shell=bash
# shellcheck source=../core/variables.bash
source "${BASH_SOURCE[0]%/*}/../core/variables.bash"

declare chosen_services draft is_asking living_nodes reply
rest_file=services/rest-of-host.yaml

has_rest() {
    [[ $(read_draft "$rest_file" .backup.rest_of_host) == true ]]
}

is_guest() {
    [[ ! ${CX_CONFIG:-/etc/caxton/config.yaml} -ef /etc/caxton/config.yaml ]]
}

# find_rest_obstacle: prints why the rest can't be offered.
find_rest_obstacle() {
    if is_guest; then
        echo "this node is a guest of its host, since its configuration is not in /etc/caxton"
    elif [[ -e $draft/$rest_file ]] && ! has_rest; then
        echo "another service file has the name ${rest_file#*/}"
    fi
}

show_rest_sizes() {
    local node
    tick "measure the files"
    CX_REMOTE_TIMEOUT=1800 at_once "$scratch/hosts" "$living_nodes" on_node cx-backup size --json
    pause_ticker
    for node in $living_nodes; do
        tell "$node: $(jq -er 'def size: if . < 1e9 then "\(. / 1e6 | ceil) MB" else "\(. / 1e8 | round / 10) GB" end;
            "at most \(.bytes | size). The largest: \(.largest | map("\(.path) \(.bytes | size)") | join(", "))."' "$scratch/hosts/$node" 2>/dev/null ||
            echo "its size is not known: $(<"$scratch/hosts/$node.reason")")"
    done
    if ((${#chosen_services[@]})); then tell "This size includes the services that you have just chosen. Their files are stored only once."; fi
}

# take_exclusion PATH: a path that is nowhere is a slip of the finger, which would upload what was meant to stay.
take_exclusion() {
    local path excluded
    path=$(full_path "$1")
    [[ $path != /?(etc|var|var/lib|var/lib/dpkg) ]] || refuse invalid "no host can be recovered without $path"
    # shellcheck disable=SC2016 # expanded on the host
    at_once "$scratch/hosts" "$living_nodes" on_node bash -c '{ [[ -e $1 ]] || compgen -G "$1"; } >/dev/null && echo there' look "$path"
    grep -qsx there "$scratch"/hosts/* || refuse not_found "no host has $path"
    excluded=$(read_draft "$rest_file" .backup.exclude)
    jq -r --arg path "$path" '[.] | flatten | "backup:\n  exclude: \(. - [$path] + [$path] | tojson)"' <<<"${excluded:-[]}" | merge_into_draft "$rest_file"
    tell "$path is left out."
}

ask_what_to_leave_out() {
    local paths=()
    IFS=, read -ra paths <<<"${option[leave_out]}"
    settle_each leave_out take_exclusion "Leave out" nothing "${paths[@]}"
}

# ask_about_rest IS_FIRST_SET_UP: a cluster that has backups without the rest has said no before, and Enter keeps that answer.
ask_about_rest() {
    local obstacle reply="" default=y choices=Y/n template=${scripts%/*}/$rest_file
    [[ -e $template ]] || template=${scripts%/*}/share/$rest_file # a checkout
    if ${option[no_rest_of_host]}; then
        if has_rest; then rm "$draft/$rest_file"; fi
        return
    fi
    ${option[rest_of_host]} || $is_asking || $1 || [[ -n ${option[leave_out]} ]] || return 0
    obstacle=$(find_rest_obstacle)
    if [[ -n $obstacle ]]; then
        [[ ${option[rest_of_host]} == false && -z ${option[leave_out]} ]] || give_up unavailable "the rest of the hosts can't be saved: $obstacle" "no setting was changed"
        is_guest || tell "The rest of the hosts can't be saved: $obstacle."
        return
    fi
    $1 || has_rest || ${option[rest_of_host]} || default=n choices=y/N
    if $is_asking; then
        explain "The rest of a host is every file that no package brings back. With it, one command rebuilds the host on a bare machine."
        show_rest_sizes
        has_rest || ${option[rest_of_host]} || prompt "Save the rest of each host? [$choices] "
    elif [[ $default == n ]]; then
        give_up usage "--leave-out needs --rest-of-host"
    fi
    [[ ${reply:-$default} != [nN]* ]] || return 0
    [[ -e $draft/$rest_file ]] || install -D -m 0644 "$template" "$draft/$rest_file"
    ask_what_to_leave_out
}
