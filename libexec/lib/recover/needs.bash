# recover/needs.bash: what the services of a lost host need, and this host lacks; sourced by recover/data.bash. It writes only to
# $scratch:
#
#   needs-NAME   what the service's backup has noted, and the owners of its files
#   lacks-NAME   lines of {service, kind, name, optional, reason, command, words}. The service waits for those that are not optional
# shellcheck shell=bash
# shellcheck source=../recover/variables.bash
source "${BASH_SOURCE[0]%/*}/variables.bash"

is_planning=false # the lost host's own files are not back yet

# read_needs NAME: an owner without an account would get the number that it had on the lost host, which may be another user's
# here. But a container knows only that number.
read_needs() {
    [[ ! -e $scratch/needs-$1 ]] || return 0
    : >"$scratch/needs-$1"
    choose_backup "$1" || return 0
    tool cx-backup dump "$backup_id" cx-service/needs.json "${backup_options[@]:1}" --component description --config /dev/null \
        >"$scratch/noted" 2>/dev/null || (($? == 66)) || say "it is not known what $1 needs: $(<"$scratch/reason")"
    jq -c 'select(.version == 1).needs[]' "$scratch/noted" >"$scratch/needs-$1" || say "it is not known what $1 needs: its note is damaged"
    ! is_part_back "$1" files && ! grep -q '"kind":"image"' "$scratch/needs-$1" || return 0
    cx-backup ls "${backup_options[@]}" --component files --config /dev/null 2>/dev/null |
        jq -c '{kind: "user", name: .user} + (select(.uid >= 1000 and .uid < 60000) // {uid: null} | {uid, group: ""}),
            {kind: "group", name: .group}' | awk '!seen[$0]++' >>"$scratch/needs-$1" || true
}

# ---- Each judge_KIND NAME DETAIL sets `command` if this host lacks it, and may change `reason`. It sets `words` to the same
# command as a list, if the copy of a rehearsal can run it (supply_needs).

# find_successor PACKAGE: prints the best of the names on stdin. One with a higher number will do: postgresql-17 for postgresql-15.
find_successor() {
    jq -Rrn --arg name "$1" 'def shape: gsub("[0-9]+(\\.[0-9]+)*"; "#"); def numbers: [scan("[0-9]+") | tonumber];
        [inputs | select(.[:3] == $name[:3] and shape == ($name | shape) and numbers >= ($name | numbers))]
        | if any(. == $name) then $name else max_by(numbers) // empty end'
}

# release_of VERSION: prints 10.11 for 1:10.11.6-0+deb12u1. Within a release the data keeps its form.
release_of() {
    [[ ${1#*:} =~ ^[0-9]+(\.[0-9]+)? ]] && echo "${BASH_REMATCH[0]}"
}

judge_package() {
    local found version
    command -v dpkg-query >/dev/null || return 0
    # shellcheck disable=SC2016 # fields of dpkg
    [[ -e $scratch/packages ]] || dpkg-query --show --showformat '${db:Status-Status} ${Package} ${Version}\n' |
        sed -n 's/^installed //p' >"$scratch/packages"
    version=$(awk -v name="$1" '$1 == name {print $2; exit}' "$scratch/packages")
    if [[ -z $version ]]; then
        [[ -z $(cut -d ' ' -f 1 "$scratch/packages" | find_successor "$1") ]] || return 0
        found=$(apt-cache pkgnames -- "${1%%[0-9]*}" 2>/dev/null | find_successor "$1") || true
        reason+="${2:+ ($2)}" command="sudo apt install ${found:-$1}"
    elif [[ $1 != *-"${2%%.*}" ]] && dpkg --compare-versions "$(release_of "$version")" lt "$(release_of "$2")"; then
        reason="version $2 of $reason (it has $version)" command="sudo apt install $1"
    fi
}

judge_locale() {
    local charset=${1#*.}
    [[ -n $(env LC_ALL="$1" locale charmap 2>&1 >/dev/null) ]] || return 0
    [[ $1 == *.* ]] || charset=ISO-8859-1
    [[ ${charset,,} != utf?(-)8* ]] || charset=UTF-8
    command="sudo apt install locales && echo '$1 ${charset%@*}' | sudo tee -a /etc/locale.gen && sudo locale-gen"
    words=(add_locale "$1" "${charset%@*}")
}

# judge_user NAME [UID:GROUP]: a package may bring the account, so the commands look first. With the detail it is a person, whose
# number containers may know, and who needs the rights of GROUP, or those of root.
judge_user() {
    local uid=${2%%:*} group=${2#*:}
    if [[ $2 != *:* ]]; then
        words=(adduser --system --group "$1")
        getent passwd -- "$1" >/dev/null || command="getent passwd $1 || sudo ${words[*]}"
    elif ! getent passwd -- "$1" >/dev/null; then
        ! getent passwd -- "$uid" >/dev/null || uid=""
        words=(useradd --create-home --shell /bin/bash ${uid:+--uid "$uid"} ${group:+--groups "$group"} "$1")
        command="sudo ${words[*]}"
    elif [[ -n $group && " $(id -nG -- "$1") " != *" $group "* ]] && ! timeout 10 sudo -n -l -U "$1" /bin/sh &>/dev/null; then
        words=(usermod --append --groups "$group" "$1")
        reason+=" in the group $group" command="sudo ${words[*]}"
    fi
}

judge_group() {
    words=(groupadd --system "$1")
    getent group -- "$1" >/dev/null || command="getent group $1 || sudo ${words[*]}"
}

judge_unit() {
    local own=$old_host/config/elsewhere/etc/systemd/system
    [[ -d /run/systemd/system ]] && ! systemctl cat -- "$1" >/dev/null 2>&1 || return 0
    if [[ ! -f $own/$1 && ! -f $own/${1/@*./@.} ]]; then
        command="# install the software that has $1"
    elif ! $is_planning; then
        command="# --yes restores $1"
    fi
}

# judge_image NAME DIGEST: by now the name may stand for a newer image, which may not read the data.
judge_image() {
    local id
    if id=$(timeout 20 docker image inspect --format '{{.Id}}' -- "${2:-$1}" 2>/dev/null); then
        [[ $1 == *@* || $id == "$(timeout 20 docker image inspect --format '{{.Id}}' -- "$1" 2>/dev/null)" ]] || command="sudo docker tag $2 $1"
    elif [[ $2 == *@* ]]; then
        ! $is_planning || return 0 # the recovery pulls it
        reason+=" ($2)" command="sudo docker pull $2"
        [[ $1 == *@* ]] || command+=" && sudo docker tag $2 $1"
    else
        command="sudo docker pull $1"
    fi
}

judge_directory() {
    words=(install -d ${2:+-o "$2"} "$1")
    [[ -d $1 ]] || command="sudo install -d ${2:+-o $2 }${1@Q}"
}

judge_file() {
    [[ -e $1 || -f $old_host/config/elsewhere$1 ]] || command="# install ${1@Q}: the service's backup does not have it"
}

judge_mount() {
    mountpoint -q -- "$1" || command="# mount a disk at ${1@Q}, unless the one below has room"
}

# ---- all of them

# judge_needs NAME: writes lacks-NAME. A service that has nothing to restore waits for nothing.
judge_needs() {
    local kind name optional detail reason command words
    if ${option[rehearse]:-false} && is_dry_run; then return 0; fi # see supply_needs
    read_needs "$1"
    described "$1" '{kind: "unit", name: .units[]?}, {kind: "group", name: .certificate.group},
        {kind: "user", name: (.user, .jobs[]?.user, .backup.streams[]?.user, .certificate.owner)},
        {kind: "package", name: (.package | arrays[], strings), optional: true}' |
        jq -rs -f "$lib/recover/needs.jq" - "$scratch/needs-$1" >"$scratch/wanted"
    while IFS=$'\t' read -r kind name optional detail; do
        [[ $kind == @(package|locale|user|group|unit|image|directory|file|mount) ]] || continue
        reason="the $kind $name" command="" words=()
        "judge_$kind" "$name" "$detail" </dev/null
        [[ -n $command ]] || continue
        is_service_pending "$1" || needs_certificate "$1" || optional=true
        [[ $kind != mount ]] || ! has_rest_backup || continue # see waits_for_disk
        [[ $kind == @(user|group|unit) ]] || ! ${option[force]:-false} || optional=true
        jq -nc --arg service "$1" --arg kind "$kind" --arg name "$name" --argjson optional "$optional" --arg reason "$reason" \
            --arg command "$command" --arg words "$(printf '%s\t' "${words[@]}")" '{$service, $kind, $name, $optional, $reason, $command, $words}'
    done <"$scratch/wanted" >"$scratch/lacks-$1"
}

# report_lacks NAME: false if the service need not wait for anything. What apt can install on another system is there by now.
report_lacks() {
    local advice=""
    if puts_rest_back && is_no_upgrade; then
        advice="use a server with $old_system, or install that from a source that has it for $own_system; then: $recover_line (--force tries without)"
    fi
    [[ -s $scratch/lacks-$1 ]] && jq -cse --arg line "$recover_line" --arg advice "$advice" 'select(all(.optional) | not)
        | {what: "service \(.[0].service)", reason: "this host lacks \(map(.reason) | join(", "))",
           command: ([(map(select(.kind == "package").command | ltrimstr("sudo apt install ")) | select(length > 0)
                      | "sudo apt install \(join(" "))"), $line] | join(" && "))} as $lack
        | if $advice != "" and any(.kind == "package") then $lack + {command: $advice} else $lack end' "$scratch/lacks-$1" >>"$scratch/missing"
}

# list_lacks: prints those of all services as one list, the packages first.
list_lacks() {
    cat /dev/null "$scratch"/lacks-?* | jq -cs 'map(del(.words)) | sort_by(.kind != "package")'
}

# read_planned_descriptions: the settings come only when the host has joined. These copies are only read, never obeyed.
read_planned_descriptions() {
    local directory part planned=$scratch/planned settings=$scratch/living-settings
    [[ -d $settings ]] || settings=$old_host/config/cluster-settings
    mkdir -m 0700 "$planned"
    for directory in "$settings" "$old_host/config" "$(config_home)"; do
        for part in services files secrets; do
            [[ ! -d $directory/$part ]] || cp -R --remove-destination "$directory/$part" "$planned"
        done
    done
    cp "$scratch/config.yaml" "$planned"
    CX_CONFIG=$planned/config.yaml read_descriptions
}

# is_of_paths NAME: `cx-backup create --path` has made up that name, so no description has it.
is_of_paths() {
    [[ $1 =~ ^files-[0-9a-f]{6}$ && -z $(described "$1" .name) ]]
}

# is_rest NAME: rebuild/host.bash deals with it.
is_rest() {
    has_rest_backup && [[ $1 == "$rest" ]]
}

# find_lacks: judges all services, before anything is changed.
find_lacks() {
    local name is_planning=true
    ! puts_rest_back || return 0 # the rest of the host has all that they need
    while IFS= read -r name; do
        is_of_paths "$name" || is_rest "$name" || is_service_done "$name" || judge_needs "$name"
    done < <(jq -rs '[.[0].backups[].name, .[1].services[].name | strings] | unique[]' "$recovering" "$scratch/services.json" | ids_only)
}
