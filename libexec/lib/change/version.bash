# change/version.bash: tells versions of services apart, and compares those of cx;
# sourced by rolling-upgrade, service-step and upgrade_planning.
# shellcheck shell=bash

# ---- services: other software has its own rules, so its versions are only told apart, never ordered

# shellcheck disable=SC2034 # for hints
version_form="up to 128 letters, digits and .+~:_-/; no .., and a letter or digit at the start and after each /"

# is_service_version TEXT: a number, branch, tag or hash. Commands put it into paths and arguments, so it is never an option,
# and leads out of no directory. tools/config/steps/step.c has the same rule.
is_service_version() {
    local LC_ALL=C part='[A-Za-z0-9][A-Za-z0-9.+~:_-]*'
    [[ $1 =~ ^$part(/$part)*$ && $1 != *..* ]] && ((${#1} <= 128))
}

# is_hash VERSION: of a commit or an image, short or long. Digits alone may also be a date or the number of a build.
is_hash() {
    [[ $1 =~ ^(sha256:)?[0-9a-f]{7,64}$ && $1 == *[a-f]* ]]
}

# same_version A B: also v1.4 and 1.4, and a hash and its beginning.
same_version() {
    local a=${1#sha256:} b=${2#sha256:}
    [[ $a != v[0-9]* ]] || a=${a#v}
    [[ $b != v[0-9]* ]] || b=${b#v}
    [[ $a != "$b" ]] || return 0
    ((${#a} <= ${#b})) || set -- "$b" "$a"
    ((${#a} > ${#b})) || set -- "$a" "$b"
    ((${#1} >= 7)) && is_hash "$2" && [[ $2 == "$1"* ]]
}

version_kind() {
    if is_hash "$1"; then
        echo hash
    elif [[ $1 =~ ^[0-9]{7,12}$ ]]; then
        echo digits # one short hash in thirty
    elif [[ $1 == *[0-9]* && $1 != */* ]]; then
        echo number
    else
        echo name
    fi
}

# may_stand_for ASKED REPORTED: `main` or `v1.4` may turn out as 9f3c2ab, but 2.0 not as 1.0, and no hash as another.
may_stand_for() {
    [[ -n $2 && $(version_kind "$1") != "$(version_kind "$2")" ]]
}

# version_in_line LINE: prints its only word, or the first that looks like a version, as in `shop 1.4 (built on Monday)`.
version_in_line() {
    local word line_words LC_ALL=C
    set -- "${1#$'\xef\xbb\xbf'}"
    IFS=$' \t\r' read -ra line_words <<<"$1"
    if ((${#line_words[@]} == 1)) && is_service_version "${line_words[0]}"; then
        echo "${line_words[0]}"
        return
    fi
    IFS=$' \t\r,;()="' read -ra line_words <<<"$1"
    for word in "${line_words[@]}"; do
        if is_service_version "$word" && { [[ ${word##*/} == ?(v)[0-9]* ]] || is_hash "$word"; }; then
            echo "$word"
            return
        fi
    done
}

# ---- cx itself

# split_version TEXT: sets version_parts to the major and the minor number. False when TEXT is not a version by semver.org.
split_version() {
    [[ $1 =~ ^(0|[1-9][0-9]{0,8})\.(0|[1-9][0-9]{0,8})\.(0|[1-9][0-9]{0,8})(-[0-9A-Za-z.-]{1,64})?(\+[0-9A-Za-z.-]{1,64})?$ ]] ||
        return 1
    version_parts=("${BASH_REMATCH[@]:1:2}")
}

# is_older_version A B: a build after + does not count. sort puts a pre-release before its release if it follows a tilde.
is_older_version() {
    local version_parts # the caller keeps its own
    split_version "$1" && split_version "$2" || return 1
    set -- "${1%+*}" "${2%+*}"
    [[ $1 != "$2" ]] && printf '%s\n' "${@/-/\~}" | LC_ALL=C sort --version-sort --check=quiet
}

# upgrade_problem FROM TO: prints why a running cluster can't be upgraded from FROM to TO; nothing when it can. During an
# upgrade both versions run together. That is tested within a major version, for the next minor version; and from
# 0.x to 1.0, which continues it.
upgrade_problem() {
    local from
    split_version "$2" || {
        echo "$2 is not a version"
        return
    }
    split_version "$1" || {
        echo "${1:-nothing} is not a version"
        return
    }
    from=("${version_parts[@]}")
    split_version "$2"
    if ((from[0] == 0 && version_parts[0] == 1)); then
        ((version_parts[1] == 0)) || echo "from $1 to $2: only one minor version at a time is allowed; upgrade to 1.0 first"
    elif ((version_parts[0] != from[0])); then
        echo "from $1 to $2: this is another major version"
    elif is_older_version "$2" "$1"; then
        echo "from $1 to $2: this is an older version; use --rollback to go back"
    elif ((version_parts[1] > from[1] + 1)); then
        echo "from $1 to $2: only one minor version at a time is allowed, not $((version_parts[1] - from[1]))"
    fi
}
