# releases.bash: where the releases in /opt/caxton meet the Debian package; sourced by release and upgrade-host.
# shellcheck shell=bash

releases=${CX_RELEASES:-/opt/caxton}

# has_package: true when the package is installed, and this is the node of its units, not one of a local cluster.
has_package() {
    [[ $releases == /opt/caxton && ${CX_CONFIG:-/etc/caxton/config.yaml} -ef /etc/caxton/config.yaml && -e /usr/libexec/cx/package-hooks ]]
}

# leave_releases: the daemons use the package from their next start. Its hooks rewrite the timers, which name the release.
leave_releases() {
    [[ -L $releases/current ]] || return 0
    mv -T "$releases/current" "$releases/previous"
    sync "$releases"
    hash -r
    (close_inherited && exec /usr/libexec/cx/package-hooks installed "$(dpkg-query -W -f '${Version}' cx)") >&2
}

# print_restart: prints the script that restarts the daemons.
print_restart() { echo "${CX_RESTART:-$(declare -f start_units); start_units restart caxton}"; }
