#!/usr/bin/env bats
# Damage in the storage costs a restore only the files in it, and never a file that is still there.
# bats file_tags=default

load common
load backup

setup() {
    cd "$BATS_TEST_TMPDIR" || return
    export XDG_CACHE_HOME=$BATS_TEST_TMPDIR/cache
}

# make_old_files FOLDER: what test/vectors/backup-format-1.tar.gz has as /tmp/old.
make_old_files() {
    local n
    mkdir -p "$1"/{a/empty,b,c}
    seq -f %01000g 9000 >"$1/b/large"
    cp "$1/b/large" "$1/b/twin"
    for n in {1..60}; do seq -f "%04000g $n" 3 >"$1/$((n % 2 ? 0 : 1))-$n"; done
    mv "$1"/0-* "$1/a"
    mv "$1"/1-* "$1/c"
    ln "$1/b/large" "$1/c/large-too"
    ln "$1/a/0-1" "$1/c/small-too"
    ln -s ../a/0-3 "$1/c/link"
    chmod 750 "$1/b"
}

open_format_1() {
    tar -xzf "$CX_ROOT/test/vectors/backup-format-1.tar.gz"
    repo=$PWD/repo identity=keys/identity.txt trusted=keys/sign.pub
    printf "%s\n" "cluster: caxton" "node_id: old-host" >config.yaml
    export CX_CONFIG=$PWD/config.yaml
    make_old_files expected/tmp/old
}

# digests FOLDER: a line for each file, with its path first.
digests() {
    (cd "$1" && find . -type f -printf '%P\0' | xargs -0r sha256sum | awk '{print $2, $1}' | sort)
}

# assert_rest_is_back EXPECTED RESTORED: each file is either identical, or absent and named in $output.
assert_rest_is_back() {
    diff <(digests "$1" | grep -vFf <(jq -r '.lost[].path + " "' <<<"$output")) <(digests "$2")
}

# bats test_tags=long
@test "format 1: any one segment or index, damaged or missing, costs only the files that are named" {
    local segment turn=0 most=0 count
    open_format_1
    while IFS= read -r segment; do
        mv "$segment" good
        ((turn++ % 2)) || head -c 200 good >"$segment"
        run --separate-stderr restore --target "out$turn"
        count=$(jq .lost_count <<<"$output")
        assert_equal "$status" $((count > 0 ? 65 : 0))
        assert_rest_is_back expected "out$turn"
        [[ $(stat -c %a "out$turn/tmp/old/b") == 750 && -d out$turn/tmp/old/a/empty && -L out$turn/tmp/old/c/link ]]
        most=$((count > most ? count : most))
        mv good "$segment"
    done < <(find repo -name '*.zst.age')
    ((turn > 8 && most > 2 && most < 32))

    cp -r repo second
    find repo -path '*/segments/[0-7]*' -type f -delete
    find second -path '*/segments/[89a-f]*' -type f -delete
    run -0 --separate-stderr restore --repo "$PWD/second" --target filled
    assert_rest_is_back expected filled
    cp -r second/. repo

    # The twins share their segments.
    run -0 restore --target twin --path /tmp/old/b/twin
    cmp {expected,twin}/tmp/old/b/twin
}

@test "--target brings back all that is intact, and names every lost file" {
    local n
    make_node
    mkdir -p src/many
    for n in {1..150}; do echo "small file $n of many" >"src/many/$n"; done
    for n in 1 2 3; do large_text "src/large$n"; done
    ln src/large2 src/second-name
    create --path "$PWD/src" >/dev/null
    mkdir -p "expected$PWD"
    cp -a src "expected$PWD"
    tail -n 2 src/large2 >end
    damage_object_of end
    run -65 --separate-stderr restore --path "$PWD/src" --target out
    validate_schema cx-restore-run
    assert_json '[.verified, .lost_count, (.lost | map(.path | split("/")[-1]) | sort)]' '[false,2,["large2","second-name"]]'
    [[ $stderr == *"caxton backup copy"* ]]
    assert_rest_is_back expected out

    run -1 --separate-stderr cx-restore verify "$(jq -r .id <<<"$output")" --repo "$repo" --identity "$identity" --trusted-key "$trusted" --target out
    assert_json '.problems | map(.path | split("/")[-1])' '["large2"]'

    for n in 1 30 60 90 120 150; do damage_object_of "src/many/$n" || true; done
    rm src/many/??* # what is right in its place is not lost
    echo newer | tee src/large1 src/large2 src/many/1 >/dev/null
    run -65 --separate-stderr restore --path "$PWD/src" --discard-old
    assert_json '[.lost_count == (.lost | length), .lost_count > 12, .discarded]' '[true,true,0]'
    cmp {"expected$PWD/",}src/large1
    assert_equal "$(cat src/large2 src/many/1)" $'newer\nnewer'
}

@test "the node is restored in part only on request, and keeps its copy of what is lost" {
    local data=$BATS_TEST_TMPDIR/node/data
    make_node
    large_text "$data/agents/echo/text"
    create >/dev/null
    damage_object_of "$data/agents/echo/text"
    echo 'CREATE TABLE message' >schema
    damage_object_of schema
    echo newer | tee "$data"/agents/echo/{text,large,later} >/dev/null
    sqlite3 "$data/queues.db" 'DELETE FROM message WHERE id > 7'
    content "$data" >before

    run --separate-stderr cx-restore run --repo "$repo" --identity "$identity" --trusted-key "$trusted" --stop-command 'touch stopped'
    assert_error corrupt
    [[ $stderr == *agents/echo/text* && $stderr == *queues.db* && $stderr == *--partial* && ! -e stopped ]]
    diff before <(content "$data")

    run -1 --separate-stderr cx-restore drill --no-start --scratch . --repo "$repo" --identity "$identity" --trusted-key "$trusted"
    validate_schema cx-restore-drill
    assert_json '[.ok, (.lost | map(.path) | sort)]' '[false,["agents/echo/text","queues.db"]]'

    run -65 --separate-stderr restore --partial
    assert_json '[.changed, .verified, .lost_count]' '[true,false,2]'
    [[ $(<"$data/agents/echo/text") == newer && $(stat -c %s "$data/agents/echo/large") == 3000000 && ! -e $data/agents/echo/later ]]
    assert_equal "$(sqlite3 "$data/queues.db" 'SELECT count(*) FROM message')" 7
    run -1 --separate-stderr cx-restore verify --discard-old
    assert_json '[(.problems | map(.path) | sort), .discarded]' '[["agents/echo/text","queues.db"],0]'
}

@test "a service is restored in part only on request; a lost dump is not loaded, and a lost file stays" {
    make_node
    mkdir -p shop "$node/etc/services"
    large_text shop/lost
    large_text single
    large_text dump
    echo saved >shop/intact
    cat >"$node/etc/services/shop.yaml" <<END
user: $(id -un)
backup:
  paths: [$PWD/shop, $PWD/single]
  streams: {dump: {save: [/bin/cat, $PWD/dump], load: [/bin/touch, $PWD/loaded]}}
END
    create --service shop >/dev/null
    damage_object_of dump
    echo newer >shop/intact
    run --separate-stderr restore --yes --service shop
    assert_error corrupt
    [[ $(<shop/intact) == newer && ! -e loaded ]]

    damage_object_of shop/lost
    damage_object_of single
    echo newer | tee shop/{lost,later} single >/dev/null
    run -65 --separate-stderr restore --yes --service shop --partial
    assert_json '[.loaded, (.lost | map(.path | split("/")[-1]) | sort)]' '[[],["dump","lost","single"]]'
    assert_equal "$(cat shop/{intact,lost} single)" $'saved\nnewer\nnewer'
    [[ ! -e loaded && ! -e shop/later ]]
}

# bats test_tags=long
@test "a directory whose listing is lost is named, and nothing below it is moved away" {
    make_node
    mkdir -p shop/sub "$node/etc/services"
    echo saved >shop/sub/only-here
    echo "{user: $(id -un), backup: {paths: [$PWD/shop]}}" >"$node/etc/services/shop.yaml"
    create --service shop >/dev/null
    echo '"name":"only-here"' >listing
    damage_object_of listing
    echo newer | tee shop/sub/{only-here,later} >/dev/null
    run --separate-stderr restore --service shop
    assert_error corrupt
    run -65 --separate-stderr restore --service shop --partial
    assert_json '[.lost[].path as $lost | $lost == "." or ("'"${PWD#/}"'/shop/sub" | startswith($lost))]' '[true]'
    run -65 --separate-stderr restore --path "$PWD/shop/sub/only-here"
    assert_equal "$(cat shop/sub/{only-here,later})" $'newer\nnewer'
}
