#!/usr/bin/env bats
# cx-backup create: a success has saved what was meant, where it was meant, and can be read.
# bats file_tags=default

load common
load backup-host

setup() {
    make_host
}

@test "create: the address of another host is refused, and does not become a directory" {
    local address
    for address in backup@127.0.0.1:/srv/x sftp:user@host:/x s3:host/bucket host:backups; do
        run --separate-stderr cx-backup create --path src --repo "$address"
        assert_error usage
    done
    run ! compgen -G '*:*'
    repo=./a:b save
    repo=a:b save
}

@test "create: a first backup without a file fails, unless it is allowed" {
    run --separate-stderr cx-backup create --path src --exclude a --repo "$repo"
    assert_error not_found
    mkdir empty
    echo "backup: {paths: [$PWD/empty]}" >etc/services/shop.yaml
    run --separate-stderr cx-backup create --service shop --repo "$repo"
    assert_error not_found
    assert_equal "$(backup_count)" 0
    run -0 cx-backup create --quiet --service shop --repo "$repo" --allow-missing
    run -0 cx-backup create --quiet --service shop --repo "$repo"
}

@test "create --path: a link that root does not follow is missing, not saved" {
    ((EUID == 0)) || skip "needs root"
    mkdir -p deploy/release
    echo code >deploy/release/app
    ln -s release deploy/current
    chown nobody deploy
    run --separate-stderr cx-backup create --path deploy/current --repo "$repo"
    assert_error not_found
    run -1 cx-backup create --quiet --path deploy/current --path src --repo "$repo"
    assert_json '[.verified, .missing[].path]' "[false,\"${PWD#/}/deploy/current\"]"
}

@test "create --path: a link of another user on the way is followed only within that user's own files" {
    ((EUID == 0)) || skip "needs root"
    local target
    mkdir -p site/releases/1/config {public,closed,closed/old,site/closed,site/closed/inner}/config
    echo code >site/releases/1/config/app
    chmod 700 closed site/closed
    chown nobody site closed/old
    ln -s site www
    ln -s site/current/config short
    for target in releases/1 ../public ../closed ../closed/old closed closed/inner; do
        ln -sfn "$target" site/current
        chown -h nobody site/current
        run --separate-stderr cx-backup create --quiet --path src --path www/current/config --path short --repo "$repo"
        if [[ $target == releases/1 ]]; then
            assert_success
            assert_equal "$(cx-backup dump --quiet --repo "$repo" "$PWD/www/current/config/app")" code
        else
            assert_failure 1
            assert_json "[.missing[].reason | contains(\"link $(pwd -P)/site/current,\")]" '[true,true]'
        fi
    done
}

@test "create: a backup that would be too large to read is refused before the upload" {
    truncate -s 900G src/disk{1..60}.img
    run --separate-stderr timeout 20 cx-backup create --path src --repo "$repo"
    assert_error too_large
    [[ ! -e $stored/v2/packs ]]
}

# bats test_tags=long
@test "create, ls, restore: a file of more than 62,600 pieces" {
    local id
    # The last 64 bytes of a short piece cut a file wherever they stand, once the piece has its least size.
    # One piece in nine is short, so the file needs many to be sure to have one.
    head -c 200M /dev/urandom >src/random
    id=$(save)
    cx-backup show "$id" --repo "$repo" >manifest
    cx-backup ls "$id" --repo "$repo" --json | jq 'select(.size > 9).segments' >packs
    /usr/bin/python3 - <<'END'
import json, os
size_of = {segment["id"]: segment["size"] for segment in json.load(open("manifest"))["components"][0]["segments"]}
sizes = [size_of[pack] for pack in json.load(open("packs"))][:-1]
end = sum(sizes[:next(at for at, size in enumerate(sizes) if size < 1000000) + 1])
mark = open("src/random", "rb").read()[end - 64:end]
os.remove("src/random")
disk = os.open("src/disk.img", os.O_CREAT | os.O_WRONLY, 0o644)
for number in range(1, 62701):
    os.pwrite(disk, mark, number * 528384 - 64)
END
    run -0 cx-backup create --quiet --path src --repo "$repo"
    assert_json .verified true
    # All its pieces are the same one. With other cuts there would be many different ones.
    assert_json '.new_segments < 5' true
    run -0 bash -c 'cx-backup ls --repo "$0" --identity etc/backup/identity.txt --json | jq -c "select(.size > 9).size"' "$repo"
    assert_output $((62700 * 528384))
    cx-restore run --quiet --repo "$repo" --target out
    cmp src/a "out$PWD/src/a"
    # The restore has compared the digest; reading 33 GB of holes once more would double the time.
    cmp <(tail -c 5M src/disk.img) <(tail -c 5M "out$PWD/src/disk.img")
    assert_equal "$(stat -c %s "out$PWD/src/disk.img")" $((62700 * 528384))
}

@test "create --service: when the command before fails, the files are saved, and the backup is not whole" {
    printf 'user: %s\nbackup: {paths: [%s], before: [/bin/sh, -c, "echo saved >%s; exit 3"]}\n' \
        "$(id -un)" "$PWD/src" "$PWD/src/b" >etc/services/shop.yaml
    run -1 cx-backup create --quiet --service shop --repo "$repo"
    assert_json '[.verified, .components[0].files, .missing[].path]' '[false,2,"backup.before"]'
}

@test "the output of a service's failed command reaches the user, and not the note that viewers read" {
    local fails='[/bin/sh, -c, "echo hunter2 >&2; exit 3"]' keys command
    set_policy
    mkdir empty
    for keys in "backup: {paths: [$PWD/"{src,empty}"], before: $fails}" "backup: {streams: {dump: {save: $fails, load: [/bin/true]}}}" \
        "primary: $fails, backup: {streams: {dump: {save: [/bin/true], load: [/bin/true]}}}"; do
        echo "{user: $(id -un), $keys}" >etc/services/shop.yaml
        for command in "create --service=shop" "run --services"; do
            rm -rf data-services data/.cx-backup* cache "$repo"
            run ! cx-backup "${command% *}" "${command#* }"
            assert_output --partial hunter2
            run -0 jq -r .failure data-services/shop.backup.json
            assert_output --partial "status 3"
            refute_output --partial hunter2
        done
    done
}

# name_files: settings that name a secret, a certificate with its key, and programs.
name_files() {
    mkdir opt
    echo secret | tee etc/slack.url opt/pgpass opt/tls.crt opt/tls.key >opt/agent.py
    printf '#!/bin/sh\n' | tee opt/mailer >opt/check
    chmod +x opt/mailer opt/check
    echo "store: postgresql://cx@127.0.0.1/cx?passfile=$PWD/opt/pgpass" >>etc/config.yaml
    echo "alerts: {actions: {send_alert: {type: slack, url_file: $PWD/etc/slack.url}}}" >etc/policies/alerts.yaml
    cat >etc/services/shop.yaml <<END
backup: {paths: [$PWD/src]}
checks: {up: {exec: [$PWD/opt/check]}}
certificate: {certificate: $PWD/opt/tls.crt, key: $PWD/opt/tls.key}
END
    sqlite3 data/registry.db "PRAGMA journal_mode=WAL; CREATE TABLE agent (spec TEXT); INSERT INTO agent VALUES
        ('{\"command\": [\"$PWD/opt/mailer\"]}'), ('{\"command\": [\"/usr/bin/python3\", \"-u\", \"$PWD/opt/agent.py\"]}')" >.sqlite
}

@test "create: the node's backup has every file that its settings name; a service's has its description" {
    local name
    name_files
    run -0 cx-backup create --quiet --repo "$repo"
    validate_schema cx-backup-create
    assert_json '[.left_out[] | [.path, .on_purpose]]' "[[\"$PWD/etc/backup\",true],[\"/usr/bin/python3\",true]]"
    cx-restore run --quiet --repo "$repo" --target node
    cmp etc/services/shop.yaml node/config/services/shop.yaml
    cmp etc/slack.url node/config/slack.url
    diff -r opt "node/config/elsewhere$PWD/opt"

    cx-backup create --quiet --service shop --repo "$repo"
    cx-restore run --quiet --repo "$repo" --name shop --component description --target shop
    cmp etc/services/shop.yaml shop/cx-service/shop.yaml
    for name in tls.crt tls.key check; do
        cmp "opt/$name" "shop/cx-service/files$PWD/opt/$name"
    done
}

@test "create, run: a named file that the backup's user can't read is named, and the rest is saved" {
    local as_user=()
    name_files
    chmod 0 opt/tls.key
    ((EUID != 0)) || as_user=(setpriv --inh-caps=-all '--bounding-set=-dac_override,-dac_read_search')
    set_policy
    run -0 --separate-stderr "${as_user[@]}" cx-backup run
    validate_schema cx-backup-run
    assert_json '[.destinations[0].left_out[] | select(.on_purpose | not).path]' "[\"$PWD/opt/tls.key\"]"
    [[ $stderr == *"$PWD/opt/tls.key"* ]]
}

@test "create: all of a directory called caxton is saved, but not the keys of the backups or the notes of a recovery" {
    mv etc caxton
    export CX_CONFIG=$PWD/caxton/config.yaml
    mkdir caxton/wiki
    echo text | tee caxton/{release.pub,config.yaml.recovered} >caxton/wiki/notes
    cx-backup create --quiet --repo "$repo"
    cx-restore run --quiet --repo "$repo" --target out
    assert_equal "$(cd out/config && find . -type f | sort | xargs)" './config.yaml ./release.pub ./wiki/notes'
}

@test "the examples of doc/contributing/backup-format.md are what a backup and a prune store" {
    need age zstd minisign strace
    /usr/bin/python3 -c 'import os, sys; os.setxattr(sys.argv[1], "user.a", b"")' "$BATS_TEST_TMPDIR" || skip "needs extended attributes"
    TMPDIR=$BATS_TEST_TMPDIR "$CX_ROOT/test/format-examples.py" "$CX_ROOT/doc/contributing/backup-format.md"
}
