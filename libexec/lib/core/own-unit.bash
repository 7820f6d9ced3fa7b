# core/own-unit.bash: runs a command in a unit of systemd, where a lost lock, terminal or connection can't end it; sourced by
# change/package.bash.
# shellcheck shell=bash

# has_unit_ended UNIT: false also while systemd does not answer.
has_unit_ended() {
    local state
    state=$(systemctl show --property=ActiveState,Job --value -- "$1" 2>/dev/null) && [[ ${state//$'\n'/} == @(inactive|failed) ]]
}

# await_unit UNIT: false if systemd has given no answer for two minutes.
await_unit() {
    until has_unit_ended "$1"; do
        sleep 0.5
        poll 120 systemctl show --property=Version || return
    done
}

# run_as_unit DESCRIPTION OUTPUT ERRORS COMMAND…: runs it as root, appends what it prints to these two files, and has its exit status.
# systemd-run fails as soon as systemd executes itself again, as after an update of libc. So the unit notes how its command has ended.
run_as_unit() (
    local unit=run-cx-$SRANDOM.service complaint how="" status
    # shellcheck disable=SC2016 # expanded by the unit's shell
    local note=/run/$unit.ended words=(/bin/sh -c 'exec >>"$1" 2>>"$2"; shift 2; exec "$@"' sh "${@:2}")
    close_inherited
    # systemd would replace the variables in a word, unless each $ is doubled.
    if complaint=$(systemd-run --quiet --collect --unit="$unit" --description="$1" --uid=root --property=Type=oneshot \
        --property=KillMode=process --property="ExecStopPost=-/bin/sh -c 'echo \$EXIT_CODE \$EXIT_STATUS >$note'" \
        "${words[@]//\$/\$\$}" </dev/null 2>&1); then
        how=exited status=0
    elif await_unit "$unit" && [[ -s $note ]]; then
        read -r how status <"$note"
    fi
    rm -f "$note"
    case $how in
        exited) return "$status" ;;
        killed | dumped) return $((128 + $(kill -l "$status" | integer 0))) ;;
    esac
    echo "systemd has not run the command to its end${complaint:+: ${complaint%%$'\n'*}}" >>"$3"
    return 69
)
