# rebuild/flags.bash: sets chattr's flags i (immutable) and a (append only) as on the lost host; sourced by host.bash.
# shellcheck shell=bash
# shellcheck source=../recover/variables.bash
source "${BASH_SOURCE[0]%/*}/../recover/variables.bash"

# is_lost_hosts_file PATH: false where this host has kept a file of its own, such as resolv.conf. Old keys are added to this host's.
is_lost_hosts_file() {
    [[ -d $1 || $1 == */.ssh/authorized_keys || ! -e $kept/old$1 ]] || cmp -s -- "$kept/old$1" "$1"
}

# set_flags PATH FLAGS: chattr itself follows no link.
set_flags() (
    [[ $2 =~ ^[ia]+$ && ! -L $1 ]] && enter_parent "$1" && chattr "+$2" "./${1##*/}"
)

# restore_flags: a step. It waits until nothing is missing, since a further run or a person may have to change these files.
restore_flags() {
    local path flags left=() waiting="The flags of chattr come back when nothing is missing."
    ! is_planned || return 0
    if [[ $(old_value '.flags | length') == 0 ]] || ! is_disk_back /; then
        outcome=skipped
        return
    fi
    if [[ -s $scratch/missing || -n $(list_awaited) ]]; then
        outcome=skipped
        add_note "$waiting"
        return
    fi
    while IFS=$'\x1f' read -r path flags; do
        if is_lost_hosts_file "$path" && set_flags "$path" "$flags" 2>/dev/null; then continue; fi
        left+=("$path (+$flags)")
    done < <(old_value '.flags | to_entries[] | "\(.key)\u001f\(.value)"')
    drop_note "$waiting"
    if ((${#left[@]})); then
        add_note "These had flags of chattr on the lost host, and have none here: $(printf '%s\n' "${left[@]}" | name_some)"
    fi
}
