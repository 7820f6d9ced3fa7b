# node/old-address.bash: finds the files of a cluster that name a host's old address; sourced for a recovery, a move and a change of
# address. describe_other_hosts of recover/others.jq has the words for the result.
# shellcheck shell=bash
# shellcheck source=../core/variables.bash
source "${BASH_SOURCE[0]%/*}/../core/variables.bash"

# search_host NODE ADDRESS…: the host may have the previous release, whose library can differ, so it gets the search on stdin.
# shellcheck disable=SC2016 # expanded on the host
search_host() {
    local remote_stdin=$scratch/search.tar
    tar -c -C "$lib" -f "$remote_stdin" find-address address.awk
    run_dir="" CX_REMOTE_TIMEOUT=120 on_node "$1" bash -ec 'directory=$(mktemp -d)
        trap "rm -r \"\$directory\"" EXIT
        tar -x --no-same-owner -C "$directory"
        bash "$directory/find-address" --with-machine "$@"' find-address "${@:2}"
}

# search_hosts NODES ADDRESS…: prints {node_id, files} for each node, or {node_id, reason} if it could not be asked.
search_hosts() {
    local name answers=$scratch/searched
    at_once "$answers" "$1" search_host "${@:2}"
    for name in $1; do
        if [[ $(<"$answers/$name.status") == 0 ]]; then
            head -n 1000 "$answers/$name" | cut -f 2- | jq -Rcn --arg name "$name" '{node_id: $name, files: ([inputs] | unique)}'
        else
            jq -Rcs --arg name "$name" '{node_id: $name, reason: (ltrimstr("\($name): ") | rtrimstr("\n"))}' "$answers/$name.reason"
        fi
    done
}

# search_settings DIRECTORY ADDRESS…: prints the files of the cluster's settings that have one of the addresses.
search_settings() {
    (cd "$1" && find . -type f \( -path './services/*' -o -path './policies/*' -o -path './files/*' \) -printf '%P\0' |
        LC_ALL=C xargs -0r awk -v mode=files -v "values=${*:2}" -f "$lib/address.awk") 2>/dev/null | cut -f 2- | sort -u || true
}
