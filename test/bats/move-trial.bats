#!/usr/bin/env bats
# What the failures in the trial of a move mean, and what accepting one does. test/journeys/move-others.bats has a whole trial.
# shellcheck disable=SC2016 # jq has its own variables
# bats file_tags=default

load common

setup() {
    cd "$BATS_TEST_TMPDIR" || return
}

old='{running: ["app.service"], enabled: [], listeners: {"7000/tcp": {is_lasting: true}},
    inventory: {unit: {"app.service": "running"}, port: {"3000/tcp": "local app.service", "80/tcp": "public nginx.service", "5000/tcp": "public docker.service"}}}'

# judge FILTER: the filter adds to a trial in which nothing has failed. `fails(WHAT; TEXT)` adds an item, and TEXT is its log or its reason.
judge() {
    run -0 jq -c -f "$CX_ROOT/libexec/lib/rehearsal/failures.jq" <(jq -n 'def fails($what; $text):
            if $what | test("^(unit|container) ") then .missing += [{$what, reason: "off"}] | .logs[$what] = $text / "\n"
            else .missing += [{$what, reason: $text}] end;
        {missing: [], compared: [], logs: {}, verdicts: null, old: '"$old"', fileless: [], vpn: "^wg-quick@", is_cluster: false} | '"$1")
}

assert_judged() { # MISSING NOT_TRIED
    assert_json '[.missing, .not_tried | map(.what) | join(", ")] | join(" | ")' "$1 | $2"
}

@test "trial: a unit is named with its error and its ports, also below a stack and after a warning about the network" {
    judge 'fails("port 3000/tcp"; "closed") | fails("unit app.service"; "WARNING: cannot resolve stats.example.org\nTraceback:\n  File \"getaddrinfo.py\"
ModuleNotFoundError: No module named flask\n[ERROR] Worker failed to boot.\nbye\nbye")'
    assert_judged "unit app.service" ""
    assert_json '.missing[0].reason | [test("No module named flask", "3000/tcp")] | all' true
}

@test "trial: what needs the network is not tried, with its ports and sites, and another site still counts" {
    judge 'fails("unit app.service"; "Error: getaddrinfo EAI_AGAIN db.example.org\n    at one\n    at two\n}\nNode.js v20") | fails("port 3000/tcp"; "closed")
        | fails("site a"; "it answers 502. upstream: \"http://127.0.0.1:3000/\"") | fails("site b"; "connect() to unix:/run/app/web.sock failed")
        | fails("site c"; "it answers 502. connect() to unix:/run/php/php8.2-fpm.sock failed") | fails("site d"; "upstream: \"http://127.0.0.1:30001/\"")'
    assert_judged "site c, site d" "site a, site b, unit app.service"
    judge 'fails("unit nginx.service"; "nginx: [emerg] host not found in upstream \"api.example.org\"") | fails("site a"; "nothing takes connections on port 80")'
    assert_judged "" "site a, unit nginx.service"
    judge 'fails("container web"; "dial tcp 192.0.2.9:5432: connect: network is unreachable") | fails("port 5000/tcp"; "closed")'
    assert_judged "" "container web, port 5000/tcp"
}

@test "trial: the kernel, a VPN and cron are not tried, but a missing address counts" {
    judge 'fails("unit thp.service"; "sh: cannot create /sys/kernel/mm/transparent_hugepage/enabled: Read-only file system") | fails("unit wg-quick@wg0.service"; "")
        | fails("site a"; "upstream: \"http://127.0.0.1:7000/\"") | fails("unit nginx.service"; "bind() to 192.0.2.1:80 failed (99: Cannot assign requested address)")'
    assert_judged "unit nginx.service" "site a, unit thp.service, unit wg-quick@wg0.service"
}

@test "trial: a unit that requires a disk, or a unit that is not tried, is not tried either" {
    judge 'fails("unit wg-quick@wg0.service"; "") | reduce ("a", "b", "c", "d", "e") as $name (.; fails("unit \($name).service"; "Dependency failed"))
        | .needs = {"unit a.service": ["b.service"], "unit b.service": ["wg-quick@wg0.service"], "unit c.service": ["srv.mount"], "unit d.service": ["e.service"]}'
    assert_judged "unit d.service, unit e.service" "unit a.service, unit b.service, unit c.service, unit wg-quick@wg0.service"
}

@test "trial: in a cluster no site or check counts, but a unit and a dump do" {
    judge '.is_cluster = true | fails("site a"; "it answers 500") | fails("check page of shop"; "no") | fails("unit app.service"; "bad") | fails("service db"; "syntax")'
    assert_judged "dump of db, unit app.service" "check page of shop, site a"
}

# in_move <SCRIPT: it has the functions of `move`, on a host whose systemd has only the unit files of the file `units`.
in_move() {
    jq -n "$old" >facts
    touch units
    {
        sed '/^cx=/d; /caxton --library/d; /^main "/d' "$CX_ROOT/libexec/move"
        cat - <(cat <&3) <<'END'
            parse_options "$@"
            CX_CONFIG=$PWD/config.yaml preparation=$PWD/preparation recovering=$PWD/preparation facts=$PWD/facts
            systemctl() {
                local unit
                case $* in
                    list-unit-files*) cat units ;;
                    "show --property Id --value"*) echo "${*: -1}" ;;
                    show*) for unit in "${@:5}"; do printf 'Id=%s\nLoadState=%s\n\n' "$unit" "$(grep -qFx "$unit" units && echo loaded || echo not-found)"; done ;;
                    *) false ;;
                esac
            }
            recall_options
            echo "$keys_of_move" >preparation
            : >"$scratch/missing"
END
    } 3<&0 >script
    cp -rL "$CX_ROOT/libexec" . && mv script libexec/inside
    lib=$PWD/libexec/lib bash libexec/inside "$@"
}

@test "accept: the printed command is remembered, takes a unit's ports along, and does not cover absent data" {
    local words script='for what in "unit app.service" "port 3000/tcp" "site http://a/x,y'\''z" "disk /srv"; do add_missing "$what" why how; done
        set_accepted_aside
        jq -s "{missing: ., notes: []}" "$scratch/missing" | add_accepted | offer_acceptance move'
    run -0 in_move <<<"$script"
    assert_json '[.missing[].accept != null]' '[true,true,true,false]'
    mapfile -t words < <(jq -r '.missing[2].accept' <<<"$output" | xargs -n 1)
    in_move "${words[@]:1}" <<<"$script"

    run -0 in_move --accept "unit app.service" --accept "disk /srv" <<<"$script"

    assert_json '[[.missing[].what], (.accepted | length)]' '[["disk /srv"],3]'
}

@test "finish: a unit without a unit file stops it, unless it has a successor or is accepted" {
    local script='awaits_claim() { :; }; has_all_files() { :; }; list_awaited() { :; }; end_run() { :; }; is_other_release() { :; }
        lost=cluster option[node_id]=shop recover_line=finish
        stop_without_data --or-units'
    old='{running: ["app.service", "php8.2-fpm.service", "nginx.service", "ada/own.service"]} | .enabled = .running'
    printf '%s\n' {php8.4-fpm,nginx}.service >units

    run -1 in_move <<<"$script"

    assert_json '[.stage, .can_undo, .missing[].accept]' "[\"unfinished\",true,\"finish --accept 'unit app.service'\"]"
    run -0 in_move --accept "unit app.service" <<<"$script"
}

@test "finish: a service whose unit fails keeps the others off, unless that is accepted or did not run before" {
    local script='echo "{\"services\": [{\"name\": \"app\", \"units\": [\"app.service\"]}, {\"name\": \"idle\", \"units\": [\"idle.service\"]}]}" >"$scratch/services.json"
        for name in app idle; do if may_stay_off "$name"; then echo "$name"; fi; done | xargs'
    run -0 in_move <<<"$script"
    assert_output idle
    run -0 in_move --accept "unit app.service" <<<"$script"
    assert_output "app idle"
}

@test "trial: a passphrase that was typed gets into the copy" {
    local script='rm -r "$scratch"
        copy=$PWD/copy scratch=/dev/shm/${scratch##*/} trial_link=$PWD/link timeout=1
        mkdir "$scratch"
        touch "$scratch"/{kit,kit.json,survey,survey.json,old-host.json}
        option[passphrase_file]=$scratch/passphrase
        echo typed >"$scratch/passphrase"
        in_copy() { "${@/#\/dev\/shm/$copy}"; }
        run_in_copy() { in_copy cat "${option[passphrase_file]}"; }
        has_copy_room() { :; }
        run_trial
        cat "$scratch/trial.out"'
    mkdir copy
    run -0 in_move <<<"$script"
    assert_output typed
}
