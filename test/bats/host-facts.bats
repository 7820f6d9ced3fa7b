#!/usr/bin/env bats
# What host_facts.jq makes of the records of host-facts, by recorded input.
# bats file_tags=default

load common

# facts_of <RECORDS: with | between their fields. Each host has the first three.
facts_of() {
    { printf '%s\n' 'release|debian|12|bookworm|web-1' 'architecture|amd64' 'passing_ports|32768|60999' && cat; } | tr '|' '\037' |
        jq -Rnc -L "$CX_ROOT/libexec/lib/jq" -f "$CX_ROOT/libexec/lib/jq/host_facts.jq"
}

@test "host facts: swap and Docker's own state are left out, but no volume" {
    run -0 facts_of <<'END'
left_out|/swapfile
docker|/srv/docker
END
    assert_json '["/swapfile", "/var/lib/containerd", "/srv/docker/overlay2", "/srv/docker/volumes/backingFsBlockDev"] - .left_out' '[]'
    assert_json '[.left_out[] | select(. as $top | "/srv/docker/volumes/db/_data/" | startswith($top + "/"))]' '[]'
    run -0 facts_of </dev/null
    assert_json '[.left_out, .by_number]' '[[],[]]'
}

@test "host facts: owners keep their numbers in volumes and where a container writes, but not in the system's directories" {
    run -0 facts_of < <(
        echo 'docker|/var/lib/docker'
        jq -nc '{containers: [{Name: "/shop", HostConfig: {}, Config: {}, Mounts: [
            {Type: "bind", RW: false, Source: "/srv/shop/settings", Destination: "/settings"},
            {Type: "bind", RW: true, Destination: "/data", Source: ("/srv/shop/data", "/srv", "/etc/shop", "/home/ada", "/var/lib", "/run/docker.sock")}]}]}'
    )
    assert_json .by_number '["/srv/shop/data","/var/lib/docker/volumes"]'
}

@test "host facts: the inventory has the snaps of snapd's state, bases first, with the connections that a person has made" {
    run -0 facts_of < <(
        jq -c -L "$CX_ROOT/libexec/lib/jq" 'include "snaps"; {snap_state: snap_facts}' <<'END'
        {"data": {"snaps": {"certbot": {"type": "app", "active": true, "current": "4000", "channel": "latest/stable", "classic": true},
                            "core24": {"type": "base", "active": true, "current": "9"}, "$(id)": {"active": true, "current": "1"}},
                  "conns": {"certbot:plugin dns:certbot": {}, "certbot:home core:home": {"auto": true}}}}
END
    )
    assert_json .inventory.snap '{"core24":"9","certbot":"4000"}'
    assert_json '.snap_state | [.snaps[-1] | .channel, .mode] + .connections' '["latest/stable","--classic","certbot:plugin dns:certbot"]'
}

@test "host facts: a port that was opened in tmux belongs to a login" {
    run -0 facts_of <<<'port|tcp|3000|/user.slice/user-1000.slice/user@1000.service/tmux-spawn-5f1c.scope|0.0.0.0'
    assert_json .inventory.port '{"3000/tcp":"public login"}'
}

@test "host facts: the status warns of a server in a login, without its command, and only one of cron is meant to last" {
    run -0 facts_of <<'END'
port|tcp|7080|/system.slice/cron.service|0.0.0.0
listener|7080/tcp|ada|python3|python3 -m http.server 7080|true
port|tcp|7081|/user.slice/user-1000.slice/session-3.scope|0.0.0.0
listener|7081/tcp|bob|java|java -jar game.jar --password secret|true
port|tcp|6010|/user.slice/user-1000.slice/session-3.scope|127.0.0.1
listener|6010/tcp|bob|sshd-session|sshd-session: bob@pts/0|true
END
    assert_json '.listeners | map_values(.is_lasting)' '{"7080/tcp":true,"7081/tcp":null}'
    assert_json '.notes | map([test("java of bob"), test("secret|ada|sshd")])' '[[true,false]]'
}

@test "host facts: a timer does not get the type of the service before it" {
    # shellcheck source=/dev/null
    source <(sed -n '/^describe_units()/,/^}/p' "$CX_ROOT/libexec/lib/host-facts")
    answer() { printf '%s\n' Id=upower.service Type=dbus SubState=running '' Id=sync.timer SubState=waiting; }
    run -0 facts_of < <(describe_units ada/ both answer)
    assert_json '.inventory.unit["ada/sync.timer"] == "waiting"' true
}

# answer_from_table list-units|show …: as systemctl, with the properties that it is asked for.
answer_from_table() {
    jq -r --arg words "$*" '.usual + .cases[].unit
        | if $words | startswith("list-units") then .Id
          else (to_entries[] | select(.key | IN($words | splits("[ ,=]"))) | "\(.key)=\(.value)"), "" end' "$CX_ROOT/test/vectors/units.json" | sed '${/^$/d}'
}

@test "what runs here: the inventory and the list for a reboot follow the watcher's table" {
    local table=$CX_ROOT/test/vectors/units.json
    # shellcheck source=/dev/null
    source <(sed -n '/^describe_units()/,/^}/p' "$CX_ROOT/libexec/lib/host-facts")
    run -0 facts_of < <(
        describe_units "" all answer_from_table
        jq -r '.usual + .cases[].unit | select(.UnitFileState == "enabled") | "enabled|\(.Id)"' "$table"
    )
    assert_json .running "$(jq -c '[.cases[] | select(.inventory).unit.Id] | sort' "$table")"

    printf '%s\n' '#!/bin/bash' "$(
        declare -p CX_ROOT
        declare -f answer_from_table
    )" 'answer_from_table "$@"' | install /dev/stdin "$BATS_TEST_TMPDIR/systemctl"
    # shellcheck source=/dev/null
    source "$CX_ROOT/libexec/lib/change/boot.bash"
    # shellcheck disable=SC2317 # keep_units_running calls it
    run_after_boot() { echo "${*:8}"; }
    PATH=$BATS_TEST_TMPDIR:$PATH run -0 keep_units_running 60
    assert_output "$(jq -r '[.cases[] | select(.reboot).unit.Id] | join(" ")' "$table")"
}

@test "what runs here: a rolling change takes the same ends for bad as the watcher" {
    local row is_bad notes=$BATS_TEST_TMPDIR
    touch "$notes/starts"
    # shellcheck source=/dev/null
    source <(sed -n '/^ends_by_design()/,/^}/p' "$CX_ROOT/libexec/service-step")
    # shellcheck disable=SC2317 # ends_by_design calls it
    journalctl() { jq '{MESSAGE_ID: .id, (.field): .value}, {MESSAGE_ID: "5eb03494b6584870a536b337290809b3"}' <<<"$row"; }
    run -0 jq -c '.[]' "$CX_ROOT/test/vectors/unit-ends.json"
    for row in "${lines[@]}"; do
        if ends_by_design a.service; then is_bad=false; else is_bad=true; fi
        assert_equal "$row $is_bad" "$row $(jq .is_bad <<<"$row")"
    done
}
