# setup/ports.bash: what `caxton setup` asks and does about the ports of a lone host; sourced after dialogue.bash and node/start.bash.
# shellcheck shell=bash
# shellcheck source=../core/variables.bash
source "${BASH_SOURCE[0]%/*}/../core/variables.bash"

declare is_asking
wanted_ports="" # closed, open, or empty: as they are

# is_only_for_ports: true if the options ask for nothing else. With --yes, a host that has no backups yet is set up, too.
is_only_for_ports() {
    ${option[close_ports]} || ${option[open_ports]} || return 1
    are_only_given close_ports open_ports || return 1
    ${option[yes]} || return 0
    [[ -e ${CX_CONFIG:-/etc/caxton/config.yaml} ]] && { ! follows_settings || has_backups; }
}

# choose_ports: by the options. A change that was interrupted is finished.
choose_ports() {
    local obstacle
    if ${option[close_ports]}; then
        obstacle=$(find_closing_obstacle)
        [[ -z $obstacle ]] || give_up exists "--close-ports: $obstacle" "nothing was changed. For a firewall, see /usr/share/doc/cx/doc/install.md#ports"
        wanted_ports=closed
    elif ${option[open_ports]} || [[ $(ports_state) == opening ]]; then
        wanted_ports=open
    elif [[ $(ports_state) == closing ]]; then
        wanted_ports=closed
    fi
}

# ask_about_ports IS_FIRST_SET_UP
ask_about_ports() {
    local ports invited reply="" default=n choices="y/N"
    $1 && ! ${option[no_close_ports]} && [[ -z $wanted_ports$(ports_state) ]] && has_unit caxton.service || return 0
    ports=$(list_open_ports | jq -r 'map(tostring) | join(", ")')
    [[ -n $ports && -z $(find_closing_obstacle) ]] || return 0
    invited=$(list_invited | paste -sd ,)
    [[ -z $invited && $(cx-config get bootstrap_expect --raw) == 1 ]] || default=y choices="Y/n"
    explain "cx listens to the network on the ports $ports. A server that stays alone needs none of them: with no, cx closes them until you invite a host.${invited:+ These may need them: ${invited//,/, }.}"
    until [[ $reply == [yYnN]* ]]; do
        ! $is_asking || prompt "Will other servers, people's tools or containers connect to cx? [$choices] "
        reply=${reply:-$default}
    done
    if [[ $reply == [yY]* ]]; then wanted_ports=open; else wanted_ports=closed; fi
}

# tell_closed_ports: a dashboard that the admin has put on another address stays there.
tell_closed_ports() {
    local left
    left=$(list_open_ports | jq -r 'map(tostring) | join(", ")')
    tell "cx listens only on loopback${left:+, except for the dashboard on port $left}, and no token lets a host join. To add hosts: sudo caxton bootstrap --hosts 2"
}

change_ports() {
    [[ -n $wanted_ports ]] || return 0
    option[log_dir]=$(cx-config get log_dir --raw) option[cluster]=$(cx-config get cluster --raw)
    lock_host
    is_dry_run || tick "see to the ports"
    if [[ $wanted_ports == open ]]; then
        open_ports
    else
        close_ports
        is_dry_run || ! has_unit caxton.service || tell_closed_ports
    fi
    exec 9>&-
}

# save_closed_ports: a recovery learns from the node's backup that the ports are closed.
save_closed_ports() {
    [[ $wanted_ports == closed ]] && $changed && ! is_dry_run && has_backups || return 0
    tick "back up the configuration"
    cx-backup create --no-services --wait 10s --timeout 1m --json &>/dev/null || tell "A recovery keeps the ports closed only after the next backup."
}
