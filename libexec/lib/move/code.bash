# move/code.bash: the code of a hand-over, which names its last backups; sourced by move.
#
# The code is a digest of their ids, which begin with their times. The new host looks for it among the newest backups of each name,
# the newest first. So any later backup makes the code void, and the old backups of a service that is gone don't count.
# shellcheck shell=bash

code_form='[0-9a-f]{4}-[0-9a-f]{4}-[0-9a-f]{4}'

# make_code ID…
make_code() {
    local digest
    digest=$(printf '%s\n' "$@" | LC_ALL=C sort | sha256sum)
    echo "${digest:0:4}-${digest:4:4}-${digest:8:4}"
}

# list_named_ids CODE: prints those of the ids on stdin that the code names. False unless they are the newest.
list_named_ids() {
    local id ids=()
    while IFS= read -r id; do
        ids+=("$id")
        [[ $(make_code "${ids[@]}") == "$1" ]] || continue
        printf '%s\n' "${ids[@]}"
        return
    done < <(LC_ALL=C sort -r)
    return 1
}

# find_code: prints the code in the text of stdin, which is a typed one, or all that a hand-over has printed. False if it has none.
find_code() {
    tr -d '\r\000' | LC_ALL=C tr 'A-F' 'a-f' | sed -E 's/^\xef\xbb\xbf//; s/^\s*([0-9a-f]{4})[- ]?([0-9a-f]{4})[- ]?([0-9a-f]{4})\s*$/--finish \1-\2-\3/' |
        grep -aoP "(--finish |\"code\": *\")\\K$code_form(?![-0-9a-z])" | tail -n 1
}
