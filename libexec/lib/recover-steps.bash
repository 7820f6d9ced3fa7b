# recover-steps.bash: what a terminal calls the steps of a recovery.
# shellcheck shell=bash

# shellcheck disable=SC2034 # print_step reads it
declare -gA step_titles=(
    [pin_backups]="choose the backups"
    [write_config]="write the configuration"
    [restore_ca]="restore the CA"
    [revoke_lost_node]="revoke the lost node's certificates"
    [revoke_lost_owners]="revoke the owners' certificates of the lost host"
    [certify_node]="give this host a certificate"
    [make_owner]="give you a certificate"
    [join_group]="add you to the group caxton"
    [trust_ca]="trust the kit's CA"
    [restore_files]="restore the node's files"
    [restore_data]="restore the node's data"
    [unlock_ca]="unlock the CA"
    [serve_ca]="start the CA's server"
    [record_backup_key]="record the key of the backups"
    [start_node]="start the node"
    [join_members]="join the other hosts"
    [mark_other_hosts]="note the other lost hosts"
    [adopt_settings]="look for newer settings in the storage"
    [notify_hosts]="tell the other hosts"
    [renew_majority]="record which hosts count for a majority"
    [take_settings]="take the settings"
    [release_work]="let jobs and agents run"
    [set_up_timers]="set up the timers"
    [verify_cluster_health]="check the cluster's health"
)
