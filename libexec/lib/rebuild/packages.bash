# rebuild/packages.bash: installs the packages of a lost host, with apt and dpkg, and starts none; sourced by host.bash.
# shellcheck shell=bash
# shellcheck disable=SC2016 # jq and dpkg have their own variables
# shellcheck source=../recover/variables.bash
source "${BASH_SOURCE[0]%/*}/../recover/variables.bash"
# shellcheck source=../host/repack.bash
source "${BASH_SOURCE[0]%/*}/../host/repack.bash"

list_installed() {
    dpkg-query --show --showformat '${db:Status-Status} ${Package} ${Package}:${Architecture}\n' |
        awk '$1 != "not-installed" && $1 != "config-files" && $1 != "half-installed" {print $2; print $3}'
}

# list_absent_packages: prints the names of the old packages that this host is to get, the chosen ones first. One that needs a
# package of the old machine belongs to that machine, too.
list_absent_packages() {
    old_value '.packages | sort_by(.is_auto)[].name' | grep -E '^[a-z0-9][-a-z0-9+.:]*$' | grep -vE "$of_machine" |
        grep -vFx -f <(list_installed) -f <(cat "$kept/work/needing-machine" 2>/dev/null) || true
}

# ---- apt

# forbid_starts: the file does nothing outside of a recovery, so a killed one leaves no harm behind.
forbid_starts() {
    [[ ! -e /usr/sbin/policy-rc.d ]] || return 0
    printf '%s\n' '#!/bin/sh' '# Of caxton recover.' '[ -z "$CX_RECOVERING" ] || exit 101' | install /dev/stdin /usr/sbin/policy-rc.d
}

allow_starts() {
    if grep -qs CX_RECOVERING /usr/sbin/policy-rc.d; then rm /usr/sbin/policy-rc.d; fi
}

# quietly COMMAND…: runs apt or dpkg, which ask nothing and start nothing. Their output goes to a log.
quietly() {
    (
        umask 022
        export DEBIAN_FRONTEND=noninteractive CX_RECOVERING=1 SYSTEMD_OFFLINE=1 NEEDRESTART_SUSPEND=1 APT_LISTCHANGES_FRONTEND=none
        "$@"
    ) </dev/null >>"$kept/packages.log" 2>&1 7>&- 8>&- 9>&-
}

apt_install=(apt-get install --yes --no-install-recommends --allow-downgrades --allow-change-held-packages -o DPkg::Lock::Timeout=600
    --option=Dpkg::Options::=--force-conf{def,old})

# plan_install WORD…: sets plan to what apt would do.
plan_install() {
    plan=$(LC_ALL=C "${apt_install[@]}" --simulate -- "$@" 2>>"$kept/packages.log")
}

# changes_machine: $plan adds or removes a package of the machine.
changes_machine() {
    awk '$1 == "Remv" || ($1 == "Inst" && $3 !~ /^\[/) {print $2}' <<<"$plan" | grep -E "$of_machine" >/dev/null
}

# list_needing_machine WORD…: prints those that need a package of the old machine, or clash with one of this machine. Halving finds them.
list_needing_machine() {
    local plan
    if (($# == 0)) || { plan_install "$@" && ! changes_machine; }; then
        return 0
    elif (($# > 1)); then
        list_needing_machine "${@:1:$#/2}"
        list_needing_machine "${@:$#/2+1}"
    elif changes_machine; then
        echo "$1"
    fi
}

# follow_apt: shows the lines of APT::Status-Fd on stdin. The download counts as the first third.
follow_apt() {
    local kind percent began=$SECONDS
    while IFS=: read -r kind _ percent _; do
        [[ $percent =~ ^([0-9]{1,3})([.,]|$) ]] || continue
        percent=$((10#${BASH_REMATCH[1]}))
        if [[ $kind == dlstatus ]]; then percent=$((percent / 3)); else percent=$((34 + percent * 2 / 3)); fi
        show_progress "$(describe_share "$percent" $((SECONDS - began)))"
    done
    show_progress ""
}

# run_apt WORD…
run_apt() {
    if [[ -n $ticker ]]; then
        quietly "${apt_install[@]}" -o APT::Status-Fd=3 -- "$@" 3> >(follow_apt)
    else
        quietly "${apt_install[@]}" -- "$@"
    fi
}

# try_install WORD…: true if dpkg has them all afterwards. A package that can't be configured yet makes every later call of apt fail.
try_install() {
    local plan
    plan_install "$@" || return
    if changes_machine || grep -qE '^Remv (openssh-server|sudo|systemd|systemd-sysv) ' <<<"$plan"; then return 1; fi
    [[ -z ${CX_REHEARSAL_NETWORK-} ]] || quietly on_network "${apt_install[@]}" --download-only -- "$@" || return
    run_apt "$@" || ! awk '$1 == "Inst" {print $2}' <<<"$plan" | grep -qvFx -f <(list_installed)
}

# install_some WORD…: as many as possible. One that fails is found by halving, and then tried in any version.
install_some() {
    (($#)) && ! try_install "$@" || return 0
    if (($# > 1)); then
        install_some "${@:1:$#/2}"
        install_some "${@:$#/2+1}"
    elif [[ $1 == *=* ]]; then
        try_install "${1%=*}" || true
    fi
}

# update_lists: also finishes what a killed run has left. A source that is gone stops no other one.
update_lists() {
    forbid_starts
    quietly dpkg --configure --pending --force-conf{def,old} || true
    quietly on_network timeout 15m apt-get update || true
    quietly "${apt_install[@]}" --fix-broken --no-remove || true
}

# ---- sources

own_codename() {
    # shellcheck source=/dev/null
    (source /etc/os-release && echo "${VERSION_CODENAME-}")
}

# put_source PATH MODE: writes stdin there, unless apt would then refuse all its sources, as it does for two keys of one source.
put_source() {
    install -D -m "$2" /dev/stdin "$1"
    if ! apt-get indextargets --no-release-info &>/dev/null; then
        rm "$1"
        return 1
    fi
}

# add_source FILE: gives this host the sources of an old file, other than its system's own. They get this host's release and CPU.
add_source() {
    local old=$kept/work$1 path=$1
    awk -v old="$(old_value .release.codename)" -v new="$(own_codename)" -v own="$(old_value '[.own_sources[].uri] | unique | join(" ")')" \
        -v old_cpu="$(old_value '.architecture // ""')" -v new_cpu="$(dpkg --print-architecture)" -f "$lib/rebuild/foreign-sources.awk" "$old" >"$scratch/source"
    if ! cmp -s "$old" "$scratch/source" || [[ $1 == /etc/apt/sources.list ]] || { [[ -e $1 ]] && ! cmp -s "$old" "$1"; }; then
        path=/etc/apt/sources.list.d/recovered-${1##*/}
    fi
    if grep -q '^[^#]' "$scratch/source" && ! cmp -s "$scratch/source" "$path" && ! put_source "$path" "$(stat -c %a "$old")" <"$scratch/source"; then
        add_note "apt refuses the sources of $kept/old$1 beside this host's own."
        path=""
    fi
    if [[ $path != "$1" ]]; then note_path_aside "$1"; fi
}

# widen_own_sources: adds the parts of the distribution that the old host used and this one lacks, such as contrib, at this host's mirror.
widen_own_sources() {
    local codename targets suite component uri key
    codename=$(own_codename)
    targets=$(apt-get indextargets --no-release-info --format '$(RELEASE) $(COMPONENT) $(REPO_URI)' 'Identifier: Packages')
    while read -r suite component; do
        ! grep -q "^$suite $component " <<<"$targets" || continue
        uri=$(awk -v suite="${suite%-backports}" '$1 == suite && $2 == "main" {print $3; exit}' <<<"$targets")
        for key in "" /usr/share/keyrings/debian-archive-keyring.{gpg,pgp}; do
            [[ -n $uri ]] || break
            ! put_source "/etc/apt/sources.list.d/recovered-$suite-$component.list" 0644 <<<"deb ${key:+[signed-by=$key] }$uri $suite $component" || break
        done
    done < <(old_value '.release.codename as $old | [.own_sources[] | "\(.suite | sub("^(\($old)|(old)*stable)"; $new)) \(.component)"]
        | unique[] | select(test("^[-a-z]+ [-a-z]+$"))' --arg new "$codename")
}

# try_source list|sources: fails, and prints apt's reason, unless apt can read the source on stdin, which has that form. This host's
# lists stay as they are.
try_source() {
    local trial=$kept/work/source-trial logged_bytes
    logged_bytes=$(stat -c %s "$kept/packages.log" 2>/dev/null || echo 0)
    rm -rf "$trial"
    mkdir -p "$trial"/{parts,lists/partial}
    cat >"$trial/parts/source.$1"
    LC_ALL=C quietly on_network timeout 2m apt-get update --error-on=any -o Dir::Etc::SourceList=/dev/null -o "Dir::Etc::SourceParts=$trial/parts" \
        -o "Dir::State::Lists=$trial/lists" -o Dir::Cache::pkgcache= -o Dir::Cache::srcpkgcache= && return
    # apt tells what is wrong with a signature only in a warning.
    dd if="$kept/packages.log" skip="$logged_bytes" iflag=skip_bytes status=none | grep -E '^(E: |W: .*signature)' |
        sed -nE '1 {s/^.: //; s,//[^/ ]*@,//,g; s/[. ]+$//; p}' || true
    return 1
}

# switch_silent_entries_off FILE: makes a comment of each source in it that apt can't use.
switch_silent_entries_off() {
    local entry address reason separator=$'\n' text=""
    if [[ $1 == *.sources ]]; then separator=""; fi
    while IFS= read -rd '' entry; do
        address=$(grep -v '^\s*#' <<<"$entry" | grep -oE '[a-z+]+:/[^ ]*' | head -n 1 | sed -E 's,//[^/]*@,//,') || true
        if [[ -n $address ]] && ! reason=$(try_source "${1##*.}" <<<"$entry"); then
            entry="# ${entry//$'\n'/$'\n'# }"
            add_note "apt can't use the source $address for $own_system on this CPU (${reason:-no answer}), so it is switched off in $1. Its packages get no updates."
        fi
        text+=$entry$'\n'
        [[ -n $separator ]] || text+=$'\n'
    done < <(awk -v RS="$separator" '{printf "%s%c", $0, 0}' "$1")
    if [[ $(<"$1") != "$(printf %s "$text")" ]]; then printf %s "$text" >"$1"; fi
}

# switch_silent_sources_off: after the files and packages, which a source may need. One that has nothing for this system would make
# each `apt-get update` fail.
switch_silent_sources_off() {
    local old path
    is_other_release || is_other_cpu || return 0
    for old in "$kept"/work/etc/apt/sources.list{,.d/*.list,.d/*.sources}; do
        path=/etc/apt/sources.list.d/recovered-${old##*/}
        if [[ ! -f $path ]] && ! is_path_aside "${old#"$kept/work"}"; then path=${old#"$kept/work"}; fi
        if [[ -f $old && -f $path ]]; then switch_silent_entries_off "$path"; fi
    done
}

# set_distribution_aside: keeps the keys and pins of another distribution from this host's apt.
set_distribution_aside() {
    local path names
    names=$(old_value '.release | .id, .codename | select(. != "")')
    for path in "$kept"/work/etc/apt/{trusted.gpg.d/*,preferences,preferences.d/*}; do
        [[ -f $path ]] || continue
        if grep -qiF -- "$names" <<<"${path##*/}" || { [[ $path != */trusted.gpg.d/* ]] && grep -i '^Pin:' "$path" | grep -iF -- "$names" >/dev/null; }; then
            note_path_aside "${path#"$kept/work"}"
            rm "$path"
        fi
    done
}

add_sources() {
    local path name
    if is_other_distribution; then set_distribution_aside; fi
    for path in /etc/apt/{keyrings,trusted.gpg,trusted.gpg.d,auth.conf,auth.conf.d,preferences,preferences.d}; do
        if [[ -e $kept/work$path ]]; then cp -an "$kept/work$path" /etc/apt || true; fi # some versions of cp fail for what is there
    done
    # The apt of Debian 13 no longer reads the file into which `apt-key add` has put keys.
    if [[ -s $kept/work/etc/apt/trusted.gpg ]] && is_other_release; then
        install -D -m 0644 "$kept/work/etc/apt/trusted.gpg" /etc/apt/trusted.gpg.d/recovered.gpg
    fi
    while IFS= read -r path; do
        [[ $path == /* && ! -e $path ]] || continue
        if [[ -f $kept/work$path ]]; then cat "$kept/work$path"; else old_value '.keys[$path] // ""' --arg path "$path" | base64 -d; fi |
            (umask 022 && install -D -m 0644 /dev/stdin "$path")
    done < <(cat "$kept"/work/etc/apt/sources.list{,.d/*} 2>/dev/null | grep -oiP '^[^#]*signed-by[=:] *\K/[^] ,]+' | grep -vE '/(debian|ubuntu)-archive-')
    if [[ ! -e $kept/work/has-sources ]] && ! is_other_distribution; then widen_own_sources; fi
    touch "$kept/work/has-sources"
    for path in "$kept"/work/etc/apt/sources.list{,.d/*.list,.d/*.sources}; do
        if [[ -f $path ]]; then add_source "${path#"$kept/work"}"; fi
    done
    for name in $(old_value '[.packages[].name | capture(":(?<name>[a-z0-9]+)$").name] | unique[]'); do
        dpkg --add-architecture "$name"
    done
}

# ---- which packages

ask_old_dpkg() {
    dpkg-query --admindir "$kept/work/var/lib/dpkg" "$@"
}

# rebuild_package NAME: makes a package of the saved files of one that no source has, and prints its path.
rebuild_package() {
    local tree=$kept/work/package file=$kept/work/${1%:*}.deb
    rm -rf "$tree"
    choose_backup "$rest"
    ask_old_dpkg --listfiles "$1" | jq -Rn '[inputs | select(startswith("/"))]' >"$scratch/files.json" &&
        fetch_files "$tree" '{only: $files[0]}' --slurpfile files "$scratch/files.json" || return
    rm -f "$tree"/.cx-restore*
    write_package_control "$1" "$tree" ask_old_dpkg && quietly dpkg-deb --build -Znone "$tree" "$file" && echo "$file"
    rm -rf "$tree"
}

# fits_cpu NAME: the saved files of that package can be used here.
fits_cpu() {
    ! is_other_cpu || [[ $(ask_old_dpkg --show --showformat '${Architecture}' -- "$1" 2>/dev/null) == all ]]
}

# choose_package NAME VERSION auto|chosen|held IS_SAVED: prints the word for apt, if there is one. A package that the team has chosen
# comes in the version that has written its data, where a source has that.
choose_package() {
    local newest=${candidates[$1]-}
    if [[ $3 != auto && " ${versions[$1]-} " == *" $2 "* ]]; then
        echo "$1=$2"
    elif $4 && fits_cpu "$1" && { [[ -z $newest || $3 == held ]] || dpkg --compare-versions "$newest" lt "$2"; } && ! { $is_other && [[ $3 == auto ]]; }; then
        rebuild_package "$1" </dev/null || true
    elif [[ -n $newest ]]; then
        echo "$1"
        if [[ $3 != auto ]] && dpkg --compare-versions "$newest" lt "$2"; then add_note "$1 is older than on the lost host: $newest, not $2."; fi
    elif $is_other && [[ $3 != auto ]]; then
        apt-cache pkgnames -- "${1%%[0-9]*}" | find_successor "$1"
    fi
}

# choose_packages NAME…: prints the words for apt.
choose_packages() {
    local name version how is_saved is_other=false
    local -A versions=() candidates=()
    if is_other_release; then is_other=true; fi
    while read -r name how version; do
        if [[ $how == candidate ]]; then candidates[$name]=$version; else versions[$name]+=" $version"; fi
    done < <(LC_ALL=C apt-cache policy -- "$@" 2>/dev/null | awk '/^[^ ]/ {name = substr($1, 1, length($1) - 1)}
        $1 == "Candidate:" && $2 != "(none)" {print name, "candidate", $2} /^     [^ ]+ -?[0-9]+$/ {print name, "version", $1}')
    while read -r name version how is_saved; do
        choose_package "$name" "$version" "$how" "$is_saved"
    done < <(jq -r '.sourceless as $saved | .packages | sort_by(.is_auto)[] | select(.name | IN($ARGS.positional[]))
        | "\(.name) \(.version) \(if .is_held then "held" elif .is_auto then "auto" else "chosen" end) \(.name | sub(":.*"; "") | IN($saved[]))"' \
        --args "$@" <"$facts")
}

# list_outdated_packages: those that an earlier run of a move has installed, and that the old host has upgraded since.
list_outdated_packages() {
    local name version present
    while read -r name version present; do
        if dpkg --compare-versions "$present" lt "$version"; then echo "$name"; fi
    done < <(old_value '.packages[] | "\(.name) \(.version)"' | awk 'FILENAME == ARGV[1] {is_own[$1]; next} FILENAME == ARGV[2] {here[$1] = $2; next}
        !($1 in is_own) && here[$1] != "" && here[$1] != $2 {print $0, here[$1]}' "$kept/work/own-packages" <(dpkg-query --show --showformat '${Package} ${Version}\n') -)
}

# list_wanted_packages: the absent and outdated ones, and those that were held in another version than this host has.
list_wanted_packages() {
    local name version
    list_absent_packages
    if is_move && ! is_other_release; then list_outdated_packages; fi
    while read -r name version; do
        [[ $name =~ $of_machine || $(dpkg-query --show --showformat '${Version}' -- "$name" 2>/dev/null) == @(|"$version") ]] || echo "$name"
    done < <(is_other_release || old_value '.packages[] | select(.is_held) | "\(.name) \(.version)"')
}

install_wanted() {
    local names=() words=()
    mapfile -t names < <(list_wanted_packages)
    ((${#names[@]})) || return 0
    say "packages to install: ${#names[@]}; apt writes to $kept/packages.log"
    update_lists
    mapfile -t words < <(choose_packages "${names[@]}")
    list_needing_machine "${words[@]}" >"$scratch/needing-machine"
    sed -E 's,.*/,,; s/(=.*|\.deb)$//' "$scratch/needing-machine" >>"$kept/work/needing-machine"
    mapfile -t words < <(printf '%s\n' "${words[@]}" | grep -vFx -e "" -f "$scratch/needing-machine")
    install_some "${words[@]}"
    rm -f "$kept"/work/*.deb
}

# mark_packages: what this host had by itself stays, also if the old one had it only for another package.
mark_packages() {
    local mark filter
    list_installed >"$scratch/installed"
    for mark in auto:.is_auto 'manual:.is_auto | not' hold:.is_held; do
        filter=${mark#*:} mark=${mark%%:*}
        old_value ".packages[] | select($filter).name" | grep -vE "$of_machine" | grep -Fx -f "$scratch/installed" |
            if [[ $mark == auto ]]; then grep -vFx -f "$kept/work/own-packages"; else cat; fi | xargs -r apt-mark "$mark" >/dev/null || true
    done
}

# ---- steps

install_packages() {
    local path
    step_has_work packages || return 0
    [[ -e $kept/work/own-packages ]] || list_installed >"$kept/work/own-packages"
    add_sources
    divert_files
    if keeps_time_source; then
        for path in "${time_paths[@]}"; do note_path_aside "$path"; done
    elif grep -qEx "$time_daemons" "$kept/work/own-packages"; then
        add_note "Other hosts could ask the lost host for the time, so its time daemon is back. Check that this machine reaches that daemon's servers."
    fi
    note_installation_begun
    install_wanted
    note_installation_ended
    hold_units
    note_step_done packages
}

# finish_packages: after the files. Some packages can be installed or configured only with those.
finish_packages() {
    local names
    ! is_step_done "all packages" || return 0
    forbid_starts
    answer_questions
    if [[ -n $(list_lacking_packages) ]]; then install_wanted; fi
    quietly dpkg --configure --pending --force-conf{def,old} || true
    allow_starts
    switch_silent_sources_off
    mark_packages
    add_overrides
    choose_alternatives
    names=$(list_lacking_packages)
    if [[ -z $names ]]; then
        note_step_done "all packages"
    elif is_other_release; then
        names=$(without_renamed_packages <<<"$names" | { grep -vFx -f <(! is_no_upgrade || list_needed_absent_packages) || true; } | paste -sd ' ')
        [[ -z $names ]] || add_note "$own_system lacks these packages, or has them under other names: $names"
        note_step_done "all packages"
    elif ! is_rest_given_up; then
        add_missing packages "these can't be installed (see $kept/packages.log): $(paste -sd ' ' <<<"$names")" \
            "give apt a source that has them, and run this again; or do without: sudo caxton recover --give-up $rest"
    fi
}

# list_lacking_packages: prints the chosen packages that are absent, and all that are not configured.
list_lacking_packages() {
    list_absent_packages | grep -Fx -f <(old_value '.packages[] | select(.is_auto | not).name') || true
    dpkg-query --show --showformat '${db:Status-Status} ${Package}\n' | awk '$1 == "unpacked" || $1 == "half-configured" {print $2}'
}

# install_needed_packages: for --data-only and supply_needs. Only what the described services need, and only from this host's own sources.
install_needed_packages() {
    local names=()
    step_has_work packages || return 0
    update_lists
    rm -f "$scratch/packages"
    find_lacks
    mapfile -t names < <(list_lacks | jq -r '.[] | select(.kind == "package").command | ltrimstr("sudo apt install ")' | sort -u)
    install_some "${names[@]}"
    allow_starts
    rm -f "$scratch/packages"
    note_step_done packages
}
