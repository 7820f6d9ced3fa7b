# recover/steps.bash: what a terminal calls the steps of a recovery.
# shellcheck shell=bash

# shellcheck disable=SC2034 # print_step reads it
declare -gA step_titles=(
    [pin_backups]="choose the backups"
    [write_config]="write the configuration"
    [keep_facts]="note what the lost host had"
    [make_accounts]="make the users and groups"
    [take_name]="take the lost host's name"
    [restore_ca]="restore the CA"
    [revoke_lost_node]="revoke the lost node's certificates"
    [find_lost_owners]="find the owners' certificates of the lost host"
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
    [replace_storage_key]="replace a refused key of the storage"
    [hold_units]="keep cron and the units off"
    [install_packages]="install the packages"
    [install_needed_packages]="install the packages of the services"
    [put_files_back]="put the files back"
    [restore_mounts]="mount shares and directories"
    [put_rest_aside]="put the rest of the host aside"
    [restore_login]="try and restore the settings of the login"
    [set_up_firewall]="set up the firewall"
    [fetch_images]="fetch the images of the containers"
    [restore_all_services]="restore and start the services"
    [start_host_units]="start the units and cron"
    [compare_with_lost_host]="compare this host with the lost one"
    [release_work]="let jobs and agents run"
    [set_up_timers]="set up the timers"
    [verify_cluster_health]="check the cluster's health"
)
# shellcheck disable=SC2034 # print_step reads them
folded_steps=(pin_backups write_config keep_facts restore_ca revoke_lost_node find_lost_owners certify_node make_owner join_group trust_ca
    restore_files restore_data unlock_ca serve_ca record_backup_key forget_lost_nodes start_node join_members mark_other_hosts adopt_settings
    notify_hosts renew_majority hold_units release_work make_backup_keys set_up_timers verify_cluster_health revoke_lost_owners start_backups)
# shellcheck disable=SC2034
fold_end=take_settings fold_title="restore cx itself, with its certificates and settings"
