# node/ports.bash: the ports of this host's daemons, and the server of the CA; sourced by start.bash and ca-move.bash.
#
# config.yaml has the addresses of gossip and of the API. The watcher and the CA take theirs as options, from a variable in
# /etc/default/cx, or without systemd from the environment.
# shellcheck shell=bash
# shellcheck source=../core/variables.bash
source "${BASH_SOURCE[0]%/*}/../core/variables.bash"
# shellcheck source=../node/lone-ports.bash
source "${BASH_SOURCE[0]%/*}/lone-ports.bash"

daemon_defaults=/etc/default/cx

# host_of_address HOST[:PORT]: prints the host.
host_of_address() {
    local host=${1%:*}
    [[ $1 != \[* ]] || host=${1%%]*}
    echo "${host#[}"
}

is_own_address() {
    local address
    address=$(getent ahosts "$(host_of_address "$1")" | awk '{print $1; exit}') || return 1
    ip -j route get "$address" 2>/dev/null | jq -e '.[0].type == "local"' >/dev/null
}

# has_unit UNIT: true when systemd has this unit, and runs it with our configuration.
has_unit() {
    uses_systemd && systemctl cat "$1" >/dev/null 2>&1
}

# read_port_options: checks those that the script has. `:PORT` stands for that port at the usual address.
read_port_options() {
    local name
    for name in bind_addr api_addr watcher_addr; do
        [[ ! ${option[$name]-} =~ ^:[0-9]+$ ]] || option[$name]=0.0.0.0${option[$name]}
    done
    [[ ! ${option[dashboard_addr]-} =~ ^:[0-9]+$ ]] || option[dashboard_addr]=127.0.0.1${option[dashboard_addr]}
    for name in dashboard_addr watcher_addr; do
        [[ ${option[$name]-} =~ ^([][A-Za-z0-9.:-]+:[0-9]+)?$ ]] || give_up usage "--${name/_/-}: HOST:PORT"
    done
    [[ ${option[ca_url]-} =~ ^(https://[^/]+:[0-9]+)?$ ]] || give_up usage "--ca-url: https://HOST:PORT"
}

# ---- options of the daemons

# daemon_words CX_CA_SERVE|CX_HEALTH_WATCH: prints the options that the daemon gets.
daemon_words() {
    if ! has_unit caxton.service; then
        echo "${!1-}"
    elif grep -qs "^$1=" "$daemon_defaults"; then
        sed -n "s/^$1=//p" "$daemon_defaults" | tail -n 1 | tr -d "\"'\r"
    else
        systemctl show --property Environment --value cx-ca-serve cx-health-watch | xargs -n 1 | sed -n "s/^$1=//p"
    fi
}

# daemon_option VARIABLE OPTION: prints the value of one of them, or nothing.
daemon_option() {
    [[ ! " $(daemon_words "$1")" =~ .*\ $2[=\ ]+([^ ]+) ]] || echo "${BASH_REMATCH[1]}"
}

# set_daemon_option VARIABLE OPTION VALUE: for the daemon's next start. Its other options stay.
set_daemon_option() {
    local words others=""
    words=$(daemon_words "$1" | sed -E "s/(^| )$2[= ]+[^ ]+//g; s/^ +//")
    words="$2 $3${words:+ $words}"
    if ! has_unit caxton.service; then
        export "$1=$words"
        return
    fi
    [[ -e $daemon_defaults ]] || for_others touch "$daemon_defaults"
    others=$(sed "/^$1=/d" "$daemon_defaults")
    printf '%s\n' "$others" "$1=\"$words\"" | write_file "$daemon_defaults" "$(stat -Lc %a "$daemon_defaults")"
}

# set_watcher_addresses: as the options dashboard_addr and watcher_addr say.
set_watcher_addresses() {
    local pair wanted is_moved=false
    for pair in dashboard_addr/--listen watcher_addr/--peer-listen; do
        wanted=${option[${pair%/*}]-}
        [[ -n $wanted && $wanted != "$(daemon_option CX_HEALTH_WATCH "${pair#*/}")" ]] || continue
        changed=true
        ! is_dry_run || return 0
        set_daemon_option CX_HEALTH_WATCH "${pair#*/}" "$wanted"
        is_moved=true
    done
    ! $is_moved || ! has_unit caxton.service || tool start_units try-restart cx-health-watch
}

# ---- the CA's server

# ca_answers URL: true when the server there proves that it is the CA which this host has.
ca_answers() {
    local directory
    directory=$(cx-config get ca_dir --raw 2>/dev/null) &&
        cx-ca crl --url "$1" --output "$scratch/served.pem" --ca-cert "$directory/ca.crt" --timeout 3s --dry-run >/dev/null 2>&1
}

# ca_listen_address URL CONFIG: prints where cx-ca serve must listen to be reached at URL. The unit keeps its address where
# something must be forwarding to it: URL has another host's address or a privileged port, or the unit listens on one address only.
ca_listen_address() {
    local address port=443
    [[ ! $1 =~ :([0-9]+)/?$ ]] || port=${BASH_REMATCH[1]}
    address=$(daemon_option CX_CA_SERVE --listen)
    if ! has_unit cx-ca-serve.service; then
        [[ -n $address ]] || address=$(cx-config get bind_addr --raw --config "$2" | sed "s/[0-9]*$/$port/")
    elif [[ $address == @(|:*) ]] && ((10#$port > 1023)) && is_own_address "${1#https://}"; then
        address=:$port
    fi
    echo "${address:-:8443}"
}

# serve_ca_at URL SECONDS: starts cx-ca serve, and waits until it answers there.
serve_ca_at() {
    local config=${CX_CONFIG:-/etc/caxton/config.yaml} address before more=()
    address=$(ca_listen_address "$1" "$config") before=$(daemon_option CX_CA_SERVE --listen)
    if has_unit cx-ca-serve.service; then
        [[ $address == "${before:-:8443}" ]] || set_daemon_option CX_CA_SERVE --listen "$address"
        tool systemctl enable --quiet cx-ca-serve
        tool start_units restart cx-ca-serve
    else
        read -ra more <<<"${CX_CA_SERVE-}"
        start_in_background "$(cx-config get ca_dir --raw)" ca-serve env --unset=CX_CERT_DIR \
            cx-ca serve --config "$config" --listen "$address" "${more[@]}"
    fi
    await "$2" "the CA, and no other program, at $1" ca_answers "$1"
}

# start_in_background FOLDER LOG COMMAND…: starts a daemon that goes on when this script ends. It runs as the owner of
# FOLDER, and writes to FOLDER/LOG.log.
start_in_background() {
    local run_as owner
    set_run_as_owner "$1"
    (
        trap '' HUP
        close_inherited
        # shellcheck disable=SC2016 # expanded there
        exec setsid "${run_as[@]}" env --default-signal=PIPE,INT,QUIT --unset=SUDO_USER bash -c 'mkdir -p "$1" &&
            exec "${@:3}" >>"$1/$2.log" 2>&1' start "$@"
    ) </dev/null >/dev/null 2>&1 &
}

# ---- ports that are open

# list_open_ports: prints a JSON list of the ports that the daemons have on other addresses than loopback.
list_open_ports() {
    local gossip api url watcher tag ca=""
    gossip=$(cx-config get bind_addr --raw)
    api=$(cx-config get api_addr --raw)
    url=$(cx-config get ca_url --raw)
    if [[ -n $url ]] && cx-config has-ca >/dev/null; then ca=$(ca_listen_address "$url" "${CX_CONFIG:-/etc/caxton/config.yaml}"); fi
    watcher=$(daemon_option CX_HEALTH_WATCH --peer-listen)
    watcher=${watcher:-${api%:*}:9181}
    # The watcher may have taken any free port. Its tag says which.
    tag=$(cx-gossip members --timeout 3s --json 2>/dev/null |
        jq -r --arg node "$(cx-config get node_id --raw)" '.members[] | select(.node_id == $node).tags.watch // ""') || tag=""
    [[ -z $tag ]] || watcher=${watcher%:*}:${tag##*:}
    ! has_closed_ports || ca="" watcher=""
    jq -nc '[$ARGS.positional[] | select(test("^(127\\.|\\[::1]|localhost:)") | not) | capture(":(?<port>[0-9]+)$").port | tonumber] | unique' \
        --args "$gossip" "$api" "$ca" "$watcher" "$(daemon_option CX_HEALTH_WATCH --listen)"
}

# print_open_ports LIST: for a person.
print_open_ports() {
    jq -r 'select(length > 0) | "\nOpen ports: \(map(tostring) | join(", ")). For a firewall, see /usr/share/doc/cx/doc/install.md#ports"' <<<"$1"
}

# ---- ports that are taken

# list_watcher_ports CONFIG: prints OPTION=ADDRESS for each port that the watcher will open.
list_watcher_ports() {
    local dashboard peers api
    api=$(cx-config get api_addr --raw --config "$1")
    dashboard=$(daemon_option CX_HEALTH_WATCH --listen) peers=$(daemon_option CX_HEALTH_WATCH --peer-listen)
    peers=${peers:-${api%:*}:9181}
    if is_watcher_running; then # it has its present ports itself
        [[ ${option[dashboard_addr]-} == @(|*:"${dashboard##*:}") ]] || echo "dashboard-addr=${option[dashboard_addr]}"
        [[ ${option[watcher_addr]-} == @(|*:"${peers##*:}") ]] || echo "watcher-addr=${option[watcher_addr]}"
    else
        [[ -z ${option[dashboard_addr]-}$dashboard ]] || echo "dashboard-addr=${option[dashboard_addr]:-$dashboard}"
        echo "watcher-addr=${option[watcher_addr]:-$peers}"
    fi
}

is_watcher_running() {
    if has_unit caxton.service; then systemctl is-active --quiet cx-health-watch; else cx-gossip status --timeout 3s >/dev/null 2>&1; fi
}

# list_ca_port URL CONFIG: the same for the CA, unless its server has that port already.
list_ca_port() {
    local address before
    address=$(ca_listen_address "$1" "$2") before=$(daemon_option CX_CA_SERVE --listen)
    ! { has_unit cx-ca-serve.service && [[ $address == "${before:-:8443}" ]] && systemctl is-active --quiet cx-ca-serve; } || return 0
    ca_answers "$1" || ca_answers "https://${address/#0.0.0.0:/127.0.0.1:}" || echo "ca-url=$address"
}

# need_free_ports GIVE_UP CONFIG CA_URL [WORD]: calls GIVE_UP if a port that this host will use can't be had, with a hint that has
# WORD and options for free ports. CA_URL is empty on a host without the CA.
need_free_ports() {
    local ports=() found reason words any=0.0.0.0
    [[ $(ports_state "$2.ports") != clos* ]] || any=127.0.0.1
    mapfile -t ports < <(
        [[ -z ${option[dashboard_addr]+there} ]] || list_watcher_ports "$2"
        [[ -z $3 ]] || list_ca_port "$3" "$2"
    )
    ports=("${ports[@]/=:/=$any:}")
    found=$(answer cx-join ports --config "$2" "${ports[@]/#/--also=}" --json)
    found=$(jq -c --arg url "${3%:*}" '.unusable | map(.words = if .free_port == null then null else
        "--\(.name) \(if .name == "ca-url" then $url else .address | sub(":[0-9]+$"; "") end):\(.free_port)" end)' <<<"$found")
    # Without an address of its own, the watcher takes any free port. That only fails behind a firewall.
    if [[ -z ${option[watcher_addr]-}$(daemon_option CX_HEALTH_WATCH --peer-listen) ]]; then
        words=$(jq -r '.[] | select(.name == "watcher-addr").words | strings' <<<"$found")
        [[ -z $words ]] || say "port 9181 is taken, so the watcher takes another at each start. For a firewall, choose one: $words"
        found=$(jq -c 'map(select(.name != "watcher-addr"))' <<<"$found")
    fi
    [[ $found != "[]" ]] || return 0
    reason=$(jq -r 'map(.reason) | join("; ")' <<<"$found") words=$(jq -r 'map(.words | strings) | join(" ")' <<<"$found")
    [[ -n $words ]] || "$1" busy "preflight: ports_free: $reason" "name an address of this host with --$(jq -r '.[0].name' <<<"$found")"
    "$1" busy "preflight: ports_free: $reason" "ss -lntup shows which program that is. Or run the same command with: ${4:+$4 }$words"
}
