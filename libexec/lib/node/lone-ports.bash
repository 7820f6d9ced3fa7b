# node/lone-ports.bash: closes the ports of a host that is alone, and opens them again; sourced by ports.bash.
#
# config.yaml.ports has the choice, and every program obeys it (lib/config/config_ports.c). Its state is `closing` or `opening`
# until the daemons have restarted, so that the same command finishes an interrupted change.
# shellcheck shell=bash
# shellcheck source=../core/variables.bash
source "${BASH_SOURCE[0]%/*}/../core/variables.bash"

ports_file() {
    echo "${CX_CONFIG:-/etc/caxton/config.yaml}.ports"
}

# ports_state [FILE]: prints open, opening, closing or closed; nothing if nobody has chosen.
# shellcheck disable=SC2120 # a recovery names the lost host's file
ports_state() {
    local file=${1:-$(ports_file)}
    [[ ! -e $file ]] || jq -r .state "$file"
}

has_closed_ports() {
    [[ $(ports_state) == clos* ]]
}

# note_ports STATE: an empty one takes the choice back.
note_ports() {
    if [[ -n $1 ]]; then
        jq -nc --arg state "$1" '{format: 1, $state}' | write_file "$(ports_file)" 0644
    elif ! is_dry_run; then
        rm -f "$(ports_file)"
    fi
}

# ---- who needs the ports

# find_closing_obstacle: prints why the ports must stay open, or nothing.
find_closing_obstacle() {
    local others url listen
    poll 30 cx-gossip status --timeout 3s || true # an interrupted change may be restarting it
    others=$(tool list_members | jq -r --arg own "$(cx-config get node_id --raw)" '[.members[] | select(.status != "left").node_id] - [$own] | join(", ")')
    url=$(cx-config get ca_url --raw) listen=$(daemon_option CX_CA_SERVE --listen)
    listen=${listen:-:8443}
    if [[ -n $others ]]; then
        echo "this host is not alone: the cluster also has $others"
    elif ! cx-config has-ca &>/dev/null; then
        echo "this host does not have the cluster's CA"
    elif has_unit cx-ca-serve.service && [[ -n $url && ${url##*:} != "${listen##*:}" ]]; then
        echo "ca_url is $url, and the CA listens on another port"
    fi
}

first_token_file() {
    echo "$(runs_directory)/.bootstrap-token"
}

# list_invited: prints who has got a certificate or a token since the first bootstrap, which makes one person's certificate, and
# without --hosts a token that nobody has asked for.
list_invited() {
    tool cx-ca list --all --json | jq -r --arg own "$(cx-config get node_id --raw)" '[.certificates[] | select(.how != "renewed")] | sort_by(.issued_at)
        | map(select(.kind == "operator"))[1:] + map(select(.kind == "service" or (.kind == "node" and (.name | IN($own, "ca") | not))))
        | map(.name) | unique[]'
    tool cx-ca token list --all --json | jq -r --arg first "$(cat "$(first_token_file)" 2>/dev/null)" \
        'select(any(.tokens[]; .id != $first)) | "whoever has a token"'
}

# ---- the change

void_join_tokens() {
    local id ids passphrase
    ids=$(tool cx-ca token list --json | jq -r '.tokens[] | select(.service | not).id')
    passphrase=$(daemon_option CX_CA_SERVE --passphrase-file)
    for id in $ids; do
        changed=true
        tool cx-ca token revoke "$id" ${passphrase:+--passphrase-file "$passphrase"} --json "${dry[@]}" >/dev/null
    done
}

# restart_listeners: false if a daemon that ran does not answer at its new address.
restart_listeners() {
    local url
    tool start_units try-restart cx-{settings,gossip,node,health-watch,ca-serve} || return
    rm -f "$(cx-config get data_dir --raw)-settings/ca_url" # the follower may have found the CA at its address in between
    url=$(cx-config get ca_url --raw)
    if systemctl is-enabled --quiet cx-ca-serve && [[ -n $url ]] && ! poll 30 ca_answers "$url"; then
        echo "the CA does not answer at $url" >"$scratch/reason"
        return 1
    fi
    ! systemctl is-active --quiet cx-node || poll 30 tool cx-node status --all --timeout 3s
}

# switch_ports closing|opening closed|open HINT: if the daemons don't work afterwards, the ports are as before.
switch_ports() {
    local before=closed reason
    [[ $1 == opening ]] || before=""
    changed=true
    ! is_dry_run || return 0
    note_ports "$1"
    if ! has_unit caxton.service; then
        say "the ports are $2 from the next start of caxton server start and of cx-ca serve"
    elif ! restart_listeners; then
        reason=$(<"$scratch/reason")
        note_ports "${before:+closing}"
        restart_listeners || true # the first reason is the one to tell
        note_ports "$before"
        give_up unavailable "the ports stay ${before:-open}: $reason" "$3"
    fi
    note_ports "$2"
}

close_ports() {
    local obstacle
    void_join_tokens # first, so that no host joins after the look at the members
    [[ $(ports_state) != closed ]] || return 0
    obstacle=$(find_closing_obstacle)
    [[ -z $obstacle ]] || give_up exists "the ports stay open: $obstacle"
    switch_ports closing closed "journalctl -u 'cx-*' shows why"
}

# open_ports: on a host whose ports are open, it only notes that they are wanted.
open_ports() {
    case $(ports_state) in
        open) ;;
        "")
            changed=true
            note_ports open
            is_dry_run || ! is_for_people || say "the ports stay open. For a firewall, see /usr/share/doc/cx/doc/install.md#ports"
            ;;
        *)
            switch_ports opening open "if this host has a new address: sudo caxton bootstrap --reconfigure --advertise-addr ADDRESS"
            is_dry_run || say "cx has opened its ports to the network: $(list_open_ports | jq -r 'map(tostring) | join(", ")')." \
                "For a firewall, see /usr/share/doc/cx/doc/install.md#ports"
            ;;
    esac
}

# needs_opening: true if no other host could join as things are.
needs_opening() {
    [[ $(ports_state) == @(clos*|opening) ]]
}
