#!/usr/bin/env bats
# The script restore-by-hand of the recovery kit, on a machine without cx.
# bats file_tags=long

load common
load backup

setup() {
    cd "$BATS_TEST_TMPDIR" || return
    make_node
    script=$CX_ROOT/share/restore-by-hand
    mkdir bin src
    # shellcheck disable=SC2046 # paths without blanks
    ln -s $(type -P bash age zstd jq) $(dpkg -L coreutils | grep -E '^(/usr)?/bin/.') bin
    stored=$(here "$repo")/v2
}

# by_hand TARGET [ID]: the script, with nothing else on PATH.
by_hand() {
    env -i "PATH=$PWD/bin" "$script" "$(here "$repo")" "$stored/backups/${2:-$id}/manifest.json" "$identity" "$1"
}

# describe DIRECTORY: all that the script keeps.
describe() {
    (cd "$1" && find . -printf '%p %y %m %U:%G %T@ %n %l\0' | sort -z | tr '\0' '\n' && find . -type f -exec sha256sum {} + | sort)
}

# damage FILE…
damage() {
    local file
    for file; do
        printf damage | dd of="$file" bs=1 seek=20 conv=notrunc status=none
    done
}

# largest_pack: the one with the most bytes.
largest_pack() {
    find "$stored/packs" -type f -printf '%s %p\n' | sort -n | tail -n 1 | cut -d ' ' -f 2-
}

# store_piece ID: stores stdin as a pack with an index of its own, and prints the name of that index.
store_piece() {
    local pack index
    cat >piece
    { echo "[$(wc -c <piece)]" && cat piece; } | zstd -q | age -R "$keys/recipients.txt" >pack
    pack=$(sha256sum <pack | cut -c -64)
    install -D pack "$stored/packs/${pack:0:2}/$pack.zst.age"
    jq -nc --arg pack "$pack" --arg id "$1" '{$pack, pieces: [$id]}' | zstd -q >index
    index=$(sha256sum <index | cut -c -64)
    install -D index "$stored/index/$index.ndjson.zst"
    echo "$index"
}

@test "the script of a kit restores any name and kind of file with bash, age, zstd, jq and coreutils; damage costs only its file" {
    local name
    (umask 077 && echo 'a long passphrase' >passphrase)
    cx-backup kit --quiet --output kit.age --passphrase-file passphrase --identity "$identity" --trusted-key "$trusted" >/dev/null
    cx-backup kit open kit.age --passphrase-file passphrase --output kit >/dev/null
    script=kit/restore-by-hand identity=kit/identity.txt
    mkdir -p src/{empty,closed/inner,many} src/$'line\nend\n'
    for name in plain -rf ' a  b ' $'new\nline\n' $'\xff\xfe' 'ü "q" \ | * $(x)'; do
        echo "$name" >"src/$name"
        ln -s -- "$name" "src/closed/$name"
    done
    seq 100 | split -l 1 - src/many/
    : >src/nothing
    openssl rand 40000000 >src/large
    echo end | dd of=src/holes bs=1M seek=8 status=none
    ln src/$'\xff\xfe' src/closed/inner/same
    mkfifo src/pipe
    ((EUID != 0)) || chown -h 12345:54321 src/plain src/closed/plain src/empty
    chmod 1777 src/empty && chmod 500 src/closed/inner && chmod 6755 src/plain
    touch -h -d '1960-01-01 00:00:00.000000025' src/nothing src/closed/plain
    id=$(create --path "$PWD/src" | jq -r .id)

    run -0 by_hand whole
    assert_output ''
    chmod ug-s src/plain
    diff -a <(describe src) <(describe "whole$PWD/src")
    assert_equal "$(stat -c %a whole) $(find whole -mindepth 1 -maxdepth 1 | wc -l)" '700 1'
    (($(stat -c %b "whole$PWD/src/holes") < 1000))
    run -2 by_hand whole

    # Each index and each pack of listings has a spare copy.
    for name in "$stored"/spare/*; do
        damage "$(find "$stored"/{packs,index} -name "${name##*/}")"
    done
    damage "$(largest_pack)"
    run -1 by_hand rest
    assert_output "lost: .$PWD/src/large"
    [[ ! -e rest$PWD/src/large ]]
    diff -a <(describe src | grep -av '\./large') <(describe "rest$PWD/src")
    chmod -R u+w src whole rest
}

@test "the script names a wrong argument or a missing program, and creates nothing" {
    mkdir -p host/v2
    echo '{"indexes": [], "components": []}' >manifest
    : >empty
    run -2 "$script" host
    assert_output --partial 'REPO MANIFEST IDENTITY TARGET'
    run -2 "$script" no-repo manifest "$identity" out
    assert_output --partial no-repo
    run -2 "$script" host empty "$identity" out
    run -2 "$script" host manifest no-identity out
    assert_output --partial no-identity
    rm bin/zstd
    run -2 env "PATH=$PWD/bin" "$script" host manifest "$identity" out
    assert_output --partial zstd
    [[ ! -e out ]]
}

@test "the script takes a lost piece from a later backup, and names a directory whose listing is lost" {
    openssl rand 900000 >src/file
    id=$(create --path "$PWD/src" | jq -r .id)
    rm "$(largest_pack)"
    run -1 by_hand without
    create --path "$PWD/src" --type full >/dev/null
    run -0 by_hand with
    cmp src/file "with$PWD/src/file"

    for name in "$stored"/spare/*.zst.age; do
        find "$stored" -name "${name##*/}" -delete
    done
    run -1 by_hand nothing
    assert_output 'lost: ./'
}

@test "the script writes nothing outside its target, and takes no listing from an index that the manifest does not name" {
    local listing list
    mkdir -p outside "$stored"/backups/{bad,foreign}
    echo mine >outside/file
    describe outside >before
    listing=$(jq -nc --arg outside "$PWD/outside" '
        {name: "link", type: "link", target: $outside}, {name: "to-file", type: "link", target: "\($outside)/file"},
        {name: ("link/new", "link/file", "to-file", "../outside/new", "a/../../outside/file", "", "."), type: "file"},
        {name: ("link", "link/new", "..", "."), type: "folder"}, {name: "link/other", type: "link", target: "x"},
        {name: "hard", type: "hard_link", target: ("../outside/file", "link/file", "to-file")},
        {name: "device", type: "block_device", device: "1:1"}, {name: "good", type: "file"}
        | {mode: "6777", uid: 1, gid: 1, mtime: 1, mtime_ns: 0,
           sha256: "e3b0c44298fc1c149afbf4c8996fb92427ae41e4649b934ca495991b7852b855"} + .' | store_piece aa)
    list=$(echo aa | store_piece bb)
    jq -n '{indexes: [{sha256: $ARGS.positional[]}], components: [{lists: ["bb"]}]}' --args "$list" "$listing" >"$stored/backups/bad/manifest.json"
    run -1 by_hand out bad
    diff before <(describe outside)
    assert_equal "$(grep -c '^lost: ' <<<"$output")" 16
    assert_equal "$(cd out && echo *) $(stat -c %a out out/good | xargs)" 'good link to-file 700 777'

    jq '.indexes |= .[:1]' "$stored/backups/bad/manifest.json" >"$stored/backups/foreign/manifest.json"
    run -1 by_hand other foreign
    assert_equal "$(ls other)" ''
}

@test "a kit and a backup of an earlier release: the page restores it, and kit check asks for a new kit after the next backup" {
    local data place format is_outdated
    for data in "$CX_ROOT"/test/compat/releases/*/data.tar.gz; do
        cd "$(mktemp -d -p "$BATS_TEST_TMPDIR")"
        tar -xzf "$data"
        chmod 600 passphrase
        cx-backup kit open kit --passphrase-file passphrase --output open >/dev/null
        place=$(echo "$PWD"/repo/*/node-1)
        if [[ -d $place/v2 ]]; then format=2 is_outdated=false; else format=1 is_outdated=true; fi
        sed -n '/^```sh$/,/^```$/{/^```/d;p}' "$script.md" >page
        REPO=$place TARGET=$PWD/restored TMPDIR=$PWD env --chdir=open bash "$PWD/page"
        [[ -s restored/queues.db && -s restored/config/config.yaml ]]

        run -0 cx-backup kit check kit --passphrase-file passphrase --repo "$PWD/repo" --quiet
        assert_json '[.verified, .backup_format, .needs_new_kit]' "[true,$format,false]"
        cx-backup create --quiet --repo repo --cluster "$(basename "${place%/*}")" --node-id "${place##*/}" --allow-missing \
            --recipients-file keys/recipients.txt --sign-key keys/sign.key >/dev/null
        run -0 --separate-stderr cx-backup kit check kit --passphrase-file passphrase --repo "$PWD/repo"
        validate_schema cx-backup-kit-check
        assert_json '[.verified, .backup_format, .needs_new_kit]' "[true,$format,$is_outdated]"
        ! $is_outdated || [[ $stderr == *"caxton backup kit"* ]]
    done
}
