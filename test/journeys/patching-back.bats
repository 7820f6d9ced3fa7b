#!/usr/bin/env bats
# doc/patching.md on one host: an update restarts only what it concerns, and the command in a failed turn's page takes it back.
# shellcheck disable=SC2016,SC2154 # scripts for the machines; bats sets stderr
# bats file_tags=long

load journey
load repository

# publish_only PACKAGE VERSION [START]: the source loses the earlier versions, as that of Debian's security updates does.
publish_only() {
    rm -f "$REPOSITORY/$1"_*.deb
    publish "$@"
}

publish_library() { # VERSION [START]
    install -D "$MACHINES"/node-1/usr/lib/*/libz.so.1 "$BATS_FILE_TMPDIR/libshop-$1/usr/lib/libshop/libshop.so"
    publish_only libshop "$@"
}

publish_theme() { # VERSION MODE
    install -D -m "$2" /dev/stdin "$BATS_FILE_TMPDIR/shop-theme-$1/usr/share/shop/index.html" <<<"theme $1"
    publish_only shop-theme "$1"
}

# admin.service has no service file, and only it loads libshop.
setup_file() {
    begin_journey 1
    start_hook
    start_repository node-1
    publish_library 1 'exec sleep infinity'
    publish_theme 1 644
    on node-1 bash -ec 'apt-get update -qq; apt-get install -qq libshop shop-theme
        echo "server { listen 8001; root /usr/share/shop; }" >/etc/nginx/sites-enabled/shop
        printf "%s\n" [Service] Environment=LD_PRELOAD=/usr/lib/libshop/libshop.so ExecStart=/usr/lib/libshop/start \
            [Install] WantedBy=multi-user.target >/etc/systemd/system/admin.service
        systemctl enable --quiet --now postgresql nginx admin
        systemd-run --quiet --uid postgres --unit client psql -Xc "SELECT pg_sleep(3000)"' >&2
    make_cluster 1
    send_alerts_to_hook
    as_user node-1 'sudo caxton edit services/websites --from -' >&2 \
        <<<'{ready_within: 5s, checks: {shop: {http: "http://127.0.0.1:8001/", interval: 2s}}}'
    as_user node-1 'sudo caxton edit maintenance --merge -' >&2 <<<"maintenance: {patching: {time: '$(on node-1 date -d '5 hours' +%R)', watch: 3s}}"
}

is_free_to_go() { on node-1 caxton maintenance patch --now --dry-run | jq -e '.detail | debug | .waits_for == null'; }

patch_now() {
    on node-1 apt-get update -qq
    wait_until 90 is_free_to_go >&2
    as_user node-1 'sudo caxton maintenance patch --now --yes' </dev/null
}

main_pid() { on node-1 systemctl show --value --property MainPID "$1"; }

# bats test_tags=long
@test "patching: the daemons with a replaced library restart, also those of cx, and a client keeps its connection to PostgreSQL" {
    local admin node
    admin=$(main_pid admin) node=$(main_pid cx-node)
    publish_library 2 'exec sleep infinity'
    on node-1 bash -ec 'file=$(realpath /usr/lib/*/libjansson.so.4); cp "$file" /usr/lib/new; mv /usr/lib/new "$file"'

    patch_now

    turns_are ok
    [[ $(main_pid admin) != @(0|"$admin") && $(main_pid cx-node) != @(0|"$node") ]]
    on node-1 systemctl is-active client
    run -1 grep /page "$HOOKED/received"
}

# bats test_tags=long
@test "patching: the command in the page undoes an update that breaks the site, though no source has the old version" {
    publish_theme 2 600
    run -1 patch_now
    run -22 on node-1 curl -fsS http://127.0.0.1:8001/
    run -100 on node-1 apt-get install --simulate shop-theme=1
    wait_until 120 grep 'updated shop-theme.*403' "$HOOKED/received"

    as_user node-1 "$(grep -oP 'updated shop-theme \(`\K[^`]+' "$HOOKED/received" | tail -n 1) --yes" </dev/null

    assert_equal "$(on node-1 curl -fsS http://127.0.0.1:8001/), $(on node-1 apt-mark showhold)" "theme 1, shop-theme"
    turns_are "ok failed"
    on node-1 systemctl is-active client
}

# bats test_tags=long
@test "patching: a daemon that ends quietly after its restart fails the turn, and runs again after the rollback" {
    publish_library 3 'exit 0'
    run -1 patch_now
    assert_output --regexp 'updated libshop.*admin.service is down'

    follow node-1 doc/patching.md "Take an update back"

    on node-1 systemctl is-active admin
    on node-1 systemctl is-active client
}

# An update of libc has systemd's own package do that, by a trigger.
@test "patching: a turn and its rollback outlast a trigger that has systemd execute itself again, and page nobody" {
    local before pages
    install -D -m 644 /dev/stdin "$BATS_FILE_TMPDIR/manager-1/DEBIAN/triggers" <<<'interest-noawait /usr/lib/base'
    publish manager 1 true '[ "$1" = triggered ] || exit 0
        systemctl daemon-reexec; systemctl try-restart dbus; sleep 2; systemctl daemon-reexec; echo ended >>/var/log/manager'
    publish base 1
    on node-1 bash -ec 'apt-get update -qq; apt-get install -qq base; apt-get install -qq manager; : >/var/log/manager'
    publish_only base 2 true 'touch /run/reboot-required'
    before=$(<"$MACHINES/node-1.pid") pages=$(grep -c '/page.*firing' "$HOOKED/received" || true)

    run patch_now
    wait_until 180 turns_are ok

    [[ $(<"$MACHINES/node-1.pid") != "$before" ]]
    assert_equal "$(on node-1 dpkg-query -W -f '${Version}' base) $(on node-1 cat /var/log/manager)" "2 ended"

    follow node-1 doc/patching.md "Take an update back"
    as_user node-1 'sudo caxton maintenance patch --now --yes' </dev/null

    assert_equal "$(on node-1 dpkg-query -W -f '${Version}' base) $(on node-1 cat /var/log/manager | xargs)" "1 ended ended"
    on node-1 apt-mark showhold | grep -x base
    assert_equal "$(grep -c '/page.*firing' "$HOOKED/received")" "$pages"
}

@test "patching: a step of a service has the exit status of its command, also after systemd has executed itself again" {
    as_user node-1 'sudo caxton edit services/admin --from -' <<<'{unit: admin, drain: [sh, -c, "systemctl daemon-reexec; sleep 2; test -e /run/may-drain"]}'
    run --separate-stderr -69 on node-1 caxton service drain admin
    assert_regex "$stderr" "exit status 1: it has printed nothing"
    on node-1 touch /run/may-drain
    run --separate-stderr -0 on node-1 caxton service drain admin
    assert_json .state drained
}
