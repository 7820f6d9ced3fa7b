# sites/websites.bash: which websites are watched or ignored; for `caxton setup`, discover and look-at-sites.
# shellcheck shell=bash

# In the settings, as {"format": 1, "names": […]}.
ignored_sites_file=files/ignored-websites.json

# list_watched SETTINGS: prints the URLs that the team's checks in this directory ask.
list_watched() {
    local file
    for file in "$1"/services/*.yaml; do
        if ! grep -qs http "$file" || is_automatic "$file"; then continue; fi
        cx-config merge "$file" --json | jq -r '.values.checks[]?.http // empty' || return
    done
}

# list_ignored SETTINGS
list_ignored() {
    if [[ -e $1/$ignored_sites_file ]]; then jq -r '.names[]' "$1/$ignored_sites_file"; fi
}

# is_watched NAME URLS [SCHEME]
is_watched() {
    grep -qiE "^${3:-https?}://${1//./\\.}([/:?]|$)" <<<"$2"
}

# has_watched_site SETTINGS: true if they watch one of the sites that find-websites has printed to stdin.
has_watched_site() {
    local name watched
    watched=$(list_watched "$1" </dev/null)
    while read -r name _; do
        if is_watched "$name" "$watched"; then return 0; fi
    done
    return 1
}
