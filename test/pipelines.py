"""pipelines.py kinds|feed [all]: walks over --describe of every tool, for test/bats/pipelines.bats. Prints what is wrong.

kinds: whatever looks like an id has a kind.
feed: each place that takes ids gets the real output of the commands that list and create them, and must do what it does
      when the id is typed. The directory has the creating commands' output as KIND.json. `all`: in every layout, not only
      at the first place of each kind.
"""
import json
import os
import re
import subprocess
import sys
from pathlib import Path

# Placeholders of values that no command lists.
NO_IDS = re.compile(r"(FILE|DIR|PATH|DEST|DUR|RATE|SIZE|TIME|TEXT|GLOB|PATTERN|URL|SHA256|DIGEST|RECIPIENT|CMD|(-- )?COMMAND|PROGRAM|ADDR|SHARE"
                    r"|WORD|JSON|SPEC|HOST:PORT|https://|DNS:|K=V|OP,|EVENT,|PACKAGE|USER|RESTORED|[a-z]+\|"
                    r"|(C|K|N|T|KEY|KIND|CODE|TYPE|RECORD|HOST)\b)")
# They look like ids, but name something new, or a part of the settings. `*` is any command.
TYPED = {
    "* --cluster", "* --name", "cx-ca issue --node-id", "cx-ca issue --operator", "cx-ca issue --service",
    "cx-ca sign --node-id", "cx-ca sign --operator", "cx-ca sign --service", "cx-config step --run", "cx-restore old",
    "cx-gossip agent --node-id", "cx-health beat", "cx-health test-action", "cx-health watch --allow-host",
    "cx-join csr --node-id", "cx-join enroll --node-id", "cx-join init --node-id", "cx-join install --node-id",
    "cx-join join --node-id", "cx-queue send", "cx-queue send --id", "cx-queue send --sender",
    "cx-runs exec", "cx-runs job", "cx-runs fetch",
    "cx-runs journal begin", "cx-runs journal find", "cx-runs journal adopt",
    "cx-runs queue run", "cx-runs queue hold", "cx-join ports --also", "* --ignore", "cx-health visitors",
    "cx-restore run --database", "cx-restore run --as", "cx-restore run --stream", "cx-restore run --take-back",
}
# Of each kind: its list, its id, the object that is tried, and the options that say where that is.
KINDS = {
    "node": ("members", "node_id", {"node_id": "node-2"}, {}),
    "agent": ("agents", "id", {"id": "echo"}, {"node": "node-2"}),
    "message": ("messages", "message_id", {"message_id": "m-1"}, {"node": "node-2"}),
    "conversation": ("messages", "conversation_id", {"message_id": "m-1"}, {}),
    "backup": ("backups", "id", {}, {"repo": "repo"}),
    "alert": ("alerts", "name", {"name": "always", "subject": "node-1"}, {"subject": "node-1"}),
    "silence": ("silences", "id", {}, {}),
    "certificate": ("certificates", "serial", {"name": "ann"}, {}),
    "operator": ("certificates", "name", {"name": "ann"}, {}),
    "token": ("tokens", "id", {}, {}),
    "lock": ("leases", "name", {"name": "job"}, {}),
    "service": ("services", "name", {"name": "shop"}, {}),
    "job": ("jobs", "name", {"name": "shop.report"}, {}),
    "job or service": ("jobs", "name", {"name": "shop.report"}, {}),
    "version": ("versions", "version", {}, {}),
    "run": ("runs", "id", {"name": "nightly"}, {}),
    "key": (None, "key_id", {}, {}),
}
LISTING_OPTIONS = {"agent": "--node node-2", "message": "--node node-2", "conversation": "--node node-2", "backup": "--repo repo"}
# What else a line needs: by its place, else by its command. @ is where the argument goes.
NEEDS = {
    "cx-agents deploy": "spec.json", "cx-agents show --node": "echo", "cx-agents remove --node": "echo",
    "cx-agents suspend --node": "echo", "cx-agents resume --node": "echo", "cx-agents restart --node": "echo",
    "cx-backup create --node-id": "--path shop --repo repo", "cx-backup create --service": "--repo repo",
    "cx-backup find @": "@ {shop}/file", "cx-backup find": "{shop}/file",
    "cx-backup copy": "--to copy", "cx-backup dump @": "@ {shop}/file", "cx-backup dump": "--latest {shop}/file",
    "cx-backup show --node-id": "1", "cx-backup diff --node-id": "1 2", "cx-backup diff @": "@ {backup}",
    "cx-backup show --service": "1", "cx-backup kit signers": "--kit-dir none",
    "cx-backup prune": "--keep-last 9", "cx-backup survey": "--kit-dir none --output survey",
    "cx-bundle collect": "--output bundle.tar.gz", "cx-ca verify": "--cert ann/operator.crt",
    "cx-ca token create": "--url https://127.0.0.1:8443", "cx-ca token create --service": "--san shop.test --url https://127.0.0.1:8443",
    "cx-ca token create --sends-to": "--service shop --url https://127.0.0.1:8443",
    "cx-ca issue --sends-to": "--service shop --output sender",
    "cx-config apply": "settings", "cx-config step": "@ -- true", "cx-debug trace --node": "m-1",
    "cx-debug profile --node": "echo --duration 100ms --no-perf", "cx-debug profile": "--duration 100ms --no-perf",
    "cx-drain wait": "--state active", "cx-gossip ping": "--count 1", "cx-gossip keys install": "new.key",
    "cx-gossip keys use --without": "{key}", "cx-gossip keys remove --without": "{key}",
    "cx-health ack --subject": "always", "cx-health silence --subject": "always", "cx-health unsilence --subject": "always",
    "cx-health run-checks": "--once --here",
    "cx-lock run @": "@ -- true", "cx-lock run": "other -- true", "cx-lock acquire --node": "other",
    "cx-lock release --node": "other", "cx-lock clear --node": "other", "cx-node revocations": "crl.pem",
    "cx-queue send --to": "", "cx-queue send": "--to echo", "cx-queue messages show --node": "m-1",
    "cx-queue messages retry --node": "m-1", "cx-queue messages retry --agent": "--failed",
    "cx-queue messages cancel --node": "m-1", "cx-queue messages cancel --agent": "--failed",
    "cx-restore plan": "--target restored", "cx-restore run": "--target restored", "cx-restore verify": "--target restored",
    "cx-restore drill": "--no-start", "cx-runs queue run": "other -- true", "cx-runs wait --service": "node-1",
}


def places():
    """Each argument and option that takes text, as (command's words, command, option or None, placeholder, ids)."""
    for source in sorted(Path(os.environ["CX_ROOT"]).glob("tools/*/main.c")):
        tool = f"cx-{source.parent.name}"
        for command in json.loads(subprocess.check_output([tool, "--describe"]))["commands"]:
            name = f"{tool} {command['name']}"
            if command["arguments"]:
                yield name, command, None, command["arguments"].lstrip("["), command["ids"]
            for option in command["options"]:
                if option["kind"] in ("text", "list"):
                    yield name, command, f"--{option['name']}", option["value"], option["ids"]


def check_kinds():
    for name, _, option, placeholder, ids in places():
        where = f"{name} {option or ''}".strip()
        if not ids and not NO_IDS.match(placeholder) and not {where, f"* {option}"} & TYPED:
            yield f"{where}: {placeholder} looks like an id, but has no kind (lib/cli/cli.h)"
        if ids and not option and "-" not in placeholder:
            yield f"{where}: its usage does not show the -"


def run(words, text=""):
    return subprocess.run(words, input=text, capture_output=True, text=True, timeout=120, check=False)


def outcome(result, its_id):
    return result.returncode, bool(result.stdout), its_id in result.stdout + result.stderr


def list_kind(kind, listing):
    """The listing's output, its object that is tried, and that one's id."""
    key, field, wanted, _ = KINDS[kind]
    text = subprocess.check_output(f"{listing} {LISTING_OPTIONS.get(kind, '')}".split(), text=True)
    item = next(row for row in (json.loads(text)[key] if key else [json.loads(text)]) if wanted.items() <= row.items())
    return text, item, str(item[field])


def layouts(kind, text, item, is_thorough):
    key = KINDS[kind][0]
    document = json.loads(text) | ({key: [item]} if key else {})
    yield "the document", json.dumps(document)
    if Path(f"{kind}.json").exists():
        yield "what created it", Path(f"{kind}.json").read_text()
    if is_thorough:
        yield "the indented document with BOM and CRLF", "\ufeff" + json.dumps(document, indent=2).replace("\n", "\r\n")
        yield "an array", json.dumps([item], indent=2)
        yield "NDJSON", f"{json.dumps(item)}\n" * 2
        yield "jq's objects", f"{json.dumps(item, indent=2)}\n" * 2


def check_place(place, listed, is_thorough):
    name, command, option, _, ids = place
    kind = ids["kind"]
    text, item, its_id = listed[kind]
    own = {row["name"] for row in command["options"]}
    needs = NEEDS.get(f"{name} {option or '@'}", NEEDS.get(name, ""))
    needs = needs.format(shop=Path("shop").resolve(), backup=listed["backup"][2], key=listed["key"][2]).split()
    needs += ["--repo", "repo"] if "repo" in own and kind != "backup" and "--repo" not in needs else []
    needs += ["--identity", "identity.txt"] if "identity" in own else []
    start = name.split() + ["--dry-run"] * command["changes"]
    located = [f"--{key}={value}" for key, value in KINDS[kind][3].items() if key in own]

    def line(value, more=()):
        words = [option, "@", *needs] if option else needs if "@" in needs else ["@", *needs]
        return start + list(more) + [value if word == "@" else word for word in words]

    where = " ".join(line("-"))
    typed = run(line(its_id, located))
    if typed.returncode == 64:
        yield f"{where}: add to NEEDS what it lacks: {typed.stderr}"
        return
    tries = [(title, line("-"), given) for title, given in layouts(kind, text, item, is_thorough)]
    if is_thorough and name != "cx-agents list":  # where a string is a node
        tries.append(("a string", line("-", located), json.dumps(its_id)))
    for title, words, given in tries:
        result = run(words, given)
        # Only health can change between two runs.
        if outcome(result, its_id) != outcome(typed, its_id) and not (
                name.startswith("cx-health") and {result.returncode, typed.returncode} == {0, 1} and result.stdout):
            yield f"{where}, given {title}: {outcome(result, its_id)} {result.stderr}; typed: {outcome(typed, its_id)} {typed.stderr}"
    result = run(line("-"), f"{json.dumps(item)}\ngarbage\n")
    if (result.returncode, result.stdout) != (65, "") or "line 2" not in result.stderr:
        yield f"{where}, given garbage: {result.returncode} {result.stdout}{result.stderr}"
    result = run(line("-"), json.dumps({KINDS[kind][0]: []} if KINDS[kind][0] else []))
    if option == "--node" and name.startswith("cx-lock") and command["changes"]:
        if result.returncode != 65:
            yield f"{where}, given no node that could grant the lease: {result.returncode}"
    elif option != "--without" and (result.returncode, result.stdout, result.stderr) != (0, "", ""):
        yield f"{where}, given an empty list: {result.returncode} {result.stdout}{result.stderr}"
    if command["name"] in ("verify", "drill", "ping", "wait") and (status := run(line("-"), "").returncode) != 66:
        yield f"{where}, given an empty pipe: {status}"


def check_feeding(is_thorough):
    chosen = [place for place in places() if place[4]]
    firsts = {place[4]["kind"]: place for place in reversed(chosen)}
    listed = {kind: list_kind(kind, place[4]["listing"]) for kind, place in firsts.items()}
    for place in chosen:
        yield from check_place(place, listed, is_thorough or place in firsts.values())


found = list(check_kinds() if sys.argv[1] == "kinds" else check_feeding("all" in sys.argv))
sys.exit("\n".join(found) or 0)
