# rebuild/snaps.bash: installs the snaps of a lost host, and names those that have not come back; sourced by host.bash.
#
# snapd's state is the machine's (machine.def), so the new image keeps its own snaps. Those of the team are installed anew, and their
# data comes back as files. $kept/work/snaps.json has what jq/snaps.jq finds in the lost host's state.
# shellcheck shell=bash
# shellcheck disable=SC2016 # jq has its own variables
# shellcheck source=../recover/variables.bash
source "${BASH_SOURCE[0]%/*}/../recover/variables.bash"

snapd_directory=/var/lib/snapd

# read_snap_state FILE
read_snap_state() {
    { cat "$1" 2>/dev/null || echo '{}'; } | jq -c -L "$lib/jq" 'include "snaps"; snap_facts'
}

# list_old_snaps: prints the fields of each that is not a provider's agent, and then its revision on this host, if it is here.
# The store installs what a snap needs, so a base counts only if it came from a file.
list_old_snaps() {
    jq -r --slurpfile own <(read_snap_state "$snapd_directory/state.json") --arg machine "$(machine_pattern units)" '
        .snaps[] | select(.type == "app" or (.type != "kernel" and .type != "gadget" and (.revision | startswith("x"))))
        | select("snap.\(.name).any.service" | test($machine) | not) | .name as $name
        | [.name, .type, .revision, .channel, .mode, "\(.is_active)", first($own[0].snaps[] | select(.name == $name).revision) // ""]
        | join("\u001f")' "$kept/work/snaps.json"
}

# list_lacking_connections: prints those of the team's snaps.
list_lacking_connections() {
    jq -r --slurpfile own <(read_snap_state "$snapd_directory/state.json") --arg names "$(list_old_snaps | cut -d $'\x1f' -f 1)" '
        (.connections - $own[0].connections)[] | select(IN(split(":")[0]; ($names / "\n")[]))' "$kept/work/snaps.json"
}

# ---- installing

# install_snap NAME REVISION CHANNEL MODE [OWN_REVISION]: the data of a snap is below the number of its revision, which another CPU lacks.
install_snap() {
    local file=$snapd_directory/snaps/$1_$2.snap verb=${5:+refresh} count=1 options=(${3:+"--channel=$3"} ${4:+"$4"})
    if [[ $2 == x* ]]; then
        fetch_files "$kept/work/snap" '{only: [$file]}' --arg file "$file" || return
        # Only a further installation counts from x1 to x2. Beyond x29 that takes too long, and report_snaps says how to copy the data.
        if [[ $2 == x?([12])[0-9] ]]; then count=$(integer <<<"${2#x}"); fi
        while ((count-- > 0)); do
            quietly timeout 15m snap install --dangerous ${4:+"$4"} "$kept/work/snap$file" || return
        done
    elif is_other_cpu || ! quietly timeout 15m snap "${verb:-install}" "--revision=$2" "${options[@]}" "$1"; then
        quietly timeout 15m snap install "${options[@]}" "$1"
    fi
}

# fetch_snap_state: prints the path of the lost host's state. The file is absent if snapd has never run.
fetch_snap_state() {
    fetch_files "$kept/work/snapd" '{only: [$file]}' --arg file "$snapd_directory/state.json" >&2 || true
    echo "$kept/work/snapd$snapd_directory/state.json"
}

# tell_snapd_settings NAME <JSON: does what `snap set` does. That would show the values, such as passwords, in the list of processes.
tell_snapd_settings() {
    local change
    change=$(curl --silent --max-time 60 --unix-socket /run/snapd.socket --request PUT --header 'Content-Type: application/json' \
        --data-binary @- "http://snapd/v2/snaps/$1/conf" | jq -er .change) && quietly timeout 5m snap watch "$change"
}

# restore_snap_settings: gives each snap that is here the values of `snap set` that it lacks.
restore_snap_settings() {
    local state name own settings
    state=$(fetch_snap_state)
    [[ -s $state ]] || return 0
    while IFS=$'\x1f' read -r name _ _ _ _ _ own; do
        [[ -n $own ]] || continue
        settings=$(jq -c --arg name "$name" --slurpfile own "$snapd_directory/state.json" '
            .data.config[$name] // {} | with_entries(select(.value != $own[0].data.config[$name][.key]))' "$state")
        if [[ $settings != '{}' ]] && ! tell_snapd_settings "$name" <<<"$settings"; then
            add_note "The snap $name has not taken its values of \`snap set\`. To see them: sudo jq '.data.config[\"$name\"]' $kept/old$snapd_directory/state.json"
        fi
    done < <(list_old_snaps)
}

# note_old_snaps: false if the lost host had no snapd.
note_old_snaps() {
    [[ $(old_value 'any(.packages[]; .name == "snapd")') == true ]] || return
    choose_backup "$rest"
    if [[ $(old_value .snap_state) != null ]]; then
        old_value .snap_state >"$kept/work/snaps.json"
    else
        read_snap_state "$(fetch_snap_state)" >"$kept/work/snaps.json"
    fi
}

# install_snaps: a step before the files, because snapd deletes the data of a snap whose installation fails. report_snaps names what has failed.
install_snaps() {
    local name type revision channel mode is_active own plug slot
    ! is_planned || return 0
    if ! note_old_snaps || [[ -z $(list_old_snaps) ]] || ${option[rehearse]} || ! systemctl start snapd.{socket,service} 2>/dev/null; then
        outcome=skipped
        return
    fi
    quietly timeout 5m snap wait system seed.loaded || true # each installation says so
    while IFS=$'\x1f' read -r name type revision channel mode is_active own; do
        [[ $is_active == true ]] || continue # a disabled one must not start by itself
        if [[ -z $own && ! -e /var/snap/$name/$revision ]] || [[ -n $own && $own != "$revision" && $revision != x* && $type == app ]]; then
            install_snap "$name" "$revision" "$channel" "$mode" "$own" </dev/null || true
        fi
    done < <(list_old_snaps)
    while read -r plug slot; do quietly timeout 5m snap connect "$plug" "$slot" || true; done < <(list_lacking_connections)
    restore_snap_settings
    rm -rf "$kept"/work/{snap,snapd}
    hold_units
}

# ---- what has not come back

# has_stranded_data NAME REVISION: there is data of a revision that snapd does not keep here.
has_stranded_data() {
    [[ ! -e $snapd_directory/snaps/$1_$2.snap && -n $(ls -A "/var/snap/$1/$2" 2>/dev/null) ]]
}

report_snaps() {
    local name type revision channel mode is_active own command connection file
    [[ -s $kept/work/snaps.json && -n $(list_old_snaps) ]] && ! ${option[rehearse]} || return 0 # add_rehearsal names them
    while IFS=$'\x1f' read -r name type revision channel mode is_active own; do
        file=$kept/old$snapd_directory/snaps/${name}_$revision.snap
        command="sudo snap install ${channel:+--channel=$channel }${mode:+$mode }$name"
        if [[ $revision == x* ]]; then command="sudo snap install --dangerous ${mode:+$mode }$file"; fi
        if [[ $revision == x* ]] && is_other_cpu; then command="build it for this CPU, and install it with sudo snap install --dangerous FILE"; fi
        if [[ -z $own && $type == app ]]; then
            type -P snap >/dev/null || command="sudo apt install snapd && $command"
            add_unfit "snap $name" "the lost host had it, and it is not installed here (see $kept/packages.log). Its old file is $file" "$command"
        elif [[ -n $own && $own != "$revision" ]] && has_stranded_data "$name" "$revision"; then
            add_unfit "snap $name" "it has the revision $own here, and its data is in /var/snap/$name/$revision" \
                "stop it, copy the data with sudo cp -a /var/snap/$name/$revision/. /var/snap/$name/$own, start it, and remove the old directory"
        fi
    done < <(list_old_snaps)
    while IFS= read -r connection; do
        add_unfit "snap connection $connection" "the lost host had it" "sudo snap connect $connection"
    done < <(list_lacking_connections)
}

# ---- a rehearsal and the trial of a move, whose copy can mount no snap

# list_serving_snap_units: prints those of the team that listen on a port, or run containers.
list_serving_snap_units() {
    old_value '(.inventory.port[]? | split(" ")[1]), (select(.containers | length > 0).running[] | select(startswith("snap.docker.")))' |
        only_restored | grep '^snap[.]' || true
}
