# recover/owners.bash: ends the owners' certificates that cx had left on the lost host, and names the others; sourced by recover and move.
#
# They are found before the caller gets a new one, which is kept on a host of the same name. They are revoked only when this host
# works: until then people need them, and a move may be taken back. owners.jq judges the CA's records.
# shellcheck shell=bash
# shellcheck disable=SC2016 # jq has its own variables
# shellcheck source=../recover/variables.bash
source "${BASH_SOURCE[0]%/*}/variables.bash"

# judge_owners FILTER [OPTION…]: applies it to the CA's list of all certificates.
judge_owners() {
    at_ca cx-ca list --all --json | jq -c -L "$lib/recover" --arg node "${option[node_id]}" "${@:2}" "include \"owners\"; .certificates | $1"
}

find_lost_owners() {
    step_has_work owners || return 0
    if are_lost_owners_known; then
        outcome=skipped
    else
        detail=$(judge_owners '{found: left_on($node)}')
        note_lost_owners "$(jq -c .found <<<"$detail")"
    fi
}

# revoke_lost_owners: the reason covers their renewals, which have the same key. A node accepts them until it has the new list.
revoke_lost_owners() {
    local serial serials
    step_has_work owners || return 0
    serials=$(jq -r '.lost_owners[].serial' "$recovering")
    for serial in $serials; do
        with_ca_key cx-ca revoke --serial "$serial" --reason key_compromise --json >/dev/null 2>&1 || fail_step "$(<"$scratch/reason")"
    done
    detail=$(jq -nc --arg serials "$serials" '{revoked: ($serials | split("\n"))}')
    if [[ -n $serials ]]; then
        send_revocations "$({ echo "${option[node_id]}" && living_names; } | sort -u | paste -sd,)"
        [[ ! -s $scratch/unreached ]] || return 0
    fi
    note_step_done owners
}

# add_owners: adds to the result on stdin who has lost the rights of an owner, and who has them.
add_owners() {
    local others
    if is_dry_run; then
        cat
        return
    fi
    others=$(judge_owners '{other_owners: list_others($node; $state[0].lost_owners // [])}' \
        --slurpfile state "${recovering:-$CX_CONFIG.recovered}" </dev/null 2>/dev/null) || others='{}'
    jq -c -L "$lib/recover" --argjson others "$others" --slurpfile state "${recovering:-$CX_CONFIG.recovered}" \
        'include "owners"; . + $others + {revoked_owners: ($state[0].lost_owners // [] | list_revoked),
            old_disk: (if $state[0].code then "host" else .lost end | describe_old_disk)}'
}
