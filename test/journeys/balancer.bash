# balancer: HAProxy on node-4, which has no cx, in front of services on node-1 to node-3; and requests from outside.
#
#   load journey; load balancer
#   setup_file() { begin_journey 3; make_cluster 3; start_balancer shop:8001; add_server shop 8001; }
#   @test "…" { start_load 8001 100; …; assert_no_request_failed 8001; }
# shellcheck shell=bash

# start_balancer BACKEND:PORT…: each listens on PORT, and sends to PORT of the nodes. No request is tried twice, so HAProxy hides
# no failure.
start_balancer() {
    local backend
    new_machines --empty node-4
    {
        printf '%s\n' global '  maxconn 2000' '  stats socket 10.0.0.4:9999 level admin' defaults '  mode http' '  retries 0' \
            '  balance roundrobin' '  timeout '{connect,check}' 10s' '  timeout '{client,server}' 20s'
        for backend; do
            printf '%s\n' "listen ${backend%:*}" "  bind :${backend#*:}"
            printf "  server node-%s 10.0.0.%s:${backend#*:} check inter 500\n" 1 1 2 2 3 3
        done
    } >"$MACHINES/node-4/etc/haproxy/haproxy.cfg"
    on node-4 systemctl start haproxy
}

# balancer_keys BACKEND: prints `drain` and `resume` for a description.
balancer_keys() {
    printf "%s: [/usr/share/cx/services/haproxy-server, %s, $1, \"10.0.0.4:9999\"]\n" drain drain resume resume
}

# is_balanced BACKEND [COUNT]: HAProxy sends requests to COUNT servers (3).
is_balanced() {
    [[ $(outside bash -c 'exec 3<>/dev/tcp/10.0.0.4/9999; echo show stat >&3; cat <&3' | grep -c "^$1,node-.*,UP,") == "${2:-3}" ]]
}

# add_server NAME PORT [LINE…]: the service NAME on all three nodes, with these more lines in its description. It answers with the
# name of its host. It opens its port after as many seconds as /etc/NAME.delay says, if there is such a file. Its priority
# keeps other journeys from starving it, which would lose requests.
add_server() {
    local name
    for name in node-{1,2,3}; do
        install -D -m 644 /dev/stdin "$MACHINES/$name/srv/$1/index.html" <<<"$name"
        cat >"$MACHINES/$name/etc/systemd/system/$1.service" <<END
[Service]
User=www-data
Nice=-10
ExecStart=/bin/sh -c 'sleep \$\$(cat /etc/$1.delay || echo 0); exec python3 -m http.server -d /srv/$1 $2 2>/dev/null'
Restart=always
[Install]
WantedBy=multi-user.target
END
        on "$name" systemctl enable --quiet --now "$1"
    done
    printf '%s\n' "hosts: [node-1, node-2, node-3]" "unit: $1.service" "user: www-data" \
        "checks: {page: {http: \"http://127.0.0.1:$2/\"}}" "$(balancer_keys "$1")" "${@:3}" |
        as_user node-1 "sudo caxton edit services/$1 --from -" >&2
    wait_until 30 is_balanced "$1"
}

# start_load PORT [RATE]: requests a second (100), until the end of the test or end_load.
start_load() {
    start_daemon "load-$1" nsenter --target "$(<"$MACHINES/network.pid")" --net /usr/bin/python3 "$CX_ROOT/test/hosts/requests.py" \
        "10.0.0.4:$1" "${2:-100}" "$BATS_TEST_TMPDIR/load-$1"
}

# end_load PORT: sets output to the counts of test/hosts/requests.py.
end_load() {
    stop_daemon "load-$1" TERM 20
    output=$(<"$BATS_TEST_TMPDIR/load-$1")
}

assert_no_request_failed() { # PORT
    end_load "$1"
    assert_json '[.failed, .sent / .seconds > 15, (.answers | length >= 3)]' '[0,true,true]'
}
