# Decides how large the room of a rehearsal is, and what is lent to it. Pure.
#
# The input is what measure_needs prints (rebuild/host.bash). $disk is what `cx-backup room` says, $is_own whether the server rehearses
# itself, and $lends_all whether it lends also what would fit. The output is room.json (bare-root.bash), with limit_bytes and needed_bytes.

def bare_system_bytes: 600e6;
def inode_bytes: 256;
def loans_max: 200;

# A server goes on writing, so 2% of its disk stay between the room and the warning. Above 90%, guard.bash ends the copy.
def limit_bytes:
    $disk | if $is_own then [.free_bytes / 2, .free_bytes - .total_bytes * (102 - ([.warning_percent, 90] | min)) / 100] | min
            else .free_bytes * 0.95 end
    | [., 0] | max | floor;

# A lent file takes an inode, too, when its owner is changed.
(bare_system_bytes + .bytes + .files * inode_bytes) as $whole
| .files as $files
# The need is an estimate, so lending goes on until a quarter more would fit.
| reduce (.loans | sort_by(-.bytes))[:loans_max][] as $loan ({needed_bytes: $whole, lent: []};
    if $lends_all or 1.25 * .needed_bytes > limit_bytes then .needed_bytes -= $loan.bytes | .lent += [$loan] else . end)
| .limit_bytes = limit_bytes
| .bytes = ([.limit_bytes, 1.5 * .needed_bytes + 500e6] | min | floor)
| .inodes = ($files + .bytes / 16384 | floor)
| .lent_bytes = ([.lent | unique_by(.source)[].bytes] | add // 0)
