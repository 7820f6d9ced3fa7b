# change/boot.bash: tells whether this host reboots, and continues a procedure afterwards; sourced by service-step, patch and
# rolling-run.
# shellcheck shell=bash

# boot_name: prints a word that changes with each boot. A container shares the boot id of its host, so the start of the first
# process belongs to the word.
boot_name() {
    echo "$(</proc/sys/kernel/random/boot_id)-$(start_time 1 || true)"
}

# is_going_down: true when the host shuts down, or will: `reboot` returns before anything has stopped.
is_going_down() {
    [[ -d /run/systemd/system ]] || return 1
    [[ ! -e /run/systemd/shutdown/scheduled ]] || return 0
    [[ $(busctl --auto-start=no --timeout=5 get-property org.freedesktop.login1 /org/freedesktop/login1 \
        org.freedesktop.login1.Manager PreparingForShutdown 2>/dev/null) != "b true" ]] || return 0
    case $(systemctl is-system-running 2>/dev/null) in
        initializing | starting | running | degraded | maintenance) return 1 ;;
        stopping | offline) return 0 ;;
        # Late in a shutdown, systemd does not answer any more. Others than root never get an answer without D-Bus.
        *) ((EUID == 0)) ;;
    esac
}

# plainly_reboots WORD…: true when this command, or a shell script in its words, calls for a reboot. Not for `grep reboot`.
plainly_reboots() {
    local IFS=' ' path='(/[^ ]*/)?' options='( +-[^ ;&|]+)*' start wrapper reboot
    start="(^|[;&|({"$'\n'"]|sh$options +-[a-z]*c | (then|do|else) )[[:space:]\"']*"
    wrapper="($path(sudo|doas|env|exec|nohup|setsid|nice|systemd-run)$options +|[A-Za-z_]+=[^ ]* +)*"
    reboot="reboot|systemctl$options +(reboot|soft-reboot|kexec)|shutdown( +[^ ;&|]+)* +(-r|--reboot)|(tel)?init +6"
    [[ "$*" =~ $start$wrapper$path($reboot)($|[[:space:]\;\&\|\)\"\'\>]) ]]
}

# unit_words WORD…: prints the words as a unit file needs them. In a command line, each $ must be doubled, too.
unit_words() {
    local word
    for word; do
        word=${word//\\/\\\\} word=${word//\"/\\\"} word=${word//%/%%}
        printf '"%s" ' "${word//$'\n'/\\n}"
    done
}

# run_after_boot NAME SECONDS UID COMMAND…: as root. At the next boot, the unit NAME runs the command once as that user, when
# the node has started, and is removed. A boot that comes more than SECONDS from now only removes it: nobody expects the
# command by then. The unit's file stays until the command runs, or a daemon-reload during the boot would drop the command.
run_after_boot() {
    local file=/etc/systemd/system/$1.service link=/etc/systemd/system/multi-user.target.wants/$1.service command
    command=$(unit_words "${@:4}")
    mkdir -p "${link%/*}" && cat >"$file.new" <<END && mv "$file.new" "$file" && ln -sfn "$file" "$link" && sync "$file" "${file%/*}" "${link%/*}"
[Unit]
Description=Continue a change of Caxton after the reboot
After=caxton.service network-online.target remote-fs.target
Wants=network-online.target

[Service]
Type=exec
User=$3
SyslogIdentifier=$1
ExecCondition=+/bin/sh -c 'rm -f $link; [ \$\$(date +%%s) -le $((EPOCHSECONDS + $2)) ] || { rm -f $file; exit 1; }'
ExecStartPre=-/usr/bin/timeout 60 /bin/sh -c 'until cx-lock list >/dev/null 2>&1; do sleep 1; done'
Environment=PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin
ExecStart=/usr/bin/env ${command//\$/\$\$}
ExecStartPost=+/bin/rm -f $file
END
}

# keep_units_running SECONDS: as root. Has the next boot start the units that run now although no boot would start them. The job
# of a timer or socket is left to that. test/vectors/units.json has the cases.
keep_units_running() {
    local units
    mapfile -t units < <(systemctl list-units --plain --no-legend --type=service,socket,timer,path --state=active | cut -d ' ' -f 1 |
        xargs -r -d '\n' systemctl show --property=Id,UnitFileState,FragmentPath,TriggeredBy -- | awk -v RS= '
            /UnitFileState=(disabled|linked)/ || (/UnitFileState=static/ && /FragmentPath=.etc/ && !/TriggeredBy=[^\n]/) {
                sub(/^(.*\n)?Id=/, ""); if ($1 !~ /^(cx-|getty@)/) print $1 }')
    # shellcheck disable=SC2016 # expanded there, where each unit has its own call: see switch_each_unit
    ((${#units[@]} == 0)) || run_after_boot cx-start-units "$1" 0 sh -c 'for unit; do systemctl start --no-block -- "$unit"; done' sh "${units[@]}"
}

# cancel_after_boot NAME…: as root.
cancel_after_boot() {
    local name
    for name; do rm -f "/etc/systemd/system/multi-user.target.wants/$name.service" "/etc/systemd/system/$name.service"; done
}
