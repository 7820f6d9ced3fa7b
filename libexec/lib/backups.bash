# backups.bash: whether backups are set up on this host; sourced by schedule, maintenance and follow-settings.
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
