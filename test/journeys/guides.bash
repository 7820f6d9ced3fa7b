# guides: what guides.bats loads: what the reader of the guides brings, and what is seen from outside.
# shellcheck shell=bash
# shellcheck disable=SC2016 # scripts for the machines

load ../bats/kept-settings

# assert_nothing_undone [REPLACED]: since the last call, the cluster's settings have lost no value but those that match REPLACED.
assert_nothing_undone() {
    assert_settings_kept "$MACHINES/node-1/var/lib/caxton-settings/current" "$@"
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
    as_user node-1 "tar -c ${*:2}" | as_user "$1" 'tar -x'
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

renew_kit() {
    as_user node-1 'timeout 600 sudo caxton setup --yes --kit recovery-kit.age --passphrase-file passphrase'
}

# ---- seen from outside

visit() {
    outside curl -fsS --max-time 20 "$@"
}

is_serving() { # VERSION
    assert_equal "$(visit http://10.0.0.{1,2}:3000/ | xargs)" "$1 $1"
}

has_received() { # PATH [PATTERN]
    jq -se --arg path "$1" --arg pattern "${2-}" 'any(.path == $path and (tojson | test($pattern)))' "$HOOKED/received"
}

# verify_shop NAME: checks the shop's certificate of that host against the revocation list of node-3.
verify_shop() {
    local certs=$MACHINES/node-3/etc/caxton/certs
    openssl verify -crl_check -CAfile "$certs/ca.crt" -CRLfile "$certs/crl.pem" -verify_hostname shop.internal "$MACHINES/$1/etc/shop/tls.crt"
}

has_rebooted() { # NAME PID_BEFORE
    [[ $(<"$MACHINES/$1.pid") != "$2" ]] && is_up "$1"
}

says() { # WORDS FILTER
    as_user node-1 "sudo caxton $1 --json || [ \$? = 1 ]" | jq -ne "input | ($2) or error(tojson)"
}
