# package.bash: installs a given version of a Debian package, newer or older; sourced by service-step, which has `run_or_fail`.
# shellcheck shell=bash

# Nobody is asked, changed configuration files stay, and no other service is restarted or removed on the way.
apt_environment=(env DEBIAN_FRONTEND=noninteractive NEEDRESTART_SUSPEND=1)
apt_install=("${apt_environment[@]}" apt-get install -q -y --only-upgrade --allow-downgrades --no-remove
    -o DPkg::Lock::Timeout=120 -o Dpkg::Options::=--force-confdef -o Dpkg::Options::=--force-confold)

is_package_name() {
    [[ $1 =~ ^[a-z0-9][a-z0-9.+-]*[a-z0-9+](:[a-z0-9-]+)?$ ]]
}

# package_version PACKAGE: prints the installed version; nothing when there is none.
package_version() {
    { dpkg-query -W -f '${db:Status-Status} ${Version}\n' "$1" 2>/dev/null || true; } |
        awk '$1 != "not-installed" && $1 != "config-files" && !seen++ {print $2}'
}

# offered_packages VERSION PACKAGE…: prints PACKAGE=VERSION for those that a source of apt has in this version.
offered_packages() {
    apt-cache madison "${@:2}" | awk -v version="$1" '$3 "" == version "" && $NF != "Sources" && !seen[$1]++ {print $1 "=" $3}'
}

is_package_offered() { # PACKAGE VERSION
    [[ -n $(offered_packages "$2" "$1") ]]
}

# choose_packages PACKAGE VERSION: sets packages, the arguments for apt. Installed packages from the same source change
# together: nginx needs exactly its own version of nginx-common, and apt does not choose an older one by itself.
choose_packages() {
    local source relatives
    [[ -n $(package_version "$1") ]] || give_up invalid "the package $1 is not installed"
    is_package_offered "$1" "$2" || run_or_fail "apt-get update" apt-get update -q
    is_package_offered "$1" "$2" || give_up invalid "apt has no version $2 of $1" "apt-cache madison $1 lists the versions"
    source=$(dpkg-query -W -f '${source:Package}\n' "$1")
    mapfile -t relatives < <(dpkg-query -W -f '${db:Status-Status} ${source:Package} ${binary:Package}\n' |
        awk -v source="${source%%$'\n'*}" '$1 != "not-installed" && $1 != "config-files" && $2 == source {print $3}')
    mapfile -t packages < <(offered_packages "$2" "${relatives[@]}")
}

fetch_package() { # PACKAGE VERSION
    local packages
    choose_packages "$1" "$2"
    run_or_fail "the download of $1 $2" "${apt_install[@]}" --download-only --reinstall "${packages[@]}"
}

install_package() { # PACKAGE VERSION
    local packages
    choose_packages "$1" "$2"
    # After a power failure apt wants this first. It fails for a broken version, which the next command replaces.
    if compgen -G '/var/lib/dpkg/updates/*' >/dev/null; then
        (run_or_fail dpkg "${apt_environment[@]}" dpkg --force-confdef --force-confold --configure -a) || true
    fi
    run_or_fail "the installation of $1 $2" "${apt_install[@]}" "${packages[@]}"
}
