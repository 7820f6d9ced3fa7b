# rebuild/name.bash: gives this host the name of the lost one, and the names of its /etc/hosts; sourced by host.bash.
# Programs keep data under the host's name, and packages write it into their settings.
# shellcheck shell=bash
# shellcheck disable=SC2016 # jq has its own variables
# shellcheck source=../recover/variables.bash
source "${BASH_SOURCE[0]%/*}/../recover/variables.bash"

# list_hosts_files: cloud-init may write /etc/hosts anew at each boot, from its template. That comes first, since /etc/hosts says what is done.
list_hosts_files() {
    printf '%s\n' /etc/cloud/templates/hosts.debian.tmp[l] /etc/host[s]
}

# read_old_hosts FILE: prints the entries of the old /etc/hosts. A name of the old machine's own address gets this one's.
read_old_hosts() {
    [[ -f $1 ]] || return 0
    awk -v pairs=" $(pair_lost_values | xargs)" -v here="$(hostname -I | cut -d ' ' -f 1)" '{sub(/[ \t]*[#\r].*/, "")}
        NF < 2 {next}
        (at = index(pairs, " " $1 "=")) {new = substr(pairs, at + length($1) + 2); sub(/ .*/, "", new); $1 = new ? new : here ? here : "127.0.0.1"}
        {print}' "$1"
}

# merge_old_hosts: adds the entries with a name that this host does not know.
merge_old_hosts() {
    local lines path
    [[ -f /etc/hosts ]] || return 0
    lines=$(read_old_hosts "$kept/old/etc/hosts" | awk '
        FILENAME == "/etc/hosts" {sub(/#.*/, ""); for (i = 2; i <= NF; i++) known[$i]; next}
        {for (i = 2; i <= NF; i++) if (!($i in known) && $i !~ /^(localhost|ip6-)/) {print; next}}' /etc/hosts -)
    [[ -n $lines ]] || return 0
    for path in $(list_hosts_files); do add_lines "$path" <<<"$lines"; done
}

# put_entry_first FILE ENTRY: the first entry with the host's name gives its domain. A container's /etc/hosts can't be renamed.
put_entry_first() {
    entry=$2 awk '!is_put && /^[^#]/ {print ENVIRON["entry"]; is_put = 1}
        $0 != ENVIRON["entry"]
        END {if (!is_put) print ENVIRON["entry"]}' "$1" >"$scratch/hosts"
    cat "$scratch/hosts" >"$1"
}

# read_old_name: prints the lost host's name, unless no host can have it.
read_old_name() {
    old_value '.hostname | strings | select(test("\\A[A-Za-z0-9][-A-Za-z0-9_.]{0,63}\\z"))'
}

# take_name: a step. cloud-init leaves a changed /etc/hostname alone. The entry comes first, since sudo looks the name up.
take_name() {
    local name entry path
    name=$(read_old_name)
    if [[ -z $name ]]; then
        outcome=skipped
        return
    fi
    step_has_work name || return 0
    entry=$(read_old_hosts "$kept/work/etc/hosts" | awk -v name="$name" '$1 !~ /:/ {for (i = 2; i <= NF; i++) if ($i == name && !found++) print}')
    for path in $(list_hosts_files); do put_entry_first "$path" "${entry:-127.0.1.1 $name}"; done
    echo "$name" >/etc/hostname
    sync -f /etc
    hostname "$name" || true # a container may forbid it; the comparison then names it
    note_step_done name
}
