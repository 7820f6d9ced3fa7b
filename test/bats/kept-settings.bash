# kept-settings: the rule that a guide undoes no other guide's settings.
# shellcheck shell=bash

# list_settings DIRECTORY: prints "FILE KEY: VALUE" for each value of the policies and descriptions. Each item of a list is a value.
list_settings() (
    set -o pipefail
    shopt -s nullglob
    cd "$1" || exit
    for file in {policies,services}/*.yaml; do
        printf '"%s"\n' "$file"
        cx-config merge "$file" --json || exit
    done | jq -r '. as $file | input.values | tostream | select(length == 2) | "\($file) \(.[0] | map(strings) | join(".")): \(.[1])"' | sort -u
)

# assert_settings_kept DIRECTORY [REPLACED]: since this file's last call, the settings have lost no value but those that match REPLACED.
assert_settings_kept() {
    local lost list=$BATS_FILE_TMPDIR/kept-settings
    touch "$list"
    list_settings "$1" >"$list.new" || return
    lost=$(comm -23 "$list" "$list.new" | grep -vE "${2:-^$}" || true)
    mv "$list.new" "$list"
    [[ -z $lost ]] || fail "undone: $lost"
}
