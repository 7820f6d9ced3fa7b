# sites/checks.bash: visits a site, and says which checks fit it; for `caxton setup` and look-at-sites. An ANSWER is
# `STATUS URL [private]`. STATUS is that of the page at the end of the redirects, 000 without an answer, or `untrusted`.
# `private` means that the certificate is self-signed, or of a private CA.
# shellcheck shell=bash

# shellcheck disable=SC2034 # for the scripts that source this
checks_max=50     # of a service file
check_name_max=55 # with `websites.`, that is the longest id
visitor=()        # the run_as of a visit

# ask_page FORMAT URL [OPTION…]: prints what curl's --write-out makes of FORMAT.
ask_page() {
    # shellcheck disable=SC2034 # as_chosen_user reads it
    local run_as=("${visitor[@]}")
    as_chosen_user curl --disable --silent --globoff --proto '=http,https' --max-time 10 --output /dev/null --write-out "$1" "${@:3}" -- "$2" </dev/null || true
}

# is_same_site URL URL
is_same_site() {
    [[ $(cut -d / -f 3 <<<"${1,,}" | sed -E 's/:(80|443)$//') == "$(cut -d / -f 3 <<<"${2,,}" | sed -E 's/:(80|443)$//')" ]]
}

# has_private_issuer URL ERROR: OpenSSL's errors 18 to 21 say that the issuer is not known. So it is with a public certificate whose
# chain is incomplete, but that names a policy of the CA/Browser Forum. These errors hide that a certificate has expired.
has_private_issuer() {
    local chain end
    [[ $2 =~ ^(18|19|20|21)$ ]] || return 1
    chain=$(ask_page '%{certs}' "$1" --insecure)
    [[ $chain != *"Policy: 2.23.140.1."* && $chain =~ $'\n'"Expire date:"([[:alnum:]: ]+) ]] || return 1
    end=$(date -d "${BASH_REMATCH[1]}" +%s | integer 0)
    ((end > EPOCHSECONDS))
}

# visit URL: prints its ANSWER.
visit() {
    local status failure error end trust=""
    read -r status failure error end <<<"$(ask_page '%{http_code} %{exitcode} %{ssl_verify_result} %{url_effective}' "$1" --location)"
    if [[ $failure == 60 ]] && is_same_site "$1" "$end" && has_private_issuer "$end" "$error"; then
        read -r status failure <<<"$(ask_page '%{http_code} %{exitcode}' "$1" --location --insecure)"
        trust=" private"
    fi
    case $failure in
        0) echo "$status $1$trust" ;;
        60) echo "untrusted $1" ;;
        *) echo "000 $1$trust" ;;
    esac
}

# visit_site NAME SERVED: prints the ANSWER of a site that has lines `NAME PORT` in SERVED. HTTPS goes first, since it covers the
# certificate.
visit_site() {
    local port url urls=() answer plain
    while read -r port; do
        case $port in
            443) urls=("https://$1/" "${urls[@]}") ;;
            80) grep -qxF "$1 443" <<<"$2" || urls=("http://$1/" "${urls[@]}") ;;
            *) urls+=("https://$1:$port/" "http://$1:$port/") ;;
        esac
    done < <(awk -v name="$1" '$1 == name {print $2}' <<<"$2")
    for url in "${urls[@]}"; do
        answer=$(visit "$url")
        [[ $answer != 000* ]] || continue
        # Traefik takes TLS on each port, and answers 404 there for a site without TLS.
        if [[ $answer == "404 https://$1:"* ]]; then
            plain=$(visit "http:${url#*:}")
            [[ $plain == @(000|400|404|untrusted)* ]] || answer=$plain
        fi
        echo "$answer"
        return
    done
    echo "000 ${urls[0]}"
}

# hides_application URL: true if a visit is refused, or ends on another site.
hides_application() {
    local end
    end=$(ask_page '%{http_code} %{url_effective}' "$1" --location --insecure)
    [[ $end == 4* ]] || ! is_same_site "$1" "$end"
}

# find_application URL FILE…: prints the addresses behind this front page, from what find-websites has printed.
find_application() {
    local port=80
    [[ $1 =~ ^(https?)://([^/:]+)(:([0-9]+))?/?$ ]] || return 0
    if [[ ${BASH_REMATCH[1]} == https ]]; then port=443; fi
    awk -v name="${BASH_REMATCH[2],,}" -v port="${BASH_REMATCH[4]:-$port}" '$1 == name && $2 == port && NF > 2 { print; exit }' "${@:2}" |
        cut -d ' ' -f 3-
}

# name_check URL
name_check() {
    local name=${1#*://}
    name=${name%%[?#]*} name=${name%/} name=${name//[^A-Za-z0-9_-]/-}
    echo "${name:0:check_name_max}"
}

# describe_site ANSWER: prints the line of its check. A site that asks for a login, or has no front page, is up when it says so.
describe_site() {
    jq -nr --arg name "$(name_check "$2")" --arg status "$1" --arg url "$2" --arg trust "${3-}" '"  \($name | tojson): {http: \($url | tojson)"
        + if $status | startswith("4") then ", status: [200, \($status)]" else "" end
        + if $trust == "private" then ", insecure: true}" else "}" end'
}

# describe_application CHECK PLUGIN ADDRESS…: prints the line of that check. A proxy needs only one of its servers, and so does the check.
describe_application() {
    jq -nr --arg name "$1" --arg plugin "$2" '$ARGS.positional
        | if length == 1 and (.[0] | startswith("/") | not) then "tcp: \(.[0] | tojson)" else "exec: \([$plugin] + . | tojson)" end
        | "  \($name | tojson): {\(.)}"' --args "${@:3}"
}

# locate_plugin ROOT: prints the path of check-listening in an installation or a checkout.
locate_plugin() {
    if [[ -x $1/services/check-listening ]]; then echo "$1/services/check-listening"; else echo "$1/share/services/check-listening"; fi
}
