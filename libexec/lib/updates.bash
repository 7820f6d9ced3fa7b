# updates.bash: the updates that apt has for this host, and whether they need a reboot; sourced by patch.
# shellcheck shell=bash
# shellcheck source=package.bash
source "${BASH_SOURCE[0]%/*}/package.bash"

# A new kernel is a new package, so new packages are allowed. Nothing is removed, and held packages stay.
apt_upgrade=(apt-get upgrade -q -y --with-new-pkgs -o "Dir::Etc::Preferences=$scratch/preferences"
    -o DPkg::Lock::Timeout=0 -o Dpkg::Options::=--force-confdef -o Dpkg::Options::=--force-confold)

# ---- what package.bash needs

# run_limited SECONDS COMMAND…: what changes packages runs in a unit of its own, because a lost lock or terminal must not end dpkg.
run_limited() {
    local launcher=(setsid --wait)
    [[ $step != install || ! -d /run/systemd/system || -n ${CX_CONFIG-} ]] ||
        launcher=(systemd-run --quiet --collect --description="caxton maintenance patch: apt" --uid=root --property=Type=oneshot
            --property=KillMode=process "--property=StandardOutput=append:$scratch/output" "--property=StandardError=append:$scratch/errors")
    (close_inherited && exec "${launcher[@]}" timeout -k 5 "$@") </dev/null >"$scratch/output" 2>"$scratch/errors"
}

judge_command() { # WHAT STATUS
    [[ -z $journal ]] || cat "$scratch/output" "$scratch/errors" >>"$run_dir/apt.log"
    (($2 == 0)) || fail_step "$1: exit status $2: $(cat "$scratch/output" "$scratch/errors" |
        grep -m 3 -E '^(E:|dpkg:) ' | paste -sd ' ' | tr -d '[:cntrl:]' | cut -c-400)"
}

keep_quiet() { :; } # the drain's quiet time covers the waits for apt

# ---- apt

# leave_out_cx: cx has its own upgrade. A pin in a file of ours, unlike a hold, can't stay behind.
leave_out_cx() {
    local own
    own=$(apt-config shell own Dir::Etc::Preferences/f | cut -d"'" -f2)
    printf 'Package: cx\nPin: version *\nPin-Priority: -1\n\n' >"$scratch/preferences"
    [[ ! -f $own ]] || cat "$own" >>"$scratch/preferences"
}

# list_updates: prints NAME=VERSION for each package that apt would install, one a line.
list_updates() {
    leave_out_cx
    run_apt "apt-get upgrade" "${apt_upgrade[@]}" --simulate
    sed -En 's/^Inst ([^ ]+) (\[[^]]*\] )?\(([^ ]+) .*/\1=\3/p' "$scratch/output"
}

refresh_lists() { run_apt "apt-get update" apt-get update -q --error-on=any; }
download_updates() { leave_out_cx && run_apt "the download" "${apt_upgrade[@]}" --download-only; }

# install_updates: first finishes what a power failure has interrupted. That fails for a broken version, which an update may replace.
install_updates() {
    leave_out_cx
    ! compgen -G '/var/lib/dpkg/updates/*' >/dev/null || (run_apt dpkg dpkg --force-confdef --force-confold --configure -a) || true
    run_apt "apt-get upgrade" "${apt_upgrade[@]}"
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
list_stale_units() {
    local maps
    for maps in $(grep -lsE '^[^ ]+ r.xp .* /(usr|lib|lib64|bin|sbin|opt)/.* \(deleted\)$' /proc/[0-9]*/maps || true); do
        cmp -s "${maps%/*}/cgroup" /proc/$$/cgroup ||
            sed -En 's,^0::/system\.slice/(.*\.slice/)?([^/]*\.service).*,\2,p' "${maps%/*}/cgroup" 2>/dev/null || true
    done | sort -u
}
