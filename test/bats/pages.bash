# pages: runs the commands of a page of doc, with the setup and teardown for that: `load pages` after common.
# shellcheck shell=bash

setup() {
    within=() # what a page runs in
    moved=""  # script for sed: paths of a host that are elsewhere here
    unset CX_CLUSTER_WATCH
    export CX_CLUSTER_DIR=$BATS_TEST_TMPDIR/cluster CX_CLUSTER_BASE=$CX_NETWORK
}

teardown() {
    end_daemons
    [[ ! -e $CX_CLUSTER_DIR/cluster.json ]] || local-cluster down --timeout 5
}

# script_of PAGE: its ```sh blocks as one script. All other lines are empty, so that a line has the same number in both.
script_of() {
    awk '/^ *```/ {is_shell = !is_open && /^ *```sh$/; is_open = !is_open; print ""; next} {print is_shell ? $0 : ""}' "$1"
}

# run_page PAGE [OPTION…]: pastes the page's ```sh blocks into one shell, in a new folder that has the checkout's scripts,
# runbooks and share. With OPTIONs, `local-cluster up OPTION…` has made a cluster before, and the tools talk to node-1;
# without, the page makes its own. After need_installed the page finds an installed host. A command that fails or does not end fails the test, with page, line and output.
run_page() {
    local page=$1 folder=$BATS_TEST_TMPDIR/folder script=$BATS_TEST_TMPDIR/script log=$BATS_TEST_TMPDIR/page.log status=0
    shift
    script_of "$(cd "$CX_ROOT" && realpath "$page")" | sed "$moved" | add_yes >"$script"
    grep -q . "$script" || fail "$page has no \`\`\`sh block" || return
    ! grep -E 'systemctl (reboot|poweroff)' "$script" || fail "$page: that line is for the machines of test/hosts" || return
    mkdir "$folder"
    ln -s "$CX_ROOT"/{scripts,runbooks,share} "$folder"
    if (($#)); then
        local-cluster up "$@" >"$BATS_TEST_TMPDIR/up.log"
        eval "$(local-cluster env node-1)"
    fi
    # Job control, as in a terminal: a page may end what it started by %1.
    # shellcheck disable=SC2016 # the new shell expands them
    start_daemon page env -C "$folder" HOME="$folder" BATS_TEST_TMPDIR="$BATS_TEST_TMPDIR" "${within[@]}" timeout "${PAGE_SECONDS:-$((300 * $(patience)))}" bash -c '
        exec {BASH_XTRACEFD}>&2
        PS4="+ $0:\$LINENO: "
        sudo() { "$@"; }
        set -emx -o pipefail
        source "$1"' "$page" "$script"
    wait "$daemon_pid" || status=$?
    ((status == 0)) || fail "$(grep "^+* $page:" "$log" | tail -n 1 | sed 's/^+* //'): exit status $status
$(<"$log")"
}

# move_host_folders: where node-1 has what a host has in /etc and /usr/local.
move_host_folders() {
    mkdir -p "$BATS_TEST_TMPDIR"/{bin,cron.d} "$CX_CLUSTER_DIR"/node-1/etc/{services,policies}
    moved="s,/etc/caxton,$CX_CLUSTER_DIR/node-1/etc,g; s,/etc/cron\.d,$BATS_TEST_TMPDIR/cron.d,g; s,/usr/local/bin,$BATS_TEST_TMPDIR/bin,g"
}
