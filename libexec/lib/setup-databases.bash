# setup-databases.bash: tells what the backup of a database costs or lacks; sourced after setup-dialogue.bash.
# shellcheck shell=bash
# shellcheck source=variables.bash
source "${BASH_SOURCE[0]%/*}/variables.bash"

declare draft living_nodes # of setup-dialogue.bash and setup-cluster
advice_lines_max=21

# advise_on_host KIND: runs on each host. One without that server has nothing to say.
advise_on_host() {
    local top
    top=$(realpath "$(caxton --library)/../..")
    [[ -d $top/services ]] || top+=/share # a checkout
    timeout 30 "$top/services/advise-$1" 2>/dev/null || true
}

# tell_advice NODE KIND: the lines after the first stay whole, so that they can be copied.
tell_advice() {
    local lines line
    mapfile -t lines <"$scratch/advice/$1"
    ((${#lines[@]})) || return 0
    tell "$1: ${lines[0]}"
    for line in "${lines[@]:1:advice_lines_max-1}"; do
        if [[ $2 == redis ]]; then
            tell "$1: $line"
        elif ! ${option[quiet]}; then
            (use_terminal && echo "${line//[[:cntrl:]]/?}" >&2)
        fi
    done
    ((${#lines[@]} <= advice_lines_max)) || tell "This lists all of them, on $1: sudo /usr/share/cx/services/advise-$2"
}

# tell_about_databases FOUND: for the servers that the settings save, and those in this answer of discover.
tell_about_databases() {
    local kind node
    for kind in mariadb mysql redis; do
        [[ $1 == *"/save-$kind"* ]] || grep -rqsF "/save-$kind" "$draft/services" || continue
        at_once "$scratch/advice" "$living_nodes" on_node bash -c "$(declare -f advise_on_host); advise_on_host \"\$1\"" advise "$kind"
        for node in $living_nodes; do tell_advice "$node" "$kind"; done
    done
}
