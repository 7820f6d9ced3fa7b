# rebuild/keys.bash: the ssh keys of accounts that both hosts have keys for; sourced by host.bash.
#
# The old host's lines are added to this host's, which stay, so that nobody is locked out. A move remembers in $kept/work:
#
#   added-keys/PATH   the lines that it has added to that file
#   earlier-keys      the names of the keys that the old host had at earlier steps, as in its inventory
# shellcheck shell=bash
# shellcheck disable=SC2016 # jq has its own variables
# shellcheck source=../recover/variables.bash
source "${BASH_SOURCE[0]%/*}/../recover/variables.bash"

# rewrite_lines add|remove FILE: does that with the lines of stdin. A new file takes the place of the old one, whose mode it gets,
# so a login never finds half a file. It needs no other function, because it runs as the file's user.
rewrite_lines() {
    local file=$2 lines had wanted mode
    set -euo pipefail
    lines=$(cat) new="" directory=${file%/*} directory_mode=$(stat -Lc %a -- "${file%/*}")
    trap 'rm -f -- "$new"; [[ $(stat -Lc %a -- "$directory") == "$directory_mode" ]] || chmod -- "$directory_mode" "$directory"' EXIT
    [[ -w $directory && -x $directory ]] || chmod u+wx -- "$directory" || true # there may be nothing to change
    [[ ! -L $file ]] || file=$(realpath -- "$file")
    [[ -f $file ]] || return 0
    mode=$(stat -c %a -- "$file")
    [[ -r $file ]] || chmod u+r -- "$file"
    had=$(<"$file")
    [[ $(stat -c %a -- "$file") == "$mode" ]] || chmod -- "$mode" "$file"
    if [[ $1 == add ]]; then
        lines=$(grep -avFx -f <(echo "$had") <<<"$lines") || (($? == 1))
        [[ -n $lines ]] || return 0
        wanted=${had:+$had$'\n'}$lines
    else
        wanted=$(grep -avFx -f <(echo "$lines") <<<"$had") || (($? == 1))
    fi
    [[ $wanted != "$had" ]] || return 0
    new=$(mktemp -- "$file.XXXXXX")
    printf %s "${wanted:+$wanted$'\n'}" >"$new"
    ((EUID != 0)) || chown --reference "$file" -- "$new"
    sync -- "$new"
    chmod -- "$mode" "$new"
    mv -fT -- "$new" "$file"
}

# change_keys add|remove FILE: root does that itself only in a directory of its own, which it holds open.
change_keys() (
    file=$2 run_as=()
    if enter_parent "$2" && [[ -O . && ! -L ${2##*/} ]] && keeps_others_out "$(stat -c %f .)"; then
        file=./${2##*/}
    else
        cd /
        set_run_as_owner "$2"
        ((${#run_as[@]})) || ! belongs_to_others "$2" || exit 1 # a group may have put a link there
    fi
    as_chosen_user timeout 1m bash -c "$(declare -f rewrite_lines); rewrite_lines \"\$@\"" rewrite_lines "$1" "$file"
) 2>/dev/null

# note_added_keys FILE: remembers the keys that only the old host has there. Root reads a file of any mode, and no pipe keeps it waiting.
note_added_keys() {
    local own
    own=$(timeout 10 head -c 8M -- "$1" 2>/dev/null | tr -d '\0') || return 0
    mkdir -p "$kept/work/added-keys${1%/*}"
    grep -avFx -f <(echo "$own") "$kept/old$1" >>"$kept/work/added-keys$1" || true
}

# find_linked_login: prints the caller's ~/.ssh if it is a link. It must not be put aside, because the caller's keys are behind it.
find_linked_login() {
    local path
    path=$(getent passwd -- "$caller" | cut -d : -f 6)/.ssh || return 0
    if [[ $caller != root && -L $path ]]; then echo "$path"; fi
}

merge_old_keys() {
    local path
    path=$(find_linked_login)
    if [[ -n $path && -d $kept/old$path && ! -L $kept/old$path ]]; then
        add_note "$path is a link here, and stays, since your login needs it. The old directory is $kept/old$path."
    fi
    while IFS= read -r path; do rm -f "$kept/old$path"; done < <(list_withheld_keys)
    while IFS= read -rd '' path; do
        [[ -f /$path ]] || continue
        if is_move; then note_added_keys "/$path"; fi
        change_keys add "/$path" <"$kept/old/$path" || note_unwritten "/$path"
    done < <(find "$kept/old" -type f -path '*/.ssh/authorized_keys' -printf '%P\0' 2>/dev/null) # a move's other restores write there
}

# take_back_keys: a key may have been removed on the old host since. The next merge adds the others again. The comparison names
# a removed key that is still there.
take_back_keys() {
    local path
    while IFS= read -rd '' path; do
        rm -f "$kept/old/$path"
        if change_keys remove "/$path" <"$kept/work/added-keys/$path"; then rm "$kept/work/added-keys/$path"; fi
    done < <(find "$kept/work/added-keys" -type f -printf '%P\0' 2>/dev/null)
}

# note_earlier_keys: before newer facts replace $kept/host.json.
note_earlier_keys() {
    jq -r '.inventory.key // {} | keys[]' "$kept/host.json" >>"$kept/work/earlier-keys"
}

list_earlier_keys() {
    [[ ! -e $kept/work/earlier-keys ]] || cat "$kept/work/earlier-keys"
}
