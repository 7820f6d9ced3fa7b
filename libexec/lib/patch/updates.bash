# patch/updates.bash: the updates that apt has for this host, and whether they need a reboot; sourced by patch.
# shellcheck shell=bash disable=SC2154 # the script sets its window, own and notes
# shellcheck source=../change/package.bash
source "${BASH_SOURCE[0]%/*}/../change/package.bash"
# shellcheck source=../patch/kept-packages.bash
source "${BASH_SOURCE[0]%/*}/kept-packages.bash"

# Our pins, unlike holds, can't stay behind. Our downloads have a directory of their own, so a turn removes nobody else's.
apt_ours=(-o "Dir::Etc::Preferences=$scratch/preferences" -o Dir::Cache::Archives=cx-patch)
# A new kernel is a new package, so new packages are allowed. Nothing is removed.
apt_upgrade=("${apt_get[@]}" "${apt_ours[@]}" upgrade --with-new-pkgs)

# ---- what change/package.bash needs

# run_limited SECONDS COMMAND…: what changes packages runs in a unit of its own, because a lost lock or terminal must not end dpkg.
run_limited() {
    if [[ -n ${changes_packages-} && -d /run/systemd/system && -z ${CX_CONFIG-} ]]; then
        : >"$scratch/output"
        : >"$scratch/errors"
        run_as_unit "caxton maintenance patch: apt" "$scratch/output" "$scratch/errors" timeout -k 5 "$@"
    else
        (close_inherited && exec setsid --wait timeout -k 5 "$@") </dev/null >"$scratch/output" 2>"$scratch/errors"
    fi
}

judge_command() { # WHAT STATUS
    [[ -z $journal ]] || cat "$scratch/output" "$scratch/errors" >>"$run_dir/apt.log"
    (($2 == 0)) || fail_step "$1: $(describe_failure "$2")"
}

keep_quiet() { :; } # the drain's quiet time covers the waits for apt

# ---- apt

# look_at_updates: prints the report of `cx-health updates`, and writes the pins that keep apt to it.
look_at_updates() {
    tool cx-health updates --save --json "${dry[@]}" >"$scratch/updates" &&
        jq -r .preferences "$scratch/updates" >"$scratch/preferences" && cat "$scratch/updates"
}

# refresh_lists: one source that fails must not hold back the updates of the others, so the failure only goes into the report.
refresh_lists() {
    if (run_apt "apt-get update" apt-get update -q --error-on=any); then
        rm -f "$notes/refresh-error"
    else
        { grep . "$scratch/reason" || echo "apt-get update has failed"; } | write_file "$notes/refresh-error" 0644
        : >"$scratch/reason"
    fi
}

download_updates() {
    local status=0
    (look_at_updates) >/dev/null && for_others mkdir -p "$(apt_path Dir::Cache/d)cx-patch/partial" || return
    is_dpkg_unfinished || (run_apt "the download" "${apt_upgrade[@]}" --download-only) || status=$?
    ((status != 0)) || return 0
    grep -q 'enough free space' "$scratch/errors" || exit "$status" # apt's words
    forget_earlier_packages
    run_apt "the download" "${apt_upgrade[@]}" --download-only
}

install_updates() {
    local changes_packages=true
    look_at_updates >/dev/null
    if is_dpkg_unfinished; then
        finish_dpkg
        repair_packages "${apt_ours[@]}"
    fi
    run_apt "apt-get upgrade" "${apt_upgrade[@]}"
    [[ -z $(list_packages_in .H) ]] || fail_step "apt can't install these again: $(list_packages_in .H | xargs)"
}

# run_hook before|after
run_hook() {
    local policy hook path status=0
    policy=$(tool cx-config policy maintenance --json)
    mapfile -d '' -t hook < <(jq -j --arg key "$1" '.maintenance.patching[$key][]? + "\u0000"' <<<"$policy")
    ((${#hook[@]})) || return 0
    hook[0]=$(cd / && PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin type -P -- "${hook[0]}") ||
        fail_step "patching.$1: its program is missing"
    for path in "${hook[0]}" "$(jq -r .source <<<"$policy")"; do
        ! belongs_to_others "$path" || fail_step "patching.$1: others than root may change $path"
    done
    run_limited "$command_timeout" env -C / "CX_NODE=$own" "${hook[@]}" || status=$?
    cat "$scratch/output" "$scratch/errors" | tail -c 65536 >"$run_dir/$1.log"
    ((status == 0)) || fail_step "patching.$1: $(describe_failure "$status")"
}

# ---- room

# remove_old_kernels: those that apt calls unneeded. It keeps the one that runs, and the newest.
remove_old_kernels() {
    local kernels changes_packages=true
    mapfile -t kernels < <(apt-get autoremove --simulate | awk '/^(Remv|Purg) linux-[^ ]*-[0-9]+\.[0-9]/ {print $2}' | grep -vF "$(uname -r)")
    ((${#kernels[@]} == 0)) || run_apt "the removal of old kernels" "${apt_get[@]}" purge "${kernels[@]}"
}

# list_new_files: prints the contents of the downloaded updates, as `tar -tv` does. apt does not copy those of a local source.
list_new_files() {
    local uri file cache
    cache=$(apt_path Dir::Cache/d)cx-patch
    "${apt_upgrade[@]}" -qq --print-uris -o "Dir::Cache::Archives=$scratch" | tr -d "'" | while read -r uri file _; do
        uri=$(printf %b "${uri//%/\\x}")
        if [[ $uri == file:* ]]; then dpkg-deb -c "${uri#file:}"; elif [[ -f $cache/$file ]]; then dpkg-deb -c "$cache/$file"; fi
    done
}

# find_lack_of_room [DIRECTORY]: prints which file system is too small for the files in $scratch/new-files, even if DIRECTORY is
# removed; nothing when they fit.
find_lack_of_room() {
    local free
    free=$(df --local --block-size=1 --output=avail,target / /boot /usr /var /opt /srv 2>/dev/null) || true
    if [[ -d ${1-} ]]; then
        free=$(awk -v mount="$(stat -c %m "$1")" -v bytes="$(du -s --block-size=1 "$1" | cut -f 1)" \
            '$2 == mount {$1 = sprintf("%.0f", $1 + bytes)} {print}' <<<"$free")
    fi
    jq -Rnr --arg free "$free" \
        --arg initrds "$(stat -c %s /boot/initrd.img-* 2>/dev/null)" -f "${BASH_SOURCE[0]%/*}/lack_of_room.jq" "$scratch/new-files"
}

# make_room: after the download, and before the drain.
make_room() {
    local lack
    ! is_dpkg_unfinished || return 0
    list_new_files >"$scratch/new-files" || fail_step "the downloaded updates can't be read"
    [[ -z $(find_lack_of_room) ]] || remove_old_kernels
    if [[ -n $(find_lack_of_room) && -z $(find_lack_of_room "${earlier_dir%/*}") ]]; then forget_earlier_packages; fi
    lack=$(find_lack_of_room)
    [[ -n $lack ]] || return 0
    echo "no room for the updates: $lack" >"$scratch/reason"
    give_up busy "$(<"$scratch/reason")" "nothing was installed; make room there"
}

# tidy_up: comes before the check, for which a fuller /boot is a worse host. A failure stops nobody: the next turn tries again.
tidy_up() {
    (run_apt "apt-get clean" apt-get clean "${apt_ours[@]}" && remove_old_kernels) || true
}

# ---- reboots

# waiting_kernel: prints the installed kernel that a reboot would start, if that is not the one that runs. Debian itself does
# not write /run/reboot-required.
waiting_kernel() {
    local running flavour kernels newest
    running=$(uname -r)
    flavour=$(sed -E 's/^[^-]*(-[0-9]+)?//' <<<"$running") # -amd64, -cloud-amd64
    kernels=$(printf '%s\n' /boot/vmlinuz-* | sed 's,^/boot/vmlinuz-,,')
    newest=$({ grep -E -- "^[^-]*(-[0-9]+)?${flavour//+/\\+}\$" <<<"$kernels" || echo "$kernels"; } | sort -V | tail -n 1)
    if [[ $newest == "$running" ]]; then # an update may keep the name
        (($(stat -c %Z "/boot/vmlinuz-$running") <= $(sed -n 's/^btime //p' /proc/stat))) || echo "$newest"
    elif [[ $(printf '%s\n' "$running" "$newest" | sort -V | tail -n 1) == "$newest" ]]; then
        echo "$newest"
    fi
}

# list_stale_units: prints the system's units, except ours, in which a process still runs a program or library that was replaced.
list_stale_units() { look_at_updates | jq -r '.findings[] | select(.reason == "stale").names[]'; }
