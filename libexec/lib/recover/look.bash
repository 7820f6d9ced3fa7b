# recover/look.bash: the half of `caxton recover` that looks and decides. It writes only to $scratch, whose files are in scratch.bash.
# shellcheck shell=bash
# shellcheck source=../recover/variables.bash
source "${BASH_SOURCE[0]%/*}/variables.bash"

asked_host="" asking_pid="" # of ask_only_host

plan_value() {
    jq -r "$1" "$scratch/recovery.json"
}

# ---- this host

# own_value KEY: of this host's configuration. Where there is none, the options and the defaults count.
own_value() {
    local file=$CX_CONFIG key
    if [[ ! -e $file ]]; then
        file=$scratch/options.yaml
        for key in data_dir cert_dir; do
            [[ -z ${option[$key]} ]] || jq -nr --arg key "$key" --arg path "${option[$key]}" '"\($key): \($path | tojson)"'
        done >"$file"
    fi
    cx-config get "$1" --raw --config "$file"
}

# is_kit_ca FILE: FILE has an authority that the kit has, too.
is_kit_ca() {
    cx-ca show "$1" "$kit_dir/ca/ca.crt" --json 2>/dev/null |
        jq -e --arg file "$1" '[.items[] | select(.file == $file).fingerprint_sha256] as $own
            | any(.items[] | select(.file != $file); .fingerprint_sha256 | IN($own[]))' >/dev/null
}

# is_recovered: a recovery has made this host the node that it is, and has ended.
is_recovered() {
    [[ ! -e $CX_CONFIG.recovering && -e $CX_CONFIG.recovered && -e $(own_value cert_dir)/node.crt ]] &&
        [[ $(jq -r .node_id "$CX_CONFIG.recovered") == "$(own_value node_id)" ]]
}

# check_this_host: refuses a host that belongs to another cluster or node. A recovery that has begun keeps its node.
check_this_host() {
    local file name=""
    [[ ! -e $CX_CONFIG.taken-back ]] || give_up exists "the move to this host was taken back" "run this on an empty host"
    [[ -f $kit_dir/ca/ca.key ]] || give_up invalid "this kit has no CA: it only opens the backups of $(kit_value node_id)" \
        "use the kit of the CA's host, and add this kit's keys with --identity and --trusted-key (sudo caxton backup kit open unpacks them)"
    for file in "$(own_value cert_dir)/ca.crt" "$(own_value ca_dir)/ca.crt" "$(own_value data_dir)-settings/trust/ca.crt"; do
        [[ ! -e $file ]] || is_kit_ca "$file" ||
            give_up exists "this host belongs to another cluster: $file is not the CA of the kit" \
                "use the kit of that cluster, or an empty host; sudo caxton reset empties this one"
    done
    if [[ -e $CX_CONFIG.recovering ]]; then
        name=$(jq -r 'select(.format == 1).node_id' "$CX_CONFIG.recovering")
        [[ -n $name ]] || give_up invalid "$CX_CONFIG.recovering was written by another release" "finish the recovery with that release"
    elif [[ -e $(own_value cert_dir)/node.crt ]]; then
        name=$(own_value node_id)
        is_recovered || give_up exists "this host is the node $name already" \
            "run this on an empty host. For damaged data: sudo caxton restore --latest; for the survivor of two hosts: --take-over"
    fi
    [[ -z $name || ${option[node_id]:-$name} == "$name" ]] ||
        give_up exists "this host is the node $name, and can't become ${option[node_id]}" "run this on an empty host"
    option[node_id]=${option[node_id]:-$name}
    has_preparation || return 0
    name=$(jq -r .node_id "$preparation")
    [[ ${option[node_id]:-$name} == "$name" ]] || give_up exists "a move has given this host the files of $name" "run this on an empty host"
    option[node_id]=$name
}

# ---- who is alive

# as_workstation COMMAND…: runs a tool or function as an owner who asks a living node. This host need not be a node.
as_workstation() {
    if [[ -n $(find "$scratch/owner/operator.crt" -mmin +30) ]]; then # it lasts an hour, and a restore may take longer
        kit_owner "$kit_dir" "$scratch/newer-owner"
        mv "$scratch"/newer-owner/operator.{key,crt} "$scratch/owner"
    fi
    CX_CONFIG=$scratch/owner/config.yaml CX_CERT_DIR=$scratch/owner "$@"
}

# ask_through API_ADDRESS: the node that as_workstation asks.
ask_through() {
    jq -n --arg cluster "$(kit_value cluster)" --arg address "$1" '{cluster: $cluster, api_addr: $address}' >"$scratch/owner/config.yaml"
    rm -f "$scratch/owner/members.json"
}

# known_addresses: prints the addresses of the node APIs that the kit, the storage and --seed know, as JSON.
known_addresses() {
    cx-config show --json --config "$kit_dir/config.yaml" >"$scratch/kit-config.json" 2>/dev/null || echo '{}' >"$scratch/kit-config.json"
    jq -c --slurpfile kit "$scratch/kit-config.json" --slurpfile inventory "$scratch/kit.json" --arg seeds "${option[seed]}" \
        --slurpfile present "$scratch/present.json" '
        def host_of: if test("^(\\[.*\\]|[^:]*):[0-9]+$") then sub(":[0-9]+$"; "") else . end;
        [($present[].hosts[].api_addr, .hosts[].api_addr, .hosts[].members[]?, $inventory[0].members[]?, $kit[0].api_advertise_addr) | strings] as $known
        | ([($known[] | sub("^.*:"; ""))] | unique | if . == [] then ["8080"] else . end) as $ports
        | $known + [($kit[0].seeds[]?, ($seeds | split(",")[])) | "\(host_of):\($ports[])"] | unique' "$scratch/survey.json"
}

# ask_nodes ADDRESSES: adds the answers and errors of these node APIs to $scratch/answers.
ask_nodes() {
    [[ $1 != '[]' ]] || return 0
    { as_workstation cx-node status - --timeout 3s --json <<<"$1" || (($? == 1)); } | jq -c '.nodes[]' >>"$scratch/answers"
}

# read_members: writes the members to $scratch/members.json. False while gossip calls a member alive that matters here and whose
# node does not answer: it takes some seconds to notice a loss.
read_members() {
    as_workstation list_members >"$scratch/members.json" || exit
    blocker=$(jq -r --slurpfile answers "$scratch/answers" --slurpfile survey "$scratch/survey.json" --arg wanted "${option[node_id]}" '
        [.members[] | select(.status | IN("alive", "suspect", "leaving")).node_id
         | select($wanted == "" or IN($wanted, ($survey[0].hosts[] | select(.has_ca).node_id)))]
        - [$answers[].node_id] | join(", ")' "$scratch/members.json")
    [[ -z $blocker ]]
}

# find_living [COMMAND]: COMMAND starts other questions in the background, so that the waits for a lost host overlap.
find_living() {
    local known address deadline=$((SECONDS + 30))
    tick "ask the hosts of the cluster"
    kit_owner "$kit_dir" "$scratch/owner"
    # With --at or --as-of, the survey lacks what the hosts have stored since. A second cluster must not come of that.
    if [[ -n ${option[at]}${option[as_of]} ]]; then survey_present; fi >"$scratch/present.json"
    "$@"
    known=$(known_addresses)
    ask_through "$(jq -r '.[0] // ""' <<<"$known")"
    : >"$scratch/answers"
    echo '{"members":[]}' >"$scratch/members.json"
    ask_nodes "$known"
    address=$(jq -rs --arg own "${option[node_id]}" 'map(select(.error | not)) | sort_by(.node_id == $own) | .[0].api_addr // ""' "$scratch/answers")
    if [[ -z $address ]]; then
        refuse_other_ca
        return
    fi
    ask_through "$address"
    read_members || true
    ask_nodes "$(jq -c --argjson known "$known" '[.members[] | select(.status == "alive").api_addr | strings] - $known' "$scratch/members.json")"
    read_members && return
    asked_host="" # a host that reboots may be back after this wait
    say "waiting until the cluster notices the loss of $blocker"
    until read_members || ((SECONDS >= deadline)); do nap 0.5; done
}

# refuse_other_ca: if the CA was replaced after the kit was made, the living nodes look lost. A second cluster must not come of that.
refuse_other_ca() {
    local reason
    reason=$(jq -rs 'map(.error | select(.code | IN("unavailable", "timeout", "protocol") | not).message) | first // ""' "$scratch/answers")
    unless_forced cert_invalid "a host of the cluster answers, but not with the kit's CA" \
        "use the newest kit, and check the clock. If that address belongs to a stranger by now, add --force"
}

# refuse_unseen_members: of a member that stores nothing here, only an earlier address is known, and no last sign of life. A person
# at a terminal may say that it is lost; --yes does not.
refuse_unseen_members() {
    local reason message="no node answers, but these members store nothing in this storage, and may be alive"
    reason=$(plan_value '.unseen | join(", ")')
    if [[ -n $reason ]] && ! ${option[yes]} && can_ask; then
        say "$message: $reason"
    else
        unless_forced unavailable "$message" "--seed HOST names a living host. If all are lost, add --force"
    fi
}

needs_life_check() { [[ ! -e $CX_CONFIG.recovering ]] && ! ${option[rehearse]}; }

# ask_only_host: begins to ask for a sign of life, if the storage knows one host. Such a node has its ports closed, so the answer is
# nearly always needed. If it is not, the question ends by its own time limits.
ask_only_host() {
    needs_life_check && ! is_recovered || return 0
    asked_host=$(jq -r 'select(.hosts | length == 1).hosts[0].node_id' "$scratch/survey.json" | ids_only)
    [[ -n $asked_host ]] || return 0
    find_sign_of_life "$asked_host" >"$scratch/sign-of-life" 2>/dev/null &
    asking_pid=$!
}

# refuse_living_hosts: a cluster that begins again gives up the other hosts, too. Those may have been installed anew at their
# addresses, so only their own keys count.
refuse_living_hosts() {
    local name reason
    needs_life_check || return 0
    tick "ask whether ${option[node_id]} still lives"
    if [[ -n $asking_pid ]] && wait "$asking_pid" && [[ $asked_host == "${option[node_id]}" ]]; then
        reason=$(<"$scratch/sign-of-life")
    else
        reason=$(find_sign_of_life "${option[node_id]}")
    fi
    unless_forced exists "${option[node_id]} seems to be alive" \
        "to replace it: sudo caxton move --kit FILE. To try a recovery: --rehearse. Otherwise switch it off, or add --force"
    reason=$(for name in $(plan_value 'select(.lost == "cluster").others[]' | ids_only); do
        find_sign_of_life "$name" | sed -n '/with its host keys$/p' &
    done | sed -n 1p)
    unless_forced exists "another host of the cluster is alive" "start its node, and let this host through its firewall. Otherwise switch it off, or add --force"
}

# find_ca: prints the address at which the kit's CA answers, if it does.
find_ca() {
    local url count=0 pids=() found=()
    while IFS= read -r url; do
        count=$((count + 1))
        { cx-ca crl --url "$url" --ca-cert "$kit_dir/ca/ca.crt" --output "$scratch/survey/served-$count.pem" --timeout 3s \
            --config /dev/null && echo "$url" >"$scratch/ca-at-$count"; } </dev/null >/dev/null 2>&1 &
        pids+=($!)
    done < <(jq -rs '[.[] | (.hosts[]?.ca_url, .settings?.ca_url?, .ca_url) | strings | select(. != "")] | unique[]' \
        "$scratch"/{survey.json,answers,kit-config.json})
    ((count == 0)) || wait "${pids[@]}" || true
    found=("$scratch"/ca-at-*)
    ((${#found[@]} == 0)) || cat "${found[0]}"
}

# ---- the plan

# decide [CA_URL [IS_AHEAD]]: writes the plan, and sets lost, ca_node and option[node_id]; or ends the script with the reason why nothing can be done.
decide() {
    local own='{}' url refusal=() file=$CX_CONFIG.recovering
    ! is_recovered || file=$CX_CONFIG.recovered
    if [[ -e $file ]]; then
        own=$(jq -c --arg node "$(find "$(own_value cert_dir)/node.crt" 2>/dev/null)" --arg ca "$(find "$(own_value ca_dir)/ca.key" 2>/dev/null)" \
            '{lost, is_node: ($node != ""), has_ca: ($ca != "")}' "$file")
    fi
    ! ${option[rehearse]} || own='{"lost": "cluster", "has_ca": true}' # whichever node it rehearses, the copy needs a CA
    url=${1-$(find_ca)}
    jq -n --slurpfile kit "$scratch/kit.json" --slurpfile survey "$scratch/survey.json" --slurpfile members "$scratch/members.json" \
        --slurpfile answers "$scratch/answers" --arg url "$url" --arg wanted "${option[node_id]}" --argjson own "$own" --argjson is_ahead "${2-false}" \
        --arg host_name "$(uname -n | cut -d. -f1)" '{kit: $kit[0], hosts: $survey[0].hosts, members: $members[0].members,
            answering: [$answers[] | select(.error | not)], ca_url: $url, wanted: $wanted, host_name: $host_name, own: $own, $is_ahead}' |
        jq -f "$lib/recover/plan.jq" >"$scratch/recovery.json"
    mapfile -t refusal < <(plan_value '.error // empty | .code, .message, .hint')
    ((${#refusal[@]} == 0)) || give_up "${refusal[@]}"
    lost=$(plan_value .lost) ca_node=$(plan_value .ca_node) option[node_id]=$(plan_value .node_id)
    is_id "${option[node_id]}" || give_up invalid "the storage names a node with an invalid name" "choose one with --node-id"
    note_host
}

# note_host: writes what the survey has of the chosen node to $scratch/host.json.
note_host() {
    jq --arg node "${option[node_id]}" '[.hosts[] | select(.node_id == $node)] | first // {backups: [], trusted_keys: []}' \
        "$scratch/survey.json" >"$scratch/host.json"
}

# choose_backups: the newest of each name. A second run keeps those of the first, which were checked with the same keys: it finds
# their destinations and keys again, because the paths of the first run's $scratch are gone.
choose_backups() {
    if [[ -e $CX_CONFIG.recovering ]]; then
        [[ -z ${option[at]} || ${option[at]} == "$(jq -r .at "$CX_CONFIG.recovering")" ]] ||
            give_up exists "--at: the recovery of this host has begun with other backups" "finish it without --at; sudo caxton restore --at goes back afterwards"
        jq --slurpfile host "$scratch/host.json" --arg scratch "$scratch" '
            .scratch as $old | [.backups[] | select(.opens) | (.repo, .trusted_key) |= (split($old) | join($scratch))] as $pinned
            | $pinned + [$host[0].backups[] | select(.name | IN($pinned[].name) | not)]
            | map(. as $backup | ([$host[0].backups[] | select(.id == $backup.id and .opens)] | first) // $backup)' \
            "$CX_CONFIG.recovering" >"$scratch/backups.json"
        return
    fi
    jq .backups "$scratch/host.json" >"$scratch/backups.json"
    say_older_cx
    refuse_left_storage . "$scratch/host.json"
    check_backups
}

# check_backups: refuses to begin with less than the storage may have. The host would go on from there, and its backups would
# soon replace the better ones.
check_backups() {
    local reason
    reason=$(jq -r --slurpfile chosen "$scratch/backups.json" '[$chosen[0][] | select(.opens)] as $good
        | first(.unreachable[] | select(all($good[]; .name) or (.repo | split("?")[0] | IN($good[].repo | split("?")[0])))).reason' "$scratch/survey.json")
    unless_forced unavailable "the storage may have more backups of ${option[node_id]}, but can't be read" "run this again when it answers; or --force"
    reason=$(jq -r '.[] | select(.name == null and (.opens | not)) | .reason // "no reason is known"' "$scratch/backups.json")
    unless_forced permission "the kit does not open the backups of ${option[node_id]}" \
        "give that host's keys with --identity and --trusted-key; or --force makes the node without its data"
    reason=$(list_skipped '.signer_refused | not')
    unless_forced permission "the kit does not open the newest backups of ${option[node_id]}" "use the newest kit; or --force takes the older backups"
    reason=$(list_skipped '.signer_refused and (.not_by_root | not)')
    unless_forced permission "the recovery would pass over newer backups of ${option[node_id]}" \
        "if they are yours, do as the reason says; if a thief may have made them, --force takes the older backups"
    # What the node's user can sign must not keep a script from bringing the host back.
    reason=$(list_skipped .not_by_root)
    [[ -n $reason ]] || return 0
    say "these newer backups are not used: $reason"
    confirm "Go on with the older backups?"
}

# list_skipped CONDITION: prints the newest backup of each name that is passed over and meets the jq condition, with each reason once.
list_skipped() {
    jq -r '[.[] | .id as $instead | first(.skipped[]? | select('"$1"')) + {$instead}] | group_by(.reason)
        | map("\(map(.id) | join(", ")): \(.[0].reason) (the newest that can be used: \(map(.instead) | join(", ")))") | join(". ")' "$scratch/backups.json"
}

# unless_forced CODE MESSAGE HINT: ends the script if there is a $reason. With --force it is only said.
unless_forced() {
    [[ -n $reason ]] || return 0
    ${option[force]} || give_up "$1" "$2: $reason" "$3"
    say "$2: $reason"
}

# read_old_host: restores the configuration and the certificates into $scratch/old. The node's user has written some, so only
# plain files stay.
read_old_host() {
    local backup=() status
    tick "read the configuration of ${option[node_id]}"
    mkdir -p "$scratch/old"
    mapfile -t backup < <(jq -r '.[] | select(.name == null and .opens) | .id, .repo, .trusted_key' "$scratch/backups.json")
    ((${#backup[@]})) || return 0
    cx-restore run "${backup[0]}" --repo "${backup[1]}" "${all_repos[@]}" --trusted-key "${backup[2]}" \
        --identity "$kit_dir/identity.txt" --cluster "$(kit_value cluster)" --node-id "${option[node_id]}" \
        --component configuration --component certificates \
        --target "$scratch/old" --config /dev/null --progress none --quiet --json >"$scratch/old.json" || {
        status=$?
        [[ $(jq '.lost_count > 0' "$scratch/old.json") == true ]] || return "$status"
        report_lost_files configuration "$scratch/old.json"
    }
    find "$scratch/old" ! -type f ! -type d -delete
}

# read_living_settings: whoever has forged a backup can also remove the settings from the storage. The living nodes still say
# which programs root runs. 66: they have no settings.
read_living_settings() {
    local status=0
    [[ $lost != cluster ]] || return 0
    as_workstation cx-config pull "$scratch/living-settings" --json >/dev/null 2>&1 || status=$?
    ((status == 0 || status == 66)) || knows_descriptions=false
}
