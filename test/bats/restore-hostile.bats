#!/usr/bin/env bats
# Backups that no cx would write, signed with the host's key, in both formats: test/write-backup.py.
# bats file_tags=default

load common
load backup

setup() {
    cd "$BATS_TEST_TMPDIR" || return
    keys=$PWD/keys repo=$PWD/repo identity=$PWD/keys/identity.txt trusted=$PWD/keys/sign.pub
    printf '%s\n' 'cluster: prod' 'node_id: node-1' "data_dir: $PWD/data" >config.yaml
    export CX_CONFIG=$PWD/config.yaml
    cx-backup keygen --quiet --output keys >.keygen
    mkdir -m 700 outside
    echo kept >outside/victim
    outside=$(describe_outside)
}

describe_outside() {
    find outside -printf '%p %m %n %s %T@\n'
}

# restore_of FORMAT ENTRIES: into `out`, which leaves everything else as it was. ENTRIES is for jq, and can use $outside.
restore_of() {
    rm -rf repo out
    jq -n --arg outside "$PWD/outside" "$2" | "$CX_ROOT/test/write-backup.py" "$1" repo keys
    run --separate-stderr restore --target out
    assert_equal "$(describe_outside)" "$outside"
    ((status < 124)) || fail "exit status $status"
}

# is_refused FORMAT ENTRIES
is_refused() {
    restore_of "$@"
    [[ $status != 0 && ! -e out ]] || fail "format $1, $2: exit status $status: $output $stderr"
}

@test "hostile backups: no path, link or hard link leads out of the target" {
    local format entries
    for format in 1 2; do
        restore_of $format '[{name: "a", text: "text"}, {name: "link", type: "link", target: $outside}]'
        assert_success
        assert_equal "$(<out/a) $(readlink out/link)" "text $PWD/outside"
        for entries in '{name: "../outside/victim", text: "x"}' '{name: "\($outside)/victim", text: "x"}' \
            '{name: "a", type: "folder"}, {name: "a/../../outside", type: "folder"}' \
            '{name: "a", type: "link", target: $outside}, {name: "a/new", text: "x"}' \
            '{name: "a", type: "link", target: "../outside"}, {name: "a", type: "folder"}, {name: "a/victim", text: "x"}' \
            '{name: "a", type: "link", target: "\($outside)/victim"}, {name: "a", text: "x"}' \
            '{name: "a", type: "hard_link", target: "../outside/victim"}' \
            '{name: "a", type: "link", target: $outside}, {name: "b", type: "hard_link", target: "a/victim"}'; do
            is_refused $format "[$entries]"
        done
    done
    is_refused 2 '[{name_base64: ("../outside/victim" | @base64), text: "x"}]'
    is_refused 2 '[{name: "..", type: "folder", entries: [{name: "outside/new", text: "x"}]}]'
    restore_of 1 '[{name: "a", text: "x", in_tar: {name: "../outside/victim"}}]'
    assert_failure
}

@test "hostile backups: no set-uid program comes back" {
    local format
    for format in 1 2; do
        restore_of $format '[{name: "uid", mode: "4755", text: "x"}, {name: "gid", mode: "2755", text: "y"}]'
        assert_success
        assert_json .withheld_count 2
        assert_equal "$(stat -c %a out/{uid,gid} | xargs)" '755 755'
    done
}

@test "hostile backups: verify finds a file that is not what the signed listing says, be it the first or the last" {
    local format name
    for format in 1 2; do
        for name in a z; do
            restore_of $format '[("a", "m", "z") | {name: ., text: .}] | (.[] | select(.name == "'$name'")).sha256 = "0" * 64'
            # A restore of format 2 relies on the digests of the packs.
            [[ $format == 2 || ($status != 0 && $output$stderr == *"content of $name is not what"* && ! -e out/$name) ]]
            run -1 cx-backup verify --repo repo --identity "$identity" --trusted-key "$trusted"
        done
    done
}

@test "hostile storage: an object that somebody has encrypted to the same recipients is not restored" {
    local format object
    for format in 1 2; do
        restore_of $format '[{name: "a", text: "right"}]'
        while read -r object; do
            age -d -i "$identity" "$object" | zstd -dc >plain
            grep -qa right plain || continue
            sed -i s/right/wrong/ plain
            zstd -1c plain | age -R keys/recipients.txt >"$object"
        done < <(find repo -name '*.zst.age')
        rm -r out
        run ! restore --target out
        [[ ! -e out/a ]]
    done
}

@test "hostile backups: a pack that unpacks to more than it may, a wrong size and a folder in itself cost no memory or disk" {
    local entry
    for entry in 'text: "x", zeros: 40000000' 'text: "x", size: 900000000' 'text: "longer", size: 1'; do
        restore_of 2 "[{name: \"bomb\", $entry}, {name: \"good\", text: \"good\"}]"
        assert_failure
        assert_json '[.lost[].path]' '["bomb"]'
        assert_equal "$(ls out)" good
    done
    is_refused 2 '[{name: "bomb", text: "x", size: 15000000000000}]'
    is_refused 2 '[{name: "a", type: "folder", entries: [{name: "b", type: "folder", pieces: ["0" * 32]}]}]'
}

# bats test_tags=long
@test "hostile backups: a few listings that claim a trillion entries are refused" {
    is_refused 2 '[reduce range(4) as $_ ({name: "a", type: "folder"}; {name: "a", type: "folder", repeat: 1000, entries: [.]})]'
}
