# node/bootstrap-steps.bash: how bootstrap shows its steps to a person: one line for each, when it has ended. The journal has the details.
# shellcheck shell=bash

declare -A step_titles=(
    [verify_network_connectivity]="check the ports, the clock and the network"
    [verify_certificates]="check the certificates"
    [verify_data_directories]="check the directories and the free space"
    [reconfigure]="change the configuration"
    [initialize_seed_node]="create the cluster and its CA"
    [discover_seed_nodes]="look for the seeds"
    [join_cluster]="join the cluster"
    [set_tags]="set the tags"
    [give_certificate]="give you a certificate"
    [opt_in]="follow the cluster's settings"
    [join_group]="add you to the group caxton"
    [start_node]="start the node"
    [wait_for_quorum]="wait for a majority of the nodes"
    [start_ca]="start the CA's server"
    [open_ports]="open the ports"
    [end_removal]="end an earlier removal"
    [synchronize_state]="wait until the nodes see each other"
    [record_backup_key]="record the key of the backups"
    [take_settings]="take the settings"
    [verify_cluster_health]="check the cluster's health"
    [run_smoke_tests]="test the node"
    [verify_move]="reach the node at its new address"
    [tell_hosts]="tell the hosts the CA's address"
    [find_old_address]="look for files with the old address"
    [set_up_timers]="set up the timers"
)
# shellcheck disable=SC2034 # print_step reads them
folded_steps=(verify_certificates verify_data_directories initialize_seed_node discover_seed_nodes set_tags give_certificate opt_in join_group
    start_node wait_for_quorum start_ca end_removal synchronize_state record_backup_key take_settings verify_cluster_health run_smoke_tests)
# shellcheck disable=SC2034
fold_end=set_up_timers fold_title="start cx on this host, and test it"
shown_failure=""
declare is_new

# show_step RECORD: called by show_record. With --table into a pipe, the reason of a failure is shown whole, and once;
# other lines are cut at 80 columns.
show_step() {
    local record_phase name result reason line
    if is_on_terminal; then
        $is_new || step_titles[initialize_seed_node]="check the cluster and its CA"
        print_step "$1"
        return 0
    fi
    IFS=$'\037' read -r record_phase name result reason < <(jq -r '[.phase, .step, .status, (.detail | strings | gsub("[[:cntrl:]]"; " "))]
        | join("\u001f")' <<<"$1")
    line=${step_titles[$name]-${name//_/ }}
    case $record_phase/$result in
        */started | */progress | run/done) ;;
        run/planned) echo "Dry run: nothing was changed." ;;
        */failed)
            [[ $record_phase != run || -z $shown_failure ]] || return 0
            shown_failure=yes
            printf '%-8s %s\n' FAILED "$line"
            fold -s -w 71 <<<"$reason" | sed 's/ *$//; s/^/         /'
            ;;
        *)
            [[ $result == ok || -z $reason ]] || line+=": $reason"
            ((${#line} <= 71)) || line="${line:0:68}..."
            printf '%-8s %s\n' "$result" "$line"
            ;;
    esac
}
