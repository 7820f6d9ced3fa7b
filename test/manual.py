#!/usr/bin/python3
"""manual.py [ROOT]: prints a line for each flaw of the manual and the changelog. The exit status is 1 if there is one."""
import functools
import os
import pathlib
import re
import sys

INDEX = pathlib.Path("doc/README.md")
GUIDE_WORDS = 1200
TUTORIAL, TUTORIAL_WORDS = pathlib.Path("doc/your-server.md"), 1700
INSTALLED = "/usr/share/doc/cx/doc/"
CHANGE_CHARACTERS = 160
LEAD_LINES = 5
STEPS = "### Upgrade steps"
LINK = re.compile(r'(?:\]\(|\bsrc(?:set)?=")(?![a-z]+:)([^)"\s]+)')
HINT = re.compile(r"\bdoc/(?!cx/CHANGELOG\.md)(?:cx/doc/)?((?:[\w-]+/)?[\w-]+\.md(?:#[\w-]+)?)")
COMMENT = re.compile(r"(?ms)(?:^|(?<=\s))(?:/\*\s.*?\*/|#(?: [^\n]*)?$)")


def read_prose(page):
    return re.sub(r"(?ms)^ *```.*?^ *```", "", page.read_text("utf-8"))


@functools.cache
def list_anchors(page):
    """Returns the anchors as GitHub makes them: a repeated heading gets a number."""
    titles = [re.sub(r"\]\([^)]*\)|[^\w -]", "", title).lower().replace(" ", "-") for title in re.findall(r"(?m)^#+ (.*)", read_prose(page))]
    return {f"{title}-{titles[:i].count(title)}" if title in titles[:i] else title for i, title in enumerate(titles)}


def resolves(page, link):
    name, _, anchor = link.partition("#")
    target = page.parent / name if name else page
    return target.exists() and (not anchor or anchor in list_anchors(target))


def find_files(*patterns):
    return sorted(path for pattern in patterns for path in pathlib.Path().glob(pattern) if path.is_file())


def list_pages(text):
    return {INDEX.parent / link.partition("#")[0] for link in LINK.findall(text) if ".md" in link}


def read_source(source):
    """Joins the parts of a string of C that goes on in the next line."""
    text = source.read_text("utf-8", "replace")
    return re.sub(r'"\n\s*"', "", text) if source.suffix in (".c", ".h") else text


def check_links():
    for page in find_files("*.md", "doc/**/*.md", "runbooks/*.md"):
        links = LINK.findall(re.sub(r"`[^`\n]*`", "", read_prose(page)))
        yield from (f"{page}: broken link {link}" for link in links if not resolves(page, link))
    for source in find_files("lib/**/*", "tools/**/*", "libexec/**/*", "runbooks/*", "share/**/*", "scripts/demo"):
        links = HINT.findall(read_source(source))
        yield from (f"{source}: broken link doc/{link}" for link in links if not resolves(INDEX, link))


def check_messages():
    """A message names a page so that it can be opened on the host. The text of a link is no such name."""
    names = {page.name for page in find_files("doc/**/*.md")} - {INDEX.name}
    for source in find_files("lib/**/*", "tools/**/*", "libexec/**/*", "runbooks/*"):
        text = "" if source.suffix == ".md" else COMMENT.sub("", read_source(source))
        for path in re.findall(r"(?<![\w/\[-])[\w/-]+\.md\b", text):
            if os.path.basename(path) in names and not path.startswith(INSTALLED):
                yield f"{source}: a message names {path} without {INSTALLED}"


def check_index():
    listed = list_pages(read_prose(INDEX)) | {INDEX}
    yield from (f"{page}: not in {INDEX}" for page in find_files("doc/**/*.md") if page not in listed)


def check_programs():
    page = pathlib.Path("doc/reference/programs.md")
    names = [f"cx-{path.parent.name}" for path in find_files("tools/*/main.c")] + [path.name for path in find_files("libexec/*") if not path.suffix]
    yield from (f"{page}: lacks {name}" for name in names if name not in read_prose(page))


def check_guides():
    """The pages of the start count as guides."""
    versions = re.findall(r"(?m)^(?:## |VERSION := )(\d+\.\d+\.\d+)", "".join(map(read_prose, find_files("CHANGELOG.md", "Makefile"))))
    guides = list_pages(re.search(r"(?s)\n## Start\n.*\n## Reference\n", read_prose(INDEX))[0])
    for page in sorted(filter(pathlib.Path.exists, guides)):
        text = page.read_text("utf-8")
        limit = TUTORIAL_WORDS if page == TUTORIAL else GUIDE_WORDS
        if len(text.split()) > limit:
            yield f"{page}: {len(text.split())} words, over {limit}"
        yield from (f"{page}: names version {name}" for name in sorted(set(re.findall(r"\d+(?:\.\d+)+", text)) & set(versions)))


def check_leads():
    """A release's lead is the list between its heading and the next heading. Unreleased may have none yet."""
    for name, text in re.findall(r"(?ms)^## ([\w.]+)(.*?)(?=^#|\Z)", pathlib.Path("CHANGELOG.md").read_text("utf-8")):
        count = text.count("\n- ")
        if count != LEAD_LINES and (count or name != "Unreleased"):
            yield f"CHANGELOG.md: {name} must begin with {LEAD_LINES} lines on what is new, not {count}"


def check_changelog():
    """The upgrade steps follow the lead. They may have headings of their own, and long lines."""
    seen, section = set(), ""
    for number, line in enumerate(pathlib.Path("CHANGELOG.md").read_text("utf-8").splitlines(), 1):
        if version := re.match(r"## ([\w.]+)", line):
            if version[1] in seen:
                yield f"CHANGELOG.md:{number}: a second {version[1]}"
            seen.add(version[1])
        if line == STEPS and not section.startswith("## "):
            yield f"CHANGELOG.md:{number}: the upgrade steps must follow the lead"
        if section == STEPS and not re.match("#{1,3} ", line):
            continue
        if line.startswith("#"):
            section = line
        elif line.startswith("- ") and not re.fullmatch("## .*|### (Added|Changed|Fixed|Security)", section):
            yield f"CHANGELOG.md:{number}: not under Upgrade steps, Added, Changed, Fixed or Security"
        elif len(line) > CHANGE_CHARACTERS:
            yield f"CHANGELOG.md:{number}: over {CHANGE_CHARACTERS} characters"


if __name__ == "__main__":
    os.chdir(sys.argv[1] if sys.argv[1:] else pathlib.Path(__file__).resolve().parents[1])
    flaws = [*check_links(), *check_messages(), *check_index(), *check_programs(), *check_guides(), *check_leads(), *check_changelog()]
    sys.stdout.writelines(f"{flaw}\n" for flaw in flaws)
    sys.exit(bool(flaws))
