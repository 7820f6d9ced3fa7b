# rebuild/system.bash: names the systems of the lost host and of this one, and what can't run here if they differ; sourced by
# host.bash. The next release of the same distribution is an upgrade: see release.bash.
# shellcheck shell=bash
# shellcheck disable=SC2016 # jq and dpkg have their own variables
# shellcheck source=../recover/variables.bash
source "${BASH_SOURCE[0]%/*}/../recover/variables.bash"

# ---- the two systems

# compare_systems: sets systems, as the result has it, and old_system, own_system and system_differences.
compare_systems() {
    local cpu
    cpu=$(dpkg --print-architecture)
    # shellcheck source=/dev/null
    systems=$(source /etc/os-release && old_value 'include "system"; compare_systems({$id, $version, $codename, $architecture})' -c -L "$lib/recover" \
        --arg id "${ID-}" --arg version "${VERSION_ID-}" --arg codename "${VERSION_CODENAME-}" --arg architecture "$cpu")
    { read -r old_system && read -r own_system && read -r system_differences; } < <(jq -r '.old.name, .new.name, (.differences | join(" "))' <<<"$systems")
}

is_other_distribution() { [[ $system_differences == *distribution* ]]; }
is_other_cpu() { [[ $system_differences == *architecture* ]]; }

# is_no_upgrade: this system may lack a package, and have nothing in its place.
is_no_upgrade() { is_other_distribution || [[ $system_differences == *older_release* ]]; }

# name_packages_for_cpu: a package that the lost host had for a second CPU is wanted for this host's own.
name_packages_for_cpu() {
    old_value '.packages |= (map(.name |= sub(":.*"; "")) | sort_by(.is_auto) | unique_by(.name))' -c >"$facts.new"
    mv -T "$facts.new" "$facts"
}

name_systems() {
    local line
    while IFS= read -r line; do
        say "$line"
    done < <(jq -r -L "$lib/recover" --arg node "${option[node_id]}" 'include "system"; describe_systems($node)' <<<"$systems")
}

# add_systems: completes the result on stdin.
add_systems() {
    jq -c --argjson systems "${systems:-null}" 'if $systems then .systems = $systems else . end'
}

# add_unfit WHAT REASON ADVICE: a move offers --accept by itself.
add_unfit() {
    local advice="$3; then: $recover_line"
    if ${option[rehearse]}; then
        advice=$3
    elif ! is_move; then
        advice+="; or do without: sudo caxton recover --give-up $rest"
    fi
    add_missing "$1" "$2" "$advice"
}

# ---- packages

# list_needed_absent_packages: prints each whose unit ran, and each chosen one that has a program, or only stands for other packages.
list_needed_absent_packages() {
    local names=()
    mapfile -t names < <(list_absent_packages | without_renamed_packages)
    ((${#names[@]})) || return 0
    { ask_old_dpkg --show --showformat '${Package}\n${db-fsys:Files}\n' -- "${names[@]}" 2>/dev/null || true; } |
        jq -Rrn --slurpfile old "$facts" --arg units "$(old_value '.running[]' | only_restored | sed 's/@.*\./@./')" '
        ($units / "\n") as $units | [$old[0].packages[] | select(.is_auto | not).name] as $chosen
        | reduce (inputs | select(. != "")) as $line ([]; if $line | startswith(" ") then .[-1].files += [$line[1:]] else . + [{name: $line, files: []}] end)
        | .[] | select(any(.files[]; contains("/systemd/system/") and (sub(".*/"; "") | IN($units[])))
            or (IN(.name; $chosen[]) and (any(.files[]; test("/s?bin/.")) or all(.files[]; test("^/([.]|usr(/share(/(doc|lintian)(/.*)?)?)?)$"))))).name'
}

report_needed_absent_packages() {
    local name
    while IFS= read -r name; do
        add_unfit "package $name" "$old_system had it, and it can't be installed on $own_system" \
            "use a server with $old_system, or install it from a source that has it for $own_system"
    done < <(list_needed_absent_packages)
}

# ---- programs and images of the other CPU

# list_foreign_programs DIRECTORY…: prints each place that has programs for the lost host's CPU, and after a tab how many.
# Its last line is `unfinished` if the time was too short. Nothing runs the copies of cx that old backups have in /opt/caxton.
list_foreign_programs() {
    local status=0
    timeout --kill-after 5 120 find "$@" -regextype posix-extended \
        \( -name '*[[:cntrl:]]*' -o -name .cache -o -name .git -o -name prebuilds -o -name '.*-server' -o -path /opt/caxton \
        -o -fstype nfs -o -fstype nfs4 -o -fstype cifs \) -prune \
        -o -type f \( -perm /111 -o -regex '.*\.(node|so(\.[0-9.]+)?)' \) -print 2>/dev/null |
        perl "$lib/rebuild/foreign-programs.pl" "$(old_value .architecture)" || status=$?
    ((status < 124)) || echo unfinished
}

report_foreign_programs() {
    local place count
    while IFS=$'\t' read -r place count; do
        if [[ $place == unfinished ]]; then
            add_note "The search for programs of the other CPU has stopped after two minutes, so there may be more."
        else
            add_unfit "programs in $place" "$count of its files are built for $(old_value .architecture), and can't run on this CPU" \
                "build or install them anew on this server, or remove them"
        fi
    done < <(list_foreign_programs /usr/local /opt /srv /home /root /var/www /usr/lib/node_modules /var/lib/containers)
}

# report_foreign_images: a registry gives the image for this CPU, if it has one. A saved one is always the old CPU's.
report_foreign_images() {
    local name is_saved cpu found
    cpu=$(old_value .architecture)
    while read -r name is_saved; do
        if ! found=$(timeout 20 docker image inspect --format '{{.Architecture}}' -- "$name" 2>/dev/null </dev/null) && $is_saved; then found=$cpu; fi
        if [[ $found == "$cpu" ]]; then
            add_unfit "CPU of image $name" "it is built for $cpu, and can't run on this CPU" "build it anew on this server, and make its containers anew"
        fi
    done < <(old_value '.images[]? | "\(.names[0] // .id) \(.file != "")"')
}

# report_unfit_software: in each run, once the files of the services are back, too.
report_unfit_software() {
    if ! puts_rest_back || ! are_rest_files_back || is_rest_given_up || is_dry_run; then return 0; fi
    report_snaps
    if is_no_upgrade; then report_needed_absent_packages; fi
    if is_other_cpu; then
        report_foreign_programs
        report_foreign_images
    fi
}
