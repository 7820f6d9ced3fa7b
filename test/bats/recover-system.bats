#!/usr/bin/env bats
# A recovery on another distribution, release or CPU: libexec/lib/recover/system.bash, and the sources of packages.bash.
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
