# recover/machine.bash: reads machine.def, the table of what belongs to a machine.
# shellcheck shell=bash
# shellcheck source=../recover/variables.bash
source "${BASH_SOURCE[0]%/*}/variables.bash"

# machine_pattern units|packages: prints a regular expression for the whole names of these. Bash, grep -E and jq all accept it.
machine_pattern() {
    local kind='(OWN_)?UNITS' suffix='[.][a-z]+' line names=""
    if [[ $1 == packages ]]; then kind='()PACKAGES' suffix='(:.*)?'; fi
    while IFS= read -r line; do
        if [[ $line =~ ^$kind\(\"(.*)\"\)$ ]]; then names+="|${BASH_REMATCH[2]}"; fi
    done <"${BASH_SOURCE[0]%/*}/machine.def"
    echo "^(${names#|})$suffix\$"
}

of_machine=$(machine_pattern packages) machine_units=$(machine_pattern units)

# ---- the source of time, which may exist only at one provider

time_daemons='systemd-timesyncd|chrony|ntp|ntpsec|openntpd'
time_paths=(/etc/{chrony,ntp.conf,ntpsec,openntpd} /etc/default/{chrony,ntpsec,openntpd} /var/lib/{chrony,ntpsec,openntpd}
    /etc/systemd/system/{systemd-timesyncd,chrony,ntp,ntpsec,openntpd}.service{,.d})

# keeps_time_source: this machine has come with a time daemon. That of the lost host is the team's if other hosts could ask it.
keeps_time_source() {
    { cat "$kept/work/own-packages" 2>/dev/null || list_installed; } | grep -Ex "$time_daemons" >/dev/null &&
        [[ $(old_value 'any(.ports[]?; . == "123/udp")') == false ]]
}

# ---- what makes a distribution itself, and what its images bring. Another one has its own.

distribution_packages='ubuntu-.*|(debian|raspbian)-archive-keyring|base-files|update-(manager|notifier)(-.*)?|landscape-common|motd-news-config'
distribution_packages+='|(python3-)?apport(-.*)?|pollinate|lxd-(installer|agent-loader)|secureboot-db|finalrd|overlayroot|cloud-initramfs-.*'
distribution_packages+='|sos(report)?|friendly-recovery|(rust|gnu)-coreutils|coreutils-from-.*|sudo-(rs|common)|debian-faq|reportbug|tasksel.*|installation-report'
distribution_units='ua-.*|ubuntu-.*|apt-news|esm-cache|apport.*|motd-news|update-notifier-.*|pollinate|lxd-(installer|agent)|secureboot-db|finalrd|setvtrgb|dmesg'

# widen_machine: adds those, and the time daemons, to both patterns, where they are the machine's.
widen_machine() {
    if ${option[rehearse]:-false}; then machine_units+='|^snap[.]'; fi # its copy can mount no snap
    if is_other_distribution; then
        of_machine+="|^($distribution_packages)(:.*)?\$"
        machine_units+="|^($distribution_units)[.][a-z]+\$"
    fi
    keeps_time_source || return 0
    of_machine+="|^($time_daemons)(:.*)?\$"
    machine_units+="|^($time_daemons|chronyd|chrony-wait|ntpsec-.*)[.][a-z]+\$"
}
