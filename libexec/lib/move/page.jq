# The result of a command of `caxton move`, for a person at the terminal.
include "owners" {search: "../recover"};
include "others" {search: "../recover"};
include "sites" {search: "../recover"};
def plain: tostring | gsub("[\u0000-\u001f\u007f]"; "?") | gsub("lost host"; "old host"); # the texts of a recovery may come from a backup
def size: if . < 1e4 then "\(.) bytes" elif . < 1e7 then "\(. / 1e3 | round) kB" elif . < 1e10 then "\(. / 1e6 | round) MB" else "\(. / 1e9 | round) GB" end;

def behind($title): .stays_behind // [] | select(length > 0) | $title, (.[] | "  \(.what | plain)\(if .bytes then ", \(.bytes | size)" else "" end)");
def missing($title): .missing | select(length > 0) | $title, (.[] | "  \(.what | plain): \(.reason | plain)", "    \(.command | plain)",
    (.accept | strings | "    or, to move all the same: \(plain)"));
def others:
    (select(.old_addresses | length > 0) | "The old server has \(.old_addresses | join(" and ")), and this one has \(.addresses | join(" and "))."),
    describe_other_hosts, describe_records | plain;
def forwarding:
    .forwarding | values
    | if .rules == [] then
        "With it, the old server passes its visitors on until DNS has followed. This server sees all of them under the old one's address."
      else
        "The old server can pass its visitors on until DNS has followed. This server then sees all of them under the old one's address.",
        "These rules name that address or its network. Each visitor would get what they allow:",
        (.rules[] | "  \(.path | plain), line \(.line): \(.network)"),
        "To pass them on all the same, hand over with this instead:", "    \(.command)"
      end,
      (select(.command | test(" (10|172\\.(1[6-9]|2[0-9]|3[01])|192\\.168)\\."))
       | "That address is private. If the old server is in another network, give this one's public address, and let the old one reach ssh here.");

if .stage == "asking" then
    behind("No backup has these, so they stay behind:"),
    "What anybody changes here by ssh or SFTP after this step stays behind.",
    "These will stop, with cron and all timers. If your login needs one of them, add --keep UNIT:",
    "  \([(.units[] | select(.was_active and (.when | IN("first", "last", "engines"))).name | rtrimstr(".service")), .containers[].name] | unique | join(", ") | plain)"
else "", (
    if .dry_run and .stage != "forwarding_ended" then missing("This would not fit:")
    elif .stage == "prepared" then
        "This server has the packages and files of \(.node_id), as of \(.as_of[:19] | sub("T"; " ")) UTC. Nothing of it runs here yet.",
        (select(.trial.status == "passed") | "Your services have passed a trial in an isolated copy of this server."),
        (.trial.pause_seconds | numbers | "The move will pause them for about \(if . < 100 then "\(. / 5 | round * 5) seconds" else "\(. / 60 | round) minutes" end), plus the time between its two last commands."),
        (.notes[] | plain), missing("This would not work after the move:"),
        others, (.names | select(length > 0) | "These names must lead here after the move. Lower their TTL in DNS now:", "  \(.[] | plain)"),
        "You can fix settings and programs here: what you change only on this server stays.",
        if .missing == [] then "Next, on the old server:" else "The old server goes on serving. Fix what would not work, and then run here:" end, "    \(.next[0])",
        forwarding
    elif .stage == "forwarding_ended" then .notes[]
    elif .stage == "handed_over" then
        "\(.node_id) has handed over. Its services stay off, and nothing was deleted.", (.notes[] | plain),
        (.next[] | "Next, log in again on the new server, and run:", "    \(.)")
    elif .stage | IN("undone", "taken_back") then
        if .changed then "\(.node_id) serves again." else "\(.node_id) has not handed over: nothing has changed." end,
        (.notes[] | plain), missing("This has not started again:")
    elif .stage == "unfinished" then
        "The move is not finished, and none of your services has started here.", missing("Still missing:"),
        (select(.can_undo) | "To go back instead, on the old server:", "    sudo caxton move --undo")
    else
        if .changed then "This server is \(.node_id) now." else "This server is \(.node_id) already: nothing has changed." end,
        (.previous | select(length > 0) | "What this server had there before is in:", "  \(.[] | plain)"),
        (.notes[], describe_sites | plain),
        (.owner_certificate | strings | "Your owner's certificate is in \(.): that is root on all hosts."),
        (describe_owners | plain),
        missing("Still missing:"),
        (select(.open_ports | length > 0) | "Open ports of cx: \(.open_ports | map(tostring) | join(", ")). For a firewall, see /usr/share/doc/cx/doc/install.md#ports"),
        (select(.changed) | "Its first backups and a drill are under way: until they end, `sudo caxton status` says that it is not recoverable."),
        "Delete the kit and its passphrase here. Keep a copy elsewhere: to restore from an earlier backup, you need it as --kit FILE.",
        (.old_disk | strings), "Erase the old server as soon as you know that nothing is missing here.",
        "", behind("These have stayed behind, on the old server:"),
        (select(.vpn != []) | "Both machines now have the keys of \(.vpn | map(plain) | join(", ")). Stop that on the old one."),
        others,
        "Now point \(if .names == [] then "the old server's names" else "these names" end) at \(.addresses | join(" and "))\(if .names == [] then "." else ":" end)",
        "  \(.names[] | plain)"
    end)
end
