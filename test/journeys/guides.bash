# guides: what guides.bats loads. It types a guide block by block, and notes which blocks were typed.
#
#   begin_guide jobs; typed node-1 "Describe a job"; leave_out "Pause and stop" 1 "a reason"; end_guide
# shellcheck shell=bash
# shellcheck disable=SC2016 # scripts for the machines

# list_guides: prints the names of the guides, in the order of the index. A move needs servers of its own: move.bats types that one.
list_guides() {
    sed -nE '/^## Guides/,/^## /s/^\| *\[[^]]*\]\(([^)#]*)\.md.*/\1/p' "$CX_ROOT/doc/README.md" | grep -vx moving
}

# list_blocks: prints "HEADING, NUMBER" for each ```sh block of the guide.
list_blocks() {
    awk '/^ *```/ {if (!is_open && /```sh$/) print heading ", " ++number; is_open = !is_open}
        !is_open && sub(/^#+ /, "") {heading = $0; number = 0}' "$CX_ROOT/doc/$guide.md"
}

# list_settings: prints "FILE KEY: VALUE" for each value of the policies and descriptions. Each item of a list is a value.
list_settings() (
    set -o pipefail
    cd "$MACHINES/node-1/var/lib/caxton-settings/current" || exit
    for file in {policies,services}/*.yaml; do
        cx-config merge "$file" --json | jq -r --arg file "$file" \
            '.values | tostream | select(length == 2) | "\($file) \(.[0] | map(strings) | join(".")): \(.[1])"' || exit
    done | sort -u
)

begin_guide() { # NAME
    guide=$1 books=$BATS_FILE_TMPDIR/books/$1
    mkdir -p "$books"
    touch "$books/blocks"
    [[ -e $books/before ]] || list_settings >"$books/before"
}

# take_block HEADING [NUMBER [SED]]: prints the block, and counts it as typed.
take_block() {
    local commands
    commands=$(block "doc/$guide.md" "$1" "${2:-1}") || return
    echo "$1, ${2:-1}" >>"$books/blocks"
    sed -e "${3-}" <<<"$commands"
}

# typed NAME HEADING [NUMBER [SED]]: as `follow`, in a shell that began with $preamble.
typed() {
    local commands
    commands=${preamble-}$'\n'$(take_block "${@:2}") || return
    as_user "$1" "timeout 800 bash -ec ${commands@Q}" < <(yes) || fail "$1: exit status $? from $guide.md, \"$2\": $commands"
}

leave_out() { # HEADING NUMBER REASON
    echo "$1, $2" >>"$books/blocks"
    echo "# left out of $guide.md: $1, block $2: ${3:?}" >&3
}

# end_guide [REPLACED]: no block was forgotten, and the settings have lost no value but those that match REPLACED.
end_guide() {
    local lost
    diff <(list_blocks | sort) <(sort -u "$books/blocks") || fail "$guide.md: type each block, or leave it out with a reason" || return
    list_settings >"$books/after"
    lost=$(comm -23 "$books"/{before,after} | grep -vE "${1:-^$}" || true)
    [[ -z $lost ]] || fail "$guide.md has undone: $lost" || return
    echo "$guide" >>"$BATS_FILE_TMPDIR/books/finished"
}

# ---- what the reader brings

prepare_hosts() { # NAME…
    local name
    for name; do
        put_off_timers "$name"
        start_postfix "$name"
    done
}

# allow_key: the storage takes the key on stdin, and no other.
allow_key() {
    on node-9 install -D -m 644 /dev/stdin /home/backups/.ssh/authorized_keys
}

on_all() { # SCRIPT
    local name
    for name in node-{1,2,3}; do on "$name" bash -ec "$1"; done
}

hand_over() { # NAME FILE…
    [[ $1 == node-1 ]] || as_user node-1 "tar -c ${*:2}" | as_user "$1" 'tar -x'
}

sql() { # NAME SQL
    on "$1" runuser -u postgres -- timeout 60 psql -XAtq shop -c "$2"
}

# release VERSION: a tagged commit of a shop that answers with VERSION, or with an error while /run/shop-broken exists.
release() {
    install /dev/stdin "$SOURCE/serve" <<END
#!/usr/bin/python3
import os, signal, socketserver
class Page(socketserver.StreamRequestHandler):
    def handle(self):
        while self.rfile.readline().strip():
            pass
        self.wfile.write(b"HTTP/1.0 %d Shop\r\n\r\n$1\n" % (500 if os.path.exists("/run/shop-broken") else 200))
class Server(socketserver.ThreadingTCPServer):
    allow_reuse_address = True
    def handle_error(self, *_):
        pass
signal.signal(signal.SIGHUP, signal.SIG_IGN)
Server(("", 3000), Page).serve_forever()
END
    install /dev/stdin "$SOURCE/migrate" <<<'#!/bin/sh'
    git -C "$SOURCE" add .
    git -C "$SOURCE" -c user.name=Ada -c user.email=ada@example.com commit -qm "$1"
    git -C "$SOURCE" push -q "$SERVED/shop.git" main "main:refs/tags/$1"
    git -C "$SERVED/shop.git" update-server-info
}

start_standby() {
    local name
    for name in node-{1,2}; do
        on "$name" bash -ec 'pg_conftool set listen_addresses "*"; cd /etc/postgresql/*/main
            printf "host %s postgres 10.0.0.0/24 scram-sha-256\n" all replication >>pg_hba.conf
            install -m 600 -o postgres /dev/stdin ~postgres/.pgpass <<<"*:*:*:postgres:secret"'
    done
    on node-1 systemctl restart postgresql
    sql node-1 "ALTER ROLE postgres PASSWORD 'secret'"
    on node-2 sudo -u postgres bash -ec 'data=$(echo ~/*/main); rm -r "$data"; timeout 120 pg_basebackup -h 10.0.0.1 -D "$data" -R -c fast'
    on node-2 systemctl enable --quiet --now postgresql
}

renew_kit() {
    as_user node-1 'timeout 600 sudo caxton setup --yes --kit recovery-kit.age --passphrase-file passphrase'
}

# certify_shop HEADING NUMBER: on each host, with the token of node-1.
certify_shop() {
    local name
    for name in node-{1,2,3}; do
        hand_over "$name" token
        typed "$name" "$@"
    done
}

# ---- seen from outside

visit() {
    outside curl -fsS --max-time 20 "$@"
}

assert_serving() { # VERSION
    wait_until 30 is_balanced shop
    assert_equal "$(visit http://10.0.0.{1,2,3,4}:3000/ | xargs)" "$1 $1 $1 $1"
}

has_received() { # PATH [PATTERN]
    jq -se --arg path "$1" --arg pattern "${2-}" 'any(.path == $path and (tojson | test($pattern)))' "$HOOKED/received"
}

# verify_sender NAME: checks the shop's certificate of that host against the revocation list of node-3.
verify_sender() {
    local certs=$MACHINES/node-3/etc/caxton/certs
    openssl verify -crl_check -CAfile "$certs/ca.crt" -CRLfile "$certs/crl.pem" "$MACHINES/$1/etc/caxton-senders/shop/service.crt"
}

has_rebooted() { # NAME PID_BEFORE
    [[ $(<"$MACHINES/$1.pid") != "$2" ]] && is_up "$1"
}

says() { # WORDS FILTER
    as_user node-1 "sudo caxton $1 --json || [ \$? = 1 ]" | jq -ne "input | ($2) or error(tojson)"
}
