# node/server.bash: `caxton server start`, which supervises the daemons of a host without systemd. caxton sources this file, since
# complete-node and operators find the process by those three words.
# shellcheck shell=bash
# shellcheck source=../core/owner.bash
source "${BASH_SOURCE[0]%/*}/../core/owner.bash"

server_help() {
    cat <<'END'
usage: caxton server start [--config FILE] [--bootstrap | --join HOST:PORT,HOST:PORT…]

Runs the gossip agent, the node and the health watcher in the foreground, and passes signals on to them. When
the agent or the node ends, all are stopped. Started by root, they run as the owner of data_dir, and the
follower of the cluster's settings runs as root. With /etc/caxton/config.yaml it also runs the checks and jobs of services,
makes the timers if there are none, and writes to caxton.log in log_dir. In production, use the systemd units instead.

  --bootstrap     start the first node of a new cluster, which joins nobody
  --join A,B      addresses of members to join, in addition to the seeds of the configuration. A host with a
                  certificate gets missing gossip keys and a missing configuration from them (cx-join enroll)

END
    cat "${BASH_SOURCE[0]%/*}/../common-options"
}

# start NAME COMMAND…: starts a process in a new session. So Ctrl-C only reaches this script, which passes it on. The process
# also ends when this script is killed.
start() {
    local name=$1
    shift
    (
        trap '' INT # the daemons' last words come after Ctrl-C
        ((${#run_as[@]} == 0)) || hide_terminal
        exec setsid setpriv --pdeathsig TERM env --default-signal=INT,QUIT "$@"
    ) </dev/null &
    pids[$name]=$!
}

# start_daemon NAME COMMAND…: as start, but as the daemons' user, and with their log.
start_daemon() {
    local logged=()
    # shellcheck disable=SC2016 # expanded there
    [[ -z $log ]] || logged=(bash -c 'exec "$@" >>"$0" 2>&1' "$log")
    # A change of the user clears the signal that `start` has asked for.
    start "$1" "${run_as[@]}" ${run_as:+setpriv --pdeathsig TERM} "${logged[@]}" "${@:2}"
}

# setting KEY: of the configuration; fails without one.
setting() {
    cx-config get "$1" --raw --config "$config" 2>/dev/null
}

# choose_user: sets run_as to the owner of data_dir, who runs the daemons under systemd, too. So root leaves no file that they
# can't use later. If that user can't use the node's files, root stays.
choose_user() {
    local data_dir run_dir owner
    data_dir=$(setting data_dir) && run_dir=$(setting run_dir) || return 0
    set_run_as_owner "$data_dir"
    # shellcheck disable=SC2016 # expanded there
    ((${#run_as[@]} == 0)) || as_chosen_user bash -c '[[ -r $1 && -r $2/node.key && -w $3 && -x $(type -P cx-node) ]] &&
        [[ -z $(find "$4" -maxdepth 1 -type f ! -writable -print -quit) ]]' - "$config" "$(setting cert_dir)" "$run_dir" "$data_dir" \
        </dev/null 2>/dev/null || run_as=()
}

# choose_log: sets log to the file that the runbooks read, and copies what is added there to stderr.
choose_log() {
    local path owner
    path=$(setting log_dir)/caxton.log || return 0
    [[ ! /dev/stderr -ef $path ]] || return 0
    # Root must not write through a directory of another user.
    ((${#run_as[@]})) || ! belongs_to_others "$path" || return 0
    as_chosen_user touch "$path" </dev/null 2>/dev/null || return 0
    log=$path
    (detach "${run_as[@]}" tail -c "+$(($(stat -c %s "$log") + 1))" -F -s 0.2 --pid $$ "$log") </dev/null >&2 2>/dev/null &
}

# start_watching: what the unit caxton starts beside agent and node. They serve the node, so their end does not stop it.
start_watching() {
    local options
    [[ -e $config ]] || return 0
    read -ra options <<<"${CX_HEALTH_WATCH-}"
    start_daemon watcher cx-health watch --config "$config" "${options[@]}"
    $is_service && ((EUID == 0)) || return 0
    start checks cx-health run-checks --config "$config"
    start jobs env "CX_CONFIG=$config" cx-runs tick --follow
}

# start_following: the follower keeps the caller's rights. Without root, it runs only if the settings directory is the caller's.
start_following() {
    local data_dir
    data_dir=$(setting data_dir) || return 0
    ((EUID == 0)) || [[ -O ${data_dir%/}-settings ]] || return 0
    start follower env "CX_CONFIG=$config" cx-config follow --config "$config"
}

# pass SIGNAL NAME: sends a signal to the process. False when it has ended.
pass() {
    [[ -n ${pids[$2]-} ]] && kill -s "$1" "${pids[$2]}" 2>/dev/null
}

# on_end SIGNAL: stops the node first, because it needs the gossip agent to hand over its work. On Ctrl-C the agent then
# leaves the cluster. On SIGTERM it only ends: the host counts as failed until it is back.
on_end() {
    stopping=$1
    pass TERM watcher || true # it would report the stop as a failure
    pass "$1" node || pass "$1" gossip || true
}

# wait_for_end NAME: waits until the process has ended, and kills it after $CX_STOP_TIMEOUT seconds (default 90, as in
# systemd). Sets status to its exit status, unless the other process has failed before.
wait_for_end() {
    local deadline=$((SECONDS + ${CX_STOP_TIMEOUT:-90})) result=0
    while pass 0 "$1"; do
        ((SECONDS < deadline)) || pass KILL "$1" || true
        sleep 0.1 || true # Ctrl-C ends the sleep, too
    done
    wait "${pids[$1]}" || result=$?
    pids[$1]=""
    ((status != 0)) || status=$result
}

# become_member: gets missing gossip keys and a missing configuration from the members. A signal ends it, and this script.
become_member() {
    local status=0
    start enroll cx-join enroll --config "$config" "${joins[@]/#--join/--seed}" >&2
    wait "${pids[enroll]}" || status=$?
    if [[ -n $stopping ]]; then
        pass "$stopping" enroll || true
        wait "${pids[enroll]}" 2>/dev/null || true
        exit $((128 + $(kill -l "$stopping")))
    fi
    unset -v 'pids[enroll]'
    ((status == 0)) || exit "$status"
}

server_start() {
    local config=${CX_CONFIG:-/etc/caxton/config.yaml} bootstrap=false joins=() addresses=() address
    while (($#)); do
        case $1 in
            --join)
                (($# > 1)) || give_up usage "$1 needs a value" "caxton server start --help"
                set -- "$1=$2" "${@:3}"
                continue
                ;;
            --join=*)
                IFS=, read -ra addresses <<<"${1#*=}"
                for address in "${addresses[@]}"; do
                    joins+=(--join "$address")
                done
                ;;
            --bootstrap) bootstrap=true ;;
            --help)
                server_help
                return
                ;;
            *) give_up usage "server start: unknown option $1" "caxton server start --help" ;;
        esac
        shift
    done
    ! $bootstrap || ((${#joins[@]} == 0)) ||
        give_up usage "server start: --bootstrap and --join can't be used together" \
            "--bootstrap is for the first node of a new cluster"

    local ended="" status=0 name run_as=() log="" is_service=false
    declare -A pids=()
    stopping=""
    trap 'on_end TERM' TERM
    trap 'on_end INT' INT
    trap 'pass HUP gossip || true; pass HUP node || true; pass HUP watcher || true' HUP
    ((${#joins[@]} == 0)) || become_member
    [[ ! $config -ef /etc/caxton/config.yaml ]] || is_service=true
    if [[ -e $config ]]; then choose_user; fi
    if $is_service; then
        choose_log
        ((EUID != 0)) || CX_CONFIG=$config ensure-timers >/dev/null || echo "caxton: no timers were made: caxton maintenance schedule" >&2
    fi
    [[ -z $stopping ]] || exit $((128 + $(kill -l "$stopping")))
    if [[ -e $config ]]; then start_following; fi
    start_daemon gossip cx-gossip agent --config "$config" "${joins[@]}"
    start_daemon node cx-node run --config "$config"
    start_watching

    # Wait until one of them ends, by itself or by a signal.
    while [[ -z ${ended-} ]]; do # `wait -p` does not set it when a signal interrupts the wait
        status=0
        wait -n -p ended "${pids[gossip]}" "${pids[node]}" || status=$?
    done
    for name in watcher checks jobs follower; do
        [[ $name == watcher && -n $stopping ]] || pass TERM "$name" || true
    done
    for name in node gossip; do
        if [[ $ended == "${pids[$name]}" ]]; then
            pids[$name]=""
            [[ -n $stopping ]] || echo "caxton: $name has ended with status $status; stopping the other process" >&2
        fi
    done
    for name in node gossip; do
        [[ -n ${pids[$name]} ]] || continue
        # on_end has sent a signal to the node already. After a second one, it would end without handing over its work.
        [[ $name == node && -n $stopping ]] || pass "${stopping:-TERM}" "$name" || true
        wait_for_end "$name"
    done
    for name in watcher checks jobs follower; do
        [[ -z ${pids[$name]-} ]] || status=0 wait_for_end "$name"
    done
    return "$status"
}
