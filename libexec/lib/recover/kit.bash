# recover/kit.bash: opens a recovery kit, and reads the backup storage with it; sourced after procedure.bash. On the host it changes
# only the note of where kits are. It reads the options kit, passphrase_file, repo, credentials_file, identity, trusted_key,
# node_id, at and as_of.
# shellcheck shell=bash
# shellcheck source=../core/variables.bash
source "${BASH_SOURCE[0]%/*}/../core/variables.bash"

export -n kit_dir="" # the opened kit

# keep_scratch_in_memory: moves $scratch to a tmpfs, so that no secret in it reaches a disk, and removes what a killed run
# has left there.
keep_scratch_in_memory() {
    local directory lock
    for directory in /dev/shm /run ${XDG_RUNTIME_DIR:+"$XDG_RUNTIME_DIR"} ""; do
        [[ -w $directory && $(stat -f -c %T "$directory") == @(tmpfs|ramfs) ]] && break
    done
    [[ -n $directory ]] || give_up unavailable "there is no tmpfs, and the kit's keys must not reach a disk" "mount -t tmpfs tmpfs /dev/shm"
    pause_ticker
    rm -rf "$scratch"
    # shellcheck disable=SC2034 # core/ticker.bash starts anew
    ticker="" scratch=$(mktemp -d "$directory/cx-procedure-XXXXXX")
    write_pid "$scratch/pid.new"
    exec {lock}<"$scratch/pid.new"
    flock "$lock"
    mv "$scratch/pid.new" "$scratch/pid"
    TMPDIR=$directory remove_dead_scratch
}

# open_kit: sets kit_dir, and writes the kit's inventory to $scratch/kit.json. A tool that fails ends the script with its error.
open_kit() {
    local passphrase words=()
    [[ -n ${option[kit]} ]] || give_up usage "--kit is missing" "the file that caxton backup kit has made"
    [[ -r ${option[kit]} ]] || give_up not_found "--kit: ${option[kit]} can't be read"
    keep_scratch_in_memory
    kit_dir=$scratch/kit
    if [[ -z ${option[passphrase_file]} ]]; then
        can_ask || give_up usage "the kit's passphrase is missing" "--passphrase-file FILE, or run this on a terminal"
        passphrase=$(
            use_terminal
            IFS= read -rsp "passphrase of the kit: " passphrase || true
            echo >&2
            printf %s "$passphrase"
        )
        option[passphrase_file]=$scratch/passphrase
        (umask 077 && printf '%s\n' "$passphrase" >"$scratch/passphrase")
    fi
    tick "open the kit"
    if is_dry_run; then words=(--config /dev/null); fi # on a node, it would note where the kit is
    cx-backup kit open "${words[@]}" --passphrase-file "${option[passphrase_file]}" --output "$kit_dir" --json -- "${option[kit]}" >"$scratch/kit.json"
}

# keep_out_of_backups FILE…: notes a kit, or a file with its passphrase, that no tool has seen on this node (lib/command/kit_note.h).
keep_out_of_backups() {
    local file note paths=()
    ! is_dry_run || return 0
    for file; do
        [[ $file != - ]] || file=/dev/stdin
        if [[ -f $file && $file != "$scratch"/* ]]; then paths+=("$(realpath -m -- "$file")"); fi
    done
    ((${#paths[@]})) || return 0
    note=$(realpath -ms -- "$(cx-config get data_dir --raw)")-services/kit.json
    (
        umask 022
        mkdir -p "${note%/*}"
        { jq -ce objects "$note" 2>/dev/null || echo '{}'; } |
            jq -c '($ARGS.positional - (.paths // [])) as $new | .format = 1 | .paths += $new | .given += $new' --args "${paths[@]}" >"$note.new"
    )
    sync "$note.new"
    mv -T "$note.new" "$note"
    sync "${note%/*}"
}

kit_value() {
    jq -r --arg key "$1" '.[$key] // ""' "$scratch/kit.json"
}

# list_repos [AS_OF]: prints the destinations, with the credentials to use.
list_repos() {
    local file="" kind=s3
    if [[ -n ${option[credentials_file]} ]]; then
        file=$scratch/credentials # a plain path, which can stand in a URL
        install -m 0600 "${option[credentials_file]}" "$file"
        ! grep -q 'PRIVATE KEY-----' "$file" || kind=sftp
    fi
    jq -r --arg repo "${option[repo]}" --arg file "$file" --arg file_kind "$kind" --arg as_of "${1-${option[as_of]-}}" '
        def credentials: capture("[?&]credentials_file=(?<path>[^&]*)").path;
        def with($path): sub("&credentials_file=[^&]*"; "") | sub("\\?credentials_file=[^&]*&?"; "?") | rtrimstr("?")
            | . + (if contains("?") then "&" else "?" end) + "credentials_file=" + $path;
        def kind: split(":")[0];
        def server: split("/")[2];
        # What the kit has for this server, else for its kind of storage.
        ([.repos[] | select(kind == ($repo | kind))] | sort_by(server != ($repo | server))) as $alike
        | ([$alike[] | credentials] | first) as $of_kit
        | ([$alike[] | select(server == ($repo | server)) | capture("[?&](?<option>host_key=[^&]*)").option] | first) as $host_key
        | if $repo == "" then .repos[] else $repo end
        | if $host_key and (test("[?&](host_key|known_hosts_file)=") | not) then . + (if contains("?") then "&" else "?" end) + $host_key else . end
        | if $as_of != "" and kind == "s3" then . + (if contains("?") then "&" else "?" end) + "as_of=" + $as_of else . end
        | if test("^(s3|sftp)://") | not then .
          elif $file != "" and (kind == $file_kind or $repo != "") then with($file)
          elif $repo != "" and $of_kit and ([credentials] == []) then with($of_kit)
          else . end' "$scratch/kit.json"
}

# list_repo_options [AS_OF]: prints the same as options, one word a line.
list_repo_options() {
    list_repos "$@" | sed 's/^/--repo\n/'
}

# say_harm: names the latest loss first, since an earlier one may be the user's own discard.
# It comes before the survey, which fails where an intruder has left nothing. With --as-of, only earlier harm matters: the
# time may be from the page of another host. A key that may not list versions is no reason to stop.
say_harm() {
    local line repos as_of_seconds=null
    mapfile -t repos < <(list_repo_options "" | grep -B 1 --no-group-separator '^s3://')
    ((${#repos[@]})) || return 0
    [[ -z ${option[as_of]-} ]] || as_of_seconds=$(date -ud "${option[as_of]}" +%s.%N 2>/dev/null) || return 0
    { cx-backup history --config /dev/null "${repos[@]}" --cluster "$(kit_value cluster)" ${option[node_id]:+--node-id "${option[node_id]}"} --json || true; } 2>/dev/null |
        jq -r --argjson as_of "$as_of_seconds" '[.harmed[]?.losses[]] | sort_by(.whole_at) | reverse[]
            | select($as_of == null or (.harmed_at | (.[:19] + "Z" | fromdate) + ("0" + .[19:-1] | tonumber)) <= $as_of)
            | "unless you have discarded backups yourself, somebody has harmed them: \(.message)"' |
        while IFS= read -r line; do say "$line"; done
}

# survey_storage: writes what `cx-backup survey` finds to $scratch/survey.json. The files that it names are in $scratch/survey.
survey_storage() {
    tick "look at the backups"
    local name repo repos words=() at=${option[at]}
    for name in credentials_file identity trusted_key; do
        [[ -z ${option[$name]} || -r ${option[$name]} ]] || give_up not_found "--${name//_/-}: ${option[$name]} can't be read"
    done
    repos=$(list_repos)
    [[ -n $repos ]] || give_up not_found "the kit does not say where the backups are" "name the place with --repo DEST"
    [[ -z ${option[as_of]-} || $repos == *s3://* ]] || give_up usage "--as-of: the backups are in no bucket" "--at takes earlier backups"
    say_harm
    while IFS= read -r repo; do
        words+=(--repo "$repo")
        [[ $repo == s3://* ]] || at=${at:-${option[as_of]-}} # it has no versions, and may have backups of the intruder's time
    done <<<"$repos"
    [[ -z $at ]] || words+=(--at "$at")
    [[ -z ${option[identity]} ]] || { echo && cat "${option[identity]}"; } >>"$kit_dir/identity.txt"
    if [[ -n ${option[trusted_key]} ]]; then
        [[ -n ${option[node_id]} ]] || give_up usage "--trusted-key needs --node-id" "the key is that of one host"
        words+=(--trusted-key "${option[trusted_key]}" --node-id "${option[node_id]}")
    fi
    mkdir -p "$scratch/survey"
    cx-backup survey --kit-dir "$kit_dir" --output "$scratch/survey" "${words[@]}" --json >"$scratch/survey.json"
    while IFS= read -r repo; do
        say "a storage location is unavailable, and may have newer backups: $repo"
    done < <(jq -r '.unreachable[].reason' "$scratch/survey.json")
}

# refuse_left_storage FILTER FILE: FILTER selects hosts of a survey. An earlier kit knows only the storage of its time. Whoever names
# a storage has chosen it.
refuse_left_storage() {
    local reason message="newer backups may be in another storage"
    reason=$(jq -r "first($1"' | .moved.message | strings) | gsub("[[:cntrl:]]"; "?")' "$2")
    [[ -n $reason ]] || return 0
    [[ -n ${option[repo]} ]] || ${option[force]} || give_up invalid "$message: $reason" \
        "use the newest kit, or name that storage with --repo and its key with --credentials-file; --force takes the old backups"
    say "$message: $reason"
}

# say_older_cx: if this cx is older than the one that has made the kit, or the backups of $scratch/host.json.
say_older_cx() {
    local own of_kit newest way="install cx"
    own=$(cx-config --version) own=${own##* }
    newest=$({ echo "$own" && jq -r '.cx.version, .backups[]?.version | strings | select(test("^[0-9][0-9A-Za-z.+~-]*\\z"))' \
        "$scratch"/{kit,host}.json; } | sort --version-sort | tail -n 1)
    [[ $newest != "$own" ]] || return 0
    of_kit=$(jq -r '.cx | select(.has_package).version' "$scratch/kit.json")
    if [[ $of_kit == "$newest" ]]; then
        way="install the kit's package (age -d $(printf %q "${option[kit]}") | tar -xv start-here; sudo apt install ./start-here/cx.deb)"
    else
        way+=" $newest or a newer one"
        [[ ${0##*/} != move ]] || way+=", such as the package in a new kit of the old server"
    fi
    say "this is cx $own, but ${option[node_id]} had $newest, whose data and settings an older cx may not open. First $way"
}

# survey_present: prints the survey of the bucket as it is now, if it can be read.
survey_present() {
    local repos
    mapfile -t repos < <(list_repo_options "")
    mkdir -p "$scratch/present"
    cx-backup survey --kit-dir "$kit_dir" --output "$scratch/present" "${repos[@]}" --json 2>/dev/null || true
}
