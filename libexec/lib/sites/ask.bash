# sites/ask.bash: asks websites at this host, whatever DNS says of their names; sourced by what-works, after core/owner.bash.
#
# $work is a directory of the caller's. It has `served`, which `find-websites --listen` has printed, and `names`, the hosts to which a
# redirect is followed. Any other redirect is the answer. jq/what_works.jq judges the answers.
# shellcheck shell=bash

declare work
run_as=()
export -n run_as # as_chosen_user reads it
visits_at_once=8
wants_reasons=false # whether the record of a failure quotes the web server and the application

# list_own_addresses: prints first those of the default route, at which visitors arrive. Loopback comes last, since a web server may
# show another site there.
list_own_addresses() {
    local defaults
    defaults=" $({ ip -4 route show default && ip -6 route show default; } 2>/dev/null | grep -oP ' dev \K\S+' | xargs || true) "
    ip -o address show scope global | awk -v defaults="$defaults" '{sub(/@.*/, "", $2); sub(/\/.*/, "", $4)}
        {print !index(defaults, " " $2 " "), ($3 == "inet6" ? "[" $4 "]" : $4)}' | sort -sn | cut -d ' ' -f 2
    printf '%s\n' 127.0.0.1 '[::1]'
}

# split_url URL: sets host and port.
split_url() {
    [[ ${1,,} =~ ^http(s?)://([^/?#]*@)?(\[[0-9a-f:]+\]|[^/?#:]+)(:([0-9]+))? ]] || return 1
    host=${BASH_REMATCH[3]} port=80
    if [[ -n ${BASH_REMATCH[1]} ]]; then port=443; fi
    port=${BASH_REMATCH[5]:-$port}
}

# list_served_as HOST PORT: prints the lines of `served` for that site.
list_served_as() {
    awk -v name="$1" -v port=":$2\$" '$1 == name && $2 ~ port' "$work/served"
}

# list_addresses_of HOST PORT: prints where to ask. A site that listens on one address is asked only there: at any other, the web
# server's default page would answer for it.
list_addresses_of() {
    local addresses
    addresses=$(list_served_as "$1" "$2" | sed -E 's/^[^ ]* ([^ ]*):[0-9]+.*/\1/')
    if [[ -z $addresses ]] || grep -qxF '*' <<<"$addresses"; then cat "$work/addresses"; else echo "$addresses"; fi
}

# request URL ADDRESS HEADERS [OPTION…]: sets failure (curl's exit status), code, location and error, and writes the page to $page.
# curl reads what an application sends, so it does not run as root. The URL and the headers may be secrets, so they go by stdin.
request() {
    if ((EUID == 0)); then set_run_as_user nobody:; fi
    { echo "url $1" && sed -nE 's/^[^#].*:/header &/p' <<<"$3"; } | sed -E 's/[\\"]/\\&/g; s/ (.*)/ "\1"/' |
        as_chosen_user curl --disable --config - --silent --globoff --no-buffer --compressed --noproxy '*' --proto '=http,https' --user-agent cx \
            --connect-to "::$2:" --connect-timeout 3 --max-time "$seconds" "${@:4}" \
            --write-out $'%{stderr}\n%{exitcode}\x1f%{http_code}\x1f%{redirect_url}\x1f%{errormsg}\n' 2>"$page.end" |
        head -c "$([[ -n $text ]] && echo 16M || echo 64K)" >"$page" || true
    IFS=$'\x1f' read -r failure code location error < <(tail -n 1 "$page.end") || true
    if [[ $failure == 23 ]]; then failure=0 error=""; fi # head has had enough
    if [[ $failure != +([0-9]) ]]; then error="curl does not run: $failure" failure=1; fi
}

# request_here URL HEADERS: the first address that takes the connection decides. Sets certificate_error, too.
request_here() {
    local address
    for address in $(list_addresses_of "$host" "$port"); do
        request "$1" "$address" "$2"
        if [[ $failure == 60 ]]; then
            certificate_error=$error
            request "$1" "$address" "$2" --insecure
        fi
        [[ $failure == 7 || ($failure == 28 && $error == *[Cc]onnect*) ]] || return 0 # only curl's text says when the time ran out
    done
    error="nothing takes connections on port $port"
}

# follow URL: as a check does, it sends the headers only to the URL's own port, and from there to HTTPS. Sets ending.
follow() {
    local url=$1 first=$host:$port sent=$headers count=0
    while true; do
        request_here "$url" "$sent"
        ending=page
        [[ $failure == 0 && -n $location && $redirects != 0 && " $statuses " != *" $code "* ]] || return 0
        ending=elsewhere
        split_url "$location" && grep -qxF -- "$host" "$work/names" || return 0
        ending=loop
        ((++count <= 10)) || return 0
        url=$location
        [[ $first == "$host:$port" || ($first == "$host:80" && $url == https://* && $port == 443) ]] || sent=""
    done
}

# ---- the reason of a failure

keep_last_words() { tail -n 2 | uniq | cut -c 1-300 | paste -sd ' '; }

# quote_unit UNIT: prints what it has said last.
quote_unit() {
    journalctl -q -o cat -n 20 --since -10min --unit "$1" _TRANSPORT=stdout 2>/dev/null | keep_last_words || true
}

# quote_container ENGINE NAME: prints its state, and what it has said last.
quote_container() {
    local state words
    state=$(timeout 10 "$1" container inspect --format '{{.State.Status}}' -- "$2" 2>/dev/null) || state="not there"
    words=$(timeout 10 "$1" logs --since 10m --tail 2 -- "$2" 2>&1 | keep_last_words) || words=""
    echo "The container $2 is $state${words:+: $words}"
}

# quote_publisher ENGINE PORT: the same for the container that has published this port.
quote_publisher() {
    local name
    name=$(timeout 10 "$1" ps --format '{{.Names}} {{.Ports}}' 2>/dev/null | awk -v port=":$2->" 'index($0, port) {print $1}') || return 0
    if [[ -n $name ]]; then quote_container "$1" "${name%%$'\n'*}"; fi
}

# quote_application ADDRESS: quotes the unit or container at that address of find-websites.
quote_application() {
    local listener engine name unit
    case $1 in
        docker:*:* | podman:*:*)
            IFS=: read -r engine name _ <<<"$1"
            quote_container "$engine" "$name"
            return
            ;;
        /*) listener=$(ss -Hxlp src "$1") ;;
        127.* | localhost:* | '[::1]':*) listener=$(ss -Htlp "sport = :${1##*:}") ;;
        *) return 0 ;;
    esac
    case $listener in
        "") echo "Nothing listens at $1" ;;
        *'(("docker'*) quote_publisher docker "${1##*:}" ;;
        *'(("conmon"'*) quote_publisher podman "${1##*:}" ;;
        *)
            [[ $listener =~ pid=([0-9]+) ]] || return 0
            unit=$(grep -soP '^0::/system.slice/(.*/)?\K[^/]+\.service' "/proc/${BASH_REMATCH[1]}/cgroup") || return 0
            quote_unit "$unit"
            ;;
    esac
}

measure_error_logs() {
    find /var/log/{nginx,apache2} -type f -name '*err*log' -printf '%s %p\n' 2>/dev/null || true
}

# quote_web_server HOST: prints the last error since the visits have begun. Those of nginx name their site.
quote_web_server() {
    local bytes path
    while read -r bytes path; do
        tail -c "+$((bytes + 1))" -- "$path" | tail -n 1000
    done <"$work/error-logs" | awk -v host="host: \"$1" '!/, server: / || index($0, host) {sub(/, client: .*, upstream:/, ", upstream:"); last = $0}
        END {if (last != "") print substr(last, 1, 400)}' || true
}

# quote_site HOST PORT
quote_site() {
    local application
    quote_web_server "$1"
    read -r _ _ application _ < <(list_served_as "$1" "$2") || return 0
    quote_application "$application"
}

# ---- all of it

# follow_by SCHEME PLACE: sets url, too.
follow_by() {
    url=$1://$2
    split_url "$url"
    follow "$url"
}

# follow_either PLACE: finds the scheme of a site on an unusual port. Traefik takes both on each port, and answers 404 to the wrong one.
follow_either() {
    local has_tls=true
    follow_by https "$1"
    [[ $failure == 35 || $code == 404 ]] || return 0
    if [[ $failure == 35 ]]; then has_tls=false; fi
    certificate_error=""
    follow_by http "$1"
    if $has_tls && [[ $code == @(000|400|404) ]]; then follow_by https "$1"; fi
}

# visit NUMBER URL SECONDS REDIRECTS STATUSES USER HEADERS_FILE TEXT: prints one record. A URL without a scheme may have either.
visit() {
    local url=$2 seconds=$3 redirects=$4 statuses=$5 text=$8 page=$work/page-$1 headers=""
    local host port failure code location error certificate_error="" ending has_text=true has_body=false log=""
    if [[ -n $7 ]]; then
        if ((EUID == 0)); then set_run_as_user "$6:"; fi
        headers=$(as_chosen_user timeout 5 head -c 64K -- "$7" </dev/null 2>/dev/null | tr -d '\r') || true # the site then refuses
    fi
    if [[ $url == *://* ]]; then
        split_url "$url" || return 0
        follow "$url"
    else
        follow_either "$url"
    fi
    if [[ -s $page ]]; then has_body=true; fi
    if [[ -n $text ]] && ! grep -qaF -- "$text" "$page"; then has_text=false; fi
    if $wants_reasons && [[ $code != [23]* || $has_body == false ]] && split_url "$url"; then log=$(quote_site "$host" "$port" | paste -sd ' '); fi
    printf '%s\x1f' "$1" "$url" "$code" "$ending" "$has_body" "$has_text" "${error//[[:cntrl:]]/?}" "${certificate_error//[[:cntrl:]]/?}" "${log//[[:cntrl:]]/?}"
    echo
    rm "$page" "$page.end"
}

# ask_sites: stdin has the arguments of `visit` for each site, with the unit separator between them. Prints the records.
# Each visit writes a file of its own, since a record takes several writes.
ask_sites() {
    local fields pids=() records=()
    list_own_addresses >"$work/addresses"
    measure_error_logs >"$work/error-logs"
    while IFS=$'\x1f' read -ra fields; do
        if ((${#pids[@]} >= visits_at_once)); then
            wait "${pids[0]}"
            pids=("${pids[@]:1}")
        fi
        records+=("$work/visit-${fields[0]}")
        visit "${fields[@]}" </dev/null >"${records[-1]}" &
        pids+=($!)
    done
    ((${#pids[@]})) || return 0
    wait "${pids[@]}"
    cat "${records[@]}"
}
