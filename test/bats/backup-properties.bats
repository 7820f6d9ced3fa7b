#!/usr/bin/env bats
# Properties of backups on random trees, beside crashes and beside each other. test/backup_properties.py says what each one is.
# A failure prints the command, with its seed, that repeats it.
# bats file_tags=default

load common

# holds PROPERTY ROUNDS SEED…
holds() {
    local seed
    for seed in "${@:3}"; do
        /usr/bin/python3 "$CX_ROOT/test/backup_properties.py" "$1" "$seed" "$2" || return
    done
}

@test "after random edits, backups, copies and prunes, every backup that is kept restores identically" {
    holds history 4 1
}

@test "destinations that share packs can be copied to each other" {
    holds copies 1 1
}

@test "an interrupted first backup is continued" {
    holds continued 1 1
}

# bats test_tags=night
@test "longer histories restore identically" {
    holds history 20 2 3 4 5 6
    holds copies 4 2 3
}

# bats test_tags=night
@test "any one object that is damaged or missing costs only the files that are named, and is repaired" {
    holds damage 1 1 2 3 4
}

# bats test_tags=long
@test "kill -9 at any step of create, prune and copy loses no finished backup" {
    holds killed 1 1
}

# bats test_tags=long
@test "kill -9 at any step of a repair loses nothing more, and the next run repairs" {
    holds killed_repair 1 1
}

# bats test_tags=long
@test "a backup, a copy or a prune may be stopped at any step while the other runs" {
    holds beside_prune 1 1
}

# bats test_tags=long
@test "a run that prune has taken for dead does not report success" {
    holds taken_for_dead 1 1
}

# bats test_tags=long
@test "backups of several names run side by side, and beside prune" {
    holds names 8 1 2 3
}

# bats test_tags=long
@test "a repository whose files churn stays near twice its live data" {
    holds churn 30 1
}
