# setup/applications.bash: gives a website a second check, SITE-app, where its web server can answer without the application behind
# it: with a login, a redirect to another site, or no front page. Sourced after websites.bash.
# shellcheck shell=bash
# shellcheck source=../core/variables.bash
source "${BASH_SOURCE[0]%/*}/../core/variables.bash"

declare websites_file
declare -i check_name_max # of sites/checks.bash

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

# add_application CHECK URL ADDRESS…
add_application() {
    local plugin
    plugin=$(locate_plugin "${scripts%/*}")
    if ! "$plugin" "${@:3}" >/dev/null; then
        tell "The application behind $2 does not listen at ${*:3}."
        [[ -n ${option[watch_site]} ]] || confirm_watching || return 0
    fi
    merge_into_draft "$websites_file" <<<"checks: {\"$1\": null}" # a port may have become a socket
    if ((${#1} > check_name_max || $(count_free_checks) == 0)); then
        tell "The application behind $2 is not watched: $websites_file has no room for the check $1."
        return
    fi
    printf 'checks:\n%s\n' "$(describe_application "$1" "$plugin" "${@:3}")" | merge_into_draft "$websites_file"
    tell "The application behind $2 is watched at ${*:3}."
}

# watch_applications [URL]: for each site of the draft, or only for this one. An address such as 127.0.0.1 means something only on
# the host that serves the site.
watch_applications() {
    local sites=() site check url written found addresses=() node hosts
    node=$(local_node)
    hosts=$(read_draft "$websites_file" .hosts)
    mapfile -t sites < <(list_site_checks)
    for site in "${sites[@]}"; do
        read -r check url written <<<"$site"
        [[ $url == "${1:-$url}" ]] || continue
        if [[ -z $(find_application "$url" "$scratch/served.all") ]]; then
            if [[ -z $written && $(read_draft "$websites_file" ".checks[\"$check\"].status") == *401* ]]; then
                tell "The check of $url sees only its login, and not the application behind that. To give it a password, see \`headers_file\` in /usr/share/doc/cx/doc/reference/services.md"
            fi
            continue
        fi
        [[ -n $written ]] || hides_application "$url" || continue
        found=$(find_application "$url" "$scratch/served/$node")
        read -ra addresses <<<"$found"
        if [[ -n $found && $hosts == "[\"$node\"]" ]]; then
            [[ $written == "$found" ]] || add_application "$check-app" "$url" "${addresses[@]}"
        elif [[ -z $written ]]; then
            tell "The check of $url does not see the application behind it. Give that a service file for its own host: see /usr/share/doc/cx/doc/services.md"
        fi
    done
}
