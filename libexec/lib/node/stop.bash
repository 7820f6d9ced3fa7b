# node/stop.bash: ends all that runs of cx on this host, also for the next boot; sourced by reset-host and setup-cluster, after start.bash.
# shellcheck shell=bash
# shellcheck source=../core/variables.bash
source "${BASH_SOURCE[0]%/*}/../core/variables.bash"

declare service_config

is_node_stopped() { # DATA_DIR
    [[ ! -f $1/node.lock ]] || flock -n "$1/node.lock" true
}

# stop_daemons DATA_DIR: removes the timers, too.
stop_daemons() {
    cx-gossip leave --timeout 10s >/dev/null 2>&1 || true # it may not run. Without systemd, this ends `caxton server start`
    if has_unit caxton.service; then
        systemctl disable --quiet caxton cx-ca-serve
        systemctl stop caxton cx-{health-watch,service-checks,node,gossip,settings,ca-serve} caxton-certificates.service
        switch_each_unit stop cx-{backup,backup-services,backup-drill,renew,'maintenance-*'}.service 2>/dev/null # not all exist
        systemctl stop 'cx-forward@*'
        systemctl reset-failed 'caxton*' 'cx-*'
    fi
    poll 90 is_node_stopped "$1" || give_up busy "the node still runs, and nothing was moved" "stop it, and run this again"
    [[ $CX_CONFIG -ef $service_config ]] || return 0
    schedule --systemd --remove --yes >/dev/null
    [[ ! -e /etc/cron.d/cx-timers ]] || schedule --cron --remove --yes >/dev/null
}
