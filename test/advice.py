#!/usr/bin/env python3
"""advice.py DIRECTORY FILE…: runs the commands of caxton that runbooks advise, on the cluster of test/bats/runbooks.bash.

A FILE is an incident record (.json), with the advice that a runbook has given, or a script, with all that it can give. A command
gets --dry-run if it has that option. It runs in DIRECTORY, which also remembers the commands that have worked.
Prints each command that fails, and then ends with status 1.
"""
import itertools
import json
import re
import subprocess
import sys
from pathlib import Path

import mentions

# The words with which a sentence goes on after its command.
PROSE = mentions.PROSE | set("accepts keeps lists names prints shows takes tries".split())
PLACEHOLDERS = (
    (r"(service-down|service log|services) (\$\S+|X|SERVICE|SITE|NAME)", r"\1 shop"),
    (r"(trace|messages retry) ID", r"\1 first-2"),
    (r"profile AGENT", "profile counter-1"),  # it runs on this host
    (r"\$id|\$1|\bAGENT\b|\bID\b", "counter-2"),
    (r"\$\S+|\bNODE\b|\bX\b", "node-2"),
    (r"\bSPEC\b", str(Path(__file__).resolve().parent.parent / "share/agents/echo.json")),
    (r"runbook node-failure$", "runbook node-failure node-2"),
    (r" --$", " -- true"),  # the command for that host counts by itself
)
# These commands need what the cluster lacks, and must end with that status. Their journeys and tests have it.
LACKING = {
    "backup ": 66,  # a storage
    "edit ": 64,  # a terminal for the editor
    "node store ": 78,  # a shared store
    "recover --kit FILE ": 66,  # a kit and an empty host: test/journeys/server-cluster.bats types this advice
    "service log shop": 66,  # the service
    "setup --watch-site ": 66,  # a web server
}


def commands_of(path):
    if path.suffix == ".json":
        incident = json.loads(path.read_text())
        texts = incident["unresolved"] + incident["follow_up"]
    else:
        texts = mentions.texts_of(path)
    for text in texts:
        for program, rest in mentions.MENTION.findall(text):
            words = re.split(r"[.:?](?: |$)", rest)[0].split()
            line = " ".join(itertools.takewhile(lambda word: word not in PROSE, words))
            for placeholder, value in PLACEHOLDERS:
                line = re.sub(placeholder, value, line)
            # `backup size` walks through the disks of this machine, however large: test/bats/rest-of-host.bats gives it a small one.
            if program == "caxton" and line and line != "backup size":
                yield line


def run(words, directory):
    return subprocess.run(["caxton", *words], cwd=directory, stdin=subprocess.DEVNULL, capture_output=True, text=True, timeout=180,
                          check=False)


def find_fault(line, directory, is_incident):
    words = line.split()
    if "--" not in words and "--dry-run" in run([*words, "--help"], directory).stdout:
        words.append("--dry-run")
    result = run(words, directory)
    allowed = {0, 1} | {status for start, status in LACKING.items() if line.startswith(start)}
    if is_incident:  # a node may be down, or the cluster without a majority
        allowed |= {69, 75}
    return None if result.returncode in allowed else f"caxton {line}: exit status {result.returncode}: {result.stderr[-400:]}"


def main():
    directory = Path(sys.argv[1])
    directory.mkdir(exist_ok=True)
    worked = directory / "worked"
    worked.touch()
    lines = {line: name.endswith(".json") for name in sys.argv[2:] for line in commands_of(Path(name))}
    faults = []
    for line in sorted(set(lines) - set(worked.read_text().splitlines())):
        if fault := find_fault(line, directory, lines[line]):
            faults.append(fault)
        else:
            worked.write_text(f"{worked.read_text()}{line}\n")
    print(f"{len(lines)} commands", *faults, sep="\n")
    return 1 if faults else 0


if __name__ == "__main__":
    sys.exit(main())
