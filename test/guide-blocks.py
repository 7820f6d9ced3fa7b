#!/usr/bin/python3
"""guide-blocks.py [ROOT]: prints a line for each ```sh block of a guide that nobody types. The exit status is 1 if there is one.

A journey types a block by `follow NAME PAGE HEADING [NUMBER]` or `block PAGE HEADING [NUMBER]`. PAGE may be a variable that the
file, or one that it loads, sets to the page's path. test/untyped.txt has the blocks that no such call names, with their reasons.
"""
import os
import pathlib
import re
import sys

INDEX = pathlib.Path("doc/README.md")
JOURNEYS = pathlib.Path("test/journeys")
UNTYPED = pathlib.Path("test/untyped.txt")
CALL = re.compile(r'''\b(?:follow\ \S+|block)\ "?(?P<page>doc/[\w/-]+\.md|\$\w+)"?
                      \ (?:"(?P<quoted>[^"$]+)"|(?P<word>\w+))
                      (?:\ (?P<number>\d+|"?\$))?''', re.VERBOSE)


def list_guides():
    table = re.search(r"(?ms)^## Guides\n(.*?)^## ", INDEX.read_text("utf-8"))[1]
    return [f"doc/{name}" for name in re.findall(r"(?m)^\| *\[[^]]*\]\(([^)#]*\.md)", table)]


def list_blocks(page):
    """Returns the heading of each block, and its number below that heading."""
    blocks, heading, number, is_open = [], "", 0, False
    for line in pathlib.Path(page).read_text("utf-8").splitlines():
        if line.lstrip().startswith("```"):
            if not is_open and line.endswith("```sh"):
                number += 1
                blocks.append((heading, number))
            is_open = not is_open
        elif not is_open and (title := re.match(r"#+ (.*)", line)):
            heading, number = title[1], 0
    return blocks


def read_code(file):
    return re.sub(r"(?m)^ *(#|@test ).*| # .*", "", file.read_text("utf-8"))


def list_calls(file):
    """Yields page, heading and number of each call that has them in plain text."""
    code = read_code(file)
    loaded = [JOURNEYS / f"{name}.bash" for name in re.findall(r"(?m)^load ([\w-]+)$", code)]
    pages = dict(re.findall(r"\b(\w+)=(doc/[\w/-]+\.md)", "".join(map(read_code, [*loaded, file]))))
    for call in CALL.finditer(code):
        number = call["number"] or "1"
        if number.isdigit():
            yield pages.get(call["page"][1:], call["page"]), call["quoted"] or call["word"], int(number)


def list_typed(blocks):
    """As for `block` of journey.bash, a call may give only the beginning of a heading."""
    for file in [*JOURNEYS.glob("*.bats"), *JOURNEYS.glob("*.bash")]:
        for page, beginning, number in list_calls(file):
            below = [block for block in blocks.get(page, []) if block[0].startswith(beginning)]
            yield from (name_block(page, *block) for block in below[number - 1:number])


def name_block(page, heading, number):
    return f"{page}: {heading}, {number}"


def read_untyped():
    """Yields each block of the list, and its reason: the other lines of its paragraph."""
    for paragraph in re.sub(r"(?m)^#.*\n", "", UNTYPED.read_text("utf-8")).split("\n\n"):
        lines = paragraph.splitlines()
        reason = " ".join(line for line in lines if not line.startswith("doc/"))
        yield from ((line, reason) for line in lines if line.startswith("doc/"))


def check_blocks():
    blocks = {page: list_blocks(page) for page in list_guides()}
    names = [name_block(page, *block) for page in blocks for block in blocks[page]]
    typed, untyped = set(list_typed(blocks)), dict(read_untyped())
    yield from (f"{name}: type it in a journey, or give {UNTYPED} a reason" for name in names if name not in typed and name not in untyped)
    for name, reason in untyped.items():
        if name not in names:
            yield f"{UNTYPED}: {name}: no guide has this block"
        elif name in typed:
            yield f"{UNTYPED}: {name}: a journey types this block"
        elif not reason:
            yield f"{UNTYPED}: {name}: the reason is missing"
        yield from (f"{UNTYPED}: {name}: there is no {test}" for test in re.findall(r"test/[\w/-]+\.bats", reason) if not os.path.exists(test))


if __name__ == "__main__":
    os.chdir(sys.argv[1] if sys.argv[1:] else pathlib.Path(__file__).resolve().parents[1])
    flaws = list(check_blocks())
    sys.stdout.writelines(f"{flaw}\n" for flaw in flaws)
    sys.exit(bool(flaws))
