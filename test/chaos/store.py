"""store: the PostgreSQL of a run with a shared store, and its faults. It lies in memory, and ends with the run's world."""
import pathlib
import subprocess
import tempfile
import threading

POSTGRES = pathlib.Path(__file__).resolve().parents[1] / "postgres"
ADDRESS, PORTS = "127.0.0.250", [5432, 5433]


class Store:
    def __init__(self):
        self.place = tempfile.mkdtemp(prefix="cx-chaos-store-", dir="/tmp")
        subprocess.run(["mount", "-t", "tmpfs", "-o", "mode=755", "none", self.place], check=True)
        self.folder = pathlib.Path(self.place, "servers")
        self.folder.mkdir()
        self.primary, self.standby = "a", "b"
        self.lock = threading.Lock()  # one fault at a time
        self.url = self.control("up", ADDRESS, *PORTS)

    def control(self, command, *words):
        return subprocess.run([POSTGRES, command, self.folder, *map(str, words)], check=True, stdout=subprocess.PIPE,
                              text=True).stdout.strip()

    def close(self, logs):
        """The logs of the servers go to that folder."""
        for log in self.folder.glob("*.log"):
            (logs / f"postgres-{log.name}").write_bytes(log.read_bytes())
        self.control("down")
        subprocess.run(["umount", "--lazy", self.place], check=True)
        pathlib.Path(self.place).rmdir()

    def kill_primary(self):
        self.control("kill", self.primary)

    def promote(self):
        self.primary, self.standby = self.standby, self.primary
        self.control("promote", self.primary)

    def rejoin(self):
        self.control("rejoin", self.standby)

    def happen(self, fault, wait, group):
        """See schedule.py. group: of the processes of the fault's node."""
        what, server = fault["what"], self.standby if fault.get("server") == "standby" else self.primary
        if what == "failover":
            self.kill_primary()
            wait(fault["for"])
            self.promote()
            self.rejoin()
        elif what in ("kill", "pause"):
            self.control(what, server)
            wait(fault["for"])
            self.control("start" if what == "kill" else "resume", server)
        elif what == "disconnect":
            for _ in range(round(fault["for"] * 4)):
                self.control("sql", server, "SELECT pg_terminate_backend(pid) FROM pg_stat_activity"
                                            " WHERE application_name LIKE 'cx-node %' AND random() < 0.5")
                wait(0.25)
        else:
            subprocess.run(["nft", f"table ip cx_store {{ chain output {{ type filter hook output priority 0;"
                                   f" meta skgid {group} ip daddr {ADDRESS} drop; }}; }}"], check=True)
            wait(fault["for"])
            subprocess.run(["nft", "delete table ip cx_store"], check=True)
