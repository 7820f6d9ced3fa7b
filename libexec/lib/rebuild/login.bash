# rebuild/login.bash: the old settings of sshd, PAM, sudo, sysctl and the firewall; sourced by host.bash. cx-restore has put them
# aside, and listed them in $kept/tried. Each comes back if the caller could still do all that the caller can do now: login-trial
# tries that. The others are listed in `refused` of the progress, and so are this host's own settings of sshd that must stay.
# The trial loads them in namespaces of its own. If the caller has not come by ssh, its login comes from the default gateway.
# shellcheck shell=bash
# shellcheck disable=SC2016 # jq has its own variables
# shellcheck source=../recover/variables.bash
source "${BASH_SOURCE[0]%/*}/../recover/variables.bash"

login=() # the arguments of login-trial
is_by_ssh=false

# ---- the caller's login

# find_connection: prints SSH_CONNECTION of the nearest process above this one that has it. sudo drops it.
find_connection() {
    local pid=$$
    while [[ $pid != [01] ]]; do
        grep -zoP '^SSH_CONNECTION=\K.*' "/proc/$pid/environ" 2>/dev/null | tr '\0' '\n' && return
        pid=$(awk '$1 == "PPid:" {print $2}' "/proc/$pid/status")
    done
}

# describe_login: sets login. Without ssh, it is a login from the gateway, which the caller will want one day.
describe_login() {
    local user=$caller method=password client="" client_port address port interface
    read -r client client_port address port < <(find_connection) || true
    if [[ -s $(getent passwd -- "$user" | cut -d : -f 6)/.ssh/authorized_keys ]]; then method=key; fi
    if [[ -n $client ]]; then
        is_by_ssh=true
        if journalctl -q -o cat -b -t sshd -t sshd-session 2>/dev/null |
            grep -E "^Accepted (password|keyboard-interactive/pam) for " | grep -qF " $user from $client port $client_port "; then
            method=password
        fi
    else
        client=$(on_network ip -j route show default | jq -r 'first(.[].gateway | strings) // "127.0.0.1"')
        port=$(sshd -T 2>/dev/null | awk '$1 == "port" {print $2; exit}') || true
        address=$(on_network ip -j route get "$client" | jq -r '.[0].prefsrc')
    fi
    interface=$(on_network ip -j route get "${client%\%*}" | jq -r '.[0].dev')
    login=("$user" "$method" "$interface" "${address%\%*}" "${port:-22}" "${client%\%*}" "$kept/old")
}

# try_login FILE…: prints what works with these files.
try_login() {
    "$lib/rebuild/login-trial" "${login[@]}" "$@" </dev/null 2>>"$kept/login.log" 7>&- 8>&- 9>&- | sort || true
}

# find_loss FILE…: prints why they can't come back, if they can't. $scratch/works has what works now.
find_loss() {
    case $(try_login "$@" | comm -13 - "$scratch/works" | xargs) in
        "") ;;
        *tried*) echo "it could not be tried" ;;
        *firewall*) echo "the firewall does not load with it" ;;
        *sshd*) echo "sshd does not start with it" ;;
        *ssh*) echo "with it, ${login[0]} could not log in by ${login[1]} from ${login[5]} to port ${login[4]}" ;;
        *) echo "with it, ${login[0]} could not use sudo as now" ;;
    esac
}

# find_stranger FILE: prints an address or a network card that it names, and that only the old machine had.
find_stranger() {
    local text name listened
    [[ $1 != /etc/sysctl* ]] || return 0 # a key of an absent interface is ignored
    text=$(sed 's/#.*//' "$kept/old$1" 2>/dev/null) || return 0
    name=$(list_uses_in_text "$(list_lost_values)" <"$kept/old$1" | sed -n '1s/\t.*//p')
    [[ -z $name ]] || { echo "the old machine's $name" && return; }
    for name in $(has_rest_backup || grep -oP '(?<![-\w])(eth\d+|en[ops]\d\w*|enx[0-9a-f]{12})(?![-\w*+])' <<<"$text"); do
        on_network ip link show dev "$name" &>/dev/null || { echo "the interface $name" && return; }
    done
    listened=$(grep -oiP '^\s*ListenAddress\s+\K[\d.]+(?=:|\s*$)' <<<"$text") || return 0
    for name in $listened; do
        [[ $name == @(0.0.0.0|127.*) ]] || on_network ip -o address | grep -qwF -- "$name" ||
            { has_rest_backup && [[ $(old_value 'any(.addresses[]; .address == $name and (.is_own | not))' --arg name "$name") == true ]]; } ||
            { echo "the address $name" && return; }
    done
}

# ---- the files

# adopt_files FILE…: a kill leaves a part of them in place, so those that need each other are renamed last, one right after the other.
adopt_files() {
    local path
    for path; do
        mkdir -p "$kept/new${path%/*}" && (umask 022 && mkdir -p "${path%/*}") || return
        [[ ! -e $path || -e $kept/new$path ]] || cp -a "$path" "$kept/new$path" || return
        cp -a --remove-destination -T "$kept/old$path" "${path%/*}/.${path##*/}~" || return
    done
    sync -f /etc || return
    for path; do mv -T "${path%/*}/.${path##*/}~" "$path" || return; done
    sync -f /etc || return
    for path; do rm "$kept/old$path" || return; done
}

# refuse_files REASON FILE…
refuse_files() {
    local path
    for path in "${@:2}"; do
        note_refusal "$path" "$1"
    done
}

# keep_own_sudoers FILE…: each provider's image has a file of the same name there, for its own first user.
keep_own_sudoers() {
    local path name
    for path; do
        [[ $path == /etc/sudoers.d/* && -f $path && ! -e $path-new-host ]] || continue
        for name in "$caller" $(only_people </etc/passwd | cut -d ' ' -f 1 | grep -vFx -f <(read_old passwd | cut -d : -f 1)); do
            if grep -qwF -- "$name" "$path" && ! grep -qwF -- "$name" "$kept/old$path"; then cp -a "$path" "$path-new-host"; fi
        done
    done
}

# adopt_together FILE…: all or none. Sets reason.
adopt_together() {
    local path
    for path; do
        reason=$(find_stranger "$path")
        [[ -n $reason ]] || continue
        reason="${path##*/} names $reason, which this host lacks"
        return 1
    done
    reason=$(find_loss "$@")
    [[ -z $reason ]] || return 1
    adopt_files "$@" || fail_step "the settings of the login can't be written"
}

# adopt_each FILE…: as many as possible.
adopt_each() {
    local path reason
    (($#)) && ! adopt_together "$@" || return 0
    for path; do
        { (($# > 1)) && adopt_together "$path"; } || refuse_files "$reason" "$path"
    done
}

list_untried() {
    local path
    while IFS= read -r path; do
        if [[ -f $kept/old$path && ! -L $kept/old$path ]] && cmp -s "$kept/old$path" "$path"; then
            chown --reference="$kept/old$path" "$path" && chmod --reference="$kept/old$path" "$path" && rm "$kept/old$path"
        elif [[ -e $kept/old$path || -L $kept/old$path ]]; then
            echo "$path"
        fi
    done < <(sort -u "$kept/tried" | grep -vFx -f <(list_refused_paths))
}

# list_new_sshd_files: prints the settings of sshd that only this host has, the weakest first. They come before those of the old
# sshd_config, and so overrule them. Once they are judged, further ones are the operator's.
list_new_sshd_files() {
    local path
    grep -qFx /etc/ssh/sshd_config "$kept/tried" && ! are_sshd_settings_judged || return 0
    for path in /etc/ssh/sshd_config.d/*.conf; do
        [[ -e $kept/work$path || -L $kept/work$path ]] || grep -qFx -- "$path" "$kept/tried" || echo "$path"
    done | sort -r
}

# retire_sshd_files FILE…: moves each to $kept/new, unless the caller needs it. While an old setting of sshd is refused, one of
# them may be all that forbids passwords.
retire_sshd_files() {
    local path reason
    for path; do
        if list_refused_paths | grep ^/etc/ssh/sshd_config | grep -Fx -f "$kept/tried" >/dev/null; then
            reason="not all old settings of sshd are back"
        else
            reason=$(find_loss "$path")
        fi
        if [[ -n $reason ]]; then
            refuse_files "${reason/with it/without it}" "$path"
            continue
        fi
        say "the lost host's sshd had no $path, so this host's goes to $kept/new"
        mkdir -p "$kept/new${path%/*}"
        mv -T "$path" "$kept/new$path"
        sync -f /etc "$kept"
    done
}

is_ufw_on_only_here() {
    grep -qsx ENABLED=yes /etc/ufw/ufw.conf && grep -qsx ENABLED=no "$kept/work/etc/ufw/ufw.conf"
}

# restore_login: a step. A part of a firewall's rules may be worse than none.
restore_login() {
    local path reason="" settings=() rules=() new_files=()
    ! is_planned && [[ -s $kept/tried ]] || return 0
    replace_in_untried_files
    while IFS= read -r path; do
        if [[ $path == /etc/@(ufw/*|default/ufw) ]] && is_ufw_on_only_here; then continue; fi # this host's ufw stays on
        if [[ $path == /etc/@(nftables*|iptables/*|ufw/*|default/ufw) ]]; then rules+=("$path"); else settings+=("$path"); fi
    done < <(list_untried)
    mapfile -t new_files < <(list_new_sshd_files)
    ((${#settings[@]} + ${#rules[@]} + ${#new_files[@]})) || return 0
    describe_login
    keep_own_sudoers "${settings[@]}"
    try_login >"$scratch/works"
    if ! grep -qx tried "$scratch/works" || { $is_by_ssh && ! grep -qx ssh "$scratch/works"; }; then
        refuse_files "your login can't be tried on this host (see $kept/login.log)" "${settings[@]}" "${rules[@]}" "${new_files[@]}"
    else
        # Nobody logs in to a rehearsal's copy. Root may have a key there that the old settings refuse on purpose.
        if ${option[rehearse]:-false} && ! is_move; then sed -i -E '/^(ssh|sudo.*)$/d' "$scratch/works"; fi
        adopt_each "${settings[@]}"
        retire_sshd_files "${new_files[@]}"
        ((${#rules[@]} == 0)) || adopt_together "${rules[@]}" || refuse_files "$reason; the old firewall is NOT in force" "${rules[@]}"
        if [[ -d /run/systemd/system ]]; then systemctl try-restart ssh.service 2>/dev/null || true; fi # there may be none
    fi
    if grep -qFx /etc/ssh/sshd_config "$kept/tried"; then note_sshd_settings_judged; fi
}

# ---- for the result

# report_refusals: they are missing until a result has shown them. Then they are the operator's.
report_refusals() {
    local path reason advice state
    while IFS=$'\t' read -r path reason; do
        if grep -qFx -- "$path" "$kept/tried"; then
            state="was not restored" advice="compare it with ${kept}/old$path, and take over what you need"
            if ! ${option[new_address]} && [[ -f $kept/old$path && -n $(list_uses_in_text "$(pair_lost_values | sed '/=$/d')" <"$kept/old$path") ]]; then
                advice="to put in this host's address and card: ${recover_line/ --no-new-address/} --new-address; or $advice"
            fi
        else
            [[ -e $path ]] || continue
            state="is in force" reason="only this host has it, so sshd may allow more than on the lost host; $reason"
            advice="once you can log in without it, remove it, and restart ssh"
        fi
        if was_refusal_told "$path"; then add_note "$path $state: $reason; $advice."; else add_missing "file $path" "$reason" "$advice"; fi
    done < <(list_refusals)
}
