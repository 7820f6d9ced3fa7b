# completion.bash: functions of the shell completion. scripts/manual puts the tables before them: which words, options and
# values each command has.
# shellcheck shell=bash
# shellcheck disable=SC2154 # scripts/manual generates the tables

# _cx_nodes: prints the names of the nodes. compgen -W would run commands in them, so only valid names are printed.
_cx_nodes() {
    cx-gossip members --json --timeout 1s 2>/dev/null | jq -r '.members[].node_id' 2>/dev/null |
        grep -xE '[A-Za-z0-9][A-Za-z0-9._-]*'
}

# _cx_runbooks: prints the names of all runbooks, also the team's own.
_cx_runbooks() {
    caxton runbook --json 2>/dev/null | jq -r '.runbooks[].name' 2>/dev/null
}

# _cx_reply KIND WORD: sets COMPREPLY to the possible words that begin with WORD. KIND: node, dir, file, or `=` and a list of
# words.
_cx_reply() {
    case $1 in
        =*) mapfile -t COMPREPLY < <(compgen -W "${1#=}" -- "$2") ;;
        node) mapfile -t COMPREPLY < <(compgen -W "$(_cx_nodes)" -- "$2") ;;
        dir) mapfile -t COMPREPLY < <(compgen -d -- "$2") ;;
        file) mapfile -t COMPREPLY < <(compgen -f -- "$2") ;;
        *) COMPREPLY=() ;;
    esac
    [[ $1 != @(dir|file) ]] || compopt -o filenames 2>/dev/null
}

# _cx COMMAND WORD: the completion function. Bash may split `--name=value` into three words.
_cx() {
    local key=${1##*/} current=${2-} word option="" i
    COMPREPLY=()
    for ((i = 1; i < COMP_CWORD; i++)); do
        word=${COMP_WORDS[i]}
        if [[ -n $option && $word == "=" ]]; then
            continue
        elif [[ -n $option ]]; then
            option=""
        elif [[ $word == --* ]]; then
            [[ -z ${_cx_values["$key $word"]+there} ]] || option=$word
        elif [[ " ${_cx_next[$key]-} " == *" $word "* ]]; then
            key+=" $word"
            key=${_cx_runs[$key]-$key}
        elif [[ $key == "caxton runbook" ]]; then
            key=node-failure # the team's own runbooks mostly take the same options, and a node
        fi
    done
    [[ $current != "=" ]] || current=""
    if [[ -n $option ]]; then
        _cx_reply "${_cx_values["$key $option"]}" "$current"
    elif [[ $current == -* ]]; then
        _cx_reply "=${_cx_options[$key]---help}" "$current"
    elif [[ $key == "caxton runbook" ]]; then
        _cx_reply "=$(_cx_runbooks || echo "${_cx_next[$key]}")" "$current"
    elif [[ -n ${_cx_next[$key]-} ]]; then
        _cx_reply "=${_cx_next[$key]}" "$current"
    else
        _cx_reply "${_cx_arguments[$key]-}" "$current"
    fi
}
