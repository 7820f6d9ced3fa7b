#!/usr/bin/env bats
# The recipe "DNS and a load balancer that follow the members", seen by a client outside the cluster.
# test/services/members-recipe.bats has a failure and a return.
# bats file_tags=long

load journey

setup_file() {
    begin_journey 3
    make_cluster 3
    printf '%s\n' 'nameserver 10.0.0.1' 'options timeout:2 attempts:1' >"$BATS_FILE_TMPDIR/resolv.conf"
    # The shops answer with the name of their host.
    for name in node-{1,2,3}; do
        on "$name" systemd-run --quiet --unit shop socat TCP-LISTEN:3000,fork,reuseaddr \
            "SYSTEM:sed -n /^.\$/q; echo HTTP/1.0 200 OK; echo; echo $name"
    done
}

# resolves NAME ADDRESSES: by the resolver of the C library, with node-1 as its only source.
# shellcheck disable=SC2016 # expanded there
resolves() {
    local answer
    answer=$(outside unshare --mount bash -ec 'cd "$1"
        mount --bind resolv.conf /etc/resolv.conf
        getent --service dns ahostsv4 "$2."' bash "$BATS_FILE_TMPDIR" "$1") || return
    assert_equal "$(cut -d' ' -f1 <<<"$answer" | sort -u | xargs)" "$2"
}

# is_balanced_to NODES: these answer nine requests, and none fails.
is_balanced_to() {
    local answers
    answers=$(outside curl -sf --fail-early --noproxy '*' -m 3 'http://10.0.0.1:8000/[1-9]') || return
    assert_equal "$(sort -u <<<"$answers" | xargs)" "$1"
}

@test "members: DNS names every node, and the balancer sends requests to all of them" {
    follow node-1 doc/reference/access.md "DNS and a load balancer" 1 >&2
    follow node-1 doc/reference/access.md "DNS and a load balancer" 2 >&2

    wait_until 60 resolves all.cluster "10.0.0.1 10.0.0.2 10.0.0.3"
    resolves node-2.cluster 10.0.0.2
    wait_until 60 is_balanced_to "node-1 node-2 node-3"
}
