# move/old-keys.bash: the old host of a move deletes the keys that would give its disk power over the new one, and gets them back
# for the way back; sourced by move.
#
# The key `identities` of the hand-over's note has the SHA-256 of each deleted identity of the backups. The kit also has identities
# that open the backups of all hosts, and those must stay on no host.
# shellcheck shell=bash
# shellcheck disable=SC2016 # jq has its own variables
# shellcheck source=../recover/variables.bash
source "${BASH_SOURCE[0]%/*}/../recover/variables.bash"

# list_identities FILE: prints the digest of each, and the identity.
list_identities() {
    local identity
    { grep ^AGE-SECRET-KEY- "$1" || true; } | while read -r identity; do
        echo "$(printf %s "$identity" | sha256sum | cut -d ' ' -f 1) $identity"
    done
}

# delete_old_keys: once the storage has shown the successor, which has proved that the kit has the CA and opens the backups.
delete_old_keys() {
    local file identity
    if is_dry_run || is_taking_back; then return 0; fi
    identity=$(backup_key_directory)/identity.txt
    if [[ -f $identity ]]; then
        change_note '.identities = $digests / "\n"' --arg digests "$(list_identities "$identity" | cut -d ' ' -f 1)"
    fi
    for file in "$identity" "$(own_value ca_dir)/ca.key"; do
        if [[ -f $file ]]; then mv -T "$file" "$file.deleted"; fi # a kill must not leave half a key in its place
        if [[ -f $file.deleted ]]; then as_owner "${file%/*}" shred --force --remove -- "$file.deleted" </dev/null; fi
    done
}

# restore_identity: a step. A host that is younger than the kit gets a new one, and its older backups then need --kit.
restore_identity() {
    local keys identities
    ! is_planned || return 0
    keys=$(backup_key_directory)
    [[ -n $note && ! -e $keys/identity.txt && $(hand_over_value .identities) != null ]] || return 0
    identities=$(list_identities "$kit_dir/identity.txt" | awk 'NR == FNR {is_own[$1]; next} $1 in is_own {print $2}' <(hand_over_value '.identities[]') -)
    if ! grep -qF -- "$(hand_over_value '.identities[0]')" <(list_identities "$kit_dir/identity.txt"); then
        tool cx-backup keygen --output "$scratch/new-keys" --json >/dev/null
        cat "$scratch/new-keys/recipients.txt" "$keys/recipients.txt" | write_public "$keys/recipients.txt"
        identities=$(cat "$scratch/new-keys/identity.txt" - <<<"$identities")
    fi
    write_file "$keys/identity.txt" 0600 <<<"$identities"
}
