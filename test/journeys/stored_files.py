"""Runs on a host, with doc/reference/limits.md on stdin. Fails if a file of cx has no row in "Stored files", or a row's files are too large."""
import fnmatch
import pathlib
import re
import subprocess
import sys

UNITS = {"KiB": 2**10, "MiB": 2**20, "GiB": 2**30}


def read_rows(page):
    """Maps the patterns of each row to its bytes, or to None."""
    section = page.split("\n## Stored files\n")[1].split("\n## ")[0]
    rows = {}
    for paths, size in re.findall(r"^\| (`.*?) \| (.*?) \|", section, re.MULTILINE):
        number, _, unit = size.replace(",", "").partition(" ")
        rows[tuple(re.findall("`(.*?)`", paths))] = int(number) * UNITS[unit] if unit else None
    return rows


def find_files():
    """Yields path and size of what is named after cx or belongs to one of its users, except for the files of dpkg and systemd."""
    packaged = set(pathlib.Path("/var/lib/dpkg/info/cx.list").read_text().splitlines())
    found = subprocess.run(["find", "/etc", "/home", "/opt", "/root", "/srv", "/tmp", "/var", "-ignore_readdir_race", "-type", "f",
                            "-printf", r"%s %u %p\n"], stdout=subprocess.PIPE, text=True, check=False, timeout=120)
    for line in found.stdout.splitlines():
        size, user, path = line.split(" ", 2)
        if re.search(r"caxton|/\.?cx\b", user + path) and path not in packaged and not re.match("/var/lib/(dpkg|systemd)/", path):
            yield re.sub("^(/root|/home/[^/]+)/", "~/", path), int(size)


def find_faults(rows):
    totals = dict.fromkeys(rows, 0)
    for path, size in find_files():
        row = next((row for row in rows for glob in row if fnmatch.fnmatch(path + "/", glob.rstrip("/") + "/*")), None)
        if row:
            totals[row] += size
        else:
            yield f"{path} has no row"
    if not any(totals.values()):
        yield "no file of cx was found"
    for row, total in totals.items():
        if rows[row] is not None and total > rows[row]:
            yield f"{', '.join(row)}: {total} bytes, more than {rows[row]}"


sys.exit("\n".join(find_faults(read_rows(sys.stdin.read()))) or 0)
