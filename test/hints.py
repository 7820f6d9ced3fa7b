#!/usr/bin/env python3
"""hints.py ROOT: checks the commands that messages name against what the programs say of themselves.

Reads the texts of cx_hint, cx_remark and cx_fail in lib and tools, and the quoted texts of give_up, say, advise, leaves and
todo in scripts and runbooks. Prints a line for each command or option that does not exist, and then ends with status 1.
"""
import functools
import json
import re
import shutil
import subprocess
import sys
from pathlib import Path
from typing import Iterator

LITERAL = r'"(?:[^"\\]|\\.)*"'
C_CALL = re.compile(r"\bcx_(?:hint|remark|fail)\((?:" + LITERAL + r'|[^";])*;')
C_TEXT = re.compile(r"(?:" + LITERAL + r"\s*)+")
SHELL_CALL = re.compile(r"\b(?:give_up|give_up_step|fail_step|say|advise|leaves|todo\+=|hint=)(?:.*\\\n)*.*")
SUBSTITUTION = re.compile(r"\$\((?:[^()]|\([^()]*\))*\)")
MENTION = re.compile(r"(?<![\w/.-])(caxton|cx-[a-z]+) ((?:(?!caxton |cx-)[^;,|&`()'\"])*)")
# Words that follow the name of a program in a sentence about it.
PROSE = set("""a after alone and are as at before but by can could did does ended ends failed for from had has have here if in is
    it may must needs not of on only or ran reads running runs says should start starts that the then there to
    was when which will with without""".split())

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


def texts_of(path: Path) -> Iterator[str]:
    source = path.read_text()
    if path.suffix == ".c":
        for call in C_CALL.findall(source):
            for text in C_TEXT.findall(call):
                yield "".join(part[1:-1] for part in re.findall(LITERAL, text))
    else:
        for call in SHELL_CALL.findall(source):
            yield from (text[1:-1].replace("\\`", "`") for text in re.findall(LITERAL, SUBSTITUTION.sub("X", call)))


def main() -> int:
    root = Path(sys.argv[1])
    patterns = ("lib/**/*.c", "tools/**/*.c", "libexec/**/*", "scripts/*", "runbooks/*")
    paths = [path for pattern in patterns for path in root.glob(pattern) if path.is_file() and not path.is_symlink() and path.suffix not in (".md", ".jq")]
    checked = failed = 0
    for path in sorted(paths):
        for text in texts_of(path):
            for program, rest in MENTION.findall(text):
                checked += 1
                for fault in faults(program, re.split(r"[.:?](?: |$)", rest)[0].split()):
                    failed += 1
                    print(f"{path.relative_to(root)}: {program} {rest.strip()}: {fault}")
    print(f"{checked} commands, {failed} faults")
    return 1 if failed else 0


if __name__ == "__main__":
    sys.exit(main())
