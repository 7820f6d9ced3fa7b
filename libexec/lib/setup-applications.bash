# setup-applications.bash: gives a website a second check, SITE-app, where its web server can answer without the application behind
# it: with a login, a redirect to another site, or no front page. Sourced after setup-websites.bash.
# shellcheck shell=bash
# shellcheck source=variables.bash
source "${BASH_SOURCE[0]%/*}/variables.bash"

declare websites_file
check_name_max=55 # with `websites.`, that is the longest id

# find_application URL FILE…: prints the addresses behind this front page, from what find-websites has printed.
find_application() {
    local port=80
    [[ $1 =~ ^(https?)://([^/:]+)(:([0-9]+))?/?$ ]] || return 0
    if [[ ${BASH_REMATCH[1]} == https ]]; then port=443; fi
    awk -v name="${BASH_REMATCH[2],,}" -v port="${BASH_REMATCH[4]:-$port}" '$1 == name && $2 == port && NF > 2 { print; exit }' "${@:2}" |
        cut -d ' ' -f 3-
}

# hides_application URL: true if a visit is refused, or ends on another site.
hides_application() {
    local end
    end=$(curl --silent --location --max-time 10 --output /dev/null --write-out '%{http_code} %{url_effective}' -- "$1" </dev/null) || true
    [[ $end == 4* || $(cut -d / -f 3 <<<"${end,,}") != "$(cut -d / -f 3 <<<"${1,,}")" ]]
}

# list_site_checks: prints `CHECK URL [ADDRESS…]` for each site, with the addresses of its SITE-app. It leaves out a site whose
# SITE-app has another form than add_application writes, since that one is the user's.
list_site_checks() {
    read_draft "$websites_file" .checks | jq -r '
        def addresses:
            if . == null then []
            elif keys == ["tcp"] then [.tcp]
            elif keys == ["exec"] then .exec | arrays | select(.[0] | endswith("/check-listening")) | .[1:]
            else empty end;
        . as $all | to_entries[] | select(.value.http and .value.headers_file == null)
        | [.key, .value.http] + ($all[.key + "-app"] | addresses) | join(" ")'
}

# add_application CHECK URL ADDRESS…: nginx needs only one server of an upstream block, and so does the check.
add_application() {
    local plugin=${scripts%/*}/services/check-listening
    [[ -x $plugin ]] || plugin=${scripts%/*}/share/services/check-listening # a checkout
    if ! "$plugin" "${@:3}" >/dev/null; then
        tell "The application behind $2 does not listen at ${*:3}."
        [[ -n ${option[watch_site]} ]] || confirm_watching || return 0
    fi
    merge_into_draft "$websites_file" <<<"checks: {\"$1\": null}" # a port may have become a socket
    if ((${#1} > check_name_max || $(count_free_checks) == 0)); then
        tell "The application behind $2 is not watched: $websites_file has no room for the check $1."
        return
    fi
    jq -nr --arg name "$1" --arg plugin "$plugin" '$ARGS.positional
        | if length == 1 and (.[0] | startswith("/") | not) then "tcp: \(.[0] | tojson)" else "exec: \([$plugin] + . | tojson)" end
        | "checks:\n  \($name | tojson): {\(.)}"' --args "${@:3}" | merge_into_draft "$websites_file"
    tell "The application behind $2 is watched at ${*:3}."
}

# watch_applications [URL]: for each site of the draft, or only for this one. An address such as 127.0.0.1 means something only on
# the host that serves the site.
watch_applications() {
    local sites=() site check url written addresses=() node hosts
    node=$(local_node)
    hosts=$(read_draft "$websites_file" .hosts)
    mapfile -t sites < <(list_site_checks)
    for site in "${sites[@]}"; do
        read -r check url written <<<"$site"
        [[ $url == "${1:-$url}" && -n $(find_application "$url" "$scratch/served.all") ]] || continue
        [[ -n $written ]] || hides_application "$url" || continue
        read -ra addresses <<<"$(find_application "$url" "$scratch/served/$node")"
        if [[ ${#addresses[@]} != 0 && $hosts == "[\"$node\"]" ]]; then
            [[ $written == "${addresses[*]}" ]] || add_application "$check-app" "$url" "${addresses[@]}"
        elif [[ -z $written ]]; then
            tell "The check of $url does not see the application behind it. Give that a service file for its own host: see /usr/share/doc/cx/doc/services.md"
        fi
    done
}
