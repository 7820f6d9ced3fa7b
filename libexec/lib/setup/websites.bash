# setup/websites.bash: the question of `caxton setup` about websites; sourced after answers.bash. This host checks them all,
# by their names, as a visitor would. They share one description, so a web server that stops makes one alert for them.
# shellcheck shell=bash
# shellcheck source=../core/variables.bash
source "${BASH_SOURCE[0]%/*}/../core/variables.bash"
# shellcheck source=../sites/websites.bash
source "${BASH_SOURCE[0]%/*}/../sites/websites.bash"
# shellcheck source=../sites/checks.bash
source "${BASH_SOURCE[0]%/*}/../sites/checks.bash"

declare draft is_asking living_nodes reply
websites_file=services/websites.yaml

is_answer() { [[ $1 == [234]* ]]; } # STATUS

count_free_checks() {
    echo $((checks_max - $(read_draft "$websites_file" '.checks | length' | integer 0)))
}

# find_served: writes what find-websites prints on each host to $scratch/served/NODE, and all of it to $scratch/served.all.
find_served() {
    local node
    # shellcheck disable=SC2016 # expanded there
    at_once "$scratch/served" "$living_nodes" on_node bash -c 'exec "$(caxton --library)/find-websites"'
    for node in $living_nodes; do cat "$scratch/served/$node"; done >"$scratch/served.all"
}

# list_served: prints `NAME PORT` for each site of the hosts.
list_served() {
    cut -d ' ' -f 1,2 "$scratch/served.all" | grep -axE '[a-z0-9][a-z0-9.-]{0,62} [0-9]{1,5}' | LC_ALL=C sort -u || true
}

# has_served_name URL
has_served_name() {
    grep -qxF -e "$(cut -d / -f 3 <<<"$1" | cut -d : -f 1)" <(list_served | cut -d ' ' -f 1)
}

# list_running_checks: prints `websites.CHECK NAME` for the sites that the hosts check, also automatically.
list_running_checks() {
    { cx-health services websites --all --json 2>/dev/null || true; } </dev/null | jq -r '.checks[]? | select(.site) | "\(.name) \(.site | sub("[:/].*"; ""))"'
}

# list_unwatched: prints the names of the sites that the draft lacks. A check without TLS does not see a site's certificate.
list_unwatched() {
    local name served watched scheme
    served=$(list_served)
    watched=$(list_watched "$draft")
    for name in $(cut -d ' ' -f 1 <<<"$served" | uniq); do
        scheme=""
        if grep -qxF "$name 443" <<<"$served"; then scheme=https; fi
        if ! is_watched "$name" "$watched" "$scheme"; then echo "$name"; fi
    done
}

# ignore_sites NAME…: the status no longer names them as not watched.
ignore_sites() {
    local ignored
    (($# > 0)) || return 0
    ignored=$(list_ignored "$draft")
    mkdir -p "$draft/files"
    jq -Rn '{format: 1, names: ([inputs] - [""] + $ARGS.positional | unique)}' --args "$@" <<<"$ignored" >"$draft/$ignored_sites_file"
}

# list_new_websites: prints `NAME ANSWER` for each site of the hosts that no description watches.
list_new_websites() {
    local name names=() room
    mapfile -t names < <(list_unwatched)
    ((${#names[@]} > 0)) || return 0
    room=$(count_free_checks | integer 0)
    ((${#names[@]} <= room)) || tell "A service file has at most $checks_max checks. Give these websites another one: ${names[*]:room}"
    names=("${names[@]:0:room}")
    at_once "$scratch/sites" "${names[*]}" visit_site "$(list_served)"
    for name in "${names[@]}"; do echo "$name $(<"$scratch/sites/$name")"; done
}

# add_website ANSWER
add_website() {
    [[ -e $draft/$websites_file ]] || merge_into_draft "$websites_file" <<END
hosts: ["$(local_node)"]
logs: [/var/log/nginx/error.log, /var/log/apache2/error.log]
END
    printf 'checks:\n%s\n' "$(describe_site "$@")" | merge_into_draft "$websites_file"
    [[ -z ${3-} ]] || tell "The certificate of $2 is self-signed or of a private CA, so only its end is checked."
}

# describe_bad_answer ANSWER
describe_bad_answer() {
    case $1 in
        000) echo "$2 gives no answer; curl -I with that URL shows why" ;;
        untrusted) echo "$2 has a certificate that browsers refuse; curl -I with that URL shows why" ;;
        *) echo "$2 answers $1" ;;
    esac
}

check_url() {
    [[ $1 =~ ^https?://[A-Za-z0-9][^[:space:]@]*$ ]] || refuse invalid "expected one URL that begins with https:// or http://, without a password"
}

take_website() {
    local url=$1 answer
    [[ $url == *://* ]] || url=https://$url/
    check_url "$url"
    answer=(200 "$url")
    is_dry_run || read -ra answer <<<"$(visit "$url")"
    is_answer "${answer[0]}" || refuse unavailable "$(describe_bad_answer "${answer[@]}")"
    add_website "${answer[@]}"
    tell "$url is watched."
}

# is_unrouted ANSWER: these are Traefik's words for the site of a stopped container. A check that expects them would never fail.
is_unrouted() {
    [[ $1 == 404 ]] && has_served_name "$2" && [[ -z $(find_application "$2" "$scratch/served.all") ]] &&
        [[ $(curl --silent --insecure --location --max-time 10 -- "$2" </dev/null | head -c 100 | tr -d '\0') == "404 page not found" ]]
}

confirm_watching() {
    reply=""
    if $is_asking; then prompt "Watch it all the same? [y/N] "; fi
    [[ $reply == [yY]* ]]
}

# wants_website NAME ANSWER: leaves what was typed in `reply`.
wants_website() {
    reply=""
    if ! is_answer "$2"; then
        tell "$(describe_bad_answer "$2" "$3")."
        confirm_watching
    elif grep -qxF "$1" <(list_ignored "$draft"); then
        tell "$3 is ignored."
        confirm_watching
    else
        if $is_asking; then prompt "Watch $3? [Y/n] "; fi
        [[ $reply != [nN]* ]]
    fi
}

# offer_websites: only a typed "no" ignores a site. The status goes on naming one that Enter or --yes has left out.
offer_websites() {
    local sites=() site name status url trust reply
    mapfile -t sites < <(list_new_websites)
    for site in "${sites[@]}"; do
        read -r name status url trust <<<"$site"
        if is_unrouted "$status" "$url"; then status="only the proxy's 404"; fi
        if wants_website "$name" "$status" "$url"; then
            add_website "$status" "$url" "$trust"
        elif [[ $reply == [nN]* ]]; then
            ignore_sites "$name"
        fi
    done
}

# drop_default_pages: removes the check of nginx's default page, if it is as discover wrote it, once a site of that host is watched.
# That page may be removed while all sites work.
drop_default_pages() {
    local node file
    for node in $living_nodes; do
        for file in services/nginx{,"-${node//./-}"}.yaml; do
            grep -qsxF "hosts: [$node]" "$draft/$file" || continue
            grep -qE '^  page: \{http: "http://127.0.0.1/"(, status: \[200, [0-9]+\])?\} +#' "$draft/$file" || continue
            has_watched_site "$draft" <"$scratch/served/$node" || continue
            merge_into_draft "$file" <<<'checks: {page: null}'
            tell "$file no longer checks http://127.0.0.1/, since the sites of $node are watched."
        done
    done
}

ask_about_websites() {
    local urls=() names=() question=website
    if is_guest; then touch "$scratch/served.all"; else find_served; fi
    if ${option[no_websites]}; then
        mapfile -t names < <(list_unwatched)
        ((${#names[@]} == 0)) || mapfile -t names < <(printf '%s\n' "${names[@]}" | grep -vxFf <(list_running_checks | cut -d ' ' -f 2))
        ignore_sites "${names[@]}"
        return
    fi
    explain "Which websites are watched? You are paged when one fails, or its certificate is about to end."
    offer_websites
    IFS=, read -ra urls <<<"${option[website]}"
    settle_each website take_website Website none "${urls[@]}"
    watch_applications
    if [[ -s $scratch/served.all ]]; then drop_default_pages; fi
}

# visit_named_site NAME|URL: prints its ANSWER. A name that no host is known to serve may be a slip, so it must answer.
visit_named_site() {
    local name=${1,,} answer
    if [[ $1 == *://* ]]; then
        check_url "$1"
        if is_dry_run; then echo "200 $1"; else visit "$1"; fi
        return
    fi
    is_id "$name" || refuse invalid "expected names such as shop.example.org, or URLs"
    if has_served_name "//$name"; then
        visit_site "$name" "$(list_served)"
        return
    fi
    answer=$(visit "https://$name/")
    [[ $answer != 000* ]] || answer=$(visit "http://$name/")
    [[ $answer != 000* ]] || refuse not_found "no host is known to serve $name, and it gives no answer; to watch it all the same, give its URL"
    echo "$answer"
}

# watch_named_sites: takes those of --watch-site, also if they fail now.
watch_named_sites() {
    local names=() name answer status url trust question=watch_site
    IFS=, read -ra names <<<"${option[watch_site]}"
    for name in "${names[@]}"; do
        answer=$(visit_named_site "$name")
        read -r status url trust <<<"$answer"
        if is_unrouted "$status" "$url"; then status="only the proxy's 404"; fi
        if ! is_answer "$status"; then tell "$(describe_bad_answer "$status" "$url")."; fi
        add_website "$status" "$url" "$trust"
        tell "$url is watched."
        watch_applications "$url"
        drop_default_pages
    done
}

# drop_site NAME: removes the checks of a site, and ignores its host name. NAME is the site, or websites.CHECK.
drop_site() {
    local found host
    found=$(read_draft "$websites_file" .checks | jq -sc --arg name "$1" -f "$lib/setup/site-checks.jq")
    host=$(jq -r .host <<<"$found")
    [[ $host != websites.* ]] || host=$(list_running_checks | awk -v host="$host" '$1 == host {host = $2} END {print host}')
    if jq -e '.checks != []' <<<"$found" >/dev/null; then
        jq -r '"checks:", "  \(.checks[] | tojson): null"' <<<"$found" | merge_into_draft "$websites_file"
        tell "These checks are removed: $(jq -r '.checks | join(", ")' <<<"$found")."
    fi
    ignore_sites "$host"
    if is_watched "$host" "$(list_watched "$draft")"; then
        tell "Another check still watches $host. To see it: sudo caxton services --all"
    elif has_served_name "http://$host" || [[ $(list_running_checks)$'\n' == *" $host"$'\n'* ]] || jq -e '.checks != []' <<<"$found" >/dev/null; then
        tell "$host is ignored."
    else
        tell "$host is ignored, but no host is known to serve or check a site of that name. To see the sites: sudo caxton status"
    fi
}

# ignore_named_sites: takes those of --ignore-site. The status may still name a site that was just removed, so none need be served.
ignore_named_sites() {
    # shellcheck disable=SC2034 # `refuse` names the question
    local names=() name question=ignore_site
    IFS=, read -ra names <<<"${option[ignore_site],,}"
    for name in "${names[@]}"; do
        is_id "$name" || refuse invalid "expected names such as shop.example.org"
        drop_site "$name"
    done
}

# refresh_unwatched: lets the hosts look again, so that the status has the answers, and the automatic checks yield to them.
# A host of 0.7.0 looks with `cx-backup unsaved`.
refresh_unwatched() {
    if is_dry_run || is_guest; then return; fi
    # shellcheck disable=SC2016 # expanded there
    at_once "$scratch/hosts" "$living_nodes" on_node bash -c 'look=$(caxton --library)/look-at-sites
        if [[ -x $look ]]; then exec "$look"; else exec cx-backup unsaved --if-due --json; fi'
}
