# core/terminal.bash: fits text to the width of a terminal, by the rules of lib/cli/terminal.h; sourced by ../options.bash and caxton.
# shellcheck shell=bash

declare typed_name  # from common.sh
export -n ticker="" # the directory of ticker.bash, once it has been started

# erase_tick: makes room for a line that stays.
erase_tick() {
    [[ -n $ticker && -e $ticker/drawn ]] || return 0
    rm -f "$ticker/drawn"
    printf '\r\033[K' >&2 || true # the terminal may be gone
}

# pause_ticker: for a question, or the result.
pause_ticker() {
    [[ -n $ticker && -d $ticker ]] || return 0
    : >"$ticker/title"
    erase_tick
}

# fit: copies stdin to stdout. For a terminal it breaks long lines at blanks.
fit() {
    local columns
    [[ -t 1 ]] || { cat && return 0; } || return 1
    erase_tick
    { columns=$(stty size <&3 2>/dev/null) || columns=0; } 3>&1
    columns=${columns##* }
    break_lines $((columns == 0 ? 80 : columns < 40 ? 40 : columns)) 2
}

# fit_help: breaks the help text on stdin anew, for 80 columns. A line of over 100 characters goes on in the next one, unless that is
# empty or begins an entry of a list.
fit_help() {
    local LC_ALL=C line above="" line_end=""
    while IFS= read -r line; do
        if ((${#above} > 100)) && [[ ($above != " "* && $line == [!\ ]* || $line == "   "*) && ! $line =~ ^\ *--|[^\ ]\ \  ]]; then
            printf ' %s' "${line#"${line%%[! ]*}"}"
        else
            printf '%s' "$line_end$line"
        fi
        above=$line line_end=$'\n'
    done | break_lines 80 0
    echo
}

# break_lines COLUMNS INDENT: a line that has neither an indent nor a second column continues after INDENT blanks.
break_lines() {
    local LC_ALL=C columns=$1 line end=$'\n' # no character has more columns than bytes
    while [[ -n $end ]]; do
        IFS= read -r line || end=""
        line=${line//$'\t'/  }
        if ((${#line} <= columns)); then printf '%s' "$line$end"; else break_line "$line" "$end" "$2"; fi
    done
}

# break_line LINE END INDENT: prints LINE and END, within $columns.
break_line() {
    local rest=$1 fitted="" used=0 indent=$3 blanks word head
    local argument="([^ ]*=)?('[^']*'|\"[^\"]*\")[^ ]*|[^ ]+"
    local command="\\(?(\`[^\`]*\`[^ ]*|(sudo|caxton|systemctl|journalctl|chmod|chown) +((([^ ]*=)?('[^']*'|\"[^\"]*\")|[^ ]*[^ ,;:.)]) +)*($argument))"
    if [[ $1 =~ ^\ *([^ ]+\ )+\ + && ${#BASH_REMATCH} -le $((columns / 2)) ]] || [[ $1 =~ ^\ + && ${#BASH_REMATCH} -le $((columns / 2)) ]]; then
        head=${BASH_REMATCH[0]//[$'\x80'-$'\xbf']/} # one byte for each character
        indent=${#head}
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
    [[ -t 2 ]] || { print_file "$1" >&2 && return 0; } || return 1
    jq -Rr --arg name "$typed_name" '. as $line | (fromjson? | objects) // {} | select(has("progress") | not)
        | (.error | objects | "\(.message)\(if (.hint // "") == "" then "" else " (\(.hint))" end)") // .remark
        | if . then "\($name): \(.)" | gsub("[[:cntrl:]]"; " ") else $line end' "$1" | uniq | fit >&2
}
