"""Finds the texts of a source or a page in which a command of cx may be named; for hints.py and advice.py."""
import re
from collections.abc import Iterator
from pathlib import Path

LITERAL = r'"(?:[^"\\]|\\.)*"'
C_TOKEN = re.compile(r"/\*.*?\*/|'(?:[^'\\]|\\.)'|((?:" + LITERAL + r"\s*)+)", re.S)
SHELL_CALL = re.compile(r"\b(?:give_up|give_up_step|fail_step|say|advise|leaves|finding|add_cause|add_missing|note_problem|explained=|todo\+=|hint=)(?:.*\\\n)*.*")
SUBSTITUTION = re.compile(r"\$\((?:[^()]|\([^()]*\))*\)")
MENTION = re.compile(r"(?<![\w/.-])(caxton|cx-[a-z]+) ((?:(?!caxton |cx-)[^;,|&`()'\"])*)")
# Words that follow the name of a program in a sentence about it.
PROSE = set("""a after alone and answers are as at before but by can could did does ended ends failed for from had has have here if
    in into is it itself may must needs not of on only or ran reads removes running runs says should start starts
    that the then there to was when which will with without""".split())


def texts_of(path: Path) -> Iterator[str]:
    source = path.read_text()
    if path.suffix in (".c", ".h"):
        for text in C_TOKEN.findall(source):
            yield "".join(part[1:-1] for part in re.findall(LITERAL, text)).replace("\\n", " ")
    elif path.suffix == ".md":
        for number, part in enumerate(re.split(r"^ *```.*\n", source, flags=re.M)):
            lines = part.replace("\\\n", " ").splitlines() if number % 2 else re.findall(r"`([^`]+)`", part)
            yield from (text for line in lines for text in line.split(" # "))
    elif path.suffix == ".html":
        yield from re.findall(r"<code>(.*?)</code>", source)
    elif path.suffix == ".jq":
        yield from re.findall(LITERAL, source)
    else:
        for call in SHELL_CALL.findall(source):
            yield from (text[1:-1].replace("\\`", "`") for text in re.findall(LITERAL, SUBSTITUTION.sub("X", call)))
