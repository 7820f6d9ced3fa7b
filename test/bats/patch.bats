#!/usr/bin/env bats
# patch: the window, what is due, and who may go. apt has a directory of its own here; test/journeys/patching.bats installs.
# shellcheck disable=SC2016,SC2030,SC2031,SC2154 # scripts for other shells; each test is a subshell; bats sets stderr
# bats file_tags=long

load common
load apt
load questions

setup_file() {
    export BATS_NO_PARALLELIZE_WITHIN_FILE=true dir=$BATS_FILE_TMPDIR/cluster
    local-cluster up --no-watch --nodes 1 --dir "$dir" --base "$CX_NETWORK" >"$BATS_FILE_TMPDIR/up"
    mkdir -p "$dir/node-1/etc/policies"
}

teardown_file() {
    local-cluster down --dir "$dir" --purge >"$BATS_FILE_TMPDIR/down"
}

setup() {
    unset TZ # a window is in the host's time zone
    eval "$(local-cluster env node-1 --dir "$dir")"
    make_apt_root
    rm -rf "$dir/node-1/etc/policies/maintenance.yaml" "$dir/node-1/data-services/.patch"
}

policy() {
    echo "maintenance: {patching: $1}" >"$dir/node-1/etc/policies/maintenance.yaml"
}

# offer NAME [install|hold]: version 1 is installed, and the repository has version 2.
offer() {
    printf 'Package: %s\nStatus: %s ok installed\nVersion: 1\nArchitecture: all\n\n' "$1" "${2:-install}" >>"$apt/var/lib/dpkg/status"
    printf 'Package: %s\nVersion: 2\nArchitecture: all\nFilename: ./%s.deb\nSize: 1\n\n' "$1" "$1" >>"$apt/repository/Packages"
}

@test "patching is off without a window, and has a timer only with one" {
    offer shop
    run --separate-stderr caxton maintenance patch
    assert_json '[.status, .changed]' '["skipped",false]'
    caxton maintenance schedule --yes --cron --output "$apt" >/dev/null
    run -1 grep '/patch ' "$apt/cx-timers"

    policy '{time: "03:00"}'
    caxton maintenance schedule --yes --cron --output "$apt" >/dev/null
    grep '^\* \* \* \* \* root .*/patch ' "$apt/cx-timers"
    run --separate-stderr cx-config policy maintenance --json
    validate_schema cx-config-policy-maintenance
    assert_json '.maintenance.patching | [(.days | length), .duration, .reboot, .watch]' '[7,"3h","when_needed","2m"]'
}

@test "a wrong window is refused, with its key" {
    local row
    for row in 'time {}' 'time {time: "25:00"}' 'days {time: "03:00", days: []}' 'days {time: "03:00", days: [sun]}' \
        'duration {time: "03:00", duration: 25h}' 'reboot {time: "03:00", reboot: always}' 'patching yes' \
        'exclude {time: "03:00", exclude: [a b]}' 'origins {time: "03:00", origins: [","]}'; do
        policy "${row#* }"
        run --separate-stderr -78 caxton maintenance patch
        assert_regex "$stderr" "maintenance.yaml:1.*${row%% *}"
    done
}

@test "the updates leave out cx, and what is held or pinned" {
    offer shop && offer cx && offer held hold && offer pinned
    printf 'Package: pinned\nPin: version 1\nPin-Priority: 1001\n' >"$apt/etc/apt/preferences"
    apt-get update -qq
    policy '{time: "03:00", reboot: never}'

    run --separate-stderr caxton maintenance patch --now --dry-run
    assert_json '[.status, .detail.updates, .detail.waits_for]' '["planned",["shop=2"],null]'
    cx-drain enter node-1 >/dev/null
    run --separate-stderr caxton maintenance patch --now --dry-run
    cx-drain exit node-1 >/dev/null || true
    assert_json .detail.waits_for "node-1 is drained"
}

@test "a host without updates has no turn; one that was off for a window with updates fails until it has them" {
    need faketime
    policy "{time: \"$(date +%R)\", duration: 1h, reboot: never}"
    run --separate-stderr -0 caxton maintenance patch
    assert_json '[.status, .changed]' '["skipped",false]'
    offer shop
    run -0 faketime -f +3h caxton maintenance patch

    run -1 faketime -f +27h caxton maintenance patch
    assert_output --regexp "was off.*shop=2"
    run -1 faketime -f +28h caxton maintenance patch
    sed -i 's/Version: 1/Version: 2/' "$apt/var/lib/dpkg/status"
    run -0 faketime -f +29h caxton maintenance patch
    run --separate-stderr caxton runs patch
    assert_json .runs '[]'
}

@test "a source that can't be read, and a download that fails, are reported when the window has ended" {
    need faketime
    policy "{time: \"$(date +%R)\", duration: 1h, reboot: never}"
    offer shop
    run -0 caxton maintenance patch
    run -1 faketime -f +2h caxton maintenance patch
    assert_output --partial "the download"

    : >"$apt/var/lib/dpkg/status"
    rm -r "$apt/repository"
    run -1 faketime -f +3h caxton maintenance patch
    assert_output --partial "apt-get update"
}

@test "a newer kernel of the same flavour needs a reboot" {
    local running installed expected
    need_right mount
    while IFS='|' read -r running installed expected; do
        run unshare --mount bash -c 'set -euo pipefail; shopt -s nullglob; mount -t tmpfs boot /boot
            for name in $2; do touch "/boot/vmlinuz-$name"; done
            uname() { echo "$0"; }; source "$1"; waiting_kernel' "$running" "$CX_ROOT/libexec/lib/patch/updates.bash" "$installed"
        assert_success
        assert_output "$expected"
    done <<'END'
6.1.0-9-amd64|6.1.0-9-amd64 6.1.0-10-amd64 6.1.0-11-rt-amd64|6.1.0-10-amd64
6.12.9+deb13-cloud-amd64|6.12.43+deb13-cloud-amd64 6.12.48+deb13-amd64|6.12.43+deb13-cloud-amd64
6.1.0-10-amd64|6.1.0-9-amd64|
6.1.0-10-amd64|6.1.0-10-amd64|6.1.0-10-amd64
6.1.0-10-amd64||
END
}

is_free_to_go() {
    caxton maintenance patch --now --dry-run | jq -e '.detail | debug | .waits_for == null'
}

@test "what stays behind is named, and a mirror that is down is no good news" {
    offer held hold
    policy '{time: "03:00", reboot: never}'
    run --separate-stderr -0 caxton maintenance patch --now --yes
    assert_output --partial "held: held"
    run --separate-stderr -0 caxton maintenance patch --dry-run
    assert_output --partial "apt-mark unhold"
    rm -r "$apt/repository"
    run --separate-stderr -1 caxton maintenance patch --now --yes
    assert_json '[.status, (.detail | contains("apt-get update"))]' '["failed",true]'
}

@test "a turn finishes what was cut off, between its hooks; a later update waits for the next window" {
    local hook="[/bin/sh, -c, 'cat $apt/shop >>$apt/seen']"
    text=old publish shop 1 && install_packages shop
    text=new publish shop 2
    cut_off unmet && cut_off half-installed && cut_off half-configured
    policy "{time: \"$(date +%R)\", reboot: never, watch: 0s, before: $hook, after: $hook}"

    run -0 caxton maintenance patch
    assert_equal "$(xargs <"$apt/seen")" "old new"
    assert_equal "$(dpkg-query -W -f '${db:Status-Abbrev}')" "ii ii ii ii ii "

    publish shop 3 && apt-get update -qq
    run --separate-stderr -0 caxton maintenance patch
    assert_json '[.status, (.detail | contains("shop=3"))]' '["skipped",true]'
}

@test "a turn installs the fix that has come out since the timer has refreshed the lists" {
    sed -i s/file:/copy:/ "$apt/etc/apt/sources.list" # the list of a `file` source is a link, which is never old
    publish shop 1 && install_packages shop
    policy "{time: \"$(date +%R)\", reboot: never, watch: 0s}"
    run -0 caxton maintenance patch
    text=broken publish shop 2 && apt-get update -qq
    text=fixed publish shop 3

    run -0 caxton maintenance patch
    assert_equal "$(<"$apt/shop")" fixed
}

@test "a hook that fails stops the turn; a host that has missed its dismissal goes back by its timer" {
    publish shop 1 && install_packages shop && publish shop 2
    policy "{time: \"$(date -d '5 hours' +%R)\", reboot: never, before: [/bin/sh, -c, 'echo no snapshot; exit 3']}"
    run -1 caxton maintenance patch --now --yes
    assert_output --partial "patching.before: exit status 3: no snapshot"
    assert_equal "$(package_state shop), $(cx-drain status node-1 | jq -r .state)" "1 installed, active"
    three_ways 'caxton maintenance patch --dismiss YES' 'caxton runs patch | jq -r ".runs[0].status"' ok \
        'run -1 caxton maintenance patch --now --yes'

    cx-drain enter node-1
    echo some-run >"$dir/node-1/data-services/.patch/out"
    wait_until 10 bash -c 'caxton maintenance patch && cx-drain status node-1 | jq -e ".state == \"active\""'
}

@test "a turn installs; a broken update stays out of service and stops later turns, until it is resumed or dismissed" {
    mkdir -p "$dir/node-1/etc/services"
    text=good publish shop 1
    apt-get update -qq && apt-get install -qq shop
    echo "{user: $(id -un), ready_within: 1s, checks: {file: {exec: [/bin/sh, -c, 'grep good $apt/shop || exit 2'], interval: 1s}}}" >"$dir/node-1/etc/services/shop.yaml"
    echo "{user: $(id -un), checks: {well: {exec: [/bin/true], interval: 1s}}}" >"$dir/node-1/etc/services/reports.yaml"
    start_daemon checks cx-health run-checks
    policy "{time: \"$(date +%R)\", reboot: never, watch: 0s}"
    text="good, too" publish shop 2 && apt-get update -qq
    wait_until 30 is_free_to_go

    run --separate-stderr -0 caxton maintenance patch
    assert_json 'select(.phase == "run") | [.status, .detail]' $'["started",null]\n["done","shop=2"]'
    validate_schema --lines procedure-record
    assert_equal "$(<"$apt/shop") $(caxton service status shop | jq -r .state)" "good, too active"

    text=bad publish shop 3 && apt-get update -qq
    wait_until 30 is_free_to_go
    run -1 env -u CX_CERT_DIR caxton maintenance patch --now --yes
    assert_equal "$(caxton service status shop | jq -r .state) $(cx-drain status node-1 | jq -r .state)" "drained active"
    assert_equal "$(caxton service status reports | jq -r .state)" active
    text=good publish shop 4
    run -75 caxton maintenance patch --now --yes
    assert_output --partial "patching has failed on node-1"

    echo good >"$apt/shop"
    run -0 caxton maintenance patch --dismiss --yes
    assert_equal "$(caxton service status shop | jq -r .state)" active
    run --separate-stderr caxton runs patch
    assert_json '.runs[:3] | map(.status)' '["ok","failed","ok"]'
    rm -r "$(cx-runs journal place --raw)/patch" # the cluster has a copy
    run -0 caxton maintenance patch --resume
    assert_equal "$(<"$apt/shop") $(caxton service status shop | jq -r .state)" "good active"
}

# publish_shop VERSION [FIELD…]: with two configuration files, and a file in /lib.
publish_shop() {
    local file tree=$apt/trees/shop-$1
    for file in etc/changed etc/plain lib/code; do install -D -m 644 /dev/stdin "$tree/$file" <<<"$1"; done
    install -D -m 644 /dev/stdin "$tree/DEBIAN/conffiles" <<<$'/etc/changed\n/etc/plain'
    : >"$apt/repository/Packages"
    text=$1 publish shop "$@"
}

@test "a rollback brings back and holds what a failed turn and its second try have replaced, and keeps the admin's changes" {
    mkdir -p "$apt/usr/lib" && ln -s usr/lib "$apt/lib"
    publish_shop 1 && publish linux-image-test 1 && install_packages shop linux-image-test
    apt-mark auto shop
    dpkg-divert --local --rename --divert /shop.theirs --add /shop
    echo mine | tee "$apt/shop" "$apt/etc/changed"
    rm -rf "$dir/node-1/etc/services"
    start_daemon checks cx-health run-checks
    policy '{time: "03:00", reboot: never, watch: 0s}'
    run -66 caxton maintenance patch --rollback --yes
    postinst=false publish_shop 2 "Depends: part" && publish part 1 "Breaks: shop (<< 2)" && publish linux-image-test 2
    apt-get update -qq
    wait_until 30 is_free_to_go
    run -1 caxton maintenance patch --now --yes
    assert_output --partial 'updated shop (`sudo caxton maintenance patch --rollback`'
    postinst=false publish_shop 3 "Depends: part"
    run -1 caxton maintenance patch --resume
    caxton maintenance patch --rollback --dry-run
    assert_equal "$(package_state shop)" "3 half-configured"

    caxton maintenance patch --rollback --yes

    assert_equal "$(package_state shop), $(package_state linux-image-test), $(apt-mark showhold), $(apt-mark showauto)" "1 installed, 2 installed, shop, shop"
    assert_equal "$(cat "$apt"/{shop,etc/changed,shop.theirs,etc/plain,usr/lib/code} | xargs)" "mine mine 1 1 1"
    [[ ! -e $apt/part ]]

    publish_shop 4 && apt-mark unhold shop
    caxton maintenance patch --now --yes
    assert_equal "$(cat "$apt"/etc/{changed,plain} | xargs)" "mine 4"

    publish plugin 1 "Depends: shop (>= 4)" && install_packages plugin
    run -1 caxton maintenance patch --rollback --yes
    assert_equal "$(package_state shop), $(package_state plugin)" "4 installed, 1 installed"
    caxton maintenance patch --dismiss --yes
}

# update_shop: a turn takes it from version 1, whose script runs $apt/script once that exists, to version 2.
update_shop() {
    postinst="[ ! -e '$apt/script' ] || . '$apt/script'" publish shop 1 && install_packages shop
    apt-mark auto shop
    rm -rf "$dir/node-1/etc/services"
    policy '{time: "03:00", reboot: never, watch: 0s}'
    start_daemon checks cx-health run-checks
    publish shop 2 && apt-get update -qq
    wait_until 30 is_free_to_go
    caxton maintenance patch --now --yes
}

@test "in three ways: --rollback and --now" {
    local patch='caxton maintenance patch'
    state() { echo "$(package_state shop), held: $(apt-mark showhold), $(cx-drain status node-1 | jq -r .state)"; }
    update_shop
    three_ways "$patch --rollback YES" state '1 installed, held: shop, active' "apt-mark unhold shop && $patch --now --yes"
    apt-mark unhold shop
    three_ways "$patch --now YES" state '2 installed, held: , active' 'install_packages shop=1'
}

newest_run() { caxton runs patch | jq -r '.runs[0] | "\(.id) \(.status)"'; }

@test "a rollback whose installation fails holds its packages, and --resume ends it as a rollback" {
    local id
    update_shop
    echo false >"$apt/script"
    run -1 caxton maintenance patch --rollback --yes
    assert_output --partial "error processing package shop"
    assert_equal "$(package_state shop), $(apt-mark showhold), $(apt-mark showauto)" "1 half-configured, shop, shop"
    read -r id _ < <(newest_run)
    rm "$apt/script"

    caxton maintenance patch --resume

    assert_equal "$(package_state shop), $(apt-mark showhold), $(apt-mark showauto), $(newest_run)" "1 installed, shop, shop, $id ok"
}

@test "a rollback that was killed with -9 is resumed as a rollback, also from a journal of 0.6.0, which names no direction" {
    local run
    update_shop
    echo "kill -9 \$(cut -d ' ' -f 1 \"\$(ls -d '$(cx-runs journal place --raw)'/patch/*/pid | tail -n 1)\")" >"$apt/script"
    run ! caxton maintenance patch --rollback --yes
    rm "$apt/script"
    run=$(find "$(cx-runs journal place --raw)/patch" -name run.json | sort | tail -n 1)
    jq -ce 'select(.to == "earlier") | del(.to)' "$run" >"$apt/run.json"
    cp "$apt/run.json" "$run"
    apt-mark unhold shop

    caxton maintenance patch --resume

    assert_equal "$(package_state shop), $(apt-mark showhold)" "1 installed, shop"
}

@test "the last way back outlasts turns that fail before their installation, or keep no package" {
    publish shop 1 && publish other 1 && publish linux-image-test 1 && install_packages shop other linux-image-test
    rm -rf "$dir/node-1/etc/services"
    policy '{time: "03:00", reboot: never, watch: 0s}'
    start_daemon checks cx-health run-checks
    publish shop 2 && apt-get update -qq
    wait_until 30 is_free_to_go
    caxton maintenance patch --now --yes
    publish linux-image-test 2
    caxton maintenance patch --now --yes
    publish other 2
    policy '{time: "03:00", reboot: never, watch: 0s, before: [/bin/false]}'
    run -1 caxton maintenance patch --now --yes
    refute_output --partial "updated shop"

    caxton maintenance patch --rollback --yes

    assert_equal "$(package_state shop), $(package_state linux-image-test), $(apt-mark showhold)" "1 installed, 2 installed, shop"
}

@test "a package that is too large to keep for a rollback is updated all the same" {
    publish shop 1 "Installed-Size: 2000000000" && install_packages shop && publish shop 2
    policy '{time: "03:00", reboot: never, watch: 0s}'
    start_daemon checks cx-health run-checks
    apt-get update -qq
    wait_until 30 is_free_to_go
    caxton maintenance patch --now --yes
    assert_equal "$(package_state shop)" "2 installed"
    run -66 caxton maintenance patch --rollback --yes
}

@test "only enabled daemons may restart, and none that the host's sessions, network or containers depend on" {
    local name first second
    while read -r name first second; do
        printf '%s\n' "Id=$name.service" Type=simple UnitFileState=enabled Before= PartOf= ${first:+"$first"} ${second:+"$second"} ""
    done <<'END' | sed '$d' >"$apt/units"
admin
cx-node UnitFileState=disabled PartOf=caxton.service
docker-registry
postgresql@17-main UnitFileState=enabled-runtime
systemd-journald UnitFileState=static
cloudflared
autossh@office
warp-svc
db-tunnel
snap.shop.web
rke2-server
xrdp-sesman
dbus
systemd-logind
serial-getty@ttyS0
NetworkManager
openvpn-server@office
firewalld
docker
filter Type=notify Before=shutdown.target network-pre.target
import Type=oneshot
run-1 UnitFileState=transient
auditd RefuseManualStop=yes
END
    install -D /dev/stdin "$apt/bin/systemctl" <<<$'#!/bin/sh\n'"cat '$apt/units'"
    PATH=$apt/bin:$PATH lib=$CX_ROOT/libexec/lib run -0 bash -c 'uses_systemd() { :; }
        source "$lib/patch/restarts.bash"; select_units may_restart <<<all | xargs'
    assert_output "admin.service cx-node.service docker-registry.service postgresql@17-main.service systemd-journald.service"
}

# with_units SCRIPT: runs it with the steps of a turn, on a host that has the units of the shared table and a service for `invoices`.
# `change UNIT JSON` sets properties, $stale names the stale units, and a restart only prints its units.
with_units() {
    jq '[{ActiveState: "active", Result: "success", Before: "", PartOf: ""} + .usual + .cases[].unit] | INDEX(.Id)' \
        "$CX_ROOT/test/vectors/units.json" >"$apt/units"
    install -D /dev/stdin "$apt/bin/systemctl" <<'END'
#!/bin/bash
case $* in
    list-units*) jq -r '.[] | select(.ActiveState == "active").Id' "$TABLE" ;;
    *--value*) echo "${!#}" ;;
    *) jq -r --arg words "$*" '[$words | splits("[ ,=]")] as $words | .[$words[]] | values
        | (to_entries[] | select(IN(.key; $words[])) | "\(.key)=\(.value)"), ""' "$TABLE" | sed '$d' ;;
esac
END
    PATH=$apt/bin:$PATH TABLE=$apt/units LIB=$CX_ROOT/libexec/lib bash -ec 'source "$LIB/patch/turn.bash"; source "$LIB/patch/rollback.bash"
        notes=${TABLE%/*}
        uses_systemd() { :; }; reboot_reason() { :; }; list_updated_packages() { :; }
        write_file() { cat >"$1"; }
        list_descriptions() { jq -n "[{units: [\"invoices.service\"]}]"; }
        list_stale_units() { xargs -rn 1 <<<"$STALE"; }
        restart_concerned() { echo restart $2; }
        change() { jq ".[\"$1\"] += $2" <<<"$(<"$TABLE")" >"$TABLE"; }
        '"$1"
}

@test "nothing restarts when a stale unit needs a reboot anyway" {
    run -0 with_units 'STALE="mailer.service docker.service" step_restart; echo "$outcome"
        STALE="mailer.service invoices.service" step_restart
        STALE="invoices.service docker.service" reboot=never step_restart'
    assert_output $'skipped\nrestart invoices.service mailer.service\nrestart docker.service invoices.service'
}

@test "a rollback and a resumed turn start what the turn has left down, but not what has only rebooted or was stopped later" {
    run -0 with_units 'note_running_daemons
        change postgresql@17-main.service "{InvocationID: 2}"
        change mailer.service "{ActiveState: \"inactive\"}"
        note_left_down
        change ssh.service "{ActiveState: \"inactive\"}"
        STALE="ssh.service quadlet.service" restart_for_rollback
        note_running_daemons; step_restart'
    assert_output $'restart quadlet.service mailer.service\nrestart mailer.service'
}

@test "an enabled daemon that ends well is down only if the watcher would miss it; one that fails always is" {
    local daemons
    daemons=$(jq '.usual as $usual | .cases[] | $usual + .unit + {watcher}
        | select(.UnitFileState == "enabled" and (.Type | IN("simple", "dbus")))' "$CX_ROOT/test/vectors/units.json")
    NAMES=$(jq -r .Id <<<"$daemons") run -0 with_units 'select_units ".ActiveState = \"inactive\" | is_down" <<<"$NAMES"'
    assert_output "$(jq -r 'select(.watcher == "lasts").Id' <<<"$daemons" | sort)"
    run -0 with_units 'change cups.service "{ActiveState: \"failed\", Result: \"signal\"}"; select_units is_down <<<cups.service'
    assert_output cups.service
}
