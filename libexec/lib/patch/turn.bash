# patch/turn.bash: what patching adds to the turn of this host (change/turn.bash): updates, a reboot and a watch; sourced by patch.
# shellcheck shell=bash disable=SC2154 # the script sets its window, own and notes
# shellcheck source=../patch/updates.bash
source "${BASH_SOURCE[0]%/*}/updates.bash"
# shellcheck source=../change/turn.bash
source "${BASH_SOURCE[0]%/*}/../change/turn.bash"
# shellcheck source=../change/boot.bash
source "${BASH_SOURCE[0]%/*}/../change/boot.bash"
# shellcheck source=../patch/restarts.bash
source "${BASH_SOURCE[0]%/*}/restarts.bash"

reboot=when_needed watch_seconds=120 # the script sets them from the policy
command_timeout=3600                 # for each call of apt, the wait for its locks, and the wait for jobs
step_seconds=600                     # for each command of a service
quiet_seconds=900                    # a host that is not back by then pages
boot_seconds=3600                    # a host that is back later waits for a person
health_timeout=30                    # for a check of the host that has got worse to recover
parts=host is_single_turn=true work_seconds=$command_timeout

# load_host: sets own; notes, the directory of what outlasts a call; and earlier_dir, whose last part is the version of its format.
load_host() {
    ((EUID == 0)) || is_dry_run || [[ -n ${CX_CONFIG-} ]] || give_up permission "only root may patch this host" "use sudo"
    type -P apt-get >/dev/null || give_up unavailable "this host has no apt"
    own=$(local_node)
    order=("$own") option[drain_deadline]=${step_seconds}s
    notes=$(cx-config get data_dir --raw)
    notes=${notes%/}-services/.patch
    earlier_dir=$(apt_path Dir::Cache/d)cx-earlier/v1
    is_dry_run || for_others mkdir -p "$notes"
}

read_note() {
    cat "$notes/$1" 2>/dev/null || true
}

# reboot_reason: prints why a reboot is due. A kernel that has not come up once gets no second reboot.
reboot_reason() {
    local kernel
    kernel=$(waiting_kernel)
    if [[ -e /run/reboot-required ]]; then
        echo "/run/reboot-required"
    elif [[ -n $kernel && $kernel != "$(read_note failed-kernel)" ]]; then
        echo "kernel $kernel"
    fi
}

# find_work: asks apt what is due. `due FILTER` then prints a part of what work.jq says.
find_work() {
    look_at_updates | jq -c --arg reboot "$reboot" --arg reboot_reason "$(reboot_reason)" -f "$lib/patch/work.jq" >"$scratch/due"
}

due() { jq -rc "$1" "$scratch/due"; }

list_updated_packages() { jq -r '.updates[]? | sub("=.*"; "")' <<<"${step_detail["patch/download/$own"]:-null}"; }

is_rebooting() {
    records "$run_dir" | jq -se 'map(select(.status | IN("resumed", "started") | not)) | last | .step == "reboot" and .status == "progress"' >/dev/null
}

# tell_cluster: the run says whether the other hosts may go, also when our lock is gone. So a majority must have it.
tell_cluster() {
    is_dry_run || poll 60 cx-runs save "$run_dir" --json || tool cx-runs save "$run_dir" --json >/dev/null
}

# ---- steps

# step_download: the lists from before the wait may still have the update that has failed on another host, and lack its fix.
step_download() {
    refresh_lists
    find_work
    download_updates
    keep_earlier_packages || say "the present versions can't be kept for a rollback"
    make_room
    detail=$(due '{text, updates}')
}

step_drain() {
    await_work
    await_none "$step_seconds" "the hosts to be healthy" judge_hosts # the download and the work may have taken an hour
    await_answer
    tell_cluster
    write_file "$notes/out" <<<"$run_id"
    ! is_open || write_file "$notes/had-turn" <<<"$opens"
    drain_parts
    await_answer
    renew_drains "$command_timeout" # for as long as apt may take
    case $(cluster_nodes | wc -l) in
        1) detail="the only host: its services are down while they restart" ;;
        2) detail="one of two hosts: locks, jobs and placed agents stop while it reboots" ;;
        *) detail="" ;;
    esac
}

step_install() {
    run_hook before
    adopt_new_set
    note_running_daemons 2>/dev/null || true # there may be no room for it
    install_updates
}

# step_restart: a daemon that the update has brought down starts, too: a resumed turn may have installed its fix.
step_restart() {
    local stale units
    stale=$(list_stale_units)
    if [[ $reboot != never && -n $(reboot_reason)$(list_unrestartable "$stale") ]]; then
        outcome=skipped detail="a reboot is due"
        return
    fi
    units=$(list_units_to_restart "$stale")
    restart_concerned "$(list_updated_packages)" "$units"
}

# step_reboot: the script ends here without a last record. After the boot, --resume comes back to this step.
step_reboot() {
    local reason stale
    if [[ -n $rebooted_from && $rebooted_from != "$(boot_name)" ]]; then
        await_answer
        renew_drains "$step_seconds"
        reason=$(reboot_reason)
        [[ -z $reason || -e /run/reboot-required ]] || write_file "$notes/failed-kernel" <<<"$(waiting_kernel)"
        [[ -z $reason ]] || fail_step "after the reboot another one is due for $reason; the host runs $(uname -r)"
        return
    fi
    reason=$(reboot_reason) stale=$(list_stale_units | paste -sd ' ')
    reason=${reason:-${stale:+replaced code in $stale}}
    if [[ -z $reason || $reboot == never ]]; then
        outcome=skipped detail=${reason:+"left to you: $reason"}
        return
    fi
    await_work
    record "$phase" "$step" progress "$(jq -nc --arg boot "$(boot_name)" --arg reason "$reason" '{text: "rebooting for \($reason)", boot: $boot}')"
    tell_cluster
    silence_reboot "$own" "$quiet_seconds"
    keep_units_running "$boot_seconds"
    run_after_boot cx-patch-resume "$boot_seconds" 0 caxton maintenance patch --resume
    trap '' TERM HUP
    tool systemctl reboot
    exit 0
}

step_check() {
    run_hook after
    await_daemons
    health_check
}

step_resume() {
    command_timeout=$step_seconds resume_parts
    rm -f "$notes/out"
}

step_watch() {
    local down deadline=$((SECONDS + watch_seconds))
    while ((SECONDS < deadline)); do
        watch_changed_copies
        nap $((deadline - SECONDS < 5 ? 1 : 5))
    done
    down=$(explain_down_daemons)
    [[ -z $down ]] || fail_step "$down"
    renew_host_checks
    await_settled
}

# describe_update: prints what the turn has installed, and the way back. It leads the reason of a failure, whose end an alert may cut off.
describe_update() {
    local names="" way_back=" (\`sudo caxton maintenance patch --rollback\` goes back)"
    if is_set_of_this_turn; then names=$(list_replaced_packages); fi
    if [[ -z $names ]] && step_is_done patch install "$own"; then names=$(list_updated_packages) way_back=""; fi
    [[ -n $names ]] || return 0
    jq -nr --arg names "$names" --arg way_back "$way_back" '$names / "\n"
        | "updated \(.[:3] | join(", "))\(if length > 3 then " and \(length - 3) more" else "" end)\($way_back): "'
}

# on_failure: the node goes back to work, and so do the copies that are fit for it. The note `out` stays while one is not.
on_failure() {
    local name
    if [[ $phase == patch ]]; then reason=$(describe_update || true)$reason; fi # on_exit ends the run with it
    drop_new_set
    note_left_down || true
    [[ $step != download ]] || return 0
    [[ $step != reboot ]] || cancel_after_boot cx-patch-resume cx-start-units
    if [[ -z $(list_broken) ]]; then
        if put_back; then rm -f "$notes/out"; fi
        return 0
    fi
    end_silences "$own"
    cx-drain exit "$own" --json >/dev/null 2>&1 || true
    write_file "$notes/out" <<<"$run_id"
    (drain_copies "$(list_copies with_drain)") || true # a copy that has crashed may look healthy now
    for name in $(list_copies without_drain); do
        service_step "$own" resume "$name" "$step_seconds" >/dev/null || true # an unhealthy one stays out, and pages
    done
}

# end_dismissed_turn NODE RUN_ID: puts back what a turn that was cut off has left out of service.
end_dismissed_turn() {
    local node=$1 run_id=$2 order=("$1") run_dir=""
    option[drain_deadline]=${step_seconds}s
    put_back
}

# patch_host: a resumed turn begins again, unless it comes from its reboot.
patch_host() {
    local rebooted_from=""
    if is_rebooting; then
        rebooted_from=$(phase=patch step=reboot node=$own step_progress boot) changed=true
    elif ${option[resume]}; then
        undo_steps patch "$own"
    fi
    if ! is_dry_run; then
        take_steps patch "$own" download=step_download drain=step_drain install=step_install restart=step_restart \
            reboot=step_reboot tidy=tidy_up check=step_check resume=step_resume
        run_step patch watch "$own" step_watch
        note_left_down || true
        rm -f "$notes/left" "$notes/due"
    fi
    end_run 'done' "$(jq -r .text <<<"${step_detail["patch/download/$own"]:-null}")"
}
