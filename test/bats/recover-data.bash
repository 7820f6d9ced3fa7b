#!/usr/bin/env bash
# recover-data.bash [--yes|--dry-run] FUNCTION…: calls functions of the library as recover does, for the host of $CX_CONFIG.
# $LOST has the old keys, the old configuration and the pinned backups. Prints {restored, missing, pending}.
set -euo pipefail
shopt -s inherit_errexit nullglob
# shellcheck source=/dev/null # shellcheck reads it by itself
for file in procedure recover/data; do source "${BASH_SOURCE[0]%/*}/../../libexec/lib/$file.bash"; done
# shellcheck source=../../libexec/lib/core/variables.bash
source "$lib/core/variables.bash"

at_ca() {
    [[ ! -e $LOST/ca-is-down ]] && "$@"
}

with_ca_key() {
    at_ca "$@"
}

option[data_only]=false
parse_options "$@"
export recovering=$LOST/recovering old_host=$LOST/old kit_dir=$LOST backup_identity=$LOST/identity.txt
export host_config=$CX_CONFIG backup_cluster=local recover_line="sudo caxton recover"
for name in "${arguments[@]}"; do "$name"; done
jq -c --slurpfile restored "$scratch/restored" --slurpfile missing "$scratch/missing" \
    '{restored: $restored, missing: $missing, pending}' "$recovering"
