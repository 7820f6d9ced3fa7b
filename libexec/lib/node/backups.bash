# node/backups.bash: whether backups are set up on this host, and how to start, end and repeat their jobs.
# shellcheck shell=bash

# backup_key_directory: prints the directory of the backups' keys.
backup_key_directory() {
    echo "$(dirname "${CX_CONFIG:-/etc/caxton/config.yaml}")/backup"
}

# settings_have_backups: true when the cluster's settings count on this host, and have a backup.yaml.
settings_have_backups() {
    [[ -e $(cx-config get data_dir --raw)-settings/current/policies/backup.yaml ]] && follows_settings
}

# has_backups: true when this host has a backup.yaml, or keys that a person has made. Keys that were made for the settings
# (the file for-settings says so) stay when the settings lose their backup.yaml, because they open the old backups. Then
# backups must end, and must not go to the destinations of the installed policy.
has_backups() {
    local keys
    keys=$(backup_key_directory)
    [[ -e $keys/recipients.txt && ! -e $keys/for-settings ]] || [[ -e $(cx-config get policy_dir --raw)/backup.yaml ]] ||
        settings_have_backups
}

# are_backups_roots: true where the node has a user of its own, who can't change the configuration. Root then has all keys of the
# backups, and makes them.
are_backups_roots() {
    [[ $(stat -c %u "$(cx-config get data_dir --raw)" 2>/dev/null || echo 0) != 0 &&
    $(stat -c %u "$(dirname "${CX_CONFIG:-/etc/caxton/config.yaml}")") == 0 ]]
}

# has_exposed_keys: for root. True while the node's user owns the key files, as 0.3.0 and older have left them on a host.
has_exposed_keys() {
    local key
    key=$(backup_key_directory)/sign.key
    ((EUID == 0)) && [[ -e $key && ! -O $key ]] && are_backups_roots
}

# record_backup_key: a step. The CA records the first signing key that it gets for a host, and the node's user could send one, too.
# So root sends its own as early as it can. If the CA does not answer, each backup tries again.
# shellcheck disable=SC2034,SC2154 # dry, outcome and detail are those of run_step
record_backup_key() {
    if ((EUID != 0)) || is_planned || ! are_backups_roots; then
        is_dry_run || outcome=skipped
        return 0
    fi
    tool cx-backup keygen --no-identity --json >/dev/null
    detail=$({ cx-backup records --json 2>/dev/null || true; } | jq -c '{key_recorded}')
}

# start_job NAME [OPTION]: starts the timers' job for `cx-backup run OPTION`, if the host has it, and does not wait.
start_job() {
    local user command run_as
    if [[ -e /etc/cron.d/cx-timers ]]; then
        read -r _ _ _ _ _ user command < <(grep -F "cx-backup run${2:+ $2} --json" /etc/cron.d/cx-timers) || return 0
        set_run_as_user "$(id -u "$user"):$(id -g "$user")"
        (close_inherited && exec setsid -f "${run_as[@]}" sh -c "$command") &>/dev/null </dev/null
    elif [[ ! -e /etc/systemd/system/$1.service ]]; then
        return 0
    elif [[ $(systemctl show --property ActiveState --value "$1.service") == activating ]]; then
        # The backup that runs now has the old recipients, and a start only waits for it.
        (close_inherited && exec setsid -f sh -c "systemctl start $1.service; systemctl start $1.service") &>/dev/null </dev/null
    else
        systemctl start --no-block "$1.service"
    fi
}

backup_units=(cx-backup{,-services,-drill}.service) # in the order in which they run
declare -gA last_starts=()                          # by unit: see end_backup_jobs

last_start_of() { # UNIT
    systemctl show --property InactiveExitTimestampMonotonic --value "$1"
}

# end_backup_jobs [UNIT…]: ends the backups and drills that systemd runs, before their keys or programs change. systemd takes a job
# that was ended for a failed one, which would notify somebody. The timers stay on, since a stopped one would, too.
end_backup_jobs() {
    local unit
    (($#)) || set -- "${backup_units[@]}"
    for unit; do
        last_starts[$unit]=$(last_start_of "$unit")
        # A unit that waits for another one is inactive, but has a job.
        [[ $(systemctl show --property ActiveState,Job --value "$unit" | xargs) != @(inactive|failed) ]] || continue
        last_starts[$unit]=ended
        systemctl stop "$unit" 2>/dev/null || true         # it warns of the unit's timer
        systemctl reset-failed "$unit" 2>/dev/null || true # only a loaded unit can be reset
    done
}

# repeat_backup_jobs: starts again what end_backup_jobs has ended, and what has begun since. It does not wait.
repeat_backup_jobs() {
    local unit again=()
    ((${#last_starts[@]})) || return 0
    for unit in "${backup_units[@]}"; do
        [[ $(last_start_of "$unit") == "${last_starts[$unit]}" ]] || again+=("$unit")
    done
    ((${#again[@]} == 0)) || systemctl restart --no-block "${again[@]}"
}

# has_backup_jobs: true when the timers of this host, by systemd or cron, make backups with this configuration.
has_backup_jobs() {
    [[ ${CX_CONFIG:-/etc/caxton/config.yaml} -ef /etc/caxton/config.yaml ]] &&
        { [[ -e /etc/systemd/system/cx-backup.service ]] || grep -qsF "cx-backup run --json" /etc/cron.d/cx-timers; }
}

start_backup_jobs() {
    start_job cx-backup
    start_job cx-backup-services --services
}

# read_last_rehearsal: prints the last one that this host has tried on itself, without the output of programs; nothing if there is none.
read_last_rehearsal() {
    jq -c 'select(.format == 1).last | objects | .missing = [.missing[]?.what]' "$(cx-config get data_dir --raw)-services/rehearsal.json" 2>/dev/null || true
}

# mention_last_rehearsal: prints the end of a drill's summary.
mention_last_rehearsal() {
    read_last_rehearsal | jq -r '"; the last rehearsal, of \(.at | tostring | .[:10]), \(.verdict)"'
}
