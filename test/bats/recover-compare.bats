#!/usr/bin/env bats
# The end of a recovery compares the inventories of the lost host and of the new one: libexec/lib/recover/compare.jq.
# shellcheck disable=SC2016 # programs of jq
# bats file_tags=default

load common

lib=$CX_ROOT/libexec/lib

server='{version: 1, release: {id: "debian", version: "13"}, hostname: "shop", firewall: false, ports: ["80/tcp"],
    enabled: ["nginx.service"], running: ["nginx.service"], accounts: [{name: "ops", uid: 1000}], packages: [{name: "nginx"}], containers: [], mounts: [],
    inventory: {name: {"host name": "shop"}, user: {ops: "1000", admin: "1001"}, group: {}, member: {}, password: {ops: "locked"}, end: {}, key: {},
        shell: {ops: "/usr/sbin/nologin"}, package: {nginx: "chosen"}, enabled: {"nginx.service": ""}, masked: {}, unit: {"nginx.service": "running"},
        port: {"80/tcp": "public nginx.service"}, container: {}, mount: {}, swap: {}, reach: {},
        sshd: {passwordauthentication: "no", permitrootlogin: "without-password"}}}'

# judge ROWS: each row has a change of the lost host, a change of the new one, and the verdict, with ` | ` between them. A change is a
# filter on the inventory, or with a leading `HOST` on all of host.json. A verdict is what is missing, `note`, `detail` or `same`.
judge() {
    local row old new expected program=""
    while IFS= read -r row; do
        old=${row%% | *} row=${row#* | }
        new=${row%% | *} expected=${row#* | }
        program+="{row: $(jq -Rn --arg row "$old | $new" '$row'), expected: \"$expected\", old: (server | $(as_filter "$old")), new: (server | $(as_filter "$new"))},"
    done <<<"$1"
    jq -nc "def server: $server; ($program empty) | . + {named_data: (.new.named_data // []), machine: {units: \"^(cx-node|networking)[.]\", packages: \"^linux-image\"},
        in_charge: [\"root\", \"admin\"], excused: [\"smartd.service\"], filled_volumes: [\"/full\"], earlier_keys: [\"old of admin\", \"old of ops\"], kept: \"/kept\"}" >cases
    jq -c -f "$lib/recover/compare.jq" cases >verdicts
    run -0 jq -nr --slurpfile cases cases --slurpfile verdicts verdicts '[$cases, $verdicts] | transpose[] | . as [$case, $verdict]
        | ($verdict | if .missing != [] then .missing | map(.what + if .command == "" then "?" else "" end) | join(", ")
            elif .notes != [] then "note" elif .details != [] then "detail" else "same" end)
        | select(. != $case.expected) | "\($case.row): \(.), not \($case.expected)"'
    assert_output ""
}

as_filter() {
    if [[ $1 == HOST* ]]; then echo "${1#HOST}"; else echo ".inventory |= ($1)"; fi
}

setup() {
    cd "$BATS_TEST_TMPDIR" || return
}

@test "compare: what the lost host served and this one does not is missing, and what comes and goes is not" {
    judge '. | . | same
. | del(.unit[]) | unit nginx.service
.unit["worker.service"] = "running" | . | unit worker.service
.unit["ada/pod.service"] = "running" | . | unit ada/pod.service
.unit["ada/sync.timer"] = "waiting" | . | unit ada/sync.timer
.unit["ada/stack.service"] = "exited" | . | unit ada/stack.service
.podman["wiki of ada"] = "by hand" | . | podman wiki of ada
.podman["job of ada"] = "unit" | . | detail
.unit["caxton-report.timer", "x.service"] = "waiting" | .unit["x.service"] = "exited" | detail
(.unit, .enabled)["caxton-report.timer"] = "waiting" | . | unit caxton-report.timer
.unit["apt-daily.service"] = "running triggered" | . | same
.unit["run-1.service"] = "running transient" | . | note
.unit["smartd.service", "networking.service", "ssh.service"] = "running" | . | same
. | del(.port[]) | port 80/tcp
. | .port[] = "local nginx.service" | port 80/tcp
.port["3000/tcp"] = "public login" | . | note
HOST .inventory.port["7080/tcp"] = "public cron.service"|.listeners["7080/tcp"] = {user: "ada", command: "bot"} | . | note
HOST .inventory.port["7080/tcp"] = "public cron.service"|.listeners["7080/tcp"] = {user: "ada", command: "bot", is_lasting: true} | . | port 7080/tcp
.port["68/udp"] = "public networking.service" | . | same
.container.db = "running" | .container.db = "stopped" | container db
.volume["/data of db"] = "/full" | .volume["/data of db"] = "/new" | volume /data of db
.volume["/data of db"] = "/empty" | .volume["/data of db"] = "/new" | detail
.port["53/udp"] = "local unbound.service" | .port["53/udp"] = "local networking.service" | port 53/udp
.port["81/tcp"] = "public run-1.service" | . | port 81/tcp
.port["81/tcp"] = "public run-1.service"|.unit["run-1.service"] = "running transient" | . | note
.key["abc of admin"] = "" | . | note
.container.try = "running once" | . | note
.mount["/srv/files"] = "unit /dev/sda1" | . | mount /srv/files
.mount["/srv/files"] = "fstab nas:/files" | . | mount /srv/files
.mount["/mnt/iso"] = "by hand /dev/loop0" | . | note
.mount["/srv/files"] = "fstab nas:/files" | .mount["/srv/files"] = "by hand nas:/files" | detail
.mount["/boot/efi"] = "disk" | . | same
.swap["/swapfile"] = "" | . | note
.swap["/swapfile"] = "" | .swap["/dev/sda2"] = "" | same
. | HOST (.inventory.name[], .named_data[0]) = "node-2" | host name
. | del(.user.ops) | user ops
.member["ops in sudo"] = "" | . | member ops in sudo
.key["abc of ops"] = "" | . | key abc of ops'
}

@test "compare: whatever lets more people in is missing, but the new image's own accounts and keys are a note" {
    judge '. | .port["25/tcp"] = "public exim4.service" | port 25/tcp
. | .port["25/tcp"] = "public exim4.service"|.reach["25/tcp IPv4"] = "shut" | note
. | .port["25/tcp"] = "local exim4.service" | note
.port[] = "local nginx.service" | . | port 80/tcp
. | .sshd.passwordauthentication = "yes" | sshd passwordauthentication
. | .sshd.permitrootlogin = "yes" | sshd permitrootlogin
. | .sshd.permitrootlogin = "prohibit-password" | same
. | .sshd.permitrootlogin = "no" | note
.sshd.allowusers = "ops" | . | sshd allowusers
.sshd.denyusers = "ada bob" | .sshd.denyusers = "ada" | sshd denyusers
.end.ops = "1" | . | end ops
. | .end.ops = "1" | note
. | .password.ops = "set" | password ops
. | .shell.ops = "/bin/bash" | shell ops
. | .member["ops in sudo"] = "" | member ops in sudo
. | .member["admin in sudo"] = "" | note
.sudo = {}|.member["ops in adm"] = "" | (.member["ops in adm"], .sudo["%adm ALL=ALL"]) = "" | sudo %adm ALL=ALL
.sudo = {} | .sudo["%adm ALL=ALL", "debian ALL=ALL"] = "" | detail
.sudo["ops ALL=ALL"] = "" | . | note
. | .member["ops in caxton"] = "" | same
. | (.user.debian, .member["debian in sudo"], .key["abc of debian"]) = "1000" | note
. | .key["old of admin", "old of ops"] = "" | key old of admin, key old of ops
.key["old of ops"] = "" | .key["old of ops"] = "" | same
. | .key["abc of ops"] = "" | note'
}

@test "compare: other differences are notes in both directions, also those of a kind that has no rule" {
    judge '. | .name[] = "node-2" | note
. | .user.ops = "1002" | note
.user.postgres = "104" | .user.postgres = "105" | detail
.subuid = {} | .subuid["debian:100000:65536"] = "" | detail
.subuid = {} | .subuid["ops:100000:65536"] = "" | note
. | .enabled["fstrim.timer"] = "" | note
.masked["apt-daily.timer"] = "" | . | note
. | .package.nano = "chosen" | note
. | .package.libfoo = "automatic" | detail
. | .package["linux-image-cloud"] = "chosen" | same
.debconf["slapd/domain"] = "example.org" | .debconf["slapd/domain"] = "nodomain" | note
.debconf["linux-image/abort"] = "yes" | . | same
.printer.hall = "on" | . | note
.printer = {} | .printer.hall = "on" | note
.printer.hall = "on" | .printer.hall = "off" | note
. | .printer.hall = "on" | same'
}

@test "compare: another release has successors, and a host.json of 0.5.0 is compared as far as it goes" {
    judge 'HOST (.release.version, .inventory["unit", "enabled"]["php8.2-fpm.service"]) = "running" | (.unit, .enabled)["php8.4-fpm.service"] = "running" | note
HOST (.release.version, .inventory["unit", "enabled"]["php8.2-fpm.service"]) = "running" | . | unit php8.2-fpm.service
HOST del(.inventory) | del(.user.admin) | same
HOST del(.inventory) | del(.user.admin, .unit[], .port[]) | port 80/tcp, unit nginx.service
HOST del(.inventory) | del(.user.admin) + {port: {"80/tcp": "local x", "25/tcp": "public x"}, end: {ops: "1"}} | same
HOST del(.inventory) + {mounts: [{path: "/srv", kind: "network", in_fstab: true}]} | . | mount /srv'
}

@test "compare: a port that strangers reach on only one host is missing, and one that could not be tried is a note" {
    local port='.reach["80/tcp IPv4"]' six='.reach["80/tcp IPv6"]' other='.reach["other IPv4"]' database='.inventory.reach["5432/tcp IPv4"]'
    judge "$port = \"shut\" | $port = \"open\" | firewall
$port = \"open\" | $port = \"shut\" | firewall
$port = \"shut\" | $port = \"shut\" | same
$port = \"shut\" | $port = \"unknown\" | note
$port = \"unknown\" | $port = \"open\" | note
$port = \"unknown\" | $port = \"shut\" | note
$port = \"unknown\" | $port = \"unknown\" | note
$port = \"shut\" | $port = \"shut\"|$six = \"open\" | firewall
$port = \"open\" | $port = \"open\"|$six = \"shut\" | same
($port, $six) = \"open\" | $port = \"open\" | same
$other = \"shut\" | $other = \"open\" | firewall
$other = \"open\" | $other = \"shut\" | detail
$port = \"open\"|.port[] = \"public login\" | $port = \"shut\"|.port[] = \"public login\" | same
HOST $database = \"open\" | HOST $database = \"shut\"|.has_ufw = true | detail
HOST $database = \"open\" | HOST $database = \"shut\" | firewall
HOST $database = \"open\"|.has_ufw = true | HOST $database = \"shut\"|.has_ufw = true | firewall"
}

@test "compare: the firewall in a backup of 0.5.0 or 0.6.0 is missing only where that is sure" {
    local none='HOST del(.inventory.reach, .inventory.user.admin)|.inventory += {firewall: {}, opening: {}}' earliest='HOST del(.inventory)'
    local drops=$none'|.firewall = true|.inventory.firewall.iptables = "policy"'
    local accepts=$drops'|.inventory.opening["80/tcp in iptables"] = ""'
    # new OTHER PORT: what strangers reach here
    new() { echo "HOST .firewall = (\"$1\" == \"shut\")|del(.inventory.user.admin)|.inventory.reach = {\"other IPv4\": \"$1\", \"80/tcp IPv4\": \"$2\"}"; }
    judge "$earliest | $(new open open) | same
$earliest | $(new shut shut) | firewall
$earliest + {firewall: true} | $(new open open) | firewall
$earliest + {firewall: true} | $(new shut open) | same
$none | $(new open shut) | note
$accepts | $(new shut open) | same
$accepts | $(new shut shut) | note
$drops | $(new shut shut) | same
$drops | $(new shut open) | note
$drops | $(new open open) | firewall"
}
