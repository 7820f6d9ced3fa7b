# terminal.bash: fits text to the width of a terminal, by the rules of lib/cli/terminal.h; sourced by options.bash and caxton.
# shellcheck shell=bash

declare typed_name # from common.sh

# fit: copies stdin to stdout. For a terminal it breaks long lines at blanks.
fit() {
    local LC_ALL=C columns line end=$'\n' # no character has more columns than bytes
    [[ -t 1 ]] || { cat && return 0; } || return 1
    { columns=$(stty size <&3 2>/dev/null) || columns=0; } 3>&1
    columns=${columns##* }
    columns=$((columns == 0 ? 80 : columns < 40 ? 40 : columns))
    while [[ -n $end ]]; do
        IFS= read -r line || end=""
        line=${line//$'\t'/  }
        if ((${#line} <= columns)); then printf '%s' "$line$end"; else break_line "$line" "$end"; fi
    done
}

# break_line LINE END: prints both, within $columns.
break_line() {
    local rest=$1 fitted="" used=0 indent=2 blanks word
    local argument="([^ ]*=)?('[^']*'|\"[^\"]*\")[^ ]*|[^ ]+"
    local command="\\(?(\`[^\`]*\`[^ ]*|(sudo|caxton|systemctl|journalctl|chmod|chown) +((([^ ]*=)?('[^']*'|\"[^\"]*\")|[^ ]*[^ ,;:.)]) +)*($argument))"
    if [[ $1 =~ ^\ *([^ ]+\ )+\ + && ${#BASH_REMATCH} -lt $((columns / 2)) ]] || [[ $1 =~ ^\ + && ${#BASH_REMATCH} -lt $((columns / 2)) ]]; then
        indent=${#BASH_REMATCH}
    fi
    while [[ $rest =~ [^\ ] ]]; do
        blanks=${rest%%[! ]*} rest=${rest:${#blanks}} word=${rest%% *}
        [[ ${word#[(]} != [\`scj]* || ! $rest =~ ^$command ]] || word=${BASH_REMATCH[0]}
        rest=${rest:${#word}}
        if ((${#word} > columns)) && [[ $word == *" "* ]]; then
            place_long_command "$word"
            continue
        elif ((${#word} > columns)) && [[ $word == *[.-]* && $word != *://* ]]; then
            while [[ $word =~ ^(.[^/]*/)(.+) ]]; do # a path
                place_word "$blanks" "${BASH_REMATCH[1]}" $'\n'
                word=${BASH_REMATCH[2]} blanks=""
            done
        fi
        place_word "$blanks" "$word" $'\n'
    done
    ((used + ${#rest} <= columns)) || rest=""
    printf '%s' "$fitted$rest$2"
}

# place_word BLANKS WORD LINE_END: adds to fitted. A long word gives up as much of the indent as it must.
place_word() {
    local blanks=$1
    if ((used + ${#1} + ${#2} > columns)); then
        ((used == 0)) || fitted+=$3
        printf -v blanks '%*s' $((indent + ${#2} <= columns ? indent : 2 + ${#2} <= columns ? 2 : 0)) ""
        used=0
    fi
    fitted+=$blanks$2 used=$((used + ${#blanks} + ${#2}))
}

# place_long_command COMMAND: it begins a line, and continues after backslashes.
place_long_command() {
    local columns=$((columns - 2)) rest line_end=$'\n'
    printf -v rest '%*s%s' "$columns" "" "$1"
    while [[ $rest =~ ^(\ *)($argument) ]]; do
        rest=${rest:${#BASH_REMATCH}}
        place_word "${BASH_REMATCH[1]}" "${BASH_REMATCH[2]}" "$line_end"
        line_end=$' \\\n'
    done
}

# fit_error MESSAGE HINT: a hint without room behind the message gets a line of its own.
fit_error() {
    local text="$1${2:+ ($2)}"
    ((${#text} <= 80)) || text=$1${2:+$'\n'  $2}
    fit <<<"$text"
}

# relay_errors FILE: passes on what a tool has written to stderr. A terminal gets sentences for its JSON.
relay_errors() {
    [[ -t 2 ]] || { cat "$1" >&2 && return 0; } || return 1
    jq -Rr --arg name "$typed_name" '. as $line | (fromjson? | objects) // {} | select(has("progress") | not)
        | (.error | objects | "\(.message)\(if (.hint // "") == "" then "" else " (\(.hint))" end)") // .remark
        | if . then "\($name): \(.)" | gsub("[[:cntrl:]]"; " ") else $line end' "$1" | uniq | fit >&2
}
