# rebuild/release.bash: the settings of the lost host that another release does not read; sourced by host.bash.
# Only a person can carry them over, since a program's settings change their meaning between its versions.
# shellcheck shell=bash
# shellcheck disable=SC2016 # jq, awk and dpkg have their own variables
# shellcheck source=../recover/variables.bash
source "${BASH_SOURCE[0]%/*}/../recover/variables.bash"

# ---- what the packages have

# ask_about_packages FIELD DPKG_QUERY: prints the lines of that field for the installed packages, other than the machine's.
ask_about_packages() {
    "$2" --show --showformat "\${db:Status-Status} \${Package}\n\${$1}\n" |
        machine=$of_machine awk '/^[^ ]/ {counts = $1 != "config-files" && $2 !~ ENVIRON["machine"]} counts && sub(/^ /, "")'
}

# list_packaged_settings DPKG_QUERY: prints the packages' paths in /etc, and where the drop-ins of their units would be.
list_packaged_settings() {
    ask_about_packages db-fsys:Files "$1" | sed -nE 's,^(/usr)?/lib(/systemd/system/[^/]+\.service)$,/etc\2.d,; \,^/etc/,p'
}

# list_packaged_sums DPKG_QUERY ROOT: prints "MD5  PATH" for each file of settings as its package has made it. ucf has those that dpkg lacks.
list_packaged_sums() {
    ask_about_packages Conffiles "$1" | sed -nE 's/^(.*) ([0-9a-f]{32})$/\2  \1/p'
    [[ ! -f $2/var/lib/ucf/hashfile ]] || cat "$2/var/lib/ucf/hashfile"
}

# pair_renamed_paths: prints each old path that has a version, and its successor, with a tab between them: /etc/php/8.2 and /etc/php/8.4.
pair_renamed_paths() {
    jq -rn --rawfile old <(list_packaged_settings ask_old_dpkg) --rawfile new <(list_packaged_settings dpkg-query) '
        def shape: gsub("[0-9]+(\\.[0-9]+)*"; "#");
        def numbers: [scan("[0-9]+") | tonumber];
        def versioned: . / "\n" | map(select(test("[0-9][^/]*$"))) | unique;
        ($old | versioned) as $old | ($new | versioned) as $new | ($new - $old | map({path: ., shape: shape})) as $added
        | [($old - $new)[] as $path | ($path | shape) as $shape
            | $added | map(select(.shape == $shape).path | select(numbers > ($path | numbers))) | max_by(numbers) | values | [$path, .]]
        | . as $pairs | .[] | select(.[0] as $path | any($pairs[]; .[0] as $top | $path | startswith($top + "/")) | not) | join("\t")'
}

# ---- what the team has changed

# is_own_setting PATH SUMS: it is there, and is not as a package has made it.
is_own_setting() {
    [[ -f $1 ]] && ! grep -qFx -- "$(md5sum <"$1" | cut -c -32)  $1" <<<"$2"
}

# list_settings_at PATH: prints the files there, without copies. Of the links, only those to the team's own places are settings.
list_settings_at() {
    local path
    [[ -e $1 ]] || return 0
    while IFS= read -r path; do
        if [[ ! -L $path || $(realpath -m -- "$path") != @("$1"|/usr/share|/usr/lib|/etc/ssl)/* ]]; then echo "$path"; fi
    done < <(find "$1" -regextype posix-extended ! -type d ! -regex '.*([[:cntrl:]].*|~|\.(bak|old|orig|save|swp|(dpkg|ucf)-[a-z]+))' | sort)
}

# list_unread_settings: prints each changed file and, after a tab, its new place if it has one. A file counts as carried over once
# the team has written that place, and no longer if the old file changes after that.
list_unread_settings() {
    local old_sums new_sums renamed old new path place
    old_sums=$(list_packaged_sums ask_old_dpkg "$kept/old") new_sums=$(list_packaged_sums dpkg-query "") renamed=$(pair_renamed_paths)
    while IFS=$'\t' read -r old new; do
        while IFS= read -r path; do
            place=$new${path#"$old"}
            if is_own_setting "$place" "$new_sums" && [[ ! $path -nt $place ]]; then continue; fi
            if is_own_setting "$path" "$old_sums" && ! cmp -s "$path" "$place"; then printf '%s\t%s\n' "$path" "$place"; fi
        done < <(list_settings_at "$old")
    done <<<"$renamed"
    while IFS= read -r path; do
        if [[ $path != /etc/sysctl.conf ]] && is_own_setting "$path" "$old_sums"; then echo "$path"; fi
    done < <(list_packaged_sums ask_old_dpkg /nonexistent | cut -c 35- | grep -vFx -f <(cut -c 35- <<<"$new_sums") |
        awk -F '\t' 'NR == FNR {if (NF) tops[$1]; next} {for (top in tops) if (index($0 "/", top "/") == 1) next; print}' <(echo "$renamed") -)
}

has_release_changed() { are_rest_files_back && is_other_release && ! is_dry_run; }

# describe_unread_settings: prints a sentence for each, for the end of a recovery.
describe_unread_settings() {
    local path place
    has_release_changed || return 0
    while IFS=$'\t' read -r path place; do describe_unread_setting "$path" "$place"; done < <(list_unread_settings)
}

describe_unread_setting() { # PATH PLACE
    if [[ -n $2 ]]; then
        echo "$own_system does not read $1: carry your settings over to $2."
    else
        echo "You have changed $1, which no package of $own_system has. Check whether anything reads it."
    fi
}

# report_unread_settings: for the first command of a move. A file without a new place may still be read, so it is only a note.
report_unread_settings() {
    local path place
    has_release_changed || return 0
    while IFS=$'\t' read -r path place; do
        if [[ -n $place ]]; then
            add_missing "file $path" "it has your settings, and $own_system reads $place instead" \
                "on this server, carry them over to ${place@Q}; or remove ${path@Q} here if you don't need them there"
        else
            add_note "$(describe_unread_setting "$path" "")"
        fi
    done < <(list_unread_settings)
}

# keep_sysctl_conf: a step. systemd reads /etc/sysctl.conf only through a link, which Debian 13 lacks. The link comes before the
# trial of the login, so that this tries the file, too.
keep_sysctl_conf() {
    local link=/etc/sysctl.d/99-sysctl.conf
    ! is_planned || return 0
    if [[ -L $kept/work$link && ! -L $link && ! -e $link ]] && grep -qsFx /etc/sysctl.conf "$kept/tried"; then
        for_others mkdir -p "${link%/*}"
        ln -s ../sysctl.conf "$link"
    fi
}

# without_renamed_packages: prints those of stdin that this host does not have under a newer name, as libssl3t64 is for libssl3.
without_renamed_packages() {
    jq -Rrn --rawfile installed <(list_installed) 'def shape: sub(":.*"; "") | sub("t64$"; "") | gsub("[0-9]+(\\.[0-9]+)*"; "#");
        ($installed / "\n" | map(shape)) as $shapes | inputs | select(shape | IN($shapes[]) | not)'
}
