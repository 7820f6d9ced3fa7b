#!/usr/bin/env bats
# A service's dumps: the order of a restore, their load in a drill, and the kit that opens older ones.
# shellcheck disable=SC2016 # scripts for inner shells
# bats file_tags=default

load common

setup() {
    cd "$BATS_TEST_TMPDIR" || return
    W=$(pwd -P)
    mkdir -p etc/services src
    printf 'cluster: prod\nnode_id: web-1\ndata_dir: %s/data\n' "$W" >etc/config.yaml
    export W CX_CONFIG=$W/etc/config.yaml XDG_CACHE_HOME=$W/cache
    cx-backup keygen --quiet >.keygen
    echo saved >src/file
    describe .
    cx-backup create --quiet --repo repo --service shop >.created
    echo changed >src/file
}

# describe FILTER [SCRIPT]: the service shop. The jq filter changes its stream, and has the script as $sh.
describe() {
    jq -n --arg user "$(id -un)" --arg script "${2-}" '["sh", "-ec", $script] as $sh | {user: $user, backup: {paths: [env.W + "/src"],
        after_restore: ["sh", "-ec", "echo last >>$W/log; test ! -e $W/broken"],
        streams: {dump: ({save: ["echo", "rows"], load: ["sh", "-c", "cat $W/src/file - >>$W/log"]} | '"$1"')}}}' >etc/services/shop.yaml
}

bring() {
    : >log
    timeout 120 cx-restore run --quiet --yes --repo repo --service shop --stop-command 'echo stop >>log' --start-command 'echo start >>log' "$@"
}

drill() {
    timeout 120 cx-restore drill --quiet --repo repo --name shop --no-start "$@"
}

assert_log() {
    assert_equal "$(xargs <log)" "$1"
}

@test "a restore goes stop, files, load, start, after_restore; a part of it does only its part" {
    run -0 bring
    assert_json '[.started, .loaded]' '[true,["dump"]]'
    assert_log "stop saved rows start last"
    bring --component files --no-services
    assert_log ""
    bring --component streams
    assert_log "stop saved rows start last"
    bring --path "$W/src/file"
    assert_log "stop start"
    bring --target out
    assert_log ""

    touch broken
    run -69 bring
    assert_output --partial after_restore
}

@test "a restore changes nothing while a backup reads the service" {
    local backup
    describe '.save = $sh' 'touch $W/reading; timeout 120 sh -c "until test -e $W/go; do sleep 0.1; done"; echo later'
    cx-backup create --quiet --repo repo --service shop >.created 3>&- &
    backup=$!
    wait_until 60 test -e reading
    run bring --timeout 1s
    touch go
    wait "$backup"
    assert_failure 75
    assert_output --partial "a backup or restore of shop is at work"
    assert_log ""
    bring
    assert_log "stop changed later start last"
}

@test "after a failed load the application stays stopped" {
    describe '.load = $sh | .unit = []' 'echo load >>log; exit 1'
    run -69 bring
    assert_log "stop load"
    describe '.load = $sh' 'echo load >>log; exit 1'
    run -69 bring
    assert_log "stop load start load stop"
}

@test "a load that needs the started service gets it, with the whole dump, if its stream names no unit" {
    describe '.load = $sh' 'rows=$(cat); grep -q start log; echo "$rows" >>log'
    bring
    assert_log "stop start rows last"
}

# bats test_tags=long
@test "a load that waits for the stopped service does not wait for ever" {
    describe '.load = $sh' 'until grep -q start log; do sleep 1; done; cat >>log'
    bring
    assert_log "stop start rows last"
}

# bats test_tags=long
@test "a slow load that has begun to read is done before the service starts" {
    describe '.load = $sh' 'rows=$(cat); sleep 35; echo "$rows" >>log'
    bring
    assert_log "stop rows start last"
}

@test "a stream is loaded as its user; one for root is not taken from a backup that others could sign" {
    ((EUID == 0)) || skip "needs root"
    describe '.load = $sh | .user = "daemon"' '[ "$(id -un) $(cat)" = "daemon rows" ]'
    bring

    echo "{user: daemon, backup: {streams: {dump: {save: [echo, rows], load: [touch, $W/loaded], user: root}}}}" >etc/services/shop.yaml
    cx-backup create --quiet --repo repo --service shop
    rm etc/services/shop.yaml
    chown nobody etc/backup/sign.key
    run -77 bring
    [[ ! -e loaded ]]
}

@test "a container's files keep their numbers on a host with other accounts, and backup.keep stays in place" {
    need_right mount
    mkdir volume
    touch volume/upload src/cache
    chown 4001 src src/file volume volume/upload
    chown 4002 src/cache
    echo "{unit: compose-project@shop.service, backup: {paths: [$W/src, $W/volume], keep: ['*.new']}}" >etc/services/shop.yaml
    printf '%s\n' root:x:0:0::/: daemon:x:4001:1::/: bin:x:4002:2::/: nobody:x:65534:65534::/: >passwd
    unshare --mount sh -c 'mount --bind passwd /etc/passwd && cx-backup create --quiet --repo repo --service shop'
    rm -r volume
    touch src/file.new src/other

    bring
    assert_equal "$(stat -c %u src/file src/cache volume volume/upload | xargs)" "$(id -u daemon) 4002 4001 4001"
    [[ -e src/file.new && ! -e src/other ]]
}

@test "a drill fails if a dump does not load, and names one that it has not tried" {
    need_sandbox
    printf '%s\n' '#!/bin/sh' 'grep -x rows /dev/stdin >database' >server
    chmod 755 server
    describe '.drill = [env.W + "/server"]'
    cx-backup create --quiet --repo repo --service shop
    run -0 drill
    assert_json '[.loaded, .not_loaded]' '[["dump"],[]]'
    describe '.drill = $sh' 'echo password >&2; exit 3'
    run -1 drill
    assert_json '.steps[-1] | [.name, .summary, (.detail | test("password"))]' '["load","dump: exit status 3",true]'
    for filter in . '.drill = false' '.drill = $sh'; do
        describe "$filter" 'exit 69'
        run -0 drill
        assert_json '[.loaded, .not_loaded[].stream]' '[[],"dump"]'
    done
    validate_schema cx-restore-drill
}

is_gone() {
    ! pgrep -fx "$1"
}

@test "a drill's scratch server has a network of its own, none of the host's data, needs no capability, and ends with the drill" {
    need_sandbox
    drop_capabilities_in_bwrap "$W/bin"
    local server="sleep 300.$BASHPID"
    describe '.drill = $sh' "set -x; [ \$(id -u) != 0 ]; [ \$(readlink /proc/self/ns/net) != '$(readlink /proc/self/ns/net)' ]
        grep -q '^NoNewPrivs:.1' /proc/self/status; grep -q '^CapPrm:.0*\$' /proc/self/status; [ ! -e /proc/$BASHPID ]
        [ ! -e $W/src ]; [ ! -e /var/lib ]; [ -z \"\$W\$(ls /run)\" ]; setsid $server >/dev/null 2>&1 &"
    run -0 drill
    assert_json .loaded '["dump"]'
    is_gone "$server"

    describe '.drill = $sh' "setsid $server >/dev/null 2>&1 & wait"
    run -1 drill --timeout 2s
    wait_until 10 is_gone "$server"

    describe '.drill = $sh | .drill_sandbox = false' 'cat >$W/log'
    drill
    assert_log rows
}

@test "a host that refuses the sandbox, or the change of user in it, is named as the reason, and the dump is not blamed" {
    describe '.drill = $sh' true
    install -D /dev/stdin bin/bwrap <<<$'#!/bin/sh\necho "bwrap: no namespaces here" >&2; exit 1'
    PATH=$W/bin:$PATH run -0 drill
    assert_json '.not_loaded[].reason' "this host can't isolate a scratch server: bwrap: no namespaces here"

    need_sandbox
    ((EUID == 0)) || return 0
    run -0 setpriv --bounding-set -setgid timeout 120 cx-restore drill --quiet --repo repo --name shop --no-start
    assert_json '.not_loaded[].reason | test("isolate a scratch server: setpriv")' true
}

# bats test_tags=ci
@test "the error of a backup for an earlier identity names --kit, which opens it" {
    (umask 077 && printf 'a long passphrase of the kit\r\n' >passphrase)
    cx-backup kit --quiet --output kit.age --passphrase-file passphrase >.kit
    cx-backup keygen --quiet --output new >.keygen
    cp new/identity.txt etc/backup
    run -77 bring
    assert_output --partial --kit
    run -64 bring --kit kit.age </dev/null

    bring --kit kit.age --passphrase-file passphrase --at "$(date -d tomorrow '+%F %R')"
    assert_log "stop saved rows start last"
    run -0 cx-backup verify --quiet --repo repo --name shop --kit kit.age --passphrase-file - <passphrase
    assert_json '.backups[0].content' true
}
