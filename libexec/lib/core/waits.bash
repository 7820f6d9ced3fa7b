# core/waits.bash: a step that waits for a lock says so on stderr, which goes to a file until the step has ended. This shows such
# lines at once. Sourced by service-step and change/look.bash.
# shellcheck shell=bash

# relay_waits FILE PREFIX: says each new line "waiting for …" of FILE, until the script has ended.
relay_waits() {
    local lines shown=0
    while kill -0 $$ 2>/dev/null; do
        sleep 1 2>&-
        mapfile -t lines < <(sed -n 's/^[a-z-]*: \(waiting for [[:print:]]*\)$/\1/p; s/^{"remark":"\(waiting for [[:print:]]*\)"}$/\1/p' "$1" 2>/dev/null)
        for (( ; shown < ${#lines[@]}; shown++)); do
            say "$2${lines[shown]}"
        done
    done
}

# showing_waits FILE PREFIX COMMAND…: runs COMMAND, whose stderr goes to FILE.
showing_waits() {
    local relay status=0
    (close_inherited && relay_waits "$1" "$2") </dev/null >/dev/null &
    relay=$!
    "${@:3}" || status=$?
    { kill -KILL "$relay" && wait "$relay"; } 2>/dev/null || true
    return "$status"
}
