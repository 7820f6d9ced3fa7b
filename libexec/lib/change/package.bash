# change/package.bash: installs a given version of a Debian package, newer or older;
# sourced by service-step and upgrade-host, which have `run_limited`, `judge_command` and `keep_quiet`.
# shellcheck shell=bash
# shellcheck source=../core/variables.bash
source "${BASH_SOURCE[0]%/*}/../core/variables.bash"
# shellcheck source=../core/own-unit.bash
source "${BASH_SOURCE[0]%/*}/../core/own-unit.bash"

# Nobody is asked, changed configuration files stay, and no other service is restarted or removed on the way. The
# messages are in English, since lock_holder reads them.
apt_environment=(env LANGUAGE=C DEBIAN_FRONTEND=noninteractive NEEDRESTART_SUSPEND=1 APT_LISTCHANGES_FRONTEND=none)
apt_get=(apt-get -q -y -o DPkg::Lock::Timeout=0 -o Dpkg::Options::=--force-confdef -o Dpkg::Options::=--force-confold)
apt_install=("${apt_get[@]}" install --only-upgrade --allow-downgrades --allow-change-held-packages --no-remove)

lock_deadline="" # one for all commands of a step

# lock_holder: prints which lock the last command of apt or dpkg did not get, and who has it; nothing after another failure.
lock_holder() {
    local line pid="" lock="the lock of dpkg" unit=""
    line=$(grep -m 1 -E '^E: Could not get lock |^dpkg: error: .* locked by another process' "$scratch/errors") || return 0
    [[ ! $line =~ get\ lock\ (/[^ ]*[^ .]) ]] || lock=${BASH_REMATCH[1]}
    [[ ! $line =~ (by\ process|with\ pid)\ ([0-9]+) ]] || pid=${BASH_REMATCH[2]}
    if [[ -z $pid || ! -r /proc/$pid/comm ]]; then
        echo "$lock, which another process holds"
        return
    fi
    unit=$(sed -n 's,^0::.*/\([^/]*\.service\)$,\1,p' "/proc/$pid/cgroup" 2>/dev/null) || true
    echo "$lock, which $(cat "/proc/$pid/comm" 2>/dev/null) (pid $pid${unit:+ of $unit}) holds"
}

# describe_failure STATUS: prints how the last command has ended, with the errors of apt and dpkg, or else with its last lines.
describe_failure() {
    local ending="exit status $1" words
    (($1 != 124)) || ending+=" (it did not end within $command_timeout s)"
    words=$(grep -ahE '^(E:|dpkg:) ' "$scratch/output" "$scratch/errors" | sed -n 1,3p) ||
        words=$(grep -ah '[^[:space:]]' "$scratch/output" "$scratch/errors" | tail -n 2) || words="it has printed nothing"
    echo "$ending: $(paste -sd ' ' <<<"$words" | tr -d '[:cntrl:]' | cut -c-400)"
}

# run_apt WHAT COMMAND…: runs apt or dpkg, again and again while somebody else has one of their locks, as the daily update does.
# apt itself can wait only for the lock of dpkg, not for those of its lists and downloads. When it fails, the step fails.
run_apt() {
    local status holder last_holder=""
    while :; do
        status=0
        run_limited "$command_timeout" "${apt_environment[@]}" "${@:2}" || status=$?
        holder=$(lock_holder)
        [[ $status != 0 && -n $holder ]] || break
        : "${lock_deadline:=$((SECONDS + command_timeout))}"
        ((SECONDS < lock_deadline)) || give_up busy "$1: waited $command_timeout s for $holder" "run it again when that has ended"
        [[ $holder == "$last_holder" ]] || say "waiting for $holder, up to $((lock_deadline - SECONDS)) s"
        last_holder=$holder
        nap 2
        keep_quiet
    done
    judge_command "$1" "$status"
}

apt_path() { apt-config shell path "$1" | cut -d"'" -f2; } # SETTING

# is_dpkg_unfinished: true after an installation that was cut off or has failed. apt may then refuse even a download.
is_dpkg_unfinished() {
    local directory
    directory=$(dirname "$(apt_path Dir::State::status/f)")
    compgen -G "$directory/updates/[0-9]*" >/dev/null || grep -qE '^Status: .* (half-|unpacked|triggers-)' "$directory/status" ||
        ! apt-get check --simulate >/dev/null 2>&1
}

list_packages_in() { # PATTERN of the first column of `dpkg -l`
    dpkg-query -W -f '${db:Status-Abbrev} ${binary:Package}\n' | awk -v state="^$1" '$1 ~ state {print $2}'
}

# finish_dpkg, repair_packages [OPTION…]: both may fail for a broken version, which the installation after them replaces.
finish_dpkg() {
    local name
    for name in $(list_packages_in '[rp][HF]'); do (run_apt dpkg dpkg --remove "$name") || true; done
    (run_apt dpkg dpkg --force-confdef --force-confold --configure -a) || true
}

# shellcheck disable=SC2120 # the patch has options
repair_packages() {
    local torn repair=("${apt_get[@]}" install --fix-broken --no-remove "$@")
    (run_apt "the repair" "${repair[@]}") || true
    mapfile -t torn < <(list_packages_in 'i(H|.R)')
    ((${#torn[@]} == 0)) || (run_apt "the repair" "${repair[@]}" --reinstall "${torn[@]}") || true
}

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
    is_package_offered "$1" "$2" || run_apt "apt-get update" apt-get update -q
    is_package_offered "$1" "$2" || give_up invalid "apt has no version $2 of $1" "apt-cache madison $1 lists the versions"
    source=$(dpkg-query -W -f '${source:Package}\n' "$1")
    mapfile -t relatives < <(dpkg-query -W -f '${db:Status-Status} ${source:Package} ${binary:Package}\n' |
        awk -v source="${source%%$'\n'*}" '$1 != "not-installed" && $1 != "config-files" && $2 == source {print $3}')
    mapfile -t packages < <(offered_packages "$2" "${relatives[@]}")
}

fetch_package() { # PACKAGE VERSION
    local packages
    choose_packages "$1" "$2"
    is_dpkg_unfinished || run_apt "the download of $1 $2" "${apt_install[@]}" --download-only --reinstall "${packages[@]}"
}

# reset_limits_in_dpkg [UNIT…]: adds a hook to apt_install. A broken version may use up the start limit of its UNITs until its files are
# replaced, and the start in the package's script would then fail. dpkg runs the hook again between unpacking and configuring.
reset_limits_in_dpkg() {
    (($# == 0)) || apt_install+=(-o "Dpkg::Options::=--pre-invoke=systemctl reset-failed ${*@Q} 2>/dev/null || true")
}

install_package() { # PACKAGE VERSION [UNIT…]
    local packages apt_install=("${apt_install[@]}")
    reset_limits_in_dpkg "${@:3}"
    choose_packages "$1" "$2"
    install_chosen "$1 $2" "${packages[@]}"
}

# install_chosen WHAT PACKAGE…: each is NAME=VERSION, or the path of a .deb.
install_chosen() {
    local packages=("${@:2}")
    if is_dpkg_unfinished; then
        finish_dpkg
        packages+=(--reinstall)
        # Left to itself, apt would repair our package with its newest version.
        "${apt_install[@]}" --simulate "${packages[@]}" >/dev/null 2>&1 || repair_packages
    fi
    run_apt "the installation of $1" "${apt_install[@]}" "${packages[@]}"
    [[ ${packages[-1]} != --reinstall ]] || repair_packages
}

# keeping_holds NOTE COMMAND…: an installation ends the holds of its packages. The file NOTE keeps them if it fails or is cut off.
keeping_holds() {
    local held
    mapfile -t held < <({ cat "$1" 2>/dev/null || true; } | sort -u - <(apt-mark showhold))
    ((${#held[@]} == 0)) || printf '%s\n' "${held[@]}" | write_file "$1"
    "${@:2}"
    ((${#held[@]} == 0)) || run_apt "apt-mark hold" apt-mark hold "${held[@]}"
    rm -f "$1"
    sync "${1%/*}"
}
