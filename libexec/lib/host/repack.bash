# host/repack.bash: makes a Debian package of the files of an installed one; sourced by rebuild/packages.bash, patch/kept-packages.bash and kit-start.
# shellcheck shell=bash disable=SC2016 # dpkg has its own variables

# write_package_control NAME TREE QUERY: adds what `dpkg-deb --build` needs to the package's files in TREE. QUERY is dpkg-query, or a
# function that calls it.
write_package_control() {
    local name=$1 tree=$2 query=$3 part
    install -d -m 0755 "$tree" "$tree/DEBIAN" || return
    for part in $("$query" --control-list "$name"); do
        "$query" --control-show "$name" "$part" >"$tree/DEBIAN/$part" || return
        if [[ $part == @(*inst|*rm|config) ]]; then chmod 0755 "$tree/DEBIAN/$part"; else chmod 0644 "$tree/DEBIAN/$part"; fi
    done
    "$query" --show --showformat '${Conffiles}\n' "$name" | while read -r part _; do
        if [[ -f $tree$part ]]; then echo "$part"; fi
    done >"$tree/DEBIAN/conffiles" || return
    "$query" --status "$name" | awk '/^[^ ]/ {is_state = /^(Status|Conffiles|Config-Version|Triggers-)/} !is_state' >"$tree/DEBIAN/control"
}

# locate_package_files NAME: prints each path of the package, a tab, and where a diversion has put it, if one has. A directory ends
# with "/.", so it stays a directory where the host has a link in its place, as for /lib.
locate_package_files() {
    LC_ALL=C dpkg-query --listfiles "$1" | awk '
        /^\// {paths[++count] = $0; sub(/\/[^\/]*$/, ""); is_parent[$0] = 1}
        sub(/^(locally diverted|diverted by [^ ]+) to: /, "") {places[count] = $0}
        END {for (i = 1; i <= count; i++) print paths[i] (paths[i] in is_parent ? "/." : "\t" places[i])}'
}

copy_package_files() { # NAME TREE
    local files path place root=${DPKG_ROOT-}
    files=$(locate_package_files "$1") || return
    while IFS=$'\t' read -r path place; do
        if [[ -z $place && (-e $root$path || -L $root$path) ]]; then printf '.%s\0' "$path"; fi
    done <<<"$files" | tar -c -C "$root/" --no-recursion --null --files-from - | tar -xp -C "$2" || return
    while IFS=$'\t' read -r path place; do
        if [[ -n $place && (-f $root$place || -L $root$place) ]]; then cp -aT "$root$place" "$2$path" || return; fi
    done <<<"$files"
}

# drop_changed_conffiles NAME TREE: dpkg would take a changed file for the package's own, and the next update would replace it without
# a question. A configuration file that the package lacks stays on the host, and still counts as changed.
drop_changed_conffiles() {
    local path sum
    dpkg-query --show --showformat '${Conffiles}\n' "$1" | while read -r path sum _; do
        if [[ -L $2$path ]] || [[ -f $2$path && $(md5sum <"$2$path") != "$sum "* ]]; then rm "$2$path" || return; fi
    done
}

# repack_installed NAME FILE: FILE appears whole or not at all. The work is done beside it, since /tmp may be small.
repack_installed() {
    local tree=$2.tree status=0
    rm -rf "$tree"
    mkdir "$tree" &&
        copy_package_files "$1" "$tree" &&
        drop_changed_conffiles "$1" "$tree" &&
        write_package_control "$1" "$tree" dpkg-query &&
        TMPDIR=${2%/*} dpkg-deb --build -Zgzip -z1 "$tree" "$2.new" &&
        sync "$2.new" &&
        mv "$2.new" "$2" || status=$?
    rm -rf "$tree" "$2.new"
    return "$status"
}
