#!/usr/bin/python3
"""judge.py DIRECTORY TITLE IMAGE PART…: judges one recovery. It shares no code and no list with cx.

The rule: all is as before, or the recovery has said what is not. What the lost host served, and this one does not, needs exit status 1.
A known seed, 1 to 12, must also come back: it ends with 0, unless MAY_BE_MISSING explains all that it lacks.
Whatever it says, no account may have gained a right, other than the people of the new image.

DIRECTORY has what the journey has seen:

    before/, after/    of the lost host, and of the new one after a reboot: `inventory`, `rights`, PART.visit and PART.look.
                       The last line of a visit or a look is "exit STATUS"
    fresh/inventory    of the new host before the recovery
    result.json, status, differences   what the recovery has said

The first line of the output is the verdict. The exit status is 1 if the rule is broken.
"""

import difflib
import json
import re
import sys
from pathlib import Path
from typing import NamedTuple

from draw import SEEDS_IN_ROUND, read_header

# The parts that may end a recovery with 1, each with its reason. What they lose must be named as missing, and not only in a note.
MAY_BE_MISSING = {
    "broken-site": "its application needs a file in /var/cache, which no backup has",
    "last-drop": "a hook of ifupdown loads its firewall, and belongs to the machine. cx shuts its port, but no other traffic",
}
# An image's ufw keeps these shut, and a note is enough for that.
DATABASE_PORTS = ("2379/tcp", "2380/tcp", "3306/tcp", "5432/tcp", "5433/tcp", "6379/tcp", "8086/tcp", "11211/tcp")


class Difference(NamedTuple):
    what: str
    detail: str
    named_by: str  # a pattern for a statement of the recovery
    is_loss: bool  # the lost host served it, and this one does not
    part: str = ""


def word(text):
    return rf"(?<![\w/-]){re.escape(text)}(?![\w/-])"


def pattern_for(kind, name, old):
    if kind == "host":
        return rf"name.*{word(old)}|{word(old)}.*name"
    if kind == "port":
        return word(name) + "|port.*" + word(name.split("/")[0])
    if kind == "reachable":
        return "firewall|ufw|" + word(name)
    if kind in ("unit", "running"):
        return word(name.removesuffix(".service"))
    if kind == "sshd":
        return word(name) + "|^file /etc/ssh/"
    return "swap" if kind == "swap" else word(name)


def compare_inventories(before, fresh, after):
    """An inventory is {(kind, name): value}. What only the new host has, and had before the recovery, is that machine's own."""
    for key in sorted(before.keys() | (after.keys() - fresh.keys())):
        kind, name = key
        old, new = before.get(key), after.get(key)
        if old == new or (kind == "unit" and "enabled" not in (old, new)):
            continue
        if kind in ("user", "group") and old and new and int(old.split(":")[0]) < 1000:
            continue  # a system account is known by its name
        if name in ("networking.service", "systemd-resolved.service"):
            continue  # how a machine sets its network up is its own affair
        if name.startswith("cx-way-back."):
            continue  # a move adds these units, as the manual says
        if kind == "reachable" and ("port", name) in before.keys() ^ after.keys():
            continue  # the port's own difference says it
        is_loss = kind in ("running", "port", "reachable", "mount") and new is None
        if kind == "reachable" and name in DATABASE_PORTS and ("unit", "ufw.service") in fresh:
            is_loss = False
        yield Difference(f"{kind} {name}", f"{old or 'none'} -> {new or 'none'}", pattern_for(kind, name, old), is_loss)


def compare_part(part, command, old, new, named_by):
    if old != new:
        lines = difflib.unified_diff(old.splitlines(), new.splitlines(), n=0, lineterm="")
        detail = " | ".join(line for line in list(lines)[2:] if not line.startswith("@@"))
        yield Difference(f"{command} {part}", detail, named_by, command == "visit" or not new.endswith("exit 0\n"), part)


def list_differences(inventories, outputs, named_by):
    """inventories: before, fresh and after. outputs: {(part, command): (before, after)}. named_by: {part: [pattern]}."""
    found = list(compare_inventories(*inventories))
    # Where a firewall has shut a port, to name that firewall explains a visit, but never a look.
    shut = [each.named_by for each in found if each.what.startswith("reachable") and each.is_loss]
    shut_on_purpose = " ".join(each.what for each in found if each.what.startswith("reachable") and each.detail.endswith("none") and not each.is_loss)
    for (part, command), (old, new) in outputs.items():
        patterns = named_by[part] + (shut if command == "visit" else [])
        is_excused = command == "visit" and any(re.search(pattern, shut_on_purpose) for pattern in named_by[part])
        for each in compare_part(part, command, old, new, "|".join(patterns) or word(part)):
            found.append(each._replace(is_loss=False) if is_excused else each)
    return found


def list_gains(before, after, judged):
    """A right is (account, verb, object). A file that only the new host has is no gain."""
    files = {name for _, verb, name in before if verb == "exists"}
    for account, verb, name in sorted(after - before):
        if account in judged and (name in files or not name.startswith("/")):
            yield Difference(f"right of {account}", f"{verb} {name}", "", False)


def list_judged_accounts(before, fresh):
    of_image = {name for (kind, name), value in fresh.items() if kind == "user" and 1000 <= int(value.split(":")[0]) < 65534}
    return {name for kind, name in before if kind == "user"} - of_image


def list_statements(result, further):
    """Leaves out the commands: each repeats the recovery's own, with the host's name."""
    return [f"{item['what']}: {item['reason']}" for item in result.get("missing", [])] + result.get("notes", []) + further.splitlines()


def find_fault(difference, statements, status):
    if not any(re.search(difference.named_by, statement, re.IGNORECASE) for statement in statements):
        return "NOT SAID"
    return "ONLY A NOTE" if difference.is_loss and status != 1 else None


def find_faults(differences, result, further, status):
    said, missing = list_statements(result, further), list_statements({"missing": result.get("missing", [])}, "")
    # Another part may have caused the exit status 1, so that is no proof for a part that is known to get lost.
    return {each: find_fault(each, missing if each.is_loss and each.part in MAY_BE_MISSING else said, status) for each in differences}


def list_lost(title, parts, result, status):
    """Lists what a known seed has not brought back. For a new seed it is enough that the recovery says so."""
    seed = re.match(r"seed (\d+)\b", title)
    if not seed or int(seed[1]) > SEEDS_IN_ROUND or status == 0:
        return []
    excuses = [pattern for part in parts if part in MAY_BE_MISSING for pattern in read_header(part, "named-by")]
    statements = list_statements({"missing": result.get("missing", [])}, "") or [f"exit status {status}"]
    lost = [each for each in statements if not any(re.search(pattern, each, re.IGNORECASE) for pattern in excuses)]
    return [Difference(f"missing {what}", reason, "", True) for what, _, reason in (each.partition(": ") for each in lost)]


def read_inventory(path):
    inventory = {}
    for line in sorted(set(path.read_text().splitlines())):
        kind, name, value = line.split("\t", 2)
        inventory[kind, name] = f"{inventory[kind, name]}, {value}" if (kind, name) in inventory else value
    return inventory


def main(directory, title, image, *parts):
    def read(name):
        return Path(directory, name).read_text(errors="replace")

    result, status = json.loads(read("result.json")), int(read("status"))
    inventories = [read_inventory(Path(directory, time, "inventory")) for time in ("before", "fresh", "after")]
    outputs = {(part, command): (read(f"before/{part}.{command}"), read(f"after/{part}.{command}")) for part in parts for command in ("visit", "look")}
    differences = list_differences(inventories, outputs, {part: read_header(part, "named-by") for part in parts})
    faults = find_faults(differences, result, read("differences"), status)
    rights = [{tuple(line.split("\t", 2)) for line in read(f"{time}/rights").splitlines()} for time in ("before", "after")]
    faults |= dict.fromkeys(list_gains(*rights, list_judged_accounts(*inventories[:2])), "GAINED")
    faults |= dict.fromkeys(list_lost(title, parts, result, status), "NOT BACK")
    differences = list(faults)
    broken = [each for each in differences if faults[each]]

    def name_some(some):
        return ", ".join([each.what for each in some[:8]] + [f"{len(some) - 8} more"] * (len(some) > 8)) or "nothing"

    counts = f"exit {status}, {len(result.get('missing', []))} missing, {len(result.get('notes', []))} notes"
    said = [each for each in differences if not faults[each]]
    print(f"{title}, {image}, {' '.join(parts)}: {counts}; said: {name_some(said)}; against the rule: {name_some(broken)}")
    for each in differences:
        print(f"{faults[each] or 'said'}: {each.what}: {each.detail[:400]}")
    for (part, command), (old, _) in outputs.items():
        if not old.endswith("exit 0\n"):
            print(f"the {command} of {part} failed on the lost host, too")
    if broken:
        fewer = [part for part in parts if any(each.part == part for each in broken)] or parts
        print(f"repeat: CX_IMAGE={image} CX_PARTS='{' '.join(fewer)}' scripts/test servers")
    return bool(broken)


if __name__ == "__main__":
    sys.exit(main(*sys.argv[1:]))
