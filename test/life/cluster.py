"""cluster: the hosts, and the sudo user who sets them up and replaces them as the manual says."""
import concurrent.futures
import contextvars
import dataclasses
import itertools
import json
import os
import subprocess
import time

from life import machines, outside

KIT = "--kit recovery-kit.age --passphrase-file passphrase"
DOWNLOADS = f"http://{machines.OUTSIDE}:8000"
NO_BACKUP = {"node", "data of shop"}  # what a recovery calls missing if the storage has no backup of it
UNDO = "sudo caxton move --undo --yes"
TAKE_BACK = f"sudo caxton move --take-back {KIT} --yes"
UNIT = "[Service]\nUser=www-data\nNice=-10\nExecStart=/srv/shop/current/serve\nRestart=always\n[Install]\nWantedBy=multi-user.target\n"


def for_each(function, items):
    """Side by side. The first failure is raised when all have ended."""
    with concurrent.futures.ThreadPoolExecutor() as pool:
        futures = [pool.submit(contextvars.copy_context().run, function, item) for item in items]
    return [future.result() for future in futures]


class Skipped(Exception):
    """The step does not fit the cluster as it is now."""


@dataclasses.dataclass
class Keyboard:
    """Of one step."""
    ctrl_c: float | str | None = None
    interrupted: bool = False


KEYBOARD = contextvars.ContextVar("keyboard")


@dataclasses.dataclass
class Move:
    """One that has not ended. A second try goes on from here."""
    machine: machines.Machine  # the new one
    end_pause: object = None  # from the hand-over on: ends that trouble
    last_command: str | None = None  # after the hand-over: the finish that it has printed, UNDO or TAKE_BACK
    is_taken_back: bool = False  # after its finish


@dataclasses.dataclass
class Host:
    """A node, and the machine that it has today."""
    name: str
    machine: machines.Machine  # of a lost host: the destroyed one, until a recovery begins
    end_loss: object = None  # while it is lost: ends that trouble
    has_clerk: bool = False  # an agent is pinned to it
    lacks: frozenset = frozenset()  # those of NO_BACKUP that its recovery has named
    move: Move | None = None

    def end_move(self):
        """A new machine that the host has not taken is thrown away."""
        move, self.move = self.move, None
        if move and move.end_pause:
            move.end_pause()
        if move and move.machine is not self.machine and move.last_command != TAKE_BACK:
            move.machine.power_off()

    def read_shop(self):
        """Its rows, and its files that are whole. The rows are read first, since the shop stores them last."""
        rows = self.machine.as_root("sqlite3 -readonly -cmd '.timeout 15000' /srv/data/db/shop 'SELECT name FROM uploads'").check().out.split()
        files = [file.name for file in (self.machine.disk / "srv/data/uploads").glob("*") if file.is_file() and file.read_text() == file.name]
        return {"rows": rows, "files": files}

    def has_package(self, package):
        version = subprocess.check_output(["dpkg-deb", "--field", package, "Version"], text=True).strip()
        return self.machine.as_user("dpkg-query --show cx").check().out.split()[1] == version

    def is_wiki_paused(self):
        return self.machine.as_root("test -e /srv/wiki-read-only || { systemctl is-enabled wiki && ! systemctl is-active wiki; }").status == 0


class Cluster:
    def __init__(self, history, base_disk, first_package, package, sending_example, has_small_disks):
        self.history, self.base_disk, self.has_small_disks = history, base_disk, has_small_disks
        self.package, self.next_package = first_package, package
        self.is_half_upgraded = False  # daemons of the earlier release may run beside the new package
        self.hosts, self.ca_host = {}, "node-1"
        self.joining = None  # a host whose join has not ended
        self.left_behind = []  # the old servers of moves. They stay on, so the judge would see their pages, jobs and agents
        self.hosts_with_rest = set()
        self.version = "1"  # of the shop, for a new host
        self.kit = {}  # its files, kept outside the cluster
        self.numbers, self.machine_numbers = itertools.count(2), itertools.count(1)
        self.outside = outside.Outside(history, base_disk, sending_example)
        self.outside.publish_shop(self.version)
        self.outside.publish_update(1)

    def living(self):
        return [host for host in list(self.hosts.values()) if not host.end_loss]

    def lost(self):
        """The CA's host first, as they are to be recovered."""
        return sorted((host for host in list(self.hosts.values()) if host.end_loss), key=lambda host: host.name != self.ca_host)

    def agents(self):
        return ["roamer", *(f"clerk-{host.name}" for host in list(self.hosts.values()) if host.has_clerk)]

    def note_members(self):
        self.history.write("members", hosts=sorted(self.hosts))

    # ---- the person

    def type(self, command, host=None, is_main=False, **options):
        """Types it on that host, or on the CA's, where the owner's certificate is. A step's Ctrl-C hits only a main command."""
        host, began = host or self.hosts[self.ca_host], time.time()
        keyboard = KEYBOARD.get(Keyboard())
        ctrl_c = keyboard.ctrl_c if is_main else None
        result = host.machine.as_user(command, ctrl_c=ctrl_c, **options)
        if result.interrupted:
            keyboard.ctrl_c, keyboard.interrupted = None, True
        output = {} if result.status == 0 else {"err": result.err[-1500:], "out": result.out[-1500:]}
        self.history.write("commands", began=began, host=host.name, command=command, status=result.status, **output)
        return result

    def run(self, command, host=None, **options):
        """Types a step's main command, which must work."""
        result = self.type(command, host, is_main=True, **options)
        if result.status == os.EX_USAGE and not (host or self.hosts[self.ca_host]).has_package(self.next_package):
            raise Skipped(f"the earlier release lacks the command: {command}")
        assert result.status != os.EX_USAGE, f"a step has a wrong command: {command}: {result.err}"
        return result.check()

    def ask(self, command):
        """The JSON of the first host that gives one, or None."""
        for host in sorted(self.living(), key=lambda host: host.name != self.ca_host):
            if answer := host.machine.as_user(f"sudo {command} --json", timeout=90).json():
                return answer
        return None

    def status(self):
        answer = self.ask("caxton status") or {"status": None, "checks": []}
        return self.history.write(
            "statuses", healthy=answer["status"] and answer["status"] == "ok", advice=answer.get("advice"),
            recoverable=[check["node_id"] for check in answer["checks"] if check["name"] == "recoverable" and check["status"] == "ok"],
            failing=[{name: check[name] for name in ["name", "node_id", "status", "message"]} for check in answer["checks"]
                     if check["status"] != "ok" and not check.get("informational")])

    # ---- hosts

    def new_bare_machine(self):
        """With cx, and with nothing of the shop."""
        machine = machines.Machine(next(self.machine_numbers), self.base_disk)
        if self.has_small_disks:
            machine.add_disk("/var/lib/caxton", "600M")
        machine.write("/root/cx.deb", self.package.read_bytes())
        machine.write("/etc/apt/sources.list", f"deb [trusted=yes] {DOWNLOADS} ./\n")
        machine.power_on()
        machine.as_root("dpkg --install /root/cx.deb").check()
        return machine

    def new_machine(self, name):
        """With cx, and with a shop that runs and is empty."""
        machine = self.new_bare_machine()
        machine.write("/root/base.deb", self.outside.downloads["base-1.deb"])
        machine.write("/opt/shop/work", (machines.HERE / "shop/work").read_bytes(), 0o755)
        machine.write("/etc/systemd/system/shop.service", UNIT)
        machine.write("/srv/data/host", name)
        machine.as_root(f"""dpkg --install /root/base.deb
            mkdir -p /srv/shop/releases/{self.version} /srv/data/db /srv/data/uploads
            ln -s releases/{self.version} /srv/shop/current
            curl -fsS {DOWNLOADS}/shop-{self.version}.tar.gz | tar -xz -C /srv/shop/current/
            sqlite3 /srv/data/db/shop 'CREATE TABLE uploads (name TEXT)'
            chown -R www-data: /srv/data/db /srv/data/uploads
            systemctl enable --now shop""").check()
        return machine

    def new_host(self, name):
        host = Host(name, self.new_machine(name))
        host.machine.write("/srv/data/uploads/first", "first")
        return host

    def make_token(self, options):
        return self.type(f"sudo caxton security token create {options}").check().json()["token"]

    def join(self, host):
        self.run(f"sudo caxton bootstrap --node-id {host.name} --token-file -", host, stdin=self.make_token(f"--node-id {host.name}"))

    def open_shop(self, host):
        agents = ["roamer", *(f"clerk-node-{number}" for number in range(1, outside.HOSTS_MAX + 1))]
        token = self.make_token("--service shop" + "".join(f" --sends-to {agent}" for agent in agents))
        self.type("sudo cx-ca certify shop --token-file -", host, stdin=token).check()
        self.outside.balance(host.name, host.machine.address)

    def deploy_agent(self, name, node, placement):
        spec = {"id": name, "command": ["/opt/shop/work", "agent"], "placement": placement, "read": ["/srv/data"]}
        self.type(f"cx-agents deploy --node {node} -", stdin=json.dumps(spec)).check()

    def apply_settings(self):
        folder = machines.HERE / "settings"
        files = {str(path.relative_to(folder)): path.read_text() for path in folder.glob("*/*")}

        def text_of(*place):
            return machines.block(*place).split("<<'END'\n")[1].split("END\n")[0]

        files["files/shop-deploy"] = text_of("doc/deploy.md", "From a tarball").replace("https://downloads.example.com", DOWNLOADS)
        files["policies/backup.yaml"] = text_of("doc/backup-storage.md", "An SFTP server", 2).replace(
            "backup.example.org", outside.EDGE).replace("ssh-ed25519 AAAA…", self.outside.storage_host_key)
        files["secrets/sftp"] = self.outside.storage_key
        window = time.strftime("%H:%M", time.gmtime(time.time() + 12 * 3600))  # only a step begins a turn
        files["policies/maintenance.yaml"] = f"maintenance: {{patching: {{time: '{window}', duration: 1h, watch: 5s}}}}\n"
        for name, text in files.items():
            mode = {"files": 0o755, "secrets": 0o600}.get(name.split("/")[0], 0o644)
            self.hosts[self.ca_host].machine.write(f"/home/ops/settings/{name}", text, mode)
        self.type("sudo cx-config apply settings").check()

    def set_up(self, count):
        """All but the first backups, which are to have some uploads."""
        first, *others = hosts = for_each(self.new_host, [f"node-{number}" for number in range(1, count + 1)])
        self.hosts = {host.name: host for host in hosts}
        self.note_members()
        self.type(f"sudo caxton bootstrap --node-id {first.name} --hosts 0").check()
        for_each(self.join, others)
        self.apply_settings()
        for_each(self.open_shop, hosts)
        for host in hosts:
            self.deploy_agent(f"clerk-{host.name}", host.name, "pinned")
            host.has_clerk = True
        self.deploy_agent("roamer", first.name, "any")
        self.make_kit()

    # ---- backups and recoveries

    def back_up(self, host):
        began = time.time()
        self.run("sudo cx-backup create --no-services --wait 2m && sudo cx-backup create --service shop --wait 2m", host)
        self.history.write("backups", began=began, host=host.name)

    def drill(self, host):
        self.type("sudo caxton backup drill", host).check()

    def save_rest(self, host):
        """Whether that host now has the backup of its rest. Its own packages have no source, but every machine has them."""
        if host.machine.as_user("cx-backup size --help").status != 0:
            return False
        self.hosts_with_rest.add(host.name)
        description = {"hosts": sorted(self.hosts_with_rest & set(self.hosts)),
                       "backup": {"rest_of_host": True, "exclude": ["/usr", "/srv/debs", "/var/lib/mysql", "/var/lib/postgresql"]}}
        self.type("sudo caxton edit services/rest-of-host --from -", stdin=json.dumps(description)).check()
        self.type("sudo cx-backup create --service rest-of-host --wait 2m", host).check()
        self.drill(host)
        return machines.poll(30, lambda: host.name in self.status()["recoverable"], 2)

    def run_with_kit(self, command, host):
        """The kit is on that host only meanwhile. Returns its files as the command has left them."""
        files = [host.machine.disk / "home/ops" / name for name in ["recovery-kit.age", "passphrase"]]
        for name, content in self.kit.items():
            host.machine.write(f"/home/ops/{name}", content, 0o600)
        try:
            self.run(command, host)
            return {file.name: file.read_bytes() for file in files}
        finally:
            for file in files:
                file.unlink(missing_ok=True)

    def make_kit(self):
        first_time = machines.block("doc/reference/recovery.md", "The kit").strip()
        again = f"{first_time.splitlines()[-1]} --from recovery-kit.age"
        self.kit = self.run_with_kit(again if self.kit else first_time, self.hosts[self.ca_host])

    def destroy(self, host):
        is_recoverable = host.name in self.status()["recoverable"]
        host.end_loss = self.history.begin_trouble("off", "lost_disk", host.name)
        host.machine.power_off()
        host.end_move()
        self.history.write("losses", host=host.name, recoverable=is_recoverable)

    def try_recovery(self, host):
        """The operator first fills a shop of which an earlier try has found no backup."""
        if "data of shop" in host.lacks:
            host.machine.write("/srv/data/uploads/first", "first")
        try:
            self.run_with_kit(f"sudo caxton recover {KIT} --node-id {host.name} --yes", host)
        except machines.Failure as failure:
            host.lacks |= NO_BACKUP & {entry["what"] for entry in (failure.answer or {}).get("missing", []) if "has no backup" in entry["reason"]}
            raise

    def run_recovery(self, host):
        """Whichever step recovers a host with the archive of `give_up` begins an empty one, and deploys a clerk that had no backup."""
        try:
            self.try_recovery(host)
        except machines.Failure:
            is_awaited = host.machine.as_root("jq .pending /etc/caxton/config.yaml.recovering | grep archive").status == 0
            if not is_awaited or KEYBOARD.get(Keyboard()).interrupted:
                raise
            host.machine.write("/srv/archive/first", "first")
            self.run("sudo caxton recover --give-up archive", host)
            self.try_recovery(host)
        if "node" in host.lacks and host.has_clerk:
            self.deploy_agent(f"clerk-{host.name}", host.name, "pinned")

    def recover(self, host, is_bare=False):
        """On a new machine; a second try is on the same one."""
        if not host.machine.init_pid():
            host.machine = self.new_bare_machine() if is_bare else self.new_machine(host.name)
        record = {"began": time.time(), "host": host.name}
        try:
            self.run_recovery(host)
            shop = host.read_shop()
        except machines.Failure as failure:
            is_interrupted = KEYBOARD.get(Keyboard()).interrupted
            self.history.write("recoveries", **record, outcome="interrupted" if is_interrupted else "failed", error=str(failure))
            raise
        self.history.write("recoveries", **record, outcome="done", **shop, lacks=sorted(host.lacks))
        self.outside.balance(host.name, host.machine.address)
        host.end_loss()
        host.end_loss, host.lacks = None, frozenset()

    # ---- moves

    def hand_over(self, host):
        """Returns the command that it prints. The host stays in the balancer, so that uploads come until its shop stops."""
        move = host.move
        if not move.end_pause:
            self.save_rest(host)
            self.run_with_kit(f"sudo caxton move {KIT} --node-id {host.name} --yes", Host(host.name, move.machine))
            move.end_pause = self.history.begin_trouble("paused", "move", host.name)
        try:
            return self.run("sudo caxton move --hand-over --yes", host).json()["next"][0]
        except machines.Failure:
            if host.machine.as_root("! ls /etc/caxton/config.yaml.hand*-over").status == 0:  # it has started everything again
                move.end_pause()
                move.end_pause = None
            raise

    def take_move_back(self, host):
        """The balancer never leads to the new server, so the old one must have every row."""
        move = host.move
        if move.last_command != TAKE_BACK:
            self.run_with_kit(move.last_command, Host(host.name, move.machine))
            with self.history.trouble("off", "take_back", host.name):
                move.machine.power_off()
            move.last_command = TAKE_BACK
        self.run_with_kit(TAKE_BACK, host)

    def move(self, host, end):
        """To a bare machine. A second try repeats the command that has not ended well, whatever its own choice is."""
        move = host.move = host.move or Move(self.new_bare_machine())
        if not move.last_command:
            finish = self.hand_over(host)
            move.last_command = UNDO if end == "undone" else finish
            move.is_taken_back = end == "taken_back"
            if end == "finished":
                self.left_behind.append(Host(host.name, host.machine))
                host.machine = move.machine
        if move.last_command == UNDO:
            self.run(UNDO, host)
        elif move.is_taken_back:
            self.take_move_back(host)
        else:
            self.run_with_kit(move.last_command, host)
        self.history.write("moves", read_at=time.time(), host=host.name, **host.read_shop())
        self.outside.balance(host.name, host.machine.address)
        host.end_move()
