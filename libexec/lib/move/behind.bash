# move/behind.bash: lists what no backup has, and so stays behind on the old host of a move; sourced by move.
# shellcheck shell=bash
# shellcheck disable=SC2016 # jq has its own variables
# shellcheck source=../recover/variables.bash
source "${BASH_SOURCE[0]%/*}/../recover/variables.bash"
# shellcheck source=../core/ask-postgresql.bash
source "${BASH_SOURCE[0]%/*}/../core/ask-postgresql.bash"

# measure WHAT: prints {what, bytes} for the paths on stdin, each with a NUL. bytes is null if counting takes too long.
measure() {
    local bytes
    bytes=$({ timeout 20 du --total --summarize --one-file-system --apparent-size --block-size 1 --files0-from - 2>/dev/null || true; } |
        sed -n 's/\ttotal$//p' | integer null) # files come and go
    [[ $bytes == 0 ]] || jq -nc --arg what "$1" --argjson bytes "$bytes" '{$what, $bytes}'
}

# find_excluded PATTERN DIRECTORY…: as a backup matches its `exclude`.
find_excluded() {
    local test=(-name "${1%/}")
    if [[ $1 == /* ]]; then
        compgen -G "${1%/}" | tr '\n' '\0' || true # there may be none
        return
    fi
    if [[ ${1%/} == */* ]]; then test=(-path "*/${1%/}"); fi
    if [[ $1 == */ ]]; then test+=(-type d); fi
    timeout 20 find "${@:2}" -xdev "${test[@]}" -prune -print0 2>/dev/null || true
}

measure_left_out() {
    local words=() path
    while IFS=$'\x1f' read -ra words; do
        find_excluded "${words[@]}" | measure "${words[0]} (left out)"
    done < <(jq -r '.services[].backup | values | (.exclude[]? | select(startswith("!") or . == "/etc/mysql/debian-start" | not)) as $pattern
        | [$pattern] + .paths | join("\u001f")' "$scratch/services.json" | sort -u)
    jq -c '.services[].backup | values | (.exclude_file | arrays[], strings | "what \(.) leaves out"), (select(.exclude_caches) | "directories with a CACHEDIR.TAG")
        | {what: ., bytes: null}' "$scratch/services.json" | sort -u
    while IFS= read -r path; do
        printf '%s\0' "$path" | measure "$path (in no backup)"
    done < <(jq -r '.unsaved[] | select(.has_live_files or .kind == "layer" | not).path' "$scratch/unsaved.json")
    jq -c '[.unsaved[] | select(.kind == "layer").name] | unique[] | {what: "what the container \(.) has written outside of its volumes", bytes: null}' \
        "$scratch/unsaved.json"
}

# measure_replaced: what restores have kept of the files and databases that they replaced.
measure_replaced() {
    local port owner
    cx-restore old --json | jq -c '.copies[] | select(.bytes > 0) | {what: "\(.path) (replaced by a restore)", bytes}' || true
    find_excluded '/var/lib/mysql/replaced.old-*.sql' | measure "the databases of MariaDB or MySQL that a restore has replaced"
    type -P pg_lsclusters >/dev/null || return 0
    pg_lsclusters --no-header | while read -r _ _ port _ owner _; do
        ask_postgresql "$owner" "$port" 20 "
            SELECT json_build_object('what', format('the database %s (replaced by a restore)', datname), 'bytes', pg_database_size(oid))
            FROM pg_database WHERE NOT datallowconn AND datname LIKE '%.old-%'" 2>/dev/null || true
    done
}

# list_staying_behind: prints [{what, bytes}].
list_staying_behind() {
    local path
    {
        measure_left_out
        measure_replaced
        find /var/log -xdev -type f -print0 | measure "the logs in /var/log"
        for path in /tmp /var/tmp; do
            find "$path" -xdev -path "$scratch" -prune -o -type f -print0 2>/dev/null | measure "the files in $path" || true
        done
    } | jq -cs .
}
