# patch/kept-packages.bash: keeps the versions that a turn of patching replaces, and installs them again; sourced by updates.bash.
# Their directory is in apt's cache, which no backup has. It holds NAME.deb for each, the list `added` of the packages that the turn
# newly brings, and the turn's id in `run`. A turn builds its set beside that directory, so the last way back stays until it installs.
# shellcheck shell=bash disable=SC2154,SC2016 # load_host sets earlier_dir; dpkg has its own variables
# shellcheck source=../host/repack.bash
source "${BASH_SOURCE[0]%/*}/../host/repack.bash"

# ---- before the update

# list_planned_packages: prints "replaced NAME" or "added NAME" for each. A new kernel leaves the earlier one installed.
list_planned_packages() {
    "${apt_upgrade[@]}" --simulate | awk '$1 == "Inst" && $2 !~ /^linux-/ {print ($3 ~ /^\[/ ? "replaced" : "added"), $2}'
}

# dpkg_name NAME: prints dpkg's name for a package of apt, which leaves out the host's own architecture.
dpkg_name() {
    dpkg-query --show --showformat '${binary:Package}\n' "$1:$(dpkg --print-architecture)" 2>/dev/null || echo "$1"
}

# keep_package NAME: the work takes up to three times the package's size, and must not fill the disk.
keep_package() {
    local name size_kb free_kb
    name=$(dpkg_name "$1")
    [[ $(dpkg-query --show --showformat '${db:Status-Status}' "$name") == @(installed|triggers-*) ]] || return
    size_kb=$(dpkg-query --show --showformat '${Installed-Size}\n' "$name" | awk '{print $1 + 0}' | integer) || return
    free_kb=$(df -k --output=avail "$earlier_dir.new" | awk 'END {print $1}' | integer) || return
    ((free_kb > 4 * size_kb)) || return
    repack_installed "$name" "$earlier_dir.new/$1.deb"
}

is_set_of_this_turn() { grep -qsxF "$run_id" "$earlier_dir/run"; }

# keep_earlier_packages: a resumed turn adds to what it has, since the versions from before its first try are the good ones.
keep_earlier_packages() {
    local change name new=$earlier_dir.new
    drop_new_set
    for_others mkdir -p "${new%/*}" && install -d -m 0700 "$new" && touch "$new/added" && echo "$run_id" >"$new/run" || return
    if is_set_of_this_turn; then
        cp "$earlier_dir/added" "$new" && ln "$earlier_dir"/*.deb "$new" || return
    fi
    list_planned_packages | while read -r change name; do
        if [[ -e $new/$name.deb ]] || grep -qxF "$name" "$new/added"; then
            continue
        elif [[ $change == added ]]; then
            echo "$name" >>"$new/added"
        elif ! keep_package "$name" </dev/null &>>"$run_dir/apt.log"; then
            say "the present version of $name can't be kept, so a rollback will leave it out"
        fi
    done
}

# adopt_new_set: a set without a package is no way back, so the earlier one stays.
adopt_new_set() {
    local files=("$earlier_dir.new"/*.deb)
    if ((${#files[@]})); then
        rm -rf "$earlier_dir"
        mv "$earlier_dir.new" "$earlier_dir"
    fi
    drop_new_set
}

drop_new_set() { rm -rf "$earlier_dir.new"; }

forget_earlier_packages() { rm -rf "${earlier_dir%/*}"; }

# ---- the way back

list_kept_packages() {
    local file
    for file in "$earlier_dir"/*.deb; do basename "$file" .deb; done
}

# list_replaced_packages: prints the kept packages that are no longer installed in that version, unless a person has removed them.
list_replaced_packages() {
    local name
    for name in $(list_kept_packages); do
        case $(dpkg-query --show --showformat '${db:Status-Status} ${Version}' "$(dpkg_name "$name")" 2>/dev/null) in
            "" | not-installed* | config-files* | "installed $(dpkg-deb --field "$earlier_dir/$name.deb" Version)") ;;
            *) echo "$name" ;;
        esac
    done
}

list_added_packages() {
    [[ -e $earlier_dir/added ]] || return 0
    local name
    while read -r name; do
        if [[ -n $(package_version "$name") ]]; then echo "$name"; fi
    done <"$earlier_dir/added"
}

# list_lost_packages WORD…: prints what apt would remove for these words, although the turn has not added it.
list_lost_packages() {
    "${apt_install[@]}" --simulate "$@" 2>/dev/null | awk '$1 == "Remv" {print $2}' | grep -vxFf <(list_added_packages) || true
}

hold_kept_packages() {
    local names
    mapfile -t names < <(list_kept_packages)
    run_apt "apt-mark hold" apt-mark hold "${names[@]}"
}

# install_earlier_packages [UNIT…]: installs and holds them. The UNITs are for reset_limits_in_dpkg. The added packages stay if
# something else needs one by now. An installation that fails may have taken some back, which no turn must update again.
install_earlier_packages() {
    # shellcheck disable=SC2034 # run_limited reads changes_packages
    local name lost automatic status=0 files=() removals=() changes_packages=true
    local apt_install=("${apt_get[@]}" install --allow-downgrades --allow-change-held-packages --no-install-recommends)
    for name in $(list_replaced_packages); do files+=("$earlier_dir/$name.deb"); done
    ((${#files[@]})) || { hold_kept_packages && return; }
    for name in $(list_added_packages); do removals+=("$name-"); done
    if [[ -n $(list_lost_packages "${files[@]}" "${removals[@]}") ]]; then removals=(); fi
    lost=$(list_lost_packages "${files[@]}" "${removals[@]}" | xargs)
    [[ -z $lost ]] || fail_step "no package was changed, because these need the new versions: $lost"
    mapfile -t automatic < <(list_kept_packages | xargs apt-mark showauto) # apt takes a package that we name for a chosen one
    reset_limits_in_dpkg "$@"
    (install_chosen "the earlier versions" "${files[@]}" "${removals[@]}") || status=$?
    hold_kept_packages
    if ((${#automatic[@]})); then run_apt "apt-mark auto" apt-mark auto "${automatic[@]}"; fi
    ((status == 0)) || exit "$status"
    [[ -z $(list_replaced_packages) ]] || fail_step "apt has not taken back: $(list_replaced_packages | xargs)"
}
