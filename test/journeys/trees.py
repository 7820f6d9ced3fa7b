#!/usr/bin/python3
"""Compares the files of a lost machine with those of the one that has replaced it.

    trees.py list ROOT            prints the tree as JSON
    trees.py compare LISTING OLD_ROOT NEW_ROOT CHANGED STARTED NEW_CARD [READDRESSED…]
                                  prints each difference that nothing excuses

LISTING is from before the last backup: what differs from it in OLD_ROOT was in use. CHANGED has the packages' files that
`dpkg --verify` has named. STARTED is when the recovery has started the units, which write to their files.
READDRESSED are the files into which it says it has put the new address or card. Exactly those may differ in that, and only in that.
"""

import fnmatch
import hashlib
import json
import os
import stat
import sys
from pathlib import Path

# As doc/reference/recovery.md says.
LEFT_OUT = """/proc /sys /dev /run /tmp /var/tmp /var/lib/apt/lists /var/log/journal /etc/caxton /var/lib/caxton* */.config/caxton
    */.cache/caxton /home/ops/recovery-kit.age /var/lib/containerd
    /var/lib/docker/[!v]* /var/lib/docker/vfs /var/lib/docker/volumes/metadata.db /var/lib/docker/volumes/backingFsBlockDev
    /usr/lib/python3*/__pycache__ /var/lib/postgresql/*/main /var/lib/mysql /var/cache/*/*/*""".split()
LEFT_OUT.append("/var/spool/postfix/etc/hosts")  # Postfix copies the machine's own at each start
LEFT_OUT += ["*/containers/storage/vfs*", "*/containers/storage/overlay*"]  # a quadlet replaces its container at each start
LEFT_OUT += ["/srv/mysql", "/srv/postgresql/archive", "/srv/fast/PG_*"]  # the parts' databases come back from dumps
LEFT_OUT += ["/srv/forum/db/*", "/var/lib/docker/volumes/ledger/_data/*", "/var/lib/docker/volumes/wiki_data/_data/*"]
OWN_UNITS = """backup backup-services backup-drill jobs patch renew maintenance-sample maintenance-daily maintenance-weekly
    maintenance-monthly maintenance-quarterly ca-serve gossip health-watch node service-checks settings way-back""".split()
LEFT_OUT += [f"/etc/systemd/system/{directory}cx-{name}.*" for name in OWN_UNITS for directory in ("", "*/")]
# What the hand-over of a move adds to the old machine, to keep it from serving.
OF_HAND_OVER = ["/etc/systemd/system.control*", "/etc/systemd/system/*cx-hand-over.*", "/root/.local/state/cx/runs/*/move/*"]
ONLY_DIRECTORIES = ("/var/log/", "/var/cache/")
# The new machine has files of its own, but none here.
OF_SERVERS = ("/srv/", "/var/www/", "/etc/nginx/", "/etc/apache2/", "/etc/postfix/", "/etc/dovecot/", "/etc/cron", "/etc/systemd/system/")


def read_names(path):
    return {int(line.split(":")[2]): line.split(":")[0] for line in path.read_text().splitlines()}


def describe(root, path, users, groups):
    info = os.lstat(root + path)
    content = os.readlink(root + path) if stat.S_ISLNK(info.st_mode) else None
    if stat.S_ISREG(info.st_mode):
        data = Path(root + path).read_bytes()
        # A database is saved as a snapshot, with other bytes. A visit reads it.
        content = "SQLite" if data.startswith(b"SQLite format 3\0") else hashlib.md5(data).hexdigest()
    if path.startswith(("/var/lib/docker/volumes/", "/var/lib/containers/", "/home/ops/ways/storage")):  # containers know only numbers
        users = groups = {}
    return [stat.filemode(info.st_mode), users.get(info.st_uid, info.st_uid), groups.get(info.st_gid, info.st_gid), content]


def list_tree(root, skipped=frozenset()):
    users, groups = read_names(Path(root, "etc/passwd")), read_names(Path(root, "etc/group"))
    tree, pending = {}, [""]
    while pending:
        directory = pending.pop()
        for entry in os.scandir(root + directory + "/"):
            path = f"{directory}/{entry.name}"
            is_directory = entry.is_dir(follow_symlinks=False)
            if not is_directory and (path in skipped or (path.startswith(ONLY_DIRECTORIES) and "/cache/bind/" not in path)):
                continue
            if any(fnmatch.fnmatchcase(path, pattern) for pattern in LEFT_OUT):
                continue
            try:
                tree[path] = describe(root, path, users, groups)
            except FileNotFoundError:
                continue
            if is_directory:
                pending.append(path)
    return {path: entry for path, entry in tree.items() if not entry[0].startswith("s")}


def list_packaged(root):
    lines = (line for file in Path(root, "var/lib/dpkg/info").glob("*.list") for line in file.read_text().splitlines())
    return {"/usr" + line if line.startswith(("/bin/", "/sbin/", "/lib/", "/lib64/")) else line for line in lines}


def has_new_address(path, old_root, new_root, new_card):
    """Tells whether the two files differ, but only in the machines' addresses and cards."""
    texts = [Path(root + path).read_bytes() for root in (old_root, new_root)]
    alike = {text.replace(b"10.0.0.2", b"10.0.0.1").replace(new_card.encode(), b"eth0") for text in texts}
    return texts[0] != texts[1] and len(alike) == 1


def compare(listing, old_root, new_root, changed, started, new_card, *readdressed):
    before = json.loads(Path(listing).read_text())
    unchanged = list_packaged(old_root) - set(Path(changed).read_text().splitlines())
    skipped = {path for path in unchanged if not path.startswith("/etc/")}
    old, new = list_tree(old_root, skipped), list_tree(new_root, skipped)
    asides = [str(path) for path in Path(new_root, "var/lib/lost-host").glob("*/old")]
    for path, entry in sorted(old.items()):
        found = new.get(path)
        # Leaves /etc/hosts to the inventory, since it gets the new address also without the option.
        if path != "/etc/hosts" and before.get(path, entry) == entry:
            is_other_text = found and found != entry and found[:3] == entry[:3] and entry[0].startswith("-")
            if is_other_text and has_new_address(path, old_root, new_root, new_card):
                if path not in readdressed:
                    print(path, "readdressed: without a word")
                continue
            if path in readdressed:
                print(path, "readdressed: only in words, or with further changes", entry, found)
                continue
        if found == entry or before.get(path, entry) != entry or any(os.path.lexists(aside + path) for aside in asides):
            continue
        if path not in before and any(fnmatch.fnmatchcase(path, pattern) for pattern in OF_HAND_OVER):
            continue
        if path in unchanged and (found[:3] == entry[:3] if found else path.startswith("/usr/")):
            continue
        if found and found[:3] == entry[:3] and os.lstat(new_root + path).st_mtime > float(started):
            continue
        above = os.path.dirname(path)
        if not found and path.startswith("/var/lib/") and above in new and os.lstat(new_root + above).st_mtime > float(started):
            continue  # a daemon has replaced its journal at its start
        print(path, entry, found)
    for path in sorted(new.keys() - old.keys()):
        if path.startswith(OF_SERVERS) and os.lstat(new_root + path).st_ctime < float(started):
            print(path, None, new[path])


if sys.argv[1] == "list":
    json.dump(list_tree(sys.argv[2], {path for path in list_packaged(sys.argv[2]) if not path.startswith("/etc/")}), sys.stdout)
else:
    compare(*sys.argv[2:])
