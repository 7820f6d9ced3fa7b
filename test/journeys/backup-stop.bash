# backup-stop: the wiki of doc/reference/services.md, whose backup a test can hold at each step: `load backup-stop`.
# Each step is a line of /srv/wiki/steps. A step hangs once if /srv/wiki/hold-STEP exists, until /srv/wiki/held is removed.
# shellcheck shell=bash

# install_wiki NAME: its unit is not enabled, so only cx starts it after a reboot.
install_wiki() {
    on "$1" install -m 755 /dev/stdin /usr/local/bin/wiki <<'END'
#!/bin/bash
cd /srv/wiki || exit
[[ $1 != read-only ]] || touch maintenance
echo "$1" | tee -a steps
if mv "hold-$1" held 2>/dev/null; then timeout 300 sh -c 'while [ -e held ]; do sleep 0.2; done'; fi
[[ $1 != writable ]] || rm -f maintenance
[[ ! -e fail-$1 ]]
END
    on "$1" tee /etc/systemd/system/wiki.service >/dev/null <<'END'
[Service]
User=www-data
ExecStartPre=/usr/local/bin/wiki start
ExecStart=/usr/bin/sleep infinity
ExecStop=/usr/local/bin/wiki stop
END
    on "$1" bash -ec 'install -d -o www-data /srv/wiki; systemctl daemon-reload; systemctl start wiki'
}

# describe_wiki [SED]
describe_wiki() {
    follow node-1 doc/reference/services.md "A consistent backup" 1 "${1-}" >&2
}

# hold_backup NAME STEP [COMMAND]: starts a backup, by default as a person does, and returns when it hangs at that step.
hold_backup() {
    on "$1" bash -c "cd /srv/wiki; rm -f held; : >steps; touch hold-$2
        setsid --fork ${3:-cx-backup create --service wiki} </dev/null &>/root/backup.log"
    wait_until 90 test -e "$MACHINES/$1/srv/wiki/held"
}

is_wiki_back() {
    [[ ! -e $MACHINES/$1/srv/wiki/maintenance ]] && on "$1" systemctl is-active --quiet wiki
}

wiki_steps() {
    xargs <"$MACHINES/$1/srv/wiki/steps"
}

is_wiki_excused() {
    on "$1" cx-health services wiki --json | grep -q "on purpose"
}

# signal_backups NAME SIGNAL PATTERN: the processes of cx-backup on that machine whose arguments match.
signal_backups() {
    # shellcheck disable=SC2016 # for the machine's shell
    on "$1" bash -c 'for pid in $(pidof cx-backup); do ! grep -qa "$1" "/proc/$pid/cmdline" || kill "-$0" "$pid"; done' "$2" "$3"
}
