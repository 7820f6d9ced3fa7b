#!/usr/bin/env bats
# A recovery on another distribution, release or CPU: libexec/lib/rebuild/system.bash, and the sources of packages.bash.
# shellcheck disable=SC2016,SC2154 # scripts for other shells; bats sets stderr_lines

load common
load recover-host

# describe_hosts OLD NEW [FILTER]: each is "ID VERSION CODENAME". FILTER changes the facts of the lost host, which has this CPU.
describe_hosts() {
    local id version codename
    read -r id version codename <<<"$2"
    rm -f host-etc/os-release
    printf '%s\n' "ID=$id" "VERSION_ID=$version" "VERSION_CODENAME=$codename" >host-etc/os-release
    jq -n --arg old "$1" --arg architecture "$(dpkg --print-architecture)" '{release: ($old / " " | {id: .[0], version: .[1], codename: .[2]}),
        $architecture, packages: [], running: [], own_sources: [], ports: ["123/udp"]} | '"${3-.}" >facts
}

@test "systems: both are named, and only another distribution, an older release or another CPU is advised against" {
    local cpu old new change differences count
    need_host dpkg
    cpu=$(dpkg --print-architecture)
    while IFS=, read -r old new change differences count; do
        describe_hosts "$old" "$new" "$change"
        run -0 --separate-stderr on_host <<<'option[node_id]=shop; compare_systems; name_systems; add_systems <<<{}'
        assert_json '.systems.differences | join(" ")' "$differences"
        assert_equal "$old to $new: ${#stderr_lines[@]}" "$old to $new: $count"
    done <<'END'
debian 13 trixie,debian 13 trixie,del(.architecture),,1
debian 9 stretch,debian 13 trixie,.,newer_release,1
ubuntu 24.04 noble,ubuntu 26.04 resolute,.,newer_release,1
ubuntu 24.10 oracular,ubuntu 24.04 noble,.,older_release,3
debian  forky,debian 13 trixie,.,older_release,3
ubuntu 26.04 resolute,debian 13 trixie,.architecture = "riscv64",distribution architecture,4
END
    [[ ${stderr_lines[0]} == *"shop is Ubuntu 26.04 on riscv64; this is Debian 13 on $cpu"* ]]
}

@test "systems: the result of a dry run ends with the advice against this system" {
    local result='{node_id: "shop", lost: "cluster", restored: [], missing: [], next: []}' page=$CX_ROOT/libexec/lib/recover/page.jq
    need_host dpkg
    describe_hosts "ubuntu 26.04 resolute" "debian 13 trixie"
    run -0 on_host <<<"compare_systems; jq -n '$result' | add_systems | jq -r --argjson dry true -f '$page'"
    assert_regex "${lines[-1]}" 'the safe choice is a server with Ubuntu 26.04'

    describe_hosts "debian 12 bookworm" "debian 13 trixie"
    run -0 on_host <<<"compare_systems; jq -n '$result' | add_systems | jq -r --argjson dry true -f '$page'"
    refute_output --partial "The systems differ"
}

# had_package NAME PATH…: the lost host's dpkg knows it.
had_package() {
    mkdir -p kept/work/var/lib/dpkg/info
    printf '%s\n' "Package: $1" "Status: install ok installed" "Version: 1" "Architecture: all" "Maintainer: ops" "Description: x" "" >>kept/work/var/lib/dpkg/status
    printf '%s\n' /. /usr "/usr/share/doc/$1/copyright" "${@:2}" >"kept/work/var/lib/dpkg/info/$1.list"
}

@test "packages: on another distribution, one whose unit ran or whose program was chosen is missing, but none of that system's base" {
    local script='rest_mode=back option[rehearse]=false; compare_systems; widen_machine; report_unfit_software'
    local packages='.running = ["dbx.service", "ua-timer.timer"] | .packages = [{name: ("dbx", "toolx", "libx1", "ubuntu-minimal")},
        {name: ("dbx-core", "helperx", "ubuntu-pro-client"), is_auto: true}]'
    need_host dpkg
    echo '{"done": ["files of rest-of-host"]}' >recovering
    had_package dbx
    had_package dbx-core /usr/lib/systemd/system/dbx.service
    had_package toolx /usr/bin/toolx
    had_package helperx /usr/bin/helperx
    had_package libx1 /usr/lib/libx.so.1
    had_package ubuntu-minimal
    had_package ubuntu-pro-client /usr/lib/systemd/system/ua-timer.timer
    describe_hosts "ubuntu 26.04 resolute" "debian 13 trixie" "$packages"
    run -0 on_host <<<"$script"
    assert_equal "$(jq -r .what <<<"$output" | sort | xargs)" "package dbx package dbx-core package toolx"

    describe_hosts "debian 12 bookworm" "debian 13 trixie" "$packages"
    run -0 on_host <<<"$script"
    assert_output ""
}

@test "sources: another distribution's own stay behind with its keys and pins, and only a foreign one that is silent is switched off" {
    local old=kept/work/etc/apt
    need_host apt-get
    mkdir -p $old/{sources.list,trusted.gpg,preferences}.d repo/dists/trixie/main/binary-"$(dpkg --print-architecture)"
    rm -rf host-etc/apt && mkdir -p host-etc/apt/{sources.list,apt.conf}.d
    touch "$(echo repo/dists/trixie/main/*)/Packages" $old/trusted.gpg.d/{ubuntu-keyring-2018-archive,vendor}.gpg
    printf '%s\n' "deb file:/ubuntu resolute main" "deb [arch=riscv64 trusted=yes] file:$PWD/repo resolute main" \
        "deb [trusted=yes] file:$PWD/gone resolute main" >$old/sources.list
    printf 'Types: deb\nURIs: file:%s\nSuites: resolute\nComponents: main\nArchitectures: riscv64\nTrusted: yes\n\n' "$PWD"/{ppa,repo/.} >$old/sources.list.d/ppa.sources
    printf 'Package: *\nPin: %s\nPin-Priority: 900\n' "release o=Ubuntu" >$old/preferences.d/system
    printf 'Package: *\nPin: %s\nPin-Priority: 900\n' "origin vendor.test" >$old/preferences.d/vendor
    describe_hosts "ubuntu 26.04 resolute" "debian 13 trixie" '.architecture = "riscv64" | .own_sources = [{uri: "file:/ubuntu/", suite: "resolute", component: "universe"}]'

    run -0 on_host <<'END'
        mount -t tmpfs none /var/lib/apt/lists
        mount -t tmpfs none /var/cache/apt
        compare_systems; add_sources; switch_silent_sources_off
        apt-get update --error-on=any &>update.log
        apt-get indextargets --no-release-info --format '$(REPO_URI) $(ARCHITECTURE)' 'Identifier: Packages' | grep -v ' all$' | sort
END

    assert_output "$(printf "file:$PWD/%s $(dpkg --print-architecture)\n" repo/ repo/./ | sort)"
    assert_equal "$(cd host-etc/apt && echo {trusted.gpg,preferences}.d/*)" "trusted.gpg.d/vendor.gpg preferences.d/vendor"
    output=$(<recovering) assert_json '[.notes[] | capture("/(?<name>gone|ppa) ").name]' '["gone","ppa"]'
}

@test "sources: a key of apt-key still counts on a newer release, and a refused signature is named" {
    local old=kept/work/etc/apt name
    need_host apt-get gpg
    rm -rf host-etc/apt && mkdir -p $old host-etc/apt/{sources.list,apt.conf}.d
    printf '%s\n' 'Dir::Etc::Trusted "/dev/null";' 'APT::Sandbox::User "root";' >host-etc/apt/apt.conf.d/as-debian-13
    export GNUPGHOME=$PWD/gpg
    mkdir -m 700 gpg
    for name in known unknown; do
        mkdir $name && touch $name/Packages
        gpg --quiet --batch --passphrase '' --quick-generate-key "$name@vendor.test" ed25519 sign never
        printf 'Date: %s\nSHA256:\n %s 0 Packages\n' "$(date -Ru)" "$(sha256sum </dev/null | cut -c -64)" |
            gpg --local-user "<$name@vendor.test>" --clearsign >$name/InRelease
        echo "deb file:$PWD/$name ./" >>$old/sources.list
    done
    gpg --export '<known@vendor.test>' >$old/trusted.gpg
    gpgconf --kill all
    describe_hosts "debian 12 bookworm" "debian 13 trixie"

    run -0 on_host <<<'mount -t tmpfs none /var/lib/apt/lists; mount -t tmpfs none /var/cache/apt; compare_systems; add_sources; switch_silent_sources_off'

    assert_equal "$(grep -h ^deb host-etc/apt/sources.list.d/*)" "deb file:$PWD/known ./"
    output=$(<recovering) assert_json '.notes | map(test("/unknown .*(NO_PUBKEY|Missing key)"))' '[true]'
}

@test "CPU: the programs of the lost host's are counted by directory, and packages lose their architecture" {
    local path
    need_host perl
    for path in srv/shop/node_modules/{a/a,b/node_modules/c/c,d/prebuilds/d}.node srv/api/venv/lib/python3.13/site-packages/x/x.so srv/tool/bin/{run,stop}; do
        { printf '\177ELF%014d\363\0' 0; } | install -D -m "$([[ $path == */bin/* ]] && echo 755 || echo 644)" /dev/stdin "$path"
    done
    install -D /bin/true srv/rebuilt/true
    install /dev/stdin srv/tool/script <<<'#!/bin/sh'
    describe_hosts "debian 13 trixie" "debian 13 trixie" '.architecture = "riscv64" | .packages = [{name: "libz:amd64"}, {name: "libz", is_auto: true}]'

    run -0 on_host <<<'mount --bind srv /srv; list_foreign_programs /srv /absent; name_packages_for_cpu'

    assert_output $'/srv/api/venv\t1\n/srv/shop/node_modules\t2\n/srv/tool\t2'
    output=$(<facts) assert_json .packages '[{"name":"libz"}]'
}

@test "CPU: an image of the lost host's is missing, also a saved one that Docker has not loaded, and none that was pulled or built anew" {
    need_host dpkg
    install -D /dev/stdin bin/docker <<'END'
#!/bin/bash
case ${*: -1} in
    loaded:1) echo riscv64 ;;
    pulled:1 | rebuilt:1) dpkg --print-architecture ;;
    *) exit 1 ;;
esac
END
    describe_hosts "debian 13 trixie" "debian 13 trixie" '.architecture = "riscv64"
        | .images = [{names: [("loaded:1", "unloaded:1", "rebuilt:1") | [.]][], file: "image.tar"}, {names: [("pulled:1", "unpulled:1") | [.]][], file: ""}]'

    run -0 on_host <<<'PATH=$PWD/bin:$PATH option[rehearse]=false; report_foreign_images'

    assert_equal "$(jq -r .what <<<"$output" | xargs)" "CPU of image loaded:1 CPU of image unloaded:1"
}

@test "systems: on a terminal both are named before the question, Enter stops, and only a y or --yes goes on" {
    local script='option[node_id]=shop host_config=$PWD/config rest_mode=aside; check_room() { :; }; compare_systems; confirm_rest "" </dev/tty; echo went on'
    need_host dpkg script
    export -f on_host
    on_terminal() { SHELL=/bin/bash script -qec "on_host <<<$(printf %q "$1")" /dev/null; }
    describe_hosts "ubuntu 26.04 resolute" "debian 13 trixie"

    run ! on_terminal "$script" <<<""
    assert_regex "$output" 'shop is Ubuntu 26.04.*another distribution.*Go on with this system\? \[y/N\].*not confirmed'
    run -0 on_terminal "$script" <<<y
    assert_output --partial "went on"
    run -0 on_terminal "option[yes]=true; $script" </dev/null
    refute_output --partial "Go on"
    describe_hosts "debian 12 bookworm" "debian 13 trixie"
    run -0 on_terminal "$script" </dev/null
    refute_output --partial "Go on"
}

# snapd needs its store and a kernel that mounts snaps, so `snap` and the request to snapd are stand-ins.
@test "snaps: with a backup of 0.6.0, one from a file gets its revision and its settings again, and one that the store lacks is named with its file" {
    need_host dpkg
    mkdir -p backup/var/lib/snapd/snaps snapd
    echo '{}' >snapd/state.json
    echo "own build" >backup/var/lib/snapd/snaps/notes_x3.snap
    jq -n '{data: {snaps: {notes: {current: "x3", active: true}, gone: {current: "7", active: true}},
        config: {notes: {port: 81, login: {password: "secret"}}, gone: {port: 82}, core: {proxy: "old"}}}}' >backup/var/lib/snapd/state.json
    install -D /dev/stdin bin/snap <<'END'
#!/bin/bash -e
[[ $1 == install ]] || exit 0
cat "${*: -1}" >>installed
jq -n --arg current "x$(wc -l <installed)" '{data: {snaps: {notes: {$current, active: true}}}}' >snapd/state.json
END
    describe_hosts "debian 13 trixie" "debian 13 trixie" '.packages = [{name: "snapd"}]'

    run -0 on_host <<'END'
        mount -t tmpfs none /var/lib && ln -s "$PWD/snapd" /var/lib/snapd
        PATH=$PWD/bin:$PATH option[rehearse]=false
        for name in choose_backup systemctl hold_units; do eval "$name() { :; }"; done
        is_planned() { false; }
        fetch_files() { install -D "backup$5" "$1$5"; }
        curl() { echo "${*: -1} $(cat)" >>requests && echo '{"change": "1"}'; }
        install_snaps
        report_snaps
END

    assert_equal "$(uniq installed) $(jq -r .data.snaps.notes.current snapd/state.json)" "own build x3"
    assert_equal "$(<requests)" 'http://snapd/v2/snaps/notes/conf {"port":81,"login":{"password":"secret"}}'
    assert_json '[.what, (.reason | sub(".*/old/"; ""))]' '["snap gone","var/lib/snapd/snaps/gone_7.snap"]'
    output=$(<recovering) assert_json '.notes // []' '[]'
}

@test "snaps: a rehearsal does not miss their units and ports, nor the port of a skipped unit, and a recovery does" {
    need_host dpkg
    describe_hosts "debian 13 trixie" "debian 13 trixie" '.inventory = {reach: {}, firewall: {}, opening: {}, unit: {"snap.cloud.apache.service": "running"},
        port: {"80/tcp": "public snap.cloud.apache.service", "81/tcp": "public nginx.service", "323/udp": "local chrony.service"}}'
    run -0 on_host <<'END'
        read_facts() { jq '.inventory[] = {}' facts; }
        list_excused_units() { echo chrony.service; }
        for name in list_named_data list_earlier_keys; do eval "$name() { :; }"; done
        for is_rehearsal in true false; do
            option[rehearse]=$is_rehearsal
            compare_inventories
            jq -r '[.missing[].what] | sort | join(", ")' "$scratch/comparison.json"
        done
END
    assert_output $'port 81/tcp\nport 323/udp, port 80/tcp, port 81/tcp, unit snap.cloud.apache.service'
}

@test "snaps: the trial of a move is not tried if one of the team's listens on a port or runs containers" {
    local change expected
    need_host dpkg
    while IFS=';' read -r change expected; do
        describe_hosts "debian 13 trixie" "debian 13 trixie" ".running = [\"snap.docker.dockerd.service\", \"snap.idle.main.service\"] | $change"
        run -0 on_host <<'END'
            source "$lib/recover/rehearse.bash"
            source "$lib/move/trial.bash"
            is_planned() { false; }
            has_all_files() { true; }
            start_copy_unit() { echo booted >"$scratch/reason" && false; }
            try_services
            cat "$scratch/trial.json"
END
        assert_json '.reason | split(",")[0]' "$expected"
    done <<'END'
.inventory.port = {"80/tcp": "public nginx.service", "81/tcp": "local snap.oracle-cloud-agent.main.service"};booted
.inventory.port = {"80/tcp": "public snap.cloud.apache.service"};they need snap.cloud.apache.service
.containers = [{}];they need snap.docker.dockerd.service
END
}
