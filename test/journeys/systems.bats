#!/usr/bin/env bats
# doc/reference/recovery.md: a server with Ubuntu's os-release, a source like a PPA and snaps moves to a Debian.
# The real snapd installs no application without its store, so it is a stand-in: a package with its files, its units and `snap install`.
# shellcheck disable=SC2016,SC2154 # scripts for the machines; variables of servers.bash
# bats file_tags=long

load move

# add_stand_in NAME: also gives it `/run/publish DIRECTORY SUITE PACKAGE`, which makes a source with a package of /tmp/PACKAGE.
add_stand_in() {
    on "$1" install /dev/stdin /run/publish <<'END'
#!/bin/bash -e
mkdir -p "/tmp/$3/DEBIAN" "$1/dists/$2/main/binary-$(dpkg --print-architecture)"
printf '%s\n' "Package: $3" "Version: 1" "Architecture: all" "Maintainer: ops" "Description: $3" >"/tmp/$3/DEBIAN/control"
cd "$1"
dpkg-deb --build "/tmp/$3" "$3.deb" >/dev/null
printf '%s\nFilename: %s\nSize: %s\nSHA256: %s\n' "$(<"/tmp/$3/DEBIAN/control")" "$3.deb" "$(stat -c %s "$3.deb")" \
    "$(sha256sum <"$3.deb" | cut -c -64)" >"$(echo "dists/$2"/main/*)/Packages"
END
    on "$1" install -D /dev/stdin /tmp/snapd/usr/bin/snap <<'END'
#!/bin/bash -e
unset SYSTEMD_OFFLINE # the real one leaves the work to its daemon
systemctl is-active --quiet snapd
[[ $1 == install ]] || exit 0
name=$(basename "${*: -1}") name=${name%_*} units=/etc/systemd/system
cp "${*: -1}" "/var/lib/snapd/snaps/${name}_x1.snap"
mkdir -p "/var/snap/$name/x1"
printf '%s\n' [Service] 'ExecStart=/bin/sleep infinity' [Install] WantedBy=multi-user.target >"$units/snap.$name.main.service"
systemctl enable --quiet --now "snap.$name.main.service"
state=$(jq --arg name "$name" '.data.snaps[$name] = {type: "app", active: true, current: "x1"}' /var/lib/snapd/state.json)
echo "$state" >/var/lib/snapd/state.json
END
    on "$1" bash -ec 'apt-get install -qy jq; mkdir -p /tmp/snapd/usr/lib/systemd/system /var/lib/snapd/snaps; echo {} >/var/lib/snapd/state.json
        printf "%s\n" [Service] "ExecStart=/bin/sleep infinity" >/tmp/snapd/usr/lib/systemd/system/snapd.service
        printf "%s\n" [Socket] ListenStream=/run/snapd.socket >/tmp/snapd/usr/lib/systemd/system/snapd.socket
        bash /run/publish /tmp/source any snapd; dpkg --install /tmp/source/snapd.deb; systemctl start snapd' >&2
}

setup_file() {
    export seen=$BATS_FILE_TMPDIR
    begin_servers
    new_bare_machine node-1 ops
    add_stand_in node-1
    on node-1 bash -ec 'rm /etc/os-release; printf "%s\n" ID=ubuntu VERSION_ID=26.04 VERSION_CODENAME=resolute >/etc/os-release
        mkdir -p /tmp/shop-db/usr/lib/systemd/system
        printf "%s\n" [Service] "ExecStart=/bin/sleep infinity" [Install] WantedBy=multi-user.target >/tmp/shop-db/usr/lib/systemd/system/shop-db.service
        bash /run/publish /srv/ppa resolute shop-db; echo "deb [trusted=yes] file:/srv/ppa resolute main" >/etc/apt/sources.list.d/ppa.list
        apt-get update -qq; apt-get install -qy shop-db; systemctl enable --quiet --now shop-db
        for name in notes amazon-ssm-agent; do touch /tmp/${name}_1.snap; snap install /tmp/${name}_1.snap; done
        echo "first note" >/var/snap/notes/x1/text
        state=$(jq ".data.snaps.certbot = {type: \"app\", active: true, current: \"4000\", channel: \"latest/stable\", classic: true}" /var/lib/snapd/state.json)
        echo "$state" >/var/lib/snapd/state.json' >&2
    set_up_unasked
    as_user node-1 'cat recovery-kit.age' >"$BATS_FILE_TMPDIR/kit"
    take_new_host
    add_stand_in node-2
    on node-2 bash -ec 'touch /tmp/oracle-cloud-agent_1.snap; snap install /tmp/oracle-cloud-agent_1.snap; systemctl stop snapd'
}

@test "systems: a dry run names both, and the first command names what can't run and leaves apt working" {
    run -0 --separate-stderr as_admin "$move_command --dry-run" </dev/null
    assert_regex "$stderr" 'node-1 is Ubuntu 26.04 on [a-z0-9]+; this is Debian 1. on .*another distribution'
    output="${lines[-1]}" assert_json .systems.differences '["distribution"]'

    run -1 --separate-stderr as_admin "$move_command" </dev/null

    output="${lines[-1]}"
    validate_result "$output"
    assert_json '[.missing[].what] | sort' '["package shop-db","snap certbot","unit shop-db.service"]'
    assert_json '.missing[] | select(.what == "snap certbot").command | split(";")[0]' "sudo snap install --channel=latest/stable --classic certbot"
    assert_json 'any(.notes[]; test("file:/srv/ppa .*switched off"))' true
    on node-2 apt-get update --error-on=any >&2
    on node-2 grep -x ID=debian /etc/os-release
}

@test "systems: the team's snap moves with its data, and each machine keeps its provider's agent" {
    run -0 --separate-stderr as_admin "$move_command --accept 'package shop-db' --accept 'unit shop-db.service' --accept 'snap certbot'" </dev/null

    move_through_pipe

    assert_json .missing '[]'
    assert_equal "$(on node-1 systemctl is-active snap.{amazon-ssm-agent,notes}.main | xargs)" "active inactive"
    assert_equal "$(on node-2 systemctl is-active snap.{amazon-ssm-agent,notes,oracle-cloud-agent}.main | xargs)" "inactive active active"
    assert_equal "$(on node-2 jq -c '.data.snaps | keys' /var/lib/snapd/state.json)" '["notes","oracle-cloud-agent"]'
    assert_equal "$(on node-2 cat /var/snap/notes/x1/text)" "first note"
}

@test "systems: a Docker in /snap/bin, with the process id of its snap, is asked for the inventory" {
    on node-2 install -D /dev/stdin /snap/bin/docker <<<$'#!/bin/sh\n[ "$1" != image ] || printf "has\\037image\\037shop:1\\n"'
    on node-2 install -D /dev/null /run/snap.docker/docker.pid
    run -0 on node-2 /usr/share/cx/scripts/lib/host-facts inventory
    assert_json '.inventory.image | keys' '["shop:1"]'
}
