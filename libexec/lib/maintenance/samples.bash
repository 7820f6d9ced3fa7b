# maintenance/samples.bash: saves figures of this node (load, latency, disk) over time in samples.ndjson, in the folder of the reports;
# one JSON object a line. Sourced by libexec/maintenance, and by the tasks that compute trends from them.
# shellcheck shell=bash
# shellcheck source=../core/variables.bash
source "${BASH_SOURCE[0]%/*}/../core/variables.bash"

samples_max=10000 # lines: one every 15 minutes for 100 days, about 5 MB

# take_sample: adds a line with the present figures, prints it, and removes the oldest ones. Returns an error status also
# where `set -e` is off; then the file is unchanged.
take_sample() {
    local file=$reports/samples.ndjson line used used_data
    used_data=$({ du -sxB1 "$(cx-config get data_dir --raw)" | cut -f1; } 2>/dev/null) || used_data=null
    used=$(df -B1 --output=used,size "$(cx-config get data_dir --raw)" | tail -n 1) || return
    line=$(tool cx-node status --json | jq -c --arg disk "$used" --argjson data "${used_data:-null}" '
        ($disk | [scan("[0-9]+") | tonumber]) as $disk
        | {time, node_id, p50_ms: .latency_ms.p50, p99_ms: .latency_ms.p99,
           queued: (.messages.queued + .messages.in_flight), accepted_total: .messages.accepted_total,
           failed_total: .messages.failed_total, error_rate_percent, agents: .agents.total, max_agents: .agents.max,
           cpu_percent: .system.cpu_percent, memory_percent: .system.memory_percent, disk_used_bytes: $disk[0],
           disk_total_bytes: $disk[1], data_bytes: $data, rss_bytes: .process.rss_bytes}') || return
    printf '%s\n' "$line"
    ! is_dry_run || return 0
    mkdir -p "$reports" || return
    (
        lock_file 7 "$reports/.samples.lock" 30 || give_up busy "$file is in use"
        : >"$scratch/samples"
        [[ ! -e $file ]] || tail -n "$((samples_max - 1))" "$file" >"$scratch/samples" || give_up io "$file can't be read"
        printf '%s\n' "$line" >>"$scratch/samples" || return
        write_file "$file" <"$scratch/samples"
    )
}

# samples_since SECONDS: prints the younger samples of this node as a JSON array, each with its time in seconds as `at`.
samples_since() {
    local file=$reports/samples.ndjson
    { [[ ! -e $file ]] || cat "$file"; } | jq -cnR --arg node "$(local_node)" --argjson since "$1" '
        [inputs | fromjson? | objects | select(.node_id == $node)
         | .at = (.time | sub("\\.[0-9]+"; "") | fromdate) | select(now - .at < $since)] | sort_by(.at)'
}
