# restart.bash: restarts the daemons of a node; sourced by runbooks.
# shellcheck shell=bash
# shellcheck source=core/variables.bash
source "${BASH_SOURCE[0]%/*}/core/variables.bash"

# shellcheck disable=SC2016 # expanded where it runs
export -n restart_default='on-node "$CX_NODE" -- bash -c "\${CX_RESTART:-systemctl restart $CX_UNITS}"'

# restart_daemons NODE UNIT…: runs the operator's --restart-command, whose default is above.
restart_daemons() {
    local node_id=$1
    shift
    run_command "$node_id" restart "${option[restart_command]}" CX_UNITS="$*"
    detail=$(jq -nc '{restarted: $ARGS.positional}' --args "$@")
}
