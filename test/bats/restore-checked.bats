#!/usr/bin/env bats
# Every file that comes back is compared with its SHA-256, and a path costs only what leads to it.
# bats file_tags=default

load common
load backup

setup() {
    cd "$BATS_TEST_TMPDIR" || return
    export XDG_CACHE_HOME=$PWD/cache CX_CONFIG=$PWD/config.yaml
    printf '%s\n' 'cluster: prod' 'node_id: node-1' "data_dir: $PWD/data" >config.yaml
    keys=$PWD/backup repo=$PWD/repo stored=$PWD/repo/prod/node-1/v2
    identity=$keys/identity.txt trusted=$keys/sign.pub
    cx-backup keygen --quiet >/dev/null
    mkdir src
}

# save [OPTION…]: prints the id of a new backup of src.
save() {
    create --path "$PWD/src" --name src "$@" | jq -er .id
}

dump() {
    cx-backup dump --repo "$repo" "$@"
}

by_hand() {
    "$CX_ROOT/share/restore-by-hand" "$stored/.." "$stored/backups/$1/manifest.json" "$identity" "$2"
}

# falsify OLD NEW: replaces text in a pack of the only backup, and signs the result, as a host with bad memory would have.
falsify() {
    local pack old new manifest
    for pack in "$stored"/packs/*/*; do
        age -d -i "$identity" "$pack" | zstd -dc >plain
        ! grep -qa "$1" plain || break
    done
    LC_ALL=C sed -i "s/$1/$2/" plain
    zstd -qc plain | age -R "$keys/recipients.txt" >sealed
    old=$(basename "$pack" .zst.age) new=$(sha256sum sealed | cut -c -64)
    install -D sealed "$stored/packs/${new:0:2}/$new.zst.age"
    [[ ! -e $stored/spare/$old.zst.age ]] || cp sealed "$stored/spare/$new.zst.age"
    zstd -dc "$stored"/index/* | jq -c --arg old "$old" --arg pack "$new" --argjson stored_bytes "$(wc -c <sealed)" \
        'select(.pack) | if .pack == $old then . + {$pack, $stored_bytes} else . end' >lines
    minisign -S -W -s "$keys/sign.key" -m lines
    jq -cRs '{signature: @base64}' lines.minisig >>lines
    zstd -qf lines
    rm "$pack" "$stored"/*/*.ndjson.zst
    new=$(sha256sum lines.zst | cut -c -64)
    tee "$stored/index/$new.ndjson.zst" <lines.zst >"$stored/spare/$new.ndjson.zst"
    manifest=$(echo "$stored"/backups/*/manifest.json)
    jq -c --arg sha256 "$new" --argjson stored_bytes "$(wc -c <lines.zst)" '.indexes[0] += {$sha256, $stored_bytes}' "$manifest" >text
    mv text "$manifest"
    minisign -S -W -s "$keys/sign.key" -m "$manifest"
    cat "$manifest" "$manifest.minisig" >"${manifest%/*}/spare"
}

@test "a wrong byte in an intact pack costs its file, and the next backup repairs the earlier one" {
    local first
    echo 'owes 100' >src/ledger
    echo neighbour >src/other
    wait_until 10 is_settled src
    first=$(save)
    falsify 'owes 100' 'owes 900'
    run -65 --separate-stderr restore --target out
    assert_json '.verified == false and (.lost | map(.path | endswith("/ledger"))) == [true]' true
    assert_equal "$(ls "out$PWD/src")" other
    run -65 --separate-stderr dump ./src/ledger
    assert_output ''
    run ! cx-backup verify --repo "$repo" "$first"

    rm src/other
    save
    assert_equal "$(dump "$first" ./src/ledger)" 'owes 100'
    cx-backup verify --repo "$repo" --all
    by_hand "$first" manual
    cmp src/ledger "manual$PWD/src/ledger"
}

@test "what verify finds in a large file is stored again, and a restore finds it without the note" {
    local first
    { echo 'owes 100' && openssl rand 6000000; } >src/large
    first=$(save)
    falsify 'owes 100' 'owes 900'
    run ! cx-backup verify --repo "$repo" "$first" --identity "$identity"
    save
    dump "$first" ./src/large | cmp - src/large
    rm -r "$stored/damaged"
    restore "$first" --target out
    cmp src/large "out$PWD/src/large"
    cx-backup verify --repo "$repo" --all --identity "$identity"
}

@test "a wrong listing is stored again when new pieces have not helped" {
    local first
    echo 'owes 100' >src/ledger
    first=$(save)
    falsify "$(sha256sum src/ledger | cut -c -16)" 0123456789abcdef
    for _ in pieces listing; do
        run -65 dump ./src/ledger
        save
    done
    assert_equal "$(dump "$first" ./src/ledger)" 'owes 100'
}

@test "format 1: a file with a wrong SHA-256 is lost, and the others come back" {
    jq -n '[{name: "a", text: "1", sha256: ("0" * 64)}, {name: "b", text: "2"}]' | "$CX_ROOT/test/write-backup.py" 1 repo backup
    run -65 --separate-stderr restore --target out
    assert_json '.verified == false and [.lost[].path] == ["a"]' true
    assert_equal "$(ls out)" b
    run -65 dump a
}

@test "a file that changed while it was read is named by ls, dump and a restore" {
    jq -n '[{name: "log", text: "1", attributes: [["SCHILY.xattr.cx.changed", "1" | @base64]]}, {name: "z", text: "2"}]' |
        "$CX_ROOT/test/write-backup.py" 2 repo backup
    run -0 --separate-stderr restore --target out
    assert_json '.changed_while_read == ["log"] and .attributes_lost == 0' true
    run -0 dump log
    assert_output --partial 'log changed while'
    run -0 --separate-stderr cx-backup ls --repo "$repo" --path log
    assert_json .changed_while_read true
}

@test "a sparse file of 4 TB comes back with its holes, and is compared" {
    local id copy
    truncate -s 4T src/huge || skip "this file system has no file of 4 TB"
    echo middle | dd of=src/huge bs=1M seek=1000000 conv=notrunc status=none
    echo end | dd of=src/less bs=1M seek=300 status=none
    id=$(save)
    restore --target out
    dump ./src/huge >dumped
    by_hand "$id" manual
    for copy in {out,manual}"$PWD/src/huge" dumped; do
        (($(stat -c %s "$copy") == 4 << 40 && $(stat -c %b "$copy") < 10000))
        cmp -i 999999M -n 3M src/huge "$copy"
    done
    dump ./src/less | cmp - src/less
    cx-backup verify --repo "$repo" "$id" --identity "$identity"
    cx-restore verify "$id" --repo "$repo" --target out --identity "$identity"
    echo x | dd of="out$PWD/src/huge" bs=1M seek=5 conv=notrunc status=none
    run -1 cx-restore verify "$id" --repo "$repo" --target out --identity "$identity"
}

@test "a path in a large backup needs no listing of another directory" {
    local name pack
    mkdir -p src/{a,many,z}
    seq 0 19999 | split -l 1 -d -a 5 - src/many/
    echo first >src/a/file
    ln src/a/file src/z/link
    save --path "$PWD/src/many/00007"
    for name in 00000 00007 12345 19999; do
        dump "./src/many/$name" | cmp - "src/many/$name"
    done
    run -66 dump ./src/many/1234
    restore --path './src/many/1234?' --target ten
    assert_equal "$(cat "ten$PWD"/src/many/*)" "$(seq 12340 12349)"
    pack=$(cx-backup ls --repo "$repo" --path ./src/many/19999 | jq -er '.segments[0]')
    mv "$stored/packs/${pack:0:2}/$pack.zst.age" aside
    run -65 dump ./src/many/19999
    mv aside "$stored/packs/${pack:0:2}/$pack.zst.age"

    rm -r "$stored/damaged"
    for pack in "$stored"/spare/*.age; do
        age -d -i "$identity" "$pack" | zstd -dc >plain
        ! grep -qa '"name":"10000"' plain || rm "$pack" "$stored"/packs/*/"${pack##*/}"
    done
    restore --path ./src/z --target out
    assert_equal "$(cat "out$PWD/src/z/link")" first
    [[ ! -e $stored/damaged ]]
    run -65 dump ./src/many/10000
    assert_equal "$(dump ./src/many/19999)" 19999
}
