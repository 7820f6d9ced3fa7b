#!/usr/bin/python3
"""format-examples.py [--write] PAGE: holds the examples of doc/contributing/backup-format.md against a new backup of the same files.

They must be equal but for numbers, hashes, keys and names of this host, and the page's own signatures must hold.
--write puts the new objects into the page. cx-backup must be on PATH.
"""
import base64
import json
import os
import pathlib
import re
import subprocess
import sys
import tempfile

BLOCK = re.compile(r"(<!-- example: ([^>]+) -->\n```\n)(.*?)(?=```)", re.DOTALL)
VARYING = re.compile(r"""
    ("(?:host|user|group|uses|boot_id|version|signature|sign_key)":)"[^"]*"
    | ([0-9a-f]{24,}) | ^[\w+/=]{80,}$ | age1\w+ | [0-9A-F]{14,16}\b | (?<=full-)\w{4} | (?<!"format":)\d[\d.]*
""", re.MULTILINE | re.VERBOSE)


def run(*command, data=None):
    return subprocess.check_output(command, input=data)


def make_host():
    folder = pathlib.Path("data/agents")
    folder.mkdir(parents=True)
    (folder / "a.txt").write_text("hello\n")
    (folder / "b.txt").write_text("bye\n")
    (folder / "latest").symlink_to("b.txt")
    os.setxattr(folder / "b.txt", "user.color", b"red")
    pathlib.Path("config.yaml").write_text(f"cluster: prod\nnode_id: web-1\ndata_dir: {os.getcwd()}/data\n")
    os.environ.update(CX_CONFIG=os.path.abspath("config.yaml"), XDG_CACHE_HOME=os.path.abspath("cache"))
    run("cx-backup", "keygen", "--quiet")


def find_object(pattern):
    return next(pathlib.Path("repo/prod/web-1").glob(pattern))


def make_examples():
    create = ["cx-backup", "create", "--quiet", "--repo", "repo", "--type", "full", "--component", "agent_state"]
    make_host()
    run(*create)
    examples = {name: find_object(f"**/{name}").read_bytes() for name in ("repo.json", "manifest.json", "manifest.json.minisig")}
    assert find_object("v2/backups/*/spare").read_bytes() == examples["manifest.json"] + examples["manifest.json.minisig"]
    examples["run"] = find_object("v2/running/*.0").read_bytes()
    examples["index"] = run("zstd", "-dc", find_object("v2/index/*"))
    for pack in map(json.loads, examples["index"].splitlines()[:-1]):
        frame = run("age", "-d", "-i", "backup/identity.txt", find_object(f"v2/packs/*/{pack['pack']}.zst.age"))
        examples["pack of listings" if pack["spare"] else "pack of files"] = run("zstd", "-dc", data=frame)
    for file in pathlib.Path("data/agents").glob("*.txt"):
        file.write_text("changed\n")
    run(*create)
    # The lock is gone when prune has ended.
    run("strace", "-E", "ASAN_OPTIONS=detect_leaks=0", "-o", "trace", "-s", "999", "-e", "write",
        "cx-backup", "prune", "--quiet", "--repo", "repo", "--keep-last", "1")
    examples["lock.json"] = json.loads(re.search(r'"\{.*token.*\}\\n"', pathlib.Path("trace").read_text())[0]).encode()
    examples["mark"] = find_object("v2/marks/*").read_bytes()
    examples["removed.json"] = find_object("v2/removed.json").read_bytes()
    return {name: re.sub(r'"host":"[^"]*"', '"host":"web-1"', data.decode()).rstrip("\n") + "\n" for name, data in examples.items()}


def find_shape(text):
    """Keeps the keys, and the lengths of hashes. Packs are stored in any order."""
    return sorted(VARYING.sub(lambda match: match[1] or f"<{len(match[2] or '')}>", text).splitlines())


def check_signatures(shown):
    *lines, last = shown["index"].splitlines(keepends=True)
    for text, signature in ((shown["manifest.json"], shown["manifest.json.minisig"].encode()),
                            ("".join(lines), base64.b64decode(json.loads(last)["signature"]))):
        pathlib.Path("signed").write_text(text)
        pathlib.Path("signed.minisig").write_bytes(signature)
        run("minisign", "-Vqm", "signed", "-P", json.loads(shown["repo.json"])["sign_key"])


def main():
    page = pathlib.Path(sys.argv[-1]).resolve()
    with tempfile.TemporaryDirectory() as scratch:
        os.chdir(scratch)
        examples = make_examples()
        if "--write" in sys.argv:
            page.write_text(BLOCK.sub(lambda block: block[1] + examples[block[2]], page.read_text()))
        shown = {name: text for _, name, text in BLOCK.findall(page.read_text())}
        wrong = [f"{name} is now\n{text}" for name, text in examples.items() if find_shape(text) != find_shape(shown.get(name, ""))]
        if wrong:
            sys.exit("\n".join(wrong))
        check_signatures(shown)


main()
