#!/usr/bin/env bats
# The decision about a host's turn, libexec/lib/change/turn.jq, as tables. Each row changes a scene with three healthy hosts.
# shellcheck disable=SC2016 # programs for jq
# bats file_tags=default

load common

scene='def host($name): .hosts[] | select(.node_id == $name);
    def copy($name): host($name).services[0];
    def unknown($name): copy($name) += {problem: "?", critical: false};
    def critical($name; $seconds): copy($name) += {problem: "500", critical: true}
        | .published += [{node_id: $name, services: [{service: "shop", critical: true, critical_seconds: $seconds}]}];
    def failed($name): critical($name; 60);
    def all_failed: failed("a") | failed("b") | failed("c");
    def out($name): copy($name).state = "drained";
    def primary($name): copy($name).primary = true;
    def noted($name; $step; $status; $detail): .journal += [{phase: "p", node_id: $name, step: $step, status: $status, detail: $detail}];
    def changed($name): noted($name; "perform_restart"; "ok"; null);
    def whole: .parts = "host" | .service = "";
    {question: $question, node: "", parts: "service", service: "shop", to: "", canary: "", by_person: true, now: 1000, order: ["a", "b", "c"]}
    | .hosts = [{node_id: .order[], services: [{service: "shop", state: "active"}]}]'

# table QUESTION: stdin has the rows, "CHANGE => DECISION".
table() {
    local row rows scenes="" decisions i
    mapfile -t rows
    for row in "${rows[@]}"; do scenes+="${scenes:+,}[${row% => *}]"; done
    mapfile -t decisions < <(jq -n --arg question "$1" "$scene | $scenes" | jq -f "$CX_ROOT/libexec/lib/change/turn.jq" | jq -r '
        if .refuse then "refuse \(.refuse.code)" elif .broken != [] then "broken \(.broken | map(.node_id) | add)"
        elif .next then "next \(.next) of \(.order | add)" else "wait for \(.wait_for | map(.node_id) | add)" end')
    for i in "${!rows[@]}"; do
        assert_equal "${rows[i]% => *} => ${decisions[i]-}" "${rows[i]}"
    done
}

@test "one copy is out at a time: one that is out or down goes first, a primary last" {
    table turn <<'END'
. => next a of abc
noted("a"; "node"; "ok"; null) => next b of abc
noted("a"; "node"; "ok"; null) | noted("a"; "all"; "undone"; null) => next a of abc
primary("a") => next b of bca
out("c") => next c of cab
unknown("b") => next b of bac
out("c") | .node = "a" => wait for c
failed("c") | .node = "a" => wait for c
whole | host("b") |= {node_id, problem: "silent"} => wait for b
whole | host("b") |= {node_id, problem: "silent"} | .published = [{node_id: "b", names: []}] => next a of abc
whole | failed("b") | copy("b").service = "mail" | .node = "a" => next a of bac
END
}

@test "a copy that has been critical for a minute need not wait for other failed copies, if a person has begun the run" {
    table turn <<'END'
all_failed => next a of abc
all_failed | whole => next a of abc
failed("b") | failed("c") => next b of bca
all_failed | primary("a") => next b of bca
all_failed | .by_person = false => wait for bc
critical("a"; 59) | failed("b") => wait for b
failed("a") | critical("b"; 59) => wait for b
all_failed | unknown("a") => wait for bc
all_failed | unknown("c") => wait for c
all_failed | copy("c") |= {service, problem: "silent"} => wait for c
all_failed | out("c") => next c of cab
all_failed | out("c") | .node = "a" => wait for c
all_failed | out("b") | out("c") => next b of bca
all_failed | .published = [] => wait for bc
all_failed | .published = [] | .memory.critical_at = {"a/shop": 940, "b/shop": 940, "c/shop": 941} => wait for c
END
}

@test "after a turn, only copies that the run has passed over may be down, and no check may be worse" {
    table settled <<'END'
changed("a") | failed("b") => wait for b
changed("a") | failed("b") | noted("a"; "failed_copies"; "progress"; {copies: ["b/shop"]}) => next b of bac
changed("b") | failed("b") | noted("a"; "failed_copies"; "progress"; {copies: ["b/shop"]}) => wait for b
copy("a").incident = "crash" => next a of abc
copy("a").incident = "crash" | changed("a") => broken a
host("a").started_at = "2" | .memory.started_at.a = "1" | changed("a") => broken a
noted("a"; "baseline"; "ok"; {checks: {x: {status: "ok", parts: []}}}) | .others = [{node_id: "a", name: "x", status: "unknown"}] => wait for a
noted("a"; "baseline"; "ok"; {checks: {x: {status: "critical", parts: []}}}) | .others = [{node_id: "a", name: "x", status: "critical"}] => next a of abc
END
}

@test "a run is refused for a silent host, a primary that can't go last, and a copy that a person has drained" {
    table plan <<'END'
copy("b") |= {service, problem: "silent"} => refuse unavailable
copy("b") |= {service, problem: "none", exit: 66} => next a of ac
.hosts[].services[] |= {service, problem: "none", exit: 66} => refuse not_found
primary("b") | .canary = "b" => refuse invalid
primary("b") | failed("b") | .to = "2" => refuse unavailable
primary("b") | all_failed | .to = "2" => next a of acb
whole | out("b") => refuse unavailable
whole | out("b") | .order = ["b"] => next b of b
END
}

judge_published() {
    jq -s --argjson calm 120 --argjson since '{"b": "2001"}' -f "$CX_ROOT/libexec/lib/change/published_hosts.jq" |
        jq '[., {question: "turn", node: "a", parts: "host", is_single: true, order: ["a"], members: ["a", "b"], now: now}]' |
        jq -f "$CX_ROOT/libexec/lib/change/turn.jq" | jq -r '.wait_for[].text'
}

# bats test_tags=ci
@test "patching: another host's copy keeps this host from its turn, unless it is of another service" {
    local change expected
    while IFS='#' read -r change expected; do
        run judge_published < <(jq -n '(now | todate) as $now | {nodes: ["a", "b"] | map({node_id: ., state: "active",
                services: {written_at: $now, services: [{service: "shop", state: "active", checks: [{name: "page", status: "ok", checked_at: $now}]}]}})}
                | def copy: .nodes[1].services.services[0]; '"$change")
        assert_output "$expected"
    done <<'END'
.#
del(.nodes[1])#b does not answer
.nodes[1].services = null#
.nodes[1].services.written_at = "2001-01-01T00:00:00.000Z"#the results of b are out of date
(copy | .state) = "drained"#shop on b is out of service
(copy) += {service: "mail", state: "drained"}#
(copy | .checks[0].starting) = true#shop on b is starting
(copy | .checks[0]) += {status: "critical", message: "500"}#shop on b fails page: 500
(copy | .checks[0].last_failure.at) = $now#shop on b has just failed page
(copy | .checks[0].checked_at) = "2000"#shop on b has not been checked again
END
}
