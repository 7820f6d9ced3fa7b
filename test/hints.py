#!/usr/bin/env python3
"""hints.py ROOT: checks the commands that messages and guides name against what the programs say of themselves.

Reads all texts in lib and tools, the messages of scripts and runbooks, and the code in the README, the guides and the pages of
the runbooks. Prints a line for each command or option that does not exist, and for each command that is named by its tool and
not by its caxton words. It then ends with status 1.
"""
import functools
import json
import re
import shutil
import subprocess
import sys
from pathlib import Path
from typing import Iterator

from mentions import MENTION, PROSE, texts_of

# Daemons and helpers, which nobody types.
STARTED_BY_CX = {"cx-ca serve", "cx-config follow", "cx-gossip agent", "cx-health watch", "cx-node keep-undone", "cx-node run",
                 "cx-runs tick", "cx-starter serve"}
# Texts that name a tool and are no advice, as "FILE: TEXT".
NO_ADVICE = re.compile("|".join((
    r"lib/schedule/host_timers.c",  # what timers run
    r"README.md: sudo cx-backup diff --path /etc \| jq ",  # it shows the tools
    r"lib/cli/ids.c|tools/config/answer.c|tools/runs/.*`cx-lock run`",  # for the authors of scripts
    r"\S+: (cx-backup (create|copy|prune)|cx-config apply|cx-drain enter %s)$",  # the stored holder of a lock
    r"\S+: (cx-config pull( %s)?|cx-starter check)$",  # a child process that has failed
)))

Commands = dict[tuple[str, ...], set[str]]  # the words of a command: its options


def output_of(*command: str) -> str:
    return subprocess.run(command, capture_output=True, text=True, check=True).stdout


@functools.cache
def commands_of(tool: str) -> Commands:
    description = json.loads(output_of(tool, "--describe"))
    common = {option["name"] for option in description["common_options"]} | {"help", "version"}
    return {tuple(command["name"].split()): common | {option["name"] for option in command["options"]}
            for command in description["commands"]}


@functools.cache
def table() -> dict[tuple[str, ...], list[str]]:
    rows = (line.split("|") for line in output_of("caxton", "--table").splitlines() if line)
    return {tuple(row[0].split()): row[1].split() for row in rows}


@functools.cache
def options_of_script(words: tuple[str, ...]) -> set[str]:
    return set(re.findall(r"--([a-z][a-z-]*)", output_of("caxton", *words, "--help"))) | {"help", "yes", "dry-run"}


def longest_match(known: list[tuple[str, ...]], words: list[str]) -> tuple[str, ...] | None:
    return max((each for each in known if tuple(words[:len(each)]) == each), key=len, default=None)


def is_no_command(known: list[tuple[str, ...]], words: list[str]) -> bool:
    """Whether words that match no command were meant as one: they are no prose, no placeholder and no family of commands."""
    for count, word in enumerate(words):
        if not any(each[:count + 1] == tuple(words[:count + 1]) for each in known):
            return word not in PROSE and re.fullmatch(r"[a-z][a-z-]*", word) is not None
    return False


def unknown_options(words: list[str], options: set[str]) -> Iterator[str]:
    for word in words:
        if word in PROSE or word == "--":
            return
        if re.match(r"--[a-z]", word) and word[2:].split("=")[0] not in options:
            yield f"no option {word}"


def faults(program: str, words: list[str]) -> Iterator[str]:
    if program != "caxton" and shutil.which(program) is None:
        return  # the name of a unit
    known = list(table() if program == "caxton" else commands_of(program))
    match = longest_match(known, words)
    if match is None:
        if is_no_command(known, words):
            yield "no such command"
        return
    rest = words[len(match):]
    if program != "caxton":
        yield from unknown_options(rest, commands_of(program)[match])
    elif table()[match][0].startswith("cx-"):
        yield from faults(table()[match][0], table()[match][1:] + rest)
    elif any(word.startswith("--") for word in rest):
        yield from unknown_options(rest, options_of_script(match))


def names_tool(program: str, words: list[str]) -> bool:
    """Whether a person is told to type a command of a tool."""
    if program == "caxton" or shutil.which(program) is None:
        return False
    match = longest_match(list(commands_of(program)), words)
    return match is not None and " ".join((program, *match)) not in STARTED_BY_CX


def guides(root: Path) -> list[Path]:
    """The pages that the manual's index lists above its reference."""
    index = root / "doc/README.md"
    text = index.read_text().split("\n## Reference")[0] if index.exists() else ""
    return [root / "doc" / name for name in re.findall(r"\]\(([a-z/-]+\.md)\)", text.partition("\n## ")[2])]


def main() -> int:
    root = Path(sys.argv[1])
    patterns = ("lib/**/*.[ch]", "tools/**/*.[ch]", "libexec/**/*", "scripts/*", "runbooks/*", "share/www/*.html", "README.md")
    paths = {path for pattern in patterns for path in root.glob(pattern) if path.is_file() and not path.is_symlink()}
    paths.update(guides(root))
    checked = failed = 0
    for path in sorted(paths):
        for text in texts_of(path):
            for program, rest in MENTION.findall(text):
                checked += 1
                words = re.split(r"[.:?](?: |$)", rest)[0].split()
                found = list(faults(program, words))
                if not found and names_tool(program, words) and not NO_ADVICE.match(f"{path.relative_to(root)}: {text}"):
                    found = ["use its caxton words"]
                for fault in found:
                    failed += 1
                    print(f"{path.relative_to(root)}: {program} {rest.strip()}: {fault}")
    print(f"{checked} commands, {failed} faults")
    return 1 if failed else 0


if __name__ == "__main__":
    sys.exit(main())
