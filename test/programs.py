#!/usr/bin/python3
"""programs.py: every program that the sources start is brought by a package that scripts/setup installs for them.

Names each program that is there only by chance. Essential packages of Debian are always there; what a package depends on
may change, so scripts/setup names it, too. Run it where `scripts/setup` has installed everything.

What a file starts: the command words of its shell code (as shfmt reads it), also behind `env`, `timeout` and the like and
within `bash -c '…'`; in C the first words of argument lists. What was found in a file is kept in build/programs.json until
the file changes.
"""
import hashlib
import json
import multiprocessing
import os
import re
import shutil
import subprocess
import sys

KEPT = "build/programs.json"

# Programs that a host has or has not: whoever starts one says so when it is missing, or does without.
OPTIONAL = {
    "systemctl", "systemd-run", "systemd-tmpfiles", "journalctl", "busctl",  # another service manager may run the host
    "apt-get", "apt-cache", "apt-config", "apt-mark", "sudo",  # scripts/setup itself, and the fresh Debian of test/hosts
    "promtool",  # part of prometheus in Debian 12, a package that it depends on in Debian 13
    "aa-enabled", "apparmor_parser",  # the profile is loaded only where AppArmor is
    "micromamba", "ruff", "actionlint",  # scripts/test and scripts/lint do without
    "qemu-system-x86_64",  # the stage emulated is in no tier
    "docker",  # the runners of GitHub have it
    "wget",  # that of BusyBox, in the containers of a journey
    "mydumper", "myloader",  # the benchmark of databases installs them on its machine
    "locale-gen",  # a rehearsal installs it in its copy
    # These come with the services that share/services describes.
    "psql", "pg_dump", "pg_dumpall", "pg_restore", "pg_isready", "pg_lsclusters", "pg_ctlcluster", "redis-cli",
    "pg_conftool", "pg_ctl", "pg_createcluster", "mariadb", "mariadbd", "mariadb-dump", "mariadb-install-db", "my_print_defaults",
    "createdb", "dropdb", "mariadb-tzinfo-to-sql", "mysql", "mysqld", "mysqldump", "podman", "ufw", "cc",
    "iptables-save", "ip6tables-save",  # a host without them has no rules of iptables
    "chattr", "lsattr", "mkfs.ext4", "debconf-communicate", "systemd-escape", "python3",  # every Debian that a recovery or a journey runs on has them
    "nginx", "sshd", "iptables", "ipset", "netfilter-persistent",  # asked about their own settings, where a host has them
    "debconf-set-selections", "postconf", "mailq", "postqueue", "sendmail", "ssh-keygen",  # run on the machines of test/journeys
}

# Commands and functions that start what their arguments say.
WRAPPERS = set("""env exec command nohup nice setsid setpriv timeout sudo xargs strace unshare chroot flock
    tool answer deadlined on_node on_node_in on-node as_owner as_root run wait_until poll await start_daemon need in_root show show_lines refused""".split())
# Of bats and its libraries.
BATS = re.compile(r"load|run|skip|fail|(assert|refute|bats|batslib)(_\w+)?")
BUILTINS = set(subprocess.run(["bash", "-c", "compgen -b; compgen -k"], capture_output=True, text=True, check=True).stdout.split())


def groups_of(path):
    """What scripts/setup has installed where the file runs."""
    if path.startswith("test/services/"):
        return ("build", "runtime", "test", "services")
    if path.startswith("test/") or path in ("scripts/test", "scripts/layers", "scripts/lint", "scripts/packages", "scripts/in-debian", "scripts/shell-files",
                                            "scripts/sources", "scripts/apt-repository"):
        return ("build", "runtime", "test")
    if path == "share/restore-by-hand":  # it is for machines without cx, and its page names what to install
        return ("build", "runtime", "test")
    if path in ("scripts/demo", "scripts/manual", "scripts/debian-notes", "scripts/setup"):
        return ("build", "runtime")
    return ("runtime",)


def text_of(word):
    """A word without expansions; None for any other."""
    text = ""
    for part in word.get("Parts", []):
        if part["Type"] == "DblQuoted":
            part = {"Type": "Lit", "Value": text_of(part)}
        if part["Type"] not in ("Lit", "SglQuoted") or part.get("Value", "") is None:
            return None
        text += part.get("Value", "")
    return text


def program_file(name):
    return shutil.which(name, path="/usr/sbin:/usr/bin:/sbin:/bin")


def commands_in(words):
    """The programs that one command line starts. Behind a wrapper that is the first word that is a program here."""
    if words[0]:
        yield words[0]
    if words[0] == "run":  # of bats: a command follows, behind options
        while len(words) > 1 and re.match("[-!]", words[1] or ""):
            words = words[1:]
        if len(words) > 1:
            yield from commands_in(words[1:])
        return
    if words[0] in WRAPPERS:
        rest = [word for word in words[1:] if word]
        while rest and not re.match("cx-|caxton", rest[0]):
            if rest[0] not in WRAPPERS and re.match("[a-z]", rest[0]) and program_file(rest[0]):
                yield rest[0]
                break
            rest = rest[1:]
    if "--zstd" in words:
        yield "zstd"  # tar starts it


def read_shell(code, language, functions, commands):
    tree = subprocess.run(["shfmt", "-ln", language, "--to-json"], input=code, capture_output=True, text=True)
    nodes = [json.loads(tree.stdout)] if tree.returncode == 0 else []
    while nodes:
        node = nodes.pop()
        if isinstance(node, list):
            nodes.extend(node)
            continue
        if node.get("Type") == "FuncDecl":
            functions.add(node["Name"]["Value"])
        if node.get("Type") == "CallExpr" and node.get("Args"):
            words = [text_of(word) for word in node["Args"]]
            commands.update(commands_in(words))
            if "-c" in words[:-1] and {"bash", "sh"} & set(words):
                read_shell(words[words.index("-c") + 1] or "", "bash", functions, commands)
        nodes.extend(value for key, value in node.items() if isinstance(value, (dict, list)) and not key.endswith(("Pos", "End")))


def read_file(path):
    """[functions, commands] of a file."""
    functions, commands = set(), set()
    with open(path, encoding="utf-8") as file:
        text = file.read()
    if path.endswith(".c"):
        if '"base/proc.h"' in text:
            # An array `args` has only what follows the program's name.
            commands.update(re.findall(r'(?<!\bargs)\[\w*\]\s*=\s*\{\s*"([a-z][\w.-]*)",\s*"-', text))
    else:
        read_shell(text, "bats" if path.endswith(".bats") else "bash", functions, commands)
    return [sorted(functions), sorted(commands)]


def read_all(paths):
    """What read_file says of each, from the last run where the file is the same."""
    try:
        with open(KEPT, encoding="utf-8") as file:
            kept = json.load(file)
    except (OSError, ValueError):
        kept = {}
    with open(__file__, "rb") as file:
        reader = file.read()
    keys = {}
    for path in paths:
        with open(path, "rb") as file:
            keys[path] = hashlib.sha256(reader + path.encode() + file.read()).hexdigest()
    missing = [path for path in paths if keys[path] not in kept]
    with multiprocessing.Pool() as pool:
        for path, found in zip(missing, pool.map(read_file, missing, chunksize=4)):
            kept[keys[path]] = found
    os.makedirs(os.path.dirname(KEPT), exist_ok=True)
    with open(KEPT + ".new", "w", encoding="utf-8") as file:
        json.dump({key: kept[key] for key in keys.values()}, file)
    os.rename(KEPT + ".new", KEPT)
    return {path: kept[keys[path]] for path in paths}


def lines_of(*command):
    return subprocess.run(command, capture_output=True, text=True).stdout.splitlines()


def packages_of(programs):
    """The package of each program that is installed."""
    files = {}
    for name in programs:
        found = program_file(name)
        for path in {found, os.path.realpath(found)} if found else ():
            short = path.removeprefix("/usr")  # packages name either
            for either in (short, "/usr" + short):
                files.setdefault(either, []).append(name)
    packages = {}
    for line in lines_of("dpkg-query", "-S", *files):
        package, _, path = line.rpartition(": ")
        for name in files.get(path, []) if not package.startswith("diversion") else []:
            packages.setdefault(name, set()).update(each.split(":")[0] for each in package.split(", "))
    return packages


def main():
    sources = lines_of("scripts/shell-files") + lines_of("scripts/sources", "tools/*.c", "lib/*.c")
    # These run on the machines of the journeys, and install their own packages there.
    sources = [path for path in sources if not path.startswith("test/journeys/parts/")]
    found = read_all(sources)
    essential = {line.split()[0] for line in lines_of("dpkg-query", "-W", "-f", "${Package} ${Essential}\n") if line.endswith(" yes")}
    ours = {"caxton"} | {os.path.basename(path) for path in sources if path.startswith(("libexec/", "scripts/", "runbooks/"))}
    ours.update(name for functions, _ in found.values() for name in functions)
    installed = {group: set(lines_of("scripts/setup", "--list", group)) for group in ("build", "runtime", "test", "services")}
    packages = packages_of({name for _, commands in found.values() for name in commands})
    known = BUILTINS | ours | OPTIONAL
    missing = {}
    for path, (_, commands) in found.items():
        there = essential.union(*(installed[group] for group in groups_of(path)))
        for name in commands:
            if not re.fullmatch(r"[a-z][\w.+-]*", name) or BATS.fullmatch(name) or name in known or name.startswith("cx-"):
                continue
            if name not in packages and "services" in groups_of(path):  # only their own stage installs that group
                continue
            if not packages.get(name, set()) & there:
                missing.setdefault((name, groups_of(path)[-1]), []).append(path)
    for (name, group), paths in sorted(missing.items()):
        package = " or ".join(sorted(packages.get(name, []))) or "no package that is installed here"
        print(f"{name}: comes with {package}, and scripts/setup does not name that for the group {group}: {' '.join(paths[:3])}")
    return 1 if missing else 0


sys.exit(main())
