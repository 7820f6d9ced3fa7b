# Reads snapd's /var/lib/snapd/state.json. Asking snapd itself would start it, and a backup of 0.6.0 has only that file.

def is_word: type == "string" and test("\\A[a-z0-9][-A-Za-z0-9_.:/]*\\z");

# Lists {name, type, revision, channel, mode, is_active}, with what others need first.
# A revision such as x1 was installed from a file.
def snaps:
    [.data.snaps // {} | to_entries[] | select(.value.current) | .key as $name | .value
     | {$name, type: (.type // "app"), revision: (.current | tostring), channel: (.channel | select(is_word) // ""),
        mode: (if .classic then "--classic" elif .devmode then "--devmode" else "" end), is_active: (.active == true)}
     | select(all(.name, .type, .revision; is_word))]
    | sort_by([.type == "app", .type != "snapd"]);

# Lists "PLUG SLOT" for each connection that a person has made.
def connections: [.data.conns // {} | to_entries[] | select(.value.auto or .value.undesired | not).key | select(all(splits(" "); is_word))];

def snap_facts: {snaps: snaps, connections: connections};
