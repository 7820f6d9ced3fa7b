# core/variables.bash: the variables that one file of this library, or a script, sets and another one reads. They are declared
# here and nowhere else; sourced first by each file that uses them.
#
# `export -n` keeps them out of the environment, also when the caller has a variable of the same name there. It also marks
# them as used, so that shellcheck reports only real mistakes, such as `outcom=failed`.
#
# A script that sources ../procedure.bash points shellcheck at this file instead. Shellcheck needs only the variables, and would
# otherwise analyse the library again for each script. Runbooks have more variables, in runbook/variables.bash.
# shellcheck shell=bash

[[ -z ${variables_declared-} ]] || return 0
variables_declared=yes

# ---- the script (../options.bash, ../procedure.bash)

export -n lib=""              # the folder of this library
export -n scripts=""          # the folder of cx's own scripts, which has this library
export -n script=""           # path of the running script; it may be a copy, anywhere and under any name
script_arguments=()           # as the script got them, for starting it again under a lock or as another user
declare -A option=()          # value of each option, by its name with underscores: a script adds its own with their defaults
declare -A given=()           # option names that stand on the command line
declare -A bare_value=()      # of options whose value may be left out: what they then have
arguments=()                  # what is no option
dry=()                        # (--dry-run) or nothing: every command that changes something gets it
export -n has_parsed=false    # parse_options has run
export -n await_code=""       # error code of an `await` that reaches its deadline; empty: the step fails without a code
export -n blocker=""          # what a condition still waits for, in words; the conditions of `await` set it
declare id_form               # pattern of a name, from common.sh
declare typed_name            # the command as it was typed, from common.sh
export -n changed=false       # this call has changed something; in a dry run: it would
export -n deadline_option=""  # --timeout, unless the script keeps that time itself
export -n repeating_option="" # an option whose values may have commas, and are collected in repeated_values
repeated_values=()
export -n dash_at="" dash_key="" # where in script_arguments a `-` stands for ids, and of which option; see take_ids
export -n progress_file=""       # see ticker.bash; a script may choose it before its first tick, and then removes it
export -n reply=""               # see ask
declare -A id_kind_of=()         # see again.bash
export -n script_arguments option given bare_value repeated_values arguments dry id_form typed_name id_kind_of

is_dry_run() { ((${#dry[@]})); }

# ---- the run and the step under way (journal.bash)

export -n run_id=""        # of this run
export -n run_dir=""       # its folder
export -n journal=""       # its journal; empty in a dry run
export -n scratch=""       # temporary folder of this process, removed when it ends
export -n phase="" step="" # the step under way; empty between two steps
export -n node=""          # the node that the step is about; empty: the whole cluster
export -n outcome=ok       # what the step's record will say: a step may set skipped, planned or failed
export -n detail=""        # what the step adds to its record: JSON or text
export -n is_change=true   # an action of a runbook sets it to false when it has changed nothing
declare -A step_status=()  # last status of each step, by PHASE/STEP/NODE
declare -A step_detail=()  # last detail of each step; none after a failure
export -n step_status step_detail

export -n reports="" # folder of the maintenance reports

# ---- other users (owner.bash)

export -n owner="" # see find_owner
run_as=()          # see set_run_as_user
export -n run_as

# ---- other hosts (remote.bash)

declare -A host_of=()           # host of a node that is no member yet
export -n remote_stdin=""       # file that the next on_node passes as stdin; empty: no stdin
export -n node_stays_down=false # true: the command stops the node and leaves it so; on_node then sends no order
export -n output_path=""        # see choose_output_path
deadline_command=()             # see set_deadline_command
export -n host_of deadline_command

# ---- the cluster (cluster.bash)

export -n command_timeout=600 # seconds that a command of the operator may take
export -n health_timeout=120  # seconds until the cluster must be healthy after a change
export -n problems='[]'       # JSON: what find_problems has found
drain_options=()              # more options for `cx-drain enter`
export -n drain_options

# ---- turns (change/turn.bash, change/rolling.bash)

export -n parts=node           # of a host, that a turn takes out of service: node, service or host
export -n is_single_turn=false # the run has only the turn of one host, and needs no healthy cluster
export -n drain_mark=""        # such a run marks its drains with this word, and leaves copies alone that are out without it
export -n awaits_turn=false    # a host waits for the others; a failure now leaves nothing to undo
order=()                       # the nodes that get a turn
copies=()                      # all nodes that have the parts, also those that --nodes leaves alone
saved_options=()               # names of the options that a run saves in run.json, for --resume; set by the script
export -n known_problems='[]'  # JSON: what was critical before the run
export -n first_health=""      # in an upgrade of cx: a descriptor of the cx-health with which the script has begun
export -n start_timeout=120    # seconds until a node must answer after its start
export -n order copies saved_options
