"""cluster: five nodes in a world of their own, and how faults happen to them.

The world has its own processes, network and mounts, so that a whole host can be found by its group, a cut harms nobody, and all ends
with the driver. Each node's folder is a small file system in memory; its log and run folders lie outside, as on a host.
"""
import json
import os
import pathlib
import signal
import subprocess
import threading
import time

ROOT = pathlib.Path(__file__).resolve().parents[2]
WITNESS = pathlib.Path(__file__).resolve().parent / "witness"
FAKETIME = f"/usr/lib/{os.uname().machine}-linux-gnu/faketime/libfaketimeMT.so.1"
FIRST_GROUP = 6200000  # local-cluster runs node-N's processes with the group FIRST_GROUP + N
DISK_SIZE = "64m"
CLOCK_LAG_SECONDS = 2  # until a program sees that the file of its clock has changed
PARTS = ["gossip", "node"]
PATIENCE_SECONDS = 120  # for what ends by itself at once on a machine that has nothing else to do


def now():
    return time.clock_gettime(time.CLOCK_BOOTTIME)


class Host:
    """One node and its host."""

    def __init__(self, cluster, name):
        self.name, self.folder = name, cluster.folder / name
        self.number = int(name.removeprefix("node-"))
        self.group = FIRST_GROUP + self.number
        self.address = f"127.0.0.{10 + self.number}"
        self.lock = threading.RLock()  # one fault of its own at a time
        self.runs = threading.Event()  # neither dead nor paused
        self.clock = cluster.folder / f"clock-{self.number}"

    def prepare(self, shifts_clock):
        """Its disk; and programs whose wall clock follows the file `clock`, when that is needed."""
        self.folder.mkdir()
        mount("-t", "tmpfs", "-o", f"size={DISK_SIZE}", "none", self.folder)
        for part in ["log", "run"]:
            outside = self.folder.parent / part / self.name
            outside.mkdir(parents=True)
            (self.folder / part).mkdir()
            mount("--bind", outside, self.folder / part)
        if shifts_clock:
            self.clock.write_text("+0")
            programs = self.folder / "bin"  # where local-cluster looks first
            programs.mkdir(parents=True)
            for name in ["cx-gossip", "cx-node"]:
                (programs / name).write_text(
                    f"#!/bin/sh\nLD_PRELOAD={FAKETIME} FAKETIME_TIMESTAMP_FILE={self.clock} FAKETIME_CACHE_DURATION=1"
                    f" FAKETIME_DONT_FAKE_MONOTONIC=1 exec {find_tool(name)} \"$@\"\n")
                (programs / name).chmod(0o755)

    def environment(self):
        return {**os.environ, "CX_CONFIG": str(self.folder / "etc/config.yaml"), "CX_NODE_ID": self.name}

    def pid_of(self, part):
        """The daemon's process, or None."""
        try:
            pid = int((self.folder / "run" / f"{part}.pid").read_text().split()[0])
            return pid if self.group == group_of(pid) else None
        except (OSError, IndexError, ValueError):
            return None

    def processes(self, part):
        """Their ids; part: see schedule.py."""
        if part in PARTS:
            return [pid] if (pid := self.pid_of(part)) else []
        found = [int(path.name) for path in pathlib.Path("/proc").glob("[0-9]*") if group_of(int(path.name)) == self.group]
        if part == "host":
            return found
        words = {"agent": b"witness\0agent", "lock": b"cx-lock\0run"}[part]
        return [pid for pid in found if words in command_of(pid)]

    def signal(self, number, part):
        """To all of them, until no new ones are found."""
        told = set()
        while new := set(self.processes(part)) - told:
            for pid in new:
                send_signal(pid, number)
            told |= new

    def is_dead(self):
        return not self.processes("host")


def mount(*arguments):
    subprocess.run(["mount", *map(str, arguments)], check=True)


def find_tool(name):
    return subprocess.run(["which", name], check=True, capture_output=True, text=True).stdout.strip()


def group_of(pid):
    """None: there is no such process, or only its remains."""
    try:
        lines = pathlib.Path(f"/proc/{pid}/status").read_text().splitlines()
    except OSError:
        return None
    fields = dict(line.split(":\t", 1) for line in lines if ":\t" in line)
    return None if fields["State"][0] in "ZX" else int(fields["Gid"].split()[0])


def command_of(pid):
    try:
        return pathlib.Path(f"/proc/{pid}/cmdline").read_bytes()
    except OSError:
        return b""


def send_signal(pid, number):
    try:
        os.kill(pid, number)
    except ProcessLookupError:
        pass


class Cluster:
    """write(ledger, **record) keeps what happens. store: of store.py; None: each node has its own."""

    def __init__(self, folder, names, write, store):
        self.folder, self.write, self.store = folder, write, store
        self.hosts = {name: Host(self, name) for name in names}
        self.network = threading.Lock()  # one cut at a time
        self.work = folder.parent
        os.environ.update(CX_CLUSTER_DIR=str(folder), CX_CLUSTER_WATCH="no", CX_CERT_DIR=str(folder / "operator"),
                          CX_CLUSTER_BASE="127.0.0", CX_CLUSTER_STORE=store.url if store else "")

    def run(self, *command, host=None, check=True, **options):
        """A command, on a host when one is named; its output as JSON when it is."""
        result = subprocess.run([str(word) for word in command], capture_output=True, text=True, check=False,
                                env=host.environment() if host else None, stdin=subprocess.DEVNULL, **options)
        if result.returncode and check:
            self.write("events", event="command failed", command=[str(word) for word in command], error=result.stderr[-2000:])
        try:
            document = json.loads(result.stdout)
        except ValueError:
            document = None
        return result.returncode, document

    def start(self, shifted):
        """shifted: the names of the hosts whose clock will jump. The cluster grows from three nodes, whose configuration goes on
        expecting three."""
        self.folder.mkdir()
        for host in self.hosts.values():
            host.prepare(host.name in shifted)
        for count in [3, len(self.hosts)]:
            if not self.control("up", "--nodes", count):
                raise SystemExit("the cluster did not start: see events.ndjson and log/")
        self.run("cx-backup", "keygen", "--output", self.work / "keys")
        for host in self.hosts.values():
            host.runs.set()

    def deploy(self, name, placement, node, **keys):
        """keys: more of the spec."""
        spec = {"id": name, "command": [str(WITNESS), "agent"], "placement": placement, "max_attempts": 1000,
                "env": {"LEDGERS": os.environ["LEDGERS"]}, "write": [os.environ["LEDGERS"]], "limits": {"in_flight": 4, "message_timeout": "10m"}}
        path = self.work / "spec.json"
        path.write_text(json.dumps({**spec, **keys}))
        status, _ = self.run("cx-agents", "deploy", path, "--wait", "60s", host=self.hosts[node])
        if status:
            raise SystemExit(f"{name} does not run: see events.ndjson")

    def control(self, *words):
        """local-cluster does it; on a busy machine not always the first time."""
        return any(self.run("local-cluster", *words, "--timeout", PATIENCE_SECONDS)[0] == 0 for _ in range(3))

    def start_all(self, hosts):
        """At the same time, as after a power cut."""
        threads = [threading.Thread(target=self.control, args=("start", host.name)) for host in hosts]
        for thread in threads:
            thread.start()
        for thread in threads:
            thread.join()
        for host in hosts:
            host.runs.set()

    def lock(self, host, name, ttl, seconds, wait):
        """A process of that host that holds the lease for so long, once it has it."""
        with open(self.work / f"lock-{host.name}-{name}.log", "a", encoding="utf-8") as log:
            return subprocess.Popen(["setpriv", "--regid", str(host.group), "--clear-groups", "cx-lock", "run", "--ttl", f"{ttl}s",
                                     "--wait", f"{wait}s", name, "--", str(WITNESS), "lease", str(seconds)],
                                    env=host.environment(), stdin=subprocess.DEVNULL, stdout=log, stderr=log)

    def note_undone(self):
        """What restores took back, as the nodes name it: kept as failed messages, for somebody to retry."""
        _, found = self.run("cx-queue", "messages", "list", "--all", "--state", "failed", "--limit", 1000,
                            host=next(iter(self.hosts.values())))
        for message in (found or {}).get("messages", []):
            if message["error"] == "undone by a restore":
                self.write("undone", message_id=message["message_id"])

    # ---- faults: each begins, waits and ends

    def happen(self, fault, wait):
        """One fault of a schedule from its begin to its end; wait(seconds) returns when they are over."""
        nodes = [fault["node"]] if "node" in fault else []
        hosts = sorted([*nodes, *fault.get("away", [])]) if fault["kind"] != "blackout" else sorted(self.hosts)
        locks = [self.hosts[name].lock for name in hosts]
        if "side" in fault:
            locks.append(self.network)
        if fault["kind"] == "database":
            locks.append(self.store.lock)
        for lock in locks:
            lock.acquire()
        try:
            self.write("events", event="begins", fault=fault)
            getattr(self, fault["kind"])(fault, wait)
            self.write("events", event="ends", fault=fault)
        finally:
            for lock in reversed(locks):
                lock.release()

    def kill_host(self, host):
        host.runs.clear()
        while not host.is_dead():
            host.signal(signal.SIGKILL, "host")

    def kill(self, fault, wait):
        host = self.hosts[fault["node"]]
        if fault["part"] == "host":
            self.kill_host(host)
        else:
            host.signal(signal.SIGKILL, fault["part"])
        wait(fault["for"])
        if fault["part"] == "host":
            self.start_all([host])
        elif fault["part"] in PARTS:
            self.control("start", host.name, fault["part"])

    def pause(self, fault, wait):
        host, whole = self.hosts[fault["node"]], fault["part"] == "host"
        if whole:
            host.runs.clear()
        began = now()
        host.signal(signal.SIGSTOP, fault["part"])
        wait(fault["for"])
        if whole:
            self.write("frozen", **{"from": began, "until": now(), "node": host.name})
            host.runs.set()
        host.signal(signal.SIGCONT, fault["part"])

    def sees_failures(self, name):
        _, members = self.run("cx-gossip", "members", "--status", "failed", host=self.hosts[name], check=False)
        return bool(members and members["count"])

    def cut(self, fault, wait):
        self.control("partition", ",".join(fault["side"]))
        if fault["restart"]:
            # What an agent forgets by its restart must be known before: on a busy machine that the others fail is seen late.
            deadline = now() + 30
            while now() < deadline and not all(self.sees_failures(name) for name in fault["side"]):
                wait(0.5)
            wait(2)
            for name in fault["side"]:
                self.hosts[name].signal(signal.SIGKILL, "gossip")
            for name in fault["side"]:
                self.control("start", name, "gossip")
        wait(fault["for"])
        self.control("heal")

    def blackout(self, fault, wait):
        for host in self.hosts.values():
            host.runs.clear()
        for host in self.hosts.values():
            self.kill_host(host)
        self.control("partition", ",".join(fault["side"]))
        self.start_all(self.hosts.values())
        wait(fault["for"])
        self.control("heal")

    def full(self, fault, wait):
        filler = self.hosts[fault["node"]].folder / "filler"
        with open(filler, "wb", buffering=0) as file:
            until = now() + fault["for"]
            while now() < until:
                for size in [1 << 20, 1 << 12]:
                    try:
                        while True:
                            file.write(bytes(size))
                    except OSError:
                        pass
                wait(0.2)
        filler.unlink()

    def slow(self, fault, wait):
        pid = self.hosts[fault["node"]].pid_of("node")
        if pid is None:
            return
        delay = f"fsync,fdatasync:delay_enter={fault['delay_ms'] * 1000}"
        with subprocess.Popen(["strace", "-f", "-qq", "-o", "/dev/null", "-p", str(pid), "-e", "trace=fsync,fdatasync",
                               "-e", f"inject={delay}"], stderr=subprocess.DEVNULL) as tracer:
            wait(fault["for"])
            tracer.send_signal(signal.SIGINT)

    def clock(self, fault, wait):
        clock = self.hosts[fault["node"]].clock
        began = now()
        clock.write_text(f"{fault['step_seconds']:+d}")
        wait(fault["for"])
        clock.write_text("+0")
        self.write("clocks", **{"from": began, "until": now() + CLOCK_LAG_SECONDS, "step_seconds": fault["step_seconds"]})

    def database(self, fault, wait):
        self.store.happen(fault, wait, self.hosts[fault["from"]].group if "from" in fault else None)

    def restore(self, fault, wait):
        host, away = self.hosts[fault["node"]], [self.hosts[name] for name in fault["away"]]
        keys, repo, patience = self.work / "keys", self.work / "backups", f"--timeout {PATIENCE_SECONDS}"
        self.run("cx-backup", "create", "--no-services", "--repo", repo, "--recipients-file", keys / "recipients.txt",
                 "--sign-key", keys / "sign.key", host=host)
        for other in away:
            self.kill_host(other)
        # With two away, the restored node is one of the three that granted this lease. It is not renewed within a run.
        holder = self.lock(next(other for other in self.hosts.values() if other not in [host, *away]), "restored", 300, 600, wait=10)
        wait(fault["for"])
        _, result = self.run("cx-restore", "run", "--repo", repo, "--identity", keys / "identity.txt", "--trusted-key",
                             keys / "sign.pub", "--stop-command", f"local-cluster stop {host.name} node {patience}",
                             "--start-command", f"local-cluster start {host.name} node {patience}", host=host)
        self.write("events", event="restored", node=host.name, result=result)
        self.start_all(away)
        # cx-lock asks the nodes whose address it knows when it starts. The first try may not know of the other returned node yet.
        for _ in range(5 if away else 0):
            if self.lock(away[0], "restored", 300, 1, wait=1).wait() == 0:
                break
        holder.terminate()
        holder.wait()
