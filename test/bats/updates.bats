#!/usr/bin/env bats
# cx-health updates, and the package of a deploy: real apt and dpkg, in a root directory of their own.
# shellcheck disable=SC2016,SC2030,SC2031,SC2154 # scripts for other shells; each test is a subshell; bats sets stderr

load common
load apt

setup() {
    make_apt_root
    etc=$BATS_TEST_TMPDIR/etc
    export CX_CONFIG=$etc/config.yaml
    mkdir -p "$etc"/{policies,services}
    printf '%s\n' "node_id: a" "data_dir: $BATS_TEST_TMPDIR/data" "run_dir: $BATS_TEST_TMPDIR/run" >"$CX_CONFIG"
}

policy() { echo "maintenance: {patching: {time: '03:00', $1}}" >"$etc/policies/maintenance.yaml"; }

assert_backlog() { # UPDATES FINDINGS
    run --separate-stderr -0 cx-health updates --save
    assert_json '.updates | sort | join(" ")' "$1"
    assert_json '[.findings[] | select(.reason | IN("pending", "stale") | not) | "\(.reason): \(.names | join(" "))"] | join("; ")' "$2"
}

@test "each package that stays behind is named with its reason, and keeps its date" {
    local name since
    for name in plain held clash other lib-a unattended-upgrades; do publish "$name" 1; done
    install_packages plain held clash other lib-a unattended-upgrades
    assert_backlog "" ""

    for name in plain held lib-a; do publish "$name" 2; done
    publish clash 2 "Conflicts: other"
    apt-get update -qq && apt-mark hold held
    policy "exclude: [lib-*]"
    assert_backlog plain=2 "kept_back: clash; held: held; excluded: lib-a"
    validate_schema cx-health-updates
    assert_json '.findings | map(.since != null)' '[true,true,true,false]'
    since=$(jq -r '.findings[0].since' <<<"$output")

    publish plain 3 && apt-get update -qq
    echo 'APT::Periodic::Unattended-Upgrade "1";' >>"$APT_CONFIG"
    run --separate-stderr cx-health updates
    assert_json '.findings[0].since' "$since"
    assert_output --partial "unattended-upgrades is on"
}

@test "a phased update has no command and no date while apt puts it off, and is taken when this host's turn has come" {
    publish halted 1 && publish due 1 && publish user 1 && install_packages halted due user
    publish user 2 "Depends: halted (>= 2)"
    publish halted 2 "Phased-Update-Percentage: 0"
    publish due 2 "Phased-Update-Percentage: 100"
    echo 'APT::Get::Never-Include-Phased-Updates "true";' >>"$APT_CONFIG" # apt ignores phases in a chroot
    apt-get update -qq
    assert_backlog due=2 "phased: halted user"
    validate_schema cx-health-updates
    assert_json '[(.findings[] | select(.reason == "phased") | .since, .command), .first_seen.halted]' '[null,null,null]'

    sed -i s/Never-Include/Always-Include/ "$APT_CONFIG"
    assert_backlog "due=2 halted=2 user=2" ""
}

@test "origins take the security update, also when another source has a newer version" {
    local origin
    publish ssl 1 && publish game 1 && install_packages ssl game
    publish ssl 3 && publish game 2 && publish helper 1
    suite=stable-security publish ssl 2 "Depends: helper"
    apt-get update -qq
    assert_backlog "game=2 ssl=3" ""
    for origin in security stable-security "'o=Shop, a=*-security'"; do
        policy "origins: [$origin]"
        assert_backlog "helper=1 ssl=2" "excluded: game"
    done
    policy "origins: [securty]"
    assert_backlog "" "problem: no source has the origin securty; excluded: game ssl"
}

@test "a new release of cx is named with its command, whatever the origins are, and is never patched" {
    publish cx 1.0.0 && install_packages cx
    publish cx 1.0.0+deb13 && apt-get update -qq
    assert_backlog "" "excluded: cx"
    publish cx 1.0.1+deb13 && suite=stable-security publish ssl 1 && apt-get update -qq
    assert_backlog "" "release: cx 1.0.1"
    validate_schema cx-health-updates
    assert_json '.findings[] | select(.reason == "release") | [.since != null, .command]' '[true,"caxton rolling-upgrade --to VERSION"]'
    policy "origins: [security]"
    assert_backlog "" "release: cx 1.0.1"
    policy "exclude: [cx]"
    assert_backlog "" "excluded: cx"
}

@test "a deploy passes a hold and keeps it, and its version stays" {
    local version
    for version in 1 2; do publish web "$version" && publish web-data "$version" "Source: web"; done
    install_packages web=1 web-data=1
    echo "{package: web, user: $(id -un), migrate: [/bin/true]}" >"$etc/services/web.yaml"
    assert_backlog "" "chosen: web web-data"
    echo "{package: web, user: $(id -un)}" >"$etc/services/web.yaml"
    assert_backlog "web-data=2 web=2" ""

    apt-mark hold web
    caxton service fetch web --to 2
    caxton service upgrade web --to 2
    assert_equal "$(package_state web), $(apt-mark showhold)" "2 installed, web"
    caxton service upgrade web --to 1
    apt-mark unhold web
    assert_backlog "" "chosen: web web-data"
}

@test "a deploy finishes an installation that was cut off, in each state" {
    local state
    publish web 1 && publish web 2 && install_packages web=1
    echo "{package: web, user: $(id -un)}" >"$etc/services/web.yaml"
    for state in half-installed half-configured unmet; do
        install_packages web=1
        cut_off "$state"
        run --separate-stderr cx-health updates
        assert_json '.findings[] | select(.reason == "unfinished").names[]' "$state"
        caxton service fetch web --to 2
        caxton service upgrade web --to 2
        assert_equal "$(package_state web), $(package_state "$state")" "2 installed, 1 installed"
    done
}

@test "a source that apt fails to refresh for days is named, but not one that publishes nothing" {
    need faketime
    need gpg
    local name last_run
    export GNUPGHOME=$apt/keys
    mkdir -m 700 "$GNUPGHOME"
    gpg --quiet --batch --passphrase '' --quick-generate-key shop ed25519
    gpg --export >"$apt/etc/apt/trusted.gpg"
    for name in quiet quiet-detached forged gone gone-detached; do
        suite=$name publish "$name" 1
        if [[ $name == *-detached ]]; then
            gpg --armor --detach-sign --output "$apt/$name/Release.gpg" "$apt/$name/Release"
        else
            gpg --clearsign --output "$apt/$name/InRelease" "$apt/$name/Release"
        fi
        echo "deb [signed-by=$apt/etc/apt/trusted.gpg] file:$apt/$name ./" >"$apt/etc/apt/sources.list.d/$name.list"
    done
    gpgconf --kill gpg-agent
    apt-get update -qq
    sed -i s/Shop/Thief/ "$apt/forged/InRelease"
    rm -r "$apt"/gone{,-detached}
    run -100 apt-get update -qq
    assert_backlog "" ""

    # No program can set a ctime, so cx-health gets a clock on which five seconds are over two days.
    last_run=$(stat -c %Z "$apt/var/lib/apt/lists/partial")
    wait_until 20 bash -c '((EPOCHSECONDS > $0 + 5))' "$last_run"
    run -100 apt-get update -qq
    run --separate-stderr -0 env FAKETIME_DONT_FAKE_MONOTONIC=1 faketime -f '+0 x40000' cx-health updates
    assert_json '[.findings[] | select(.reason == "source").names[] | split("/")[-2]] | sort | join(" ")' "forged gone gone-detached"
    # Its age counts from the last success, and not from this first look.
    assert_json '.findings[] | select(.reason == "source").since[:19] + "Z" | now - fromdate > 2 * 86400' true
    validate_schema cx-health-updates
}
