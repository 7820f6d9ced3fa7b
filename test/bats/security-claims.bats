#!/usr/bin/env bats
# Each "can't" of doc/security.md has a test, and test/security-claims.txt says which.
# bats file_tags=default

load common

setup() {
    page=$CX_ROOT/doc/security.md table=$CX_ROOT/test/security-claims.txt
}

# claims_of PAGE: prints `WHO | CLAIM` for each entry of the last column. A claim in a sentence counts, too: it has no row.
claims_of() {
    sed -E 's/\[([^]]*)\]\([^)]*\)/\1/g' "$1" | awk -F ' *[|] *' '
        $2 == "who has" || $2 ~ /^-+$/ { next }
        NF == 5 { for (i = split($4, claims, /; */); i > 0; i--) print $2 " | " claims[i] }
        tolower($0) ~ /can\047t|cannot|can not|can never/ { print "outside of the last column | " $0 }' | sort -u
}

rows_of() {
    grep -v '^#\|^$' "$1"
}

# has_test FILE NAME: a unit test counts only if its program runs it.
has_test() {
    case $1 in
        *.bats) grep -qsxF "@test \"$2\" {" "$CX_ROOT/test/$1" ;;
        *.c) grep -qsE "cmocka_unit_test[a-z_]*\($2[,)]" "$CX_ROOT/test/$1" ;;
        *) false ;;
    esac
}

# mismatches PAGE TABLE: a line for each.
mismatches() {
    local row rest
    comm -3 <(claims_of "$1") <(rows_of "$2" | sed -E 's/^([^|]*[|][^|]*) [|].*/\1/' | sort -u) |
        sed 's/^\t/not on the page: /; t; s/^/no row: /'
    while IFS= read -r row; do
        rest=${row#* | * | }
        has_test "${rest%% | *}" "${rest#* | }" || echo "no such test: $rest"
    done < <(rows_of "$2")
}

@test "each can't of doc/security.md has a row in the table, and each row a test" {
    run -0 mismatches "$page" "$table"
    assert_output ""
}

@test "a new can't, one in a sentence, a row without a claim and a renamed test are each named" {
    cd "$BATS_TEST_TMPDIR"
    printf '%s\n' "| who has | can | can't |" '|---|---|---|' '| a [guest](guests.md) | look | fly; swim |' "A guest can't sing." >page
    printf 'a guest | %s\n' "fly | bats/security-claims.bats | $BATS_TEST_DESCRIPTION" 'fly | bats/security-claims.bats | a new' \
        'dive | unit/test_node_access.c | may' >table
    run -0 mismatches page table
    assert_output "not on the page: a guest | dive
no row: a guest | swim
no row: outside of the last column | A guest can't sing.
no such test: bats/security-claims.bats | a new
no such test: unit/test_node_access.c | may"
}
