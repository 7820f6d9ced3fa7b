# runbook/variables.bash: the variables that ../runbook.bash and a runbook share; sourced by ../runbook.bash. See core/variables.bash.
# shellcheck shell=bash

export -n target=""          # the node or service that the runbook is about; empty: the whole cluster
export -n pages=""           # the folder of the installed runbooks, which has their pages
export -n found='{}'         # what detect has found, JSON
export -n cause=""           # the cause in one word; empty: unknown
export -n explained=""       # the cause for people
export -n mitigated=false    # an action has run
export -n recover_seconds=0  # value of --recover-timeout
export -n messages_before="" # result of count_messages before anything was changed
export -n verdict=null       # result of judge_messages
wrong=()                     # symptoms, as text
diagnoses=()                 # the NAMEs of diagnose_NAME, in order
recoveries=(symptoms)        # those of recover_NAME
actions=()                   # names of the actions to do, in order
declare -A action_text=()    # their descriptions
unresolved=()                # why the incident is not over
follow_up=()                 # what people should do afterwards
export -n wrong diagnoses recoveries actions action_text unresolved follow_up

# Results of the functions of ../runbook.bash that inspect nodes and hosts:
export -n document=null # status of a node, JSON; null: no answer
export -n host=null     # report of a host, JSON; null: no answer
export -n reason=""     # why there was no answer
export -n slow=""       # how slow the host answers, for people; empty: fast enough
: "${host_timeout:=25}" # seconds that a host may take for its report; the environment may say another time
export -n member=""     # status of a node in the list of members
export -n ping=""       # result of ping_host
export -n answer=false  # a condition of await_quietly sets it to true
export -n counts=""     # result of count_messages
