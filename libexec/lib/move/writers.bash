# move/writers.bash: finds, stops and starts what writes on the old host of a move; sourced by move.
#
# A unit is held as in a recovery (rebuild/units.bash), so it stays off after a reboot, and the new host drops that drop-in.
# shellcheck shell=bash
# shellcheck disable=SC2016 # jq and awk have their own variables
# shellcheck source=../recover/variables.bash
source "${BASH_SOURCE[0]%/*}/../recover/variables.bash"

# Logins, routes, mounts, the firewall, the clock and the logs need these.
lasting_units='^(sshd-.*|dropbear|frr|bird6?|firewalld|fail2ban|crowdsec.*|sssd.*|nslcd|nscd|winbind|polkit|autofs|rpcbind|rpc-.*|auditd|rsyslog|syslog(-ng)?|chrony|ntpsec|ntp|openntpd)[.]'
engine_units='^(docker|snap[.]docker[.]dockerd|containerd|podman)[.](service|socket)$'
cron_units='^(cron|atd|anacron)[.]service$'

# ---- finding

# list_listeners: prints "PID NAME PROTOCOL ADDRESS CONTROL_GROUP" for each port, except the UDP ports that the kernel has chosen.
list_listeners() {
    local protocol address process group passing
    read -r passing _ </proc/sys/net/ipv4/ip_local_port_range
    while read -r protocol _ _ _ address _ process; do
        [[ $process =~ \(\"([^\"]*)\",pid=([0-9]+) ]] || continue
        [[ $protocol == tcp ]] || (($(integer 0 <<<"${address##*:}") < $(integer <<<"$passing"))) || continue
        group=$(sed -n 's/^0:://p' "/proc/${BASH_REMATCH[2]}/cgroup" 2>/dev/null) || continue
        echo "${BASH_REMATCH[2]} ${BASH_REMATCH[1]//[^[:graph:]]/?} $protocol $address ${group// /?}"
    done < <(ss --no-header --listening --tcp --udp --numeric --processes)
}

list_managers() {
    local name
    for name in /var/lib/systemd/linger/*; do
        if name=$(id -u -- "${name##*/}" 2>/dev/null); then echo "user@$name.service"; fi
    done
}

# list_strays: prints "PID NAME PORT" for each process that listens and belongs to no unit that could start it again.
list_strays() {
    list_listeners | awk -v managers=" $(list_managers | xargs) " '$1 == 1 || $2 ~ /^(sshd|mosh-server)/ {next}
        $5 ~ /^\/system.slice\/.*\.service/ && $5 !~ /\/ssh(@.*)?\.service/ || $5 ~ /\/(docker|libpod)[-\/]/ {next}
        match($5, /user@[0-9]+\.service/) && index(managers, " " substr($5, RSTART, RLENGTH) " ") {next}
        !seen[$1]++ {sub(/.*:/, "", $4); print $1, $2, $4 "/" $3}'
}

# list_kept_units: prints those of --keep, and this host's own name server if it asks that one for the storage's address.
list_kept_units() {
    tr , '\n' <<<"${option[keep]}" | sed -E '/\.(service|socket|timer|path)$/!s/.$/&.service/'
    if grep -qsE "^nameserver +($(hostname -I | sed 's/ /|/g')127\..*|::1)\$" /etc/resolv.conf; then
        list_listeners | awk '$4 ~ /:53$/ {sub(/.*\//, "", $5); print $5}'
    fi
}

# describe_units: prints what writers.jq needs of each unit that systemd knows.
describe_units() {
    systemctl list-units --all --plain --no-legend --type service,socket,timer,path | awk '$2 == "loaded" {print $1}' |
        xargs -r -d '\n' systemctl show --property Id,Type,ActiveState,ControlGroup,UnitFileState,ExecStart -- |
        awk -v RS= -F '\n' '{split("", value); for (i = 1; i <= NF; i++) value[substr($i, 1, index($i, "=") - 1)] = substr($i, index($i, "=") + 1)
            events = "/sys/fs/cgroup" value["ControlGroup"] "/cgroup.events"; text = ""
            if (value["ControlGroup"] != "") {getline text <events; close(events)}
            print value["Id"] "\t" value["Type"] "\t" value["ActiveState"] "\t" value["UnitFileState"] "\t" value["ControlGroup"] "\t" (text ~ /populated 1/) "\t" \
                ($0 ~ /ExecStart=[^\n]*podman/)}' |
        jq -Rc '. / "\t" | {name: .[0], type: .[1], state: .[2], is_enabled: (.[3] | IN("enabled", "generated")), group: .[4], has_tasks: (.[5] == "1"),
            runs_podman: (.[6] == "1")}'
}

describe_containers() {
    if has_docker_pid; then docker ps --quiet | xargs -r docker container inspect | jq -c '.[] | .engine = "docker"'; fi
    if pgrep -xu root conmon >/dev/null; then podman ps --quiet | xargs -r podman container inspect | jq -c '.[] | .engine = "podman"'; fi
}

# plan_stops: prints the plan of writers.jq.
plan_stops() {
    describe_units >"$scratch/units"
    describe_containers >"$scratch/containers"
    jq -n --slurpfile units "$scratch/units" --slurpfile containers "$scratch/containers" --slurpfile described "$scratch/services.json" \
        --arg kept "$(list_kept_units)" --arg managers "$(list_managers)" --arg machine "$machine_units" --arg databases "$database_units" \
        --arg lasting "$lasting_units|$vpn_units|$units_with_own_step" --arg engines "$engine_units" --arg cron "$cron_units" \
        '{$units, $containers, services: $described[0].services, kept: ($kept / "\n"), managers: ($managers / "\n"),
          patterns: {$machine, $databases, $lasting, $engines, $cron}}' | jq -c -f "$lib/move/writers.jq"
}

# ---- stopping. The functions take the `when` of writers.jq.

# list_units WHEN [CONDITION [FIELD]]
list_units() {
    hand_over_value ".units[] | select(.when == \$when and (${2-true})).${3-name}" --arg when "$1"
}

# hold_writers WHEN…: cx's own units are free again when `caxton reset` has set the notes aside.
hold_writers() {
    local when units=() text=$'# This host has handed over: see caxton move --help.\n[Unit]\nConditionPathExists=!'
    for when; do
        mapfile -t units < <(list_units "$when")
        if [[ $when == cx* ]]; then
            write_holds "$text$CX_CONFIG.handing-over"$'\nConditionPathExists=!'"$CX_CONFIG.handed-over" "${units[@]}"
        else
            write_holds "$text/" "${units[@]}"
        fi
    done
    if [[ " $* " == *" last "* ]]; then shut_databases_off; fi
    sync -f "$holds"
    systemctl daemon-reload
    if [[ " $* " == *" last "* ]]; then apply_address_rules; fi
}

list_database_scopes() {
    hand_over_value '.containers[] | select(.when == "last" and .engine == "docker") | "docker-\(.id).scope"'
}

# apply_address_rules: a reload does not apply them to a running unit, but a change of the property does. This address is nobody's.
apply_address_rules() {
    local unit
    for unit in $(list_units last '.was_active and (.name | endswith(".service"))') $(list_database_scopes); do
        systemctl set-property --runtime -- "$unit" IPAddressAllow=127.0.0.0/32 2>/dev/null || true # a scope ends with its container
        rm -f "/run/systemd/system.control/$unit.d/50-IPAddressAllow.conf"
    done
}

# shut_databases_off: what another host wrote to a database after its dump would be lost. The firewall stays as it is.
shut_databases_off() {
    local unit rules=$'IPAddressDeny=any\nIPAddressAllow=\nIPAddressAllow=localhost'
    for unit in $(list_units last '.name | endswith(".service")'); do
        echo $'[Service]\n'"$rules $(hostname -I)" >>"$holds/$unit.d/caxton-recovery.conf"
    done
    for unit in $(list_database_scopes); do
        write_holds $'[Scope]\n'"$rules" "$unit"
    done
}

list_pids_of() { # CONTROL_GROUP…
    local group
    for group; do find "/sys/fs/cgroup$group" -name cgroup.procs -exec cat {} + 2>/dev/null || true; done # it ends with its last process
}

has_no_process() { # CONTROL_GROUP…
    [[ -z $(list_pids_of "$@") ]]
}

# end_leftovers WHEN: the stop of a unit such as cron leaves its children.
end_leftovers() {
    local groups signal
    mapfile -t groups < <(list_units "$1" '.group != ""' group)
    for signal in TERM KILL; do
        list_pids_of "${groups[@]}" | xargs -r kill "-$signal" 2>/dev/null || true # they end by themselves, too
        if poll 10 has_no_process "${groups[@]}"; then return 0; fi
    done
    fail_step "these processes don't end: $(list_pids_of "${groups[@]}" | xargs)"
}

stop_containers() { # WHEN
    local engine
    for engine in docker podman; do
        hand_over_value '.containers[] | select(.when == $when and .engine == $engine).id' --arg when "$1" --arg engine "$engine" |
            xargs -r "$engine" stop &>/dev/null || true # its unit may have removed one
    done
}

# stop_units WHEN [CONDITION]
stop_units() {
    local units=() left
    mapfile -t units < <(list_units "$@")
    ((${#units[@]})) || return 0
    switch_each_unit stop "${units[@]}" 2>/dev/null # it warns of triggers
    left=$(systemctl list-units --plain --no-legend --state active,activating,reloading,deactivating -- "${units[@]}" | cut -d ' ' -f 1 | paste -sd ,)
    [[ -z $left ]] || fail_step "these units don't stop: $left. If they write nothing, add --keep $left"
    systemctl reset-failed -- "${units[@]}" 2>/dev/null || true # only a loaded unit can be reset
}

# ---- starting

# start_stopped_units WHEN…: those that ran. start_writers tries again what fails here.
start_stopped_units() {
    local when units=()
    mapfile -t units < <(for when; do list_units "$when" .was_active; done)
    switch_each_unit start "${units[@]}" 2>/dev/null
}

# start_writers: all that ran. What fails is added to $scratch/missing. Timers come last, and so do cx's daemons, which start
# cx's timers: a timer at once makes up for a missed run, and that run needs the databases.
start_writers() {
    local unit name units=()
    release_units
    apply_address_rules
    systemctl daemon-reload
    if [[ $(hand_over_value .has_ended_cron_jobs) == true ]]; then rm -f /run/crond.reboot; fi # cron then runs its lines of @reboot
    start_stopped_units engines last first
    for name in $(hand_over_value '.containers | map(select(.engine == "docker")) | sort_by(.when != "last", .created)[].name'); do
        docker start -- "$name" &>/dev/null || add_missing "container $name" "it does not start" "sudo docker start $name"
    done
    if [[ -s $facts ]]; then start_podman_containers; fi
    start_stopped_units cx timers "cx timers"
    mapfile -t units < <(hand_over_value '.units[] | select(.was_active).name')
    for unit in "${units[@]}"; do
        systemctl is-active --quiet -- "$unit" || timeout 5m systemctl start -- "$unit" 2>/dev/null ||
            add_missing "unit $unit" "it does not start" "sudo systemctl status ${unit@Q}"
    done
    resume_drained "$note"
}
