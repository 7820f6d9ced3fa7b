#!/usr/bin/env bats
# The parts of `caxton move` that need no systemd: its code, its plans, its options, and what the tools do for it.
# test/journeys has whole moves, and restore-placed.bats their restores.
# shellcheck disable=SC2016 # jq has its own variables
# bats file_tags=default

load common
load backup-host

setup() {
    cd "$BATS_TEST_TMPDIR" || return
    # shellcheck source=libexec/lib/move/code.bash
    source "$CX_ROOT/libexec/lib/move/code.bash"
}

# ---- the code

# code_in TEXT: with the shell options of a move.
code_in() (
    set -o pipefail
    printf %b "$1" | find_code
)

@test "code: it is found as people type it, and in all that a hand-over prints" {
    local text
    while IFS= read -r text; do
        assert_equal "$text: $(code_in "$text")" "$text: 5f3a-09c1-d27e"
    done <<'END'
5f3a-09c1-d27e
5F3A-09C1-D27E\n
5f3a09c1d27e\n
  5f3a 09c1 d27e\t\n
5f3a-09c1-d27e\r\n
\xef\xbb\xbf5f3a-09c1-d27e\r\n
{"step":"stop","ok":true}\n{"stage":"handed_over","code":"5f3a-09c1-d27e","backups":[]}\n
{\r\n  "stage": "handed_over",\r\n  "code": "5f3a-09c1-d27e"\r\n}\r\n
[sudo] password for ada: \r\n\xff\e[32mok\e[0m\r\nNext:\r\n  \e[1msudo caxton move --finish 5f3a-09c1-d27e\e[0m\r\nConnection closed.\r\n
{"code":"0000-1111-2222"}\n{"code":"5f3a-09c1-d27e"}\n
END
}

@test "code: what only looks like one is none" {
    local text
    while IFS= read -r text; do
        run -1 code_in "$text"
        assert_output ""
    done <<'END'

5f3a-09c1-d27\n
5f3a-09c1-d27e0\n
5f3a-09c1-d27g\n
--finish 5f3a-09c1-d27e-0000\n
the disk 0b1c5f3a-09c1-d27e-8a00-5f3a09c1d27e stays behind\n
{"error":{"code":"busy","hint":"sudo caxton move --finish CODE"}}\n
END
}

@test "code: it names the newest backups in any order, and a newer or a missing one makes it void" {
    local code node=20270104T100001Z-a shop=20270104T100002Z-b removed=20260101T000000Z-c later=20270104T100003Z-d
    code=$(make_code "$node" "$shop")
    assert_equal "$(code_in "$code") $(make_code "$shop" "$node")" "$code $code"
    named() { printf '%s\n' "$@" | list_named_ids "$code"; }

    run -0 named "$node" "$shop"
    assert_output "$shop"$'\n'"$node"
    run -0 named "$shop" "$removed" "$node"
    assert_output "$shop"$'\n'"$node"
    run -1 named "$node" "$shop" "$later"
    run -1 named "$node" "$later"
    run -1 named "$shop" "$removed"
    run -1 named
}

# ---- what a hand-over stops

# plan_stops FILTER: the plan for a host that has only what the filter gives.
plan_stops() {
    jq -n 'def unit($name): {$name, type: "simple", state: "active", is_enabled: true, group: "", has_tasks: ($name | endswith(".service"))};
        def container($name; $service): {engine: "docker", Id: $name, Name: "/\($name)", Created: "",
            Config: {Labels: (if $service then {"com.docker.compose.project": "shop", "com.docker.compose.service": $service} else null end)}};
        {units: [], containers: [], services: [], kept: [], managers: [],
         patterns: {machine: "^(caxton|cx-|systemd-|user@)", lasting: "^ssh[.]", databases: "^postgresql", engines: "^docker[.]", cron: "^cron[.]"}}
        + ('"$1"')' | jq -c -f "$CX_ROOT/libexec/lib/move/writers.jq"
}

@test "writers: each unit stops in its turn, and those of the machine and of logins stay" {
    local table='
        cx-backup.timer          cx timers
        report.timer             timers
        cron.service             timers
        shop.service             first
        shop.socket              first
        user@1000.service        first
        cx-node.service          cx
        postgresql@15.service    last
        dumped.service           last
        flushed.service          last
        docker.socket            engines
        user@1001.service        stays
        systemd-udevd.service    stays
        cx-hand-over.timer       stays
        ssh.service              stays
        proxy.service            stays' name when names=()
    while read -r name _; do names+=(${name:+"\"$name\","}); done <<<"$table"
    run -0 plan_stops '{units: [unit('"${names[*]}"' empty)], kept: ["proxy.service"], managers: ["user@1000.service"], services: [
        {units: ["shop.service"], backup: {streams: [{unit: ["dumped.service"], save: ["dump"]}]}},
        {units: ["flushed.service"], backup: {before: ["flush"]}},
        {error: "broken", units: ["shop.service"], backup: {before: ["flush"]}}]}'
    while read -r name when; do
        [[ -z $name ]] || assert_json "[.units[] | select(.name == \"$name\").when] | \"$name \\(first // \"stays\")\"" "$name $when"
    done <<<"$table"
}

@test "writers: a unit without a process is held only if it may yet write, and starts again only if it ran" {
    run -0 plan_stops '{services: [{units: ["named.service"]}], units: [
        (unit("firewall.service", "named.service", "nfs-server.service") + {type: "oneshot", has_tasks: false}),
        (unit("crashed.service", "enabled.timer") + {state: "failed", has_tasks: false}),
        (unit("disabled.service", "disabled.timer") + {state: "inactive", has_tasks: false, is_enabled: false}),
        (unit("done.service") + {type: "oneshot", state: "inactive", has_tasks: false}),
        (unit("job.service") + {type: "oneshot", state: "activating"}),
        (unit("starting.service") + {state: "activating"})]}'
    assert_json '[.units[] | "\(.name):\(.was_active)"] | join(" ")' \
        "named.service:true nfs-server.service:true crashed.service:false enabled.timer:false job.service:false starting.service:true"
}

@test "writers: a container that a dump needs stops last, and so does the unit of its project" {
    run -0 plan_stops '{units: [unit("compose-project@shop.service", "compose-project@blog.service")],
        containers: [container("shop-db-1"; "db"), container("shop-web-1"; "web"), container("cache", "cach", "wiki"; null)],
        services: [{backup: {streams: [{save: ["compose-dump", "save", "shop", "db"]}]}},
            {backup: {before: ["sh", "-c", "docker exec cache redis-cli save"]}}, {}]}'
    assert_json '[.containers[], .units[] | select(.when == "last").name]' '["shop-db-1","cache","compose-project@shop.service"]'
    assert_json '[.containers[], .units[] | select(.when == "first")] | length' 4
}

# ---- the plan of the new host

@test "plan: ahead of a move, the living node counts as lost, and so does its CA" {
    local nodes wanted ahead otherwise
    while read -r nodes wanted ahead otherwise; do
        run -0 jq -c -f "$CX_ROOT/libexec/lib/recover/plan.jq" <(jq -n --arg nodes "$nodes" --arg wanted "$wanted" '
            ($nodes / "," | map({node_id: ., status: "alive", addr: "\(.).example:7946", has_ca: (. == "a")})) as $all
            | {kit: {node_id: "a"}, hosts: $all, members: $all, answering: $all, ca_url: "https://a.example:8443",
               $wanted, host_name: "new", own: {}, is_ahead: (true, false)}')
        assert_json '.error.code // ([.lost, .ca_node, .living[].node_id] | join(":"))' "$ahead"$'\n'"$otherwise"
    done <<'END'
a    a  cluster:a  exists
a,b  a  ca:a:b     exists
a,b  b  host:a:a   exists
a,b  c  not_found  not_found
END
}

# ---- options

@test "usage: a move needs a kit, and each command refuses the options of the others" {
    local named words
    export CX_CONFIG=$PWD/config.yaml
    while read -r named words; do
        # shellcheck disable=SC2086 # a list of words
        run --separate-stderr caxton move --dry-run $words </dev/null
        assert_error usage
        [[ $stderr == *"$named"* ]] || fail "$words: $stderr"
    done <<'END'
--kit
--kit         --hand-over --kit kit.age
--undo        --hand-over --undo
--finish      --undo --finish 5f3a-09c1-d27e
--keep        --finish 5f3a-09c1-d27e --keep proxy
--page-after  --kit kit.age --page-after 5m
--forward-to  --finish 5f3a-09c1-d27e --forward-to 192.0.2.7
--node-id     --watch --node-id web-1
--finish      --finish
--nonsense    --nonsense
END
}

# ---- cx-backup

@test "list --newest has the newest complete backup of each name" {
    local other newest unfinished
    make_host
    other=$(save --name other)
    save --name shop
    newest=$(save --name shop)
    unfinished=$(save --name shop)
    find "$repo" -path "*/$unfinished/*" \( -name 'manifest.json*' -o -name spare \) -delete
    run -0 --separate-stderr cx-backup list --repo "$repo" --newest
    validate_schema cx-backup-list
    assert_json '[.count, ([.backups[].id] | sort_by(. != "'"$other"'"))[]] | join(" ")' "2 $other $newest"
    run -0 --separate-stderr cx-backup list --repo "$repo" --newest --name other
    assert_json '.backups[].id' "$other"
}

describe_storage() {
    find "$repo" -printf '%P %s %C@\n' | sort
}

# assert_storage_rests NOTE TEXT: while the configuration has that note.
assert_storage_rests() {
    local words before
    make_host
    set_policy
    cx-backup create --quiet >/dev/null
    before=$(describe_storage)
    echo "$2" >"$CX_CONFIG.$1"
    for words in create 'create --path src' run 'prune --keep-last 1' records; do
        echo "cx-backup $words"
        # shellcheck disable=SC2086 # a list of words
        run --separate-stderr cx-backup $words
        assert_error busy
        [[ $stderr == *"caxton move"* ]]
    done
    assert_equal "$(describe_storage)" "$before"
}

@test "a host that has handed over changes nothing in the storage, but can back up to another" {
    assert_storage_rests handed-over '{}'
    cx-backup create --dry-run
    repo=$PWD/elsewhere save
}

@test "a host that has handed over does not ask its stopped database, and notes no failed backup" {
    make_host
    set_policy
    mkdir -p etc/services
    echo "{user: $(id -un), primary: [/bin/sh, -c, 'exit 69'], backup: {streams: {dump: {save: [/bin/true], load: [/bin/true]}}}}" >etc/services/shop.yaml
    echo '{}' >"$CX_CONFIG.handed-over"

    run ! cx-backup create --all-names
    [[ ! -e data-services/shop.backup.json ]] || fail "$(<data-services/shop.backup.json)"
    run --separate-stderr cx-backup create --service shop
    assert_error busy

    rm "$CX_CONFIG.handed-over"
    run ! cx-backup create --all-names
    jq -e '.failure | contains("status 69")' data-services/shop.backup.json
}

@test "the new host changes nothing in the storage until it has claimed the name" {
    assert_storage_rests recovering '{"awaits_claim": true, "pending": []}'
    echo '{"awaits_claim": false, "pending": []}' >"$CX_CONFIG.recovering"
    cx-backup create
}

@test "a host that is handing over still makes its last backups" {
    make_host
    set_policy
    echo '{}' >"$CX_CONFIG.handing-over"
    cx-backup create
    assert_equal "$(backup_count)" 1
}

# ---- repairs

@test "repairs: a file that has changed on both stops one --finish before the claim, and the next one goes on" {
    mkdir -p kept/{repairs,changed-on-both}
    echo '{"path": "/etc/a", "change": "added"}' >kept/repairs/shop
    echo '{"path": "/etc/b", "kept": "/kept/b"}' >kept/changed-on-both/list
    { sed '/^cx=/d; /caxton --library/d; /^main "/d' "$CX_ROOT/libexec/move" && cat; } >finish <<'END'
        parse_options
        kept=$PWD/kept recover_line=AGAIN lost=cluster option[node_id]=web-1
        touch "$scratch/missing"
        for name in awaits_claim has_all_files list_awaited end_run; do source <(echo "$name() { :; }"); done
        stop_without_data
        echo '{}' | add_repairs "$kept"
END
    lib=$CX_ROOT/libexec/lib run -1 --separate-stderr bash finish
    assert_json '[.stage, .can_undo, .missing[].what, (.missing[].reason | endswith("/kept/b"))]' '["unfinished",true,"file /etc/b",true]'
    lib=$CX_ROOT/libexec/lib run -0 --separate-stderr bash finish
    assert_json '[.repairs[].path, .changed_on_both[].path, (.notes | length)]' '["/etc/a","/etc/b",2]'
}
