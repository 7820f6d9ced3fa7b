# recover/alive.bash: asks a host that seems lost whether it lives; sourced by rebuild/host.bash and take-over.
#
# The ports of cx prove nothing by their silence, since a lone node has them closed. The host's addresses, names and public host keys
# are in its backup of the rest of the host.
# shellcheck shell=bash
# shellcheck disable=SC2016 # jq has its own variables
# shellcheck source=../recover/variables.bash
source "${BASH_SOURCE[0]%/*}/variables.bash"

list_ssh_ports() {
    { sshd -G || sshd -T || true; } 2>/dev/null | awk '$1 == "port" && $2 != 22 {print $2} END {print 22}'
}

# ask_sshd KNOWN_HOSTS ADDRESS PORT: prints whether that sshd has a key of the host `old` in that file: same, other, or silent. Nobody
# logs in. ssh-keyscan would not do, since it does not check that the server has the private key.
ask_sshd() {
    local answer
    answer=$(timeout 15 ssh -v -n -F /dev/null -o BatchMode=yes -o ConnectTimeout=5 -o PreferredAuthentications=none -o HostKeyAlias=old \
        -o StrictHostKeyChecking=yes -o UserKnownHostsFile=/dev/null -o "GlobalKnownHostsFile=$1" -p "$3" -l nobody -- "$2" true 2>&1) || true
    case $answer in
        *$'\ndebug1: SSH2_MSG_NEWKEYS received'*) echo same ;;
        *$'\nHost key verification failed'*) echo other ;;
        *) echo silent ;;
    esac
}

# list_surveyed NODE: prints what the surveys have of it, the present one first.
list_surveyed() {
    { cat "$scratch"/{present,survey}.json 2>/dev/null || true; } | jq -c --arg node "$1" '.hosts[] | select(.node_id == $node)'
}

# fetch_ssh_facts NODE DIRECTORY: writes host.json and known_hosts there. Both are empty unless the kit opens a backup of the rest.
fetch_ssh_facts() {
    local id repo key type words pids=()
    mkdir -p "$2"
    touch "$2"/{host.json,known_hosts}
    { read -r id && read -r repo && read -r key; } < <(list_surveyed "$1" |
        jq -r --arg rest "$rest" '.backups[] | select(.name == $rest and .opens) | .id, .repo, .trusted_key') || return 0
    words=(--repo "$repo" --trusted-key "$key" --identity "$kit_dir/identity.txt" --cluster "$(kit_value cluster)" --node-id "$1" --config /dev/null)
    for type in ed25519 ecdsa rsa; do
        cx-backup dump "$id" "/etc/ssh/ssh_host_${type}_key.pub" --component files "${words[@]}" 2>/dev/null | sed 's/^/old /' >>"$2/known_hosts" &
        pids+=($!)
    done
    cx-backup dump "$id" cx-service/host.json --component description "${words[@]}" >"$2/host.json" 2>/dev/null || : >"$2/host.json"
    wait "${pids[@]}" || true # a host need not have each type
}

# list_places NODE DIRECTORY [HOST:PORT]: prints its addresses. Behind NAT, only the names of its sites may lead to it. They may also
# lead here, so they count only while this host lacks the old keys.
list_places() {
    local address
    for address in "${3-}" $(list_surveyed "$1" | jq -r '.advertise_addr | strings'); do host_of_address "$address"; done
    jq -r '.addresses[] | select(.is_own).address' "$2/host.json"
    if [[ -s $2/known_hosts && ! -e $preparation ]]; then jq -r '[.names[]? | select(startswith("*") | not)][:5][]' "$2/host.json"; fi
}

# find_open_port DIRECTORY ADDRESS: prints a port that the host had open to the network, if this is its address and still takes
# connections there. A name does not count, since a CDN answers for a dead server, too.
find_open_port() {
    local port
    for port in $(jq -r --arg address "$2" 'select(any(.addresses[]; .is_own and .address == $address))
        | [.inventory.port // {} | to_entries[] | select(.value | startswith("public ")).key | scan("^([0-9]+)/tcp$")[0]][:32][]' "$1/host.json"); do
        if timeout 3 bash -c ': <"/dev/tcp/$0/$1"' "$2" "$port" 2>/dev/null; then echo "$port"; fi &
    done | sort -n | sed -n 1p
}

# ask_place NODE DIRECTORY PLACE: prints a sentence if an sshd there has its host keys. Where those are not known, any sshd counts.
# A firewall may let only the office reach the sshd. Then nothing says that a stranger has the address, so its other ports count.
ask_place() {
    local port answers wanted=same proof="with its host keys"
    [[ -s $2/known_hosts ]] || wanted=other proof="and its host keys are not known"
    answers=$(for port in $({ jq -r '.inventory.sshd.port | strings | scan("[0-9]+")' "$2/host.json" && list_ssh_ports; } | sort -u); do
        echo "$(ask_sshd "$2/known_hosts" "$3" "$port") $port" &
    done)
    if [[ $answers =~ $wanted\ ([0-9]+) ]]; then
        echo "an sshd answers for $1 at $3, port ${BASH_REMATCH[1]}, $proof"
    elif [[ $answers != *other* ]]; then
        port=$(find_open_port "$2" "$3")
        [[ -z $port ]] || echo "the address $3 of $1 still answers at port $port"
    fi
}

# find_sign_of_life NODE [HOST:PORT]: prints a sentence if it seems to live.
find_sign_of_life() (
    local directory=$scratch/sshd-$1 place
    exec </dev/null
    fetch_ssh_facts "$1" "$directory"
    for place in $(list_places "$1" "$directory" "${2-}" | grep -Ex '[0-9A-Za-z:][-0-9A-Za-z.:]*' | sort -u); do
        if ! is_own_address "[$place]"; then ask_place "$1" "$directory" "$place"; fi &
    done | sed -n 1p
)
