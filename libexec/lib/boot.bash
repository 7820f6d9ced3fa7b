# boot.bash: tells whether this host reboots; sourced by service-step, and sent with common.sh to other hosts by rolling-run.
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
