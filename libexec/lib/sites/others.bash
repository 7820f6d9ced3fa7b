# sites/others.bash: the sites of a program on port 80 or 443 that no reader knows; sourced by find-websites.
# Its settings are not read. Its sites are the names of the known certificates for which it answers.
# shellcheck shell=bash

declare sites facts

# find_listener PORT: prints `ADDRESS OWNER` if a program takes this port's connections from outside: where to ask it, and its container,
# its unit or else its name.
find_listener() {
    local line found address=""
    line=$(ss --no-header --listening --tcp --numeric --cgroup "sport = :$1 and not src 127.0.0.0/8 and not src [::1]" 2>/dev/null) || true
    line=${line%%$'\n'*}
    # shellcheck disable=SC2016 # variables of jq
    found=$(ask_each_container 'listener_at($port; $line)' --arg port "$1" --arg line "$line")
    if [[ -n $found ]]; then
        echo "$found"
        return
    fi
    read -r _ _ _ address _ <<<"$line"
    [[ -n $address ]] || return 1
    if [[ $line =~ cgroup:.*/([^/[:space:]]+\.service) ]] ||
        [[ $(ss --no-header --listening --tcp --processes "sport = :$1") =~ \(\(\"([[:alnum:]._-]+) ]]; then
        echo "${address%:*} ${BASH_REMATCH[1]}"
    else
        echo "${address%:*} unknown"
    fi
}

# ask_listener PROGRAM…: sets answer. A program that hangs still has its sites, so then the list is incomplete.
ask_listener() {
    answer=$(as_nobody "$@" </dev/null) || (($? != 124)) || status=1
}

# fetch_certificate ADDRESS OPTION…
fetch_certificate() {
    ask_listener openssl s_client -no-CAfile -no-CApath -no-CAstore -connect "$1:443" "${@:2}"
}

# answers_for NAME ADDRESS PORT: on 443, the certificate is for that name, although it may have ended. An error of the application
# is an answer, too.
answers_for() {
    if [[ $3 == 443 ]]; then
        fetch_certificate "$2" -servername "$1"
        [[ $(as_nobody openssl x509 -noout -checkhost "$1" <<<"$answer") == *" does match "* ]] # the words of openssl
    else
        ask_listener curl --disable --silent --head --noproxy '*' --user-agent cx --connect-to "::$2:" --output /dev/null \
            --write-out '%{http_code}' "http://$1/"
        [[ $answer != @(|000|400|404|421) ]]
    fi
}

# find_others: prints facts as a reader does. Port 80 mostly answers for any name, so it gets only those that 443 has confirmed.
find_others() {
    local port address owner name names="" candidates answer status=0
    for port in 443 80; do
        [[ $facts != *" *:$port server "* ]] || continue
        read -r address owner < <(find_listener "$port") || continue
        [[ $facts != *" $address:$port server "* && $facts != *":$port server $owner"$'\n'* ]] || continue
        echo "- *:$port server $owner"
        # shellcheck source=../sites/names.bash
        source "$sites/names.bash"
        case $address in
            '*' | 0.0.0.0) address=127.0.0.1 ;;
            '[::]') address='[::1]' ;;
        esac
        answer=""
        if [[ $port == 443 ]]; then fetch_certificate "$address" -noservername; fi
        candidates=${names:-$(cat <(list_certified_names) <(list_names_in <<<"$answer") | only_public_names)} names=""
        for name in $candidates; do
            has_time || return 1
            answers_for "$name" "$address" "$port" || continue
            echo "$name *:$port server $owner"
            names+=" $name"
        done
    done 2>/dev/null
    has_time && return "$status"
}
