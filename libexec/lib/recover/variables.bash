# recover/variables.bash: the variables that one file of recover/ or move/ sets and another one reads; sourced first by each of them.
# See core/variables.bash. The files that they share are in scratch.bash, and what outlasts a run is in progress.bash.
# shellcheck shell=bash

[[ -z ${recovery_variables_declared-} ]] || return 0
recovery_variables_declared=yes
# shellcheck source=../core/variables.bash
source "${BASH_SOURCE[0]%/*}/../core/variables.bash"

# ---- the command (command.bash)

export -n timeout=""      # --timeout, in seconds
export -n host_config=""  # the path of config.yaml. In a dry run, CX_CONFIG may be a draft elsewhere
export -n recover_line="" # the command that runs this recovery again
export -n is_new=true     # false: an earlier run has come to the last step

# ---- what is lost, and its backups (look.bash)

export -n lost=""                 # host, ca or cluster
export -n ca_node=""              # the living node that has the CA
export -n old_host=""             # the component `configuration` of the node's backup, restored: it has config/. May be missing
export -n backup_identity=""      # the file that opens the backups
export -n backup_cluster=""       # the cluster's name
export -n knows_descriptions=true # false: the cluster may have settings that neither known_packages nor $scratch/living-settings has
known_packages=()                 # files with versions of the cluster's settings, verified or not
all_repos=()                      # `--repo DEST` for each destination: they fill the gaps of a damaged one
export -n known_packages all_repos

# Results of choose_backup:
export -n backup_id="" backup_repo=""
backup_options=()
export -n backup_options

# ---- the progress (progress.bash)

export -n recovering=""                         # CONFIG.recovering, whose `repo` and `trusted_key` work in this run; or a draft of it
export -n preparation=/var/lib/caxton-move.json # the progress of the first step of a move
export -n keys_of_move='{}'                     # that draft_progress adds

# ---- the table of steps (steps.bash)

declare -gA step_of_entry=()  # the step that has this entry in the progress
declare -gA facts_of_entry=() # the parts of host.json whose change reopens it
declare -gA moving_titles=()  # by step
kept_entries=()               # those that the preparation of a move keeps as done
export -n step_of_entry facts_of_entry moving_titles kept_entries

# ---- the rest of the host (rebuild/host.bash)

export -n rest=rest-of-host # the name of its backup
export -n facts=""          # host.json, or its draft

# What becomes of the rest of the host:
#   none   the storage has no such backup, or this host is not to get it
#   back   it goes back in its place
#   aside  it goes into $kept/old (--data-only)
export -n rest_mode=none

# ---- the systems of both hosts (rebuild/system.bash)

export -n systems=""                  # `systems` of the result
export -n old_system="" own_system="" # such as "Debian 13"
export -n system_differences=""       # the words of systems.differences

# ---- these get their values, and are explained, in the file that is named

export -n kept caller                                      # rebuild/host.bash
export -n copy_unit copy_run copy_changes                  # rehearse.bash
export -n kit_dir                                          # kit.bash
export -n of_machine machine_units time_daemons time_paths # machine.bash
export -n holds units_with_own_step vpn_units              # rebuild/units.bash
export -n database_units is_failed filled                  # services.bash
export -n lasting_options                                  # move
export -n beside_pids                                      # move/beside.bash
export -n note                                             # move/hand-over.bash
export -n forward                                          # move/forward.bash
export -n watch_units unit_path                            # move/undo.bash
export -n scratch_appended scratch_shared scratch_returned # scratch.bash
export -n step_titles folded_steps fold_end fold_title     # core/steps.bash
export -n own_folder service_config                        # node/person.bash
export -n has_majority lost_nodes                          # node/majority.bash
export -n serve_hint                                       # node/ca-move.bash
