# shop: a toy service on node-1 to node-3, for rolling changes: `load shop` after common. It is a few files, and a stand-in for
# systemctl restarts it. Each step is a line STEP@NUMBER in $shop/log.
# shellcheck shell=bash

# make_shop DIRECTORY: sets shop. Call it before the nodes start, which must find the stand-in.
make_shop() {
    export shop=$1
    mkdir -p "$shop"/{bin,node-{1,2,3}}
    echo 1.0 | tee "$shop"/node-{1,2,3}/{installed,running} >/dev/null
    : >"$shop/log"
    write_programs
    PATH=$shop/bin:$PATH
}

describe_shop() {
    cat <<END
unit: shop
user: $(id -un)
ready_within: 1s
checks: {page: {exec: [$shop/bin/shop, check], interval: 1s}}
$(for key in primary version upgrade drain resume; do echo "$key: [$shop/bin/shop, $key]"; done)
END
}

# write_programs: a file in a node's folder changes its copy: down, primary, warns, restarts, fail-STEP, hold-STEP, bad-VERSION.
write_programs() {
    cat >"$shop/bin/shop" <<'END'
#!/bin/bash
cd "${0%/bin/*}/$CX_NODE" || exit 3
case $1 in
    check) [[ ! -e down && ! -e bad-$(<running) ]] || exit 2; [[ ! -e warns ]]; exit ;;
    primary) [[ -e primary ]]; exit ;;
    version) exec cat installed ;;
esac
echo "$1${CX_TO_VERSION:+:$CX_FROM_VERSION:$CX_TO_VERSION}@${CX_NODE#node-}" >>../log
while [[ -e hold-$1 ]]; do sleep 0.1; done
[[ ! -e fail-$1 ]] || { echo "no $1 today" >&2; exit 1; }
case $1 in
    upgrade) echo "$CX_TO_VERSION" >installed ;;
    restart) cp installed running; rm -f down restarts ;;
esac
END
    cat >"$shop/bin/systemctl" <<'END'
#!/bin/bash
case $1 in
    show)
        restarts=${0%/bin/*}/$(cx-config get node_id --raw)/restarts
        printf '%s\n' Id=shop.service LoadState=loaded ActiveState=active "NRestarts=$(cat "$restarts" 2>/dev/null)"
        ;;
    restart) CX_NODE=$(cx-config get node_id --raw) exec "${0%/*}/shop" restart ;;
esac
END
    chmod 755 "$shop"/bin/*
}

assert_log() { assert_equal "$(xargs <"$shop/log")" "$*"; }
assert_running() { assert_equal "$(cat "$shop"/node-*/running | xargs)" "$*"; }
turns() { for number; do echo {drain,restart,resume}"@$number"; done | xargs; }
