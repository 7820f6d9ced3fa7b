"""No restore loses a file, and its "ok" is true: restore_property.py SEED STEPS TOP CRASH_LIBRARY

Two neighbouring directories below TOP get deploys, backups, restores of all kinds, take-backs, discards and kills. Each written file
has a content of its own, and the model is a plain copy of the tree. After each step:

- every file that a restore has found is in place, in a backup or in a listed copy, unless a discard has named it;
- after an exact restore or a take-back that has ended with 0, the directory is as the model says.

$CX_CONFIG is a host with keys and a storage; test/bats/restore-kept.bats calls this."""

import json
import os
import random
import shutil
import struct
import subprocess
import sys
from dataclasses import dataclass
from datetime import datetime, timezone
from pathlib import Path

SITES = ["blog", "wiki"]
NAMES = ["index", "lib/a", "lib/b", "lib/deep/c", "uploads/one", "uploads/two", "cache", "cache/page"]


def read_tree(*tops):
    """Returns {path: (mode, content)} of the files, and {path: None} of the directories."""
    paths = [path for top in tops if top.exists() for path in (top, *(top.rglob("*") if top.is_dir() else ()))]
    return {path: (path.stat().st_mode, path.read_bytes()) if path.is_file() else None for path in paths}


def part_of(tree, tops):
    return {path: file for path, file in tree.items() if any(path.is_relative_to(top) for top in tops)}


def contents(tree):
    return {file[1] for file in tree.values() if file}


@dataclass
class Restore:
    command: list
    paths: list
    before: dict
    is_disturbed: bool = False  # it was cut off, and then something else has changed its paths


class Host:
    def __init__(self, dice, top, crash_library):
        self.dice, self.top, self.crash_library = dice, top, crash_library
        self.sites = [top / site for site in SITES]
        self.notes = Path(os.environ["CX_CONFIG"]).parent.parent / "data-services"
        self.backups = []  # (time, tree)
        self.restores = {}
        self.owed = set()
        self.origin = {}  # the path at which each content was written
        self.successes = 0

    def tree(self):
        """A directory of a restore's own, which a kill has left, is no part of a site."""
        return {path: file for path, file in read_tree(*self.sites).items() if ".cx-restore" not in str(path)}

    def call(self, *words, may_be_killed=False):
        env = dict(os.environ)
        if may_be_killed and self.dice.random() < 0.3:
            plan = self.top.with_name("plan")
            plan.write_bytes(struct.pack("=i28x", self.dice.randint(1, 16)))
            env.update(LD_PRELOAD=self.crash_library, CX_CRASH=str(plan), CX_CRASH_CALLS="rename renameat linkat ")
        result = subprocess.run([str(word) for word in words], env=env, capture_output=True, text=True, timeout=120, check=False)
        print(result.returncode, *words, result.stderr.splitlines()[-1:] if result.returncode else "", flush=True)
        assert result.returncode in (0, 1, 66, 73, -9), result.stderr
        return result.returncode, json.loads(result.stdout or "{}")

    def unfinished(self):
        return {json.loads(note.read_text())["id"] for note in self.notes.glob("cx-restore.unfinished.*.json")}

    def copies(self):
        return [Path(copy["path"]) for copy in self.call("cx-restore", "old")[1]["copies"]]

    def disturb(self, paths, but=None):
        for name in self.unfinished() - {but}:
            restore = self.restores[name]
            restore.is_disturbed |= any(path.is_relative_to(own) or own.is_relative_to(path) for path in paths for own in restore.paths)

    # ---- the steps

    def deploy(self):
        site, before = self.dice.choice(self.sites), self.tree()
        for name in self.dice.sample(NAMES, self.dice.randint(1, 4)):
            path, action = site / name, self.dice.choice(["write", "write", "replace", "remove", "chmod"])
            if action == "chmod":
                if path.is_file():
                    path.chmod(self.dice.choice([0o600, 0o644, 0o755]))
                continue
            if path.is_dir():
                shutil.rmtree(path)
            elif path.parent.is_file():
                path.parent.unlink()
            elif action != "write":
                path.unlink(missing_ok=True)
            if action != "remove":
                content = b"version %d" % len(self.origin)
                self.origin[content] = path
                path.parent.mkdir(parents=True, exist_ok=True)
                path.write_bytes(content)
        print("deploy", site, flush=True)
        self.owed -= contents(before) - contents(self.tree())
        self.disturb([site])

    def back_up(self):
        if not self.unfinished():
            assert self.call("cx-backup", "create", "--service", "sites")[0] == 0
            self.backups.append((datetime.now(timezone.utc).isoformat(timespec="milliseconds"), self.tree()))

    def restore(self):
        time, saved = self.dice.choice(self.backups)
        site = self.dice.choice(self.sites)
        words, paths = self.dice.choice([
            (["--path", site], [site]),
            (["--path", site / "index"], [site / "index"]),
            (["--path", site / "lib", "--exact"], [site / "lib"]),
            (["--path", site, "--exact"], [site]),
            (["--path", self.sites[0], "--path", self.sites[1], "--exact"], self.sites),
            (["--service", "sites"], self.sites),
        ])
        self.run_restore(([*words, "--at", time] + ["--discard-old"] * (self.dice.random() < 0.15), paths, saved))

    def run_restore(self, command):
        words, paths, saved = command
        before, cut = self.tree(), self.unfinished()
        self.owed |= contents(part_of(before, paths))
        status, result = self.call("cx-restore", "run", *words, may_be_killed=True)
        if status == 0 and ("--exact" in words or "--service" in words):
            assert part_of(self.tree(), paths) == part_of(saved, paths)
            self.successes += 1
        if "--discard-old" in words and status in (0, -9):
            self.forgive({content for content, path in self.origin.items() if any(path.is_relative_to(top) for top in paths)})
        name = result["take_back"].split()[-1] if "take_back" in result else min(self.unfinished() - cut, default=None)
        if name in self.restores:  # it has ended a cut one
            earlier = self.restores[name]
            elsewhere = {path: file for path, file in before.items() if path not in part_of(before, earlier.paths)}
            earlier.paths, earlier.before = paths, elsewhere | part_of(earlier.before, earlier.paths)
        elif name:
            self.restores[name] = Restore(command, paths, before)
        else:
            for other in cut:
                self.restores[other].is_disturbed |= self.restores[other].command != command
        self.disturb(paths, but=name or next((other for other in cut if self.restores[other].command == command), None))

    def take_back(self, name=None):
        if not self.restores:
            return
        name = name or self.dice.choice(list(self.restores)[-4:])
        restore, before = self.restores[name], self.tree()
        self.owed |= contents(part_of(before, restore.paths))
        status, _ = self.call("cx-restore", "run", "--take-back", name, may_be_killed=True)
        if status == 0 and not restore.is_disturbed:
            assert part_of(self.tree(), restore.paths) == part_of(restore.before, restore.paths)
            self.successes += 1
        if status in (66, 73):
            assert self.tree() == before
        self.disturb(restore.paths, but=name)

    def go_on(self):
        """Types one of the two commands that end a cut restore."""
        for name in sorted(self.unfinished(), key=list(self.restores).index)[:1]:
            if self.dice.random() < 0.5:
                self.take_back(name)
            else:
                self.run_restore(self.restores[name].command)

    def discard(self):
        copies = self.copies()
        named = self.dice.sample(copies, min(len(copies), self.dice.choice([0, 1, 1])))
        self.forgive(contents(read_tree(*(named or copies))))
        assert self.call("cx-restore", "old", "--discard", *named)[0] == 0

    def forgive(self, discarded):
        """No discard may take what a restore that has not ended has found."""
        for name in self.unfinished() & self.restores.keys():
            restore = self.restores[name]
            discarded = discarded - (set() if restore.is_disturbed else contents(part_of(restore.before, restore.paths)))
        self.owed -= discarded

    def check(self):
        saved = {content for _, tree in self.backups for content in contents(tree)}
        lost = self.owed - contents(self.tree()) - saved
        lost -= contents(read_tree(*self.copies())) if lost else set()
        assert not lost, f"lost: {[(self.origin[content], content) for content in lost]}"


def main():
    seed, steps, top, crash_library = int(sys.argv[1]), int(sys.argv[2]), Path(sys.argv[3]), sys.argv[4]
    host = Host(random.Random(seed), top, crash_library)
    for site in host.sites:
        site.mkdir(parents=True)
    Path(os.environ["CX_CONFIG"]).with_name("services").joinpath("sites.yaml").write_text(json.dumps({"backup": {"paths": list(map(str, host.sites))}}))
    for _ in range(6):
        host.deploy()
    host.back_up()
    weights = {host.deploy: 6, host.back_up: 2, host.restore: 6, host.take_back: 4, host.go_on: 4, host.discard: 1}
    for step in host.dice.choices(list(weights), list(weights.values()), k=steps):
        step()
        host.check()
    assert host.successes > steps // 20, "too few restores have ended well to show anything"


main()
