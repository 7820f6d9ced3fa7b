# node/start.bash: checks a host, and starts its node, its CA and its timers, with systemd or without; sourced by bootstrap and
# recover, after person.bash. Most functions are steps (core/journal.bash). They read the options node_id, cluster, log_dir and
# start_command, the seconds in $timeout, and the planned configuration in $scratch/config.yaml.
# shellcheck shell=bash
# shellcheck source=../core/variables.bash
source "${BASH_SOURCE[0]%/*}/../core/variables.bash"
# shellcheck source=../node/ports.bash
source "${BASH_SOURCE[0]%/*}/ports.bash"

declare timeout service_config

# lock_host [SECONDS]: allows one bootstrap, recovery or move at a time on this host. It waits so long for another one.
# shellcheck disable=SC2120 # most callers do not wait
lock_host() {
    ! is_dry_run || return 0
    CX_RUNS=$(runs_directory --log-dir "${option[log_dir]:-/var/log/caxton}" --cluster "${option[cluster]}") # there may be no configuration yet
    export CX_RUNS
    umask go-w # root trusts no file that others can change
    mkdir -p "$CX_RUNS"
    lock_file 9 "$CX_RUNS/.bootstrap-lock" "${1-0}" || give_up busy "another bootstrap or recovery is running on this host, or a move"
}

is_running() {
    cx-node status --node "${option[node_id]}" --timeout 3s >/dev/null 2>&1
}

# planned_value KEY: prints a value of the planned configuration.
planned_value() {
    cx-config get "$1" --raw --config "$scratch/config.yaml"
}

# run_preflight CHECK…: runs these checks of cx-join preflight. Sets checks to the results, failed to the names of failed
# checks, and blocker to the reasons.
run_preflight() {
    local wanted
    wanted=$(jq -nc '$ARGS.positional' --args "$@")
    # `|| exit`, because `set -e` is off when this function is called in a condition.
    checks=$(answer cx-join preflight --config "$scratch/config.yaml" --without-certificates --json) || exit 1
    checks=$(jq -c --argjson wanted "$wanted" '[.checks[] | select(.name as $name | any($wanted[]; . == $name))]' <<<"$checks")
    failed=$(jq -r '[.[] | select(.ok | not).name] | join(" ")' <<<"$checks")
    blocker=$(jq -r '[.[] | select(.ok | not) | "\(.name): \(.detail)"] | join("; ")' <<<"$checks")
}

# need_checks CHECK…: ends the script if one of these checks fails.
need_checks() {
    local code hint=""
    run_preflight "$@"
    [[ -n $failed ]] || return 0
    case $failed in
        *data_directories*)
            code=permission hint="use sudo, or choose directories that you may write to"
            [[ $blocker != *chown* ]] || hint="run that chown as root, then the same command again"
            ;;
        *disk_space*) code=io ;;
        *) code=unavailable ;;
    esac
    give_up_step "$code" "preflight: $blocker" "$hint"
}

# default_ca_url: prints the address of cx-ca serve on this host, as other hosts reach it.
default_ca_url() {
    local address
    address=$(planned_value advertise_addr)
    echo "https://${address%:*}:8443"
}

# start_ca: starts cx-ca serve, which other hosts need to join and to renew their certificates.
start_ca() {
    local url
    url=$(planned_value ca_url)
    [[ -n $url ]] || url=$(default_ca_url)
    if is_planned; then
        ! has_closed_ports || url=$(cx-config get ca_url --raw)
        detail=$url
        [[ -z $(planned_value ca_url) ]] || ! cx-config has-ca --config "$scratch/config.yaml" >/dev/null || ca_answers "$url" || changed=true
        return
    fi
    url=$(cx-config get ca_url --raw)
    if [[ -z $url ]] || ! cx-config has-ca >/dev/null; then
        outcome=skipped detail="the configuration names no ca_url, or the CA is on another host"
        return
    fi
    detail=$(jq -nc --arg url "$url" '{changed: false, url: $url}')
    ! ca_answers "$url" || return 0
    changed=true
    serve_ca_at "$url" "$timeout"
    detail=$(jq -nc --arg url "$url" '{changed: true, url: $url}')
}

# set_up_timers: for maintenance, the renewal of certificates, and backups if they are set up.
set_up_timers() {
    local kind=--cron
    if ! [[ $CX_CONFIG -ef $service_config ]] && ! is_dry_run; then
        outcome=skipped detail="the configuration is not $service_config; to make timers, use caxton maintenance schedule --output DIR"
        return
    fi
    if [[ -d /run/systemd/system && ! -e /etc/cron.d/cx-timers ]]; then # a host that has chosen cron keeps it
        kind=--systemd
    elif [[ ! -d /etc/cron.d ]]; then
        outcome=skipped detail="this host has neither systemd nor cron: run \`caxton security renew\` for node.crt every day"
        return
    fi
    if is_planned; then
        $changed || [[ ! $CX_CONFIG -ef $service_config ]] ||
            [[ $(schedule "$kind" --dry-run 2>/dev/null | jq .changed) == false ]] || changed=true
        return
    fi
    detail=$(tool schedule "$kind" --yes 2>/dev/null | jq -c '{changed, kind, timers: [.timers[].name]}')
}

start_node() {
    local log_dir owner
    set_watcher_addresses
    if is_planned; then
        $changed || is_running || changed=true
        return
    elif is_running && ! { has_unit caxton.service && systemctl is-failed --quiet caxton; }; then
        detail='{"changed":false}'
        return
    fi
    changed=true
    if [[ -n ${option[start_command]} ]]; then
        run_command "${option[node_id]}" start "${option[start_command]}"
    elif has_unit caxton.service; then
        tool systemctl enable --quiet caxton
        tool start_units start caxton cx-gossip cx-node
    else
        log_dir=$(cx-config get log_dir --raw)
        give_run_dir "$log_dir"
        if follows_settings && belongs_to_others "$log_dir"; then
            start_server_as_root "$log_dir"
        else
            start_in_background "$log_dir" caxton caxton server start --config "$CX_CONFIG"
        fi
    fi
    await "$timeout" "${option[node_id]} to answer" is_running
    detail='{"changed":true}'
}

# give_run_dir LOG_DIR: makes the owner of LOG_DIR, as whom the daemons run, the owner of run_dir, too. Without systemd, nobody
# has made that folder since the last boot, and cx-join has made it as root.
give_run_dir() {
    local folder owner user
    folder=$(cx-config get run_dir --raw)
    belongs_to_others "$1" || return 0
    user=$owner
    belongs_to_others "$folder" || [[ -n $(ls -A "$folder") ]] || chown "$user" "$folder"
}

# start_server_as_root LOG_DIR: the follower of the settings needs root. `caxton server start` runs the other daemons as their
# user. With the service's configuration it writes their log itself; otherwise that user writes it here.
start_server_as_root() {
    local run_as owner log=$1/caxton.log
    set_run_as_owner "$1"
    [[ ! $CX_CONFIG -ef $service_config ]] || log=/dev/null
    (
        trap '' HUP
        close_inherited
        setsid env --default-signal=PIPE,INT,QUIT --unset=SUDO_USER caxton server start --config "$CX_CONFIG" 2>&1 |
            setsid "${run_as[@]}" tee -a "$log" &
    ) </dev/null >/dev/null 2>&1
}

verify_cluster_health() {
    ! is_planned || return 0
    await "$timeout" "the cluster to be healthy" has_no_serious_problem
    detail=$(jq -c '{status, checks: [.checks[] | select(.status != "ok") | {name, node_id, status, message}]}
        | .text = ([.checks[].message] | unique | join("; "))' "$scratch/health")
}

# has_no_serious_problem: ignores problems that are normal in a new cluster (missing members, no backup, a service that is not
# installed yet), and busy or full hosts.
has_no_serious_problem() {
    read_health
    blocker=$(jq -r --arg node "${option[node_id]}" '[.checks[]
        | select((.scope // "cluster") == "cluster" or .node_id == $node)
        | select(.scope != "service" and (.advisory or .host or .tolerated_at_start | not))
        | select(.status == "critical" or .blocking or .status == "unknown")
        | "\(.name): \(.message)"] | join("; ")' "$scratch/health")
    [[ -z $blocker ]]
}

# source_address PEER…: prints the address by which this host reaches the first PEER that it has a route to, else that of the
# default route; nothing if other hosts could use none of them.
source_address() {
    local address peer peers=()
    for peer; do
        peer=$(getent ahosts "$(host_of_address "$peer")" | awk '{print $1; exit}') || continue
        peers+=("$peer")
    done
    # These two are example addresses for documentation. Nothing is sent to any of them.
    for peer in "${peers[@]}" 192.0.2.1 2001:db8::1; do
        address=$(ip -j route get "$peer" 2>/dev/null | jq -r '.[0].prefsrc // ""') || continue
        [[ $address != @(|127.*|::1|fe80:*) ]] || continue
        [[ $address != *:* ]] || address="[$address]"
        echo "$address"
        return
    done
}
