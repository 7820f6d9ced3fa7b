# rebuild/choices.bash: repeats what the team has chosen where Debian's programs or the machine own the files; sourced by
# host.bash. The comparison names what has failed here.
# shellcheck shell=bash
# shellcheck disable=SC2016 # jq and awk have their own variables
# shellcheck source=../recover/variables.bash
source "${BASH_SOURCE[0]%/*}/../recover/variables.bash"

# ---- dpkg and debconf

# list_diversions: prints the path and its other name, with a tab between them, for each that a person has made.
list_diversions() {
    local path other package
    [[ -f $kept/work/var/lib/dpkg/diversions ]] || return 0
    while IFS= read -r path && IFS= read -r other && IFS= read -r package; do
        [[ $package == : && $path != */os-release ]] || continue
        if ask_old_dpkg --search "$path" 2>/dev/null | cut -d : -f 1 | grep -E "$of_machine" >/dev/null; then continue; fi
        printf '%s\t%s\n' "$path" "$other"
    done <"$kept/work/var/lib/dpkg/diversions"
}

# divert_files: before the packages. Their scripts may call a diverted program, so what stood in its place comes back at once.
divert_files() {
    local diversions path other saved tree=$kept/work/diverted
    diversions=$(list_diversions)
    [[ -n $diversions ]] || return 0
    choose_backup "$rest"
    fetch_files "$tree" '{only: ($paths / "\n")}' --arg paths "$(cut -f 1 <<<"$diversions")" || fail_step "$(<"$scratch/reason")"
    while IFS=$'\t' read -r path other; do
        saved=$tree$(realpath -m -- "${path%/*}/")/${path##*/}
        quietly dpkg-divert --local --rename --divert "$other" --add "$path" || continue
        if [[ -d ${path%/*} && (-f $saved || -L $saved) ]]; then cp -a --remove-destination -T "$saved" "$path"; fi
    done <<<"$diversions"
}

# answer_questions: after the packages. With these answers, their scripts would set up anew what the backup has, such as a database.
answer_questions() {
    old_value '"CAPB escape", (.inventory.debconf // {} | to_entries[] | select(.key | split("/")[0] | test($machine) | not)
        | "SET \(.key) \(.value)", "FSET \(.key) seen true")' --arg machine "$of_machine" | debconf-communicate &>/dev/null || true
}

add_overrides() {
    local user group mode path
    while read -r user group mode path; do
        [[ -e $path ]] || continue
        ! is_other_release || continue
        quietly dpkg-statoverride --force-statoverride-add --add "$user" "$group" "$mode" "$path" || true
    done < <(grep -svFx -f /var/lib/dpkg/statoverride "$kept/work/var/lib/dpkg/statoverride")
}

# choose_alternatives: those that were chosen by hand, or that no package has registered.
choose_alternatives() {
    local file name mode link target
    for file in "$kept"/work/var/lib/dpkg/alternatives/*; do
        name=${file##*/}
        { read -r mode && read -r link; } <"$file" || continue
        target=$(readlink "$kept/work/etc/alternatives/$name") || continue
        [[ -e $target ]] || continue
        [[ $mode == manual || ! -e /var/lib/dpkg/alternatives/$name ]] || continue
        if ! update-alternatives --list "$name" 2>/dev/null | grep -qFx -- "$target"; then
            quietly update-alternatives --install "$link" "$name" "$target" 1 || continue
        fi
        [[ $mode != manual ]] || quietly update-alternatives --set "$name" "$target" || true
    done
}

# ---- files of programs and of the machine

# choose_authorities: this host's list may be newer, so it gets only the lines that add or distrust a CA.
choose_authorities() {
    local list=/etc/ca-certificates.conf
    if [[ -f $list && -s $kept/work$list ]]; then
        awk '{name = $0; sub(/^!/, "", name)}
            NR == FNR {if (/^[^#]/ && !/^mozilla\//) chosen[name] = $0; next}
            !(name in chosen)
            END {for (name in chosen) print chosen[name]}' "$kept/work$list" "$list" | write_public "$list"
    fi
    quietly update-ca-certificates || true
}

# restore_module_options: a file that names a module in use could take this machine's disk, file system or network away at the next boot.
restore_module_options() {
    local path module
    while IFS= read -r path; do
        [[ -f $kept/old$path && ! -e $path ]] || continue
        while read -r module; do
            [[ ! -d /sys/module/${module//-/_} ]] || continue 2
        done < <(awk '$1 !~ /^#/ && NF > 1 {print $2}' "$kept/old$path")
        adopt_files "$path"
    done < <(old_value '.inventory.file // {} | keys[] | select(startswith("/etc/modprobe.d/"))')
}

# restore_credential_key: the key of systemd-creds follows 16 bytes that stand for the machine-id. systemd deletes one of another machine.
restore_credential_key() {
    local key=/var/lib/systemd/credential.secret
    [[ -f $kept/old$key && ! -e $key ]] || return 0
    SYSTEMD_CREDENTIAL_SECRET=$scratch/credential.secret quietly systemd-creds setup || return 0
    { head -c 16 "$scratch/credential.secret" && tail -c +17 "$kept/old$key"; } | install -m 0400 /dev/stdin "$key"
}

# find_stub_file: prints the file of systemd-resolved that must switch its stub off: the one that did so on the lost host. If that
# had a name server of its own and no systemd-resolved, it is a new one.
find_stub_file() {
    local has_resolved=false
    if systemctl is-active --quiet systemd-resolved 2>/dev/null; then has_resolved=true; fi
    old_value 'first((.inventory.resolver // {} | keys[]
            | capture("\\ADNSStubListener=no in (?<file>/etc/systemd/resolved[.]conf([.]d/[^/]+)?)\\z").file),
        (select($has_resolved and any(.ports[]?; . == "53/udp") and (.inventory.unit["systemd-resolved.service"] | not))
            | "/etc/systemd/resolved.conf.d/no-stub.conf"))' --argjson has_resolved "$has_resolved"
}

# free_dns_port: takes port 53 from the stub of systemd-resolved. The lost host's other settings for names may need a server that
# does not run yet, or that only its provider has, so the comparison names those.
free_dns_port() {
    local file
    file=$(find_stub_file)
    [[ -n $file ]] || return 0
    if ! grep -qsx DNSStubListener=no "$file"; then
        printf '%s\n' "$(cat "$file" 2>/dev/null)" '[Resolve]' DNSStubListener=no | write_public "$file"
    fi
    systemctl try-restart systemd-resolved 2>/dev/null || return 0 # this host may have none
    # systemd-resolved rewrites its own files, but not a copy of them.
    if grep -qsE '^nameserver\s+127\.0\.0\.53\b' /etc/resolv.conf && [[ -s /run/systemd/resolve/resolv.conf ]]; then
        mkdir -p "$kept/new/etc"
        cp -a /etc/resolv.conf "$kept/new/etc"
        ln -sfT /run/systemd/resolve/resolv.conf /etc/resolv.conf
    fi
}

# ---- units

# switch_units_off: those that this host's image has enabled, and that the lost host had, but had not enabled or had masked.
switch_units_off() {
    local old=$kept/work/etc/systemd/system unit links=()
    while IFS= read -r unit; do
        links=("$old"/*.{wants,requires}/"$unit")
        if ((${#links[@]} == 0)) && ask_old_dpkg --search "*/systemd/system/$unit" &>/dev/null; then
            rm /etc/systemd/system/*.wants/"$unit" # systemctl would skip a masked one
        elif [[ ! $old/$unit -ef /dev/null ]]; then
            continue
        fi
        systemctl stop -- "$unit" 2>/dev/null || true # it may not be loaded
    done < <(printf '%s\n' /etc/systemd/system/*.wants/* | sed 's,.*/,,' | only_restored | without_running_vpn)
}

# repeat_choices: after the files.
repeat_choices() {
    if is_step_done choices; then return 0; fi
    choose_authorities
    restore_module_options
    restore_credential_key
    free_dns_port
    switch_units_off
    sync -f /etc /var/lib
    note_step_done choices
}
