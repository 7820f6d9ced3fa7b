# move/steps.bash: the steps that only a move has, in a table as in recover/steps.bash; sourced by move. A step that brings something
# of a host back belongs into that other table.
# shellcheck shell=bash
# shellcheck source=../recover/variables.bash
source "${BASH_SOURCE[0]%/*}/../recover/variables.bash"

read_steps <<'TABLE'
# step               phase      line    lone  only if  title

# ---- on the new host: prepare.bash and finish.bash run these between the groups of a recovery

[preparation]
save_preparation     prepare    folded  -     -        choose the backups

[service_files]
fetch_service_files  host       own     -     -        fetch the files of the services

[trial]
meet_needs           host       folded  -     -        see to what the services need
try_services         host       own     -     -        try your services in a copy of this server
try_dumps            host       own     -     -        try the dumps

[lone_node]
await_node           node       folded  -     -        start the node

[code]
check_code           node       folded  -     -        check code

[dumps]
load_databases       finish     own     -     -        load the dumps

[claim]
watch_way_back       finish     folded  -     -        watch for a way back
claim_name           finish     folded  -     -        show the storage that this host takes over
    notes claim                 # the revocation is stored
spare_old_address    finish     folded  -     -        keep fail2ban from banning the old server

[silence]
end_silence          finish     folded  -     -        end silence

# ---- on the old host

[hand_over]
note_hand_over       hand-over  folded  -     -        note what runs
stop_timers          hand-over  own     -     -        stop timers and cron, and let their jobs end
drain_services       hand-over  own     -     -        drain the services
stop_writers         hand-over  own     -     -        stop your services and cx
save_databases       hand-over  own     -     -        dump the databases
stop_databases       hand-over  own     -     -        stop the databases
save_files           hand-over  own     -     -        make the last backups
seal_hand_over       hand-over  folded  -     -        make the code

[undo]
void_code            undo       own     -     -        make the code void
start_again          undo       own     -     -        start everything again

[take_back]
note_way_back        take-back  folded  -     -        note the way back
restore_identity     take-back  folded  -     -        take the key of the backups from the kit
take_in_revocations  take-back  folded  -     -        take in the new server's revocations
    notes revocations of the new server
revoke_new_node      take-back  own     -     -        revoke the new server's certificates
    calls revoke_lost_node
certify_again        take-back  folded  -     -        give this host a certificate
    calls certify_node
store_way_back       take-back  own     -     -        show the storage that this host serves again
    notes way back
serve_again          take-back  own     -     -        start everything again
renew_owner          take-back  folded  -     -        give you a certificate
    calls make_owner
outrank_settings     take-back  folded  -     -        let this host's settings count
resume_backups       take-back  own     -     -        take up the backups
TABLE

use_moving_titles() {
    local name
    for name in "${!moving_titles[@]}"; do step_titles["$name"]=${moving_titles[$name]}; done
}

use_moving_titles
