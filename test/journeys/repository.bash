# A repository of apt outside the machines, for the journeys of patching and for the stand-in for Ubuntu.
# shellcheck shell=bash

start_repository() { # MACHINE…
    local name
    export REPOSITORY=$BATS_FILE_TMPDIR/repository
    mkdir "$REPOSITORY"
    start_outside repository /usr/bin/python3 -m http.server -d "$REPOSITORY" 8080
    wait_until 10 outside bash -c ': </dev/tcp/10.0.0.254/8080'
    for name; do echo 'deb [trusted=yes] http://10.0.0.254:8080 ./' >"$MACHINES/$name/etc/apt/sources.list"; done
}

# publish PACKAGE VERSION [START [POSTINST [FIELD…]]]: START is the program that runs before the shop starts. No package restarts the shop.
publish() {
    local tree=$BATS_FILE_TMPDIR/$1-$2
    install -D -m 644 /dev/stdin "$tree/etc/$1.conf" <<<"version $2"
    install -D /dev/stdin "$tree/usr/lib/$1/start" <<<$'#!/bin/sh\n'"${3-}"
    install -D /dev/stdin "$tree/DEBIAN/postinst" <<<$'#!/bin/sh\n'"${4-}"
    echo "/etc/$1.conf" >"$tree/DEBIAN/conffiles"
    printf '%s\n' "Package: $1" "Version: $2" "Architecture: all" "Maintainer: ops" "Description: $1" "${@:5}" >"$tree/DEBIAN/control"
    dpkg-deb -b "$tree" "$REPOSITORY" >&2
    index_repository
}

index_repository() {
    local file
    for file in "$REPOSITORY"/*.deb; do
        dpkg-deb -f "$file"
        printf 'Filename: ./%s\nSize: %s\nSHA256: %s\n\n' "${file##*/}" "$(stat -Lc %s "$file")" "$(sha256sum <"$file" | cut -c-64)"
    done >"$REPOSITORY/new"
    mv "$REPOSITORY/new" "$REPOSITORY/Packages"
}

turns_are() { # STATUSES, the newest first
    [[ $(on node-1 cx-runs list --kind patch | jq -r '[.runs[].status] | join(" ")' | tee /dev/stderr) == "$1"* ]]
}

status_says() { # PATTERN
    { as_user node-1 'script -qc "sudo caxton status" /dev/null' </dev/null || true; } >"$BATS_TEST_TMPDIR/status"
    cat "$BATS_TEST_TMPDIR/status"
    tr -s ' \r\n' ' ' <"$BATS_TEST_TMPDIR/status" | grep -E "$1"
}
