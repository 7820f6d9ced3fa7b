"""outside: what a cluster has around it. Storage and balancer are on a machine of their own; the receiver of alerts, the books of
the workload and the downloads are threads of this program."""
import datetime
import hashlib
import http.server
import io
import json
import pathlib
import socket
import socketserver
import subprocess
import tarfile
import tempfile
import threading

from life import machines

EDGE = "10.0.0.250"
HOSTS_MAX = 4
STORAGE = "/home/backups/caxton"
# No request is tried twice, so the balancer hides no failure.
BALANCER = f"""global
  maxconn 500
  stats socket {EDGE}:9999 level admin
defaults
  mode http
  retries 0
  balance roundrobin
  timeout connect 10s
  timeout check 10s
  timeout client 60s
  timeout server 60s
listen shop
  bind :8001
""" + "".join(f"  server node-{number} 10.0.0.{number}:8001 check inter 2s rise 1 disabled\n" for number in range(1, HOSTS_MAX + 1))


def seconds_of(text):
    return datetime.datetime.fromisoformat(text).timestamp()


class Web(http.server.BaseHTTPRequestHandler):
    def log_message(self, *_):
        pass

    def answer(self, status, body=b""):
        self.send_response(status)
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)

    def do_GET(self):
        content = self.server.outside.downloads.get(self.path.rpartition("/")[2])
        self.answer(404 if content is None else 200, content or b"")

    def do_POST(self):
        alerts = json.loads(self.rfile.read(int(self.headers["Content-Length"])))["alerts"]
        if self.server.outside.is_receiver_away:
            self.server.outside.history.write("refusals")
            self.answer(503)
            return
        for alert in alerts:
            self.server.outside.history.write("notices", since=seconds_of(alert["since"]), **{
                name: alert[name] for name in ["name", "subject", "status", "severity", "watcher", "message"]})
        self.answer(200)


class Books(socketserver.StreamRequestHandler):
    def handle(self):
        self.server.outside.history.write(**json.loads(self.rfile.readline()))


class Server(socketserver.ThreadingTCPServer):
    daemon_threads, request_queue_size = True, 128

    def handle_error(self, *_):
        pass  # a machine has lost power in the middle of a request


class Outside:
    def __init__(self, history, base_disk, sending_example):
        self.history, self.downloads, self.is_receiver_away = history, {"Packages": b""}, False
        self.sending_example = sending_example
        for port, handler in [(8000, Web), (8002, Books)]:
            server = Server((machines.OUTSIDE, port), handler)
            server.outside = self
            threading.Thread(target=server.serve_forever, daemon=True).start()
        self.edge = machines.Machine(250, base_disk)
        self.edge.write("/etc/haproxy/haproxy.cfg", BALANCER)
        # The cheapest key exchange, and no refusal of a host whose logins a fault has cut off.
        self.edge.write("/etc/ssh/sshd_config", "KexAlgorithms curve25519-sha256\nMaxStartups 100\nSubsystem sftp internal-sftp\n"
                        "ForceCommand internal-sftp\n")
        self.edge.power_on()
        self.edge.as_root("""useradd --create-home --shell /usr/sbin/nologin --password '*' backups
            ssh-keygen -q -t ed25519 -N '' -f /root/key
            install -D -m 644 /root/key.pub /home/backups/.ssh/authorized_keys
            ! sshd -G -o PerSourcePenalties=no >/dev/null 2>&1 || echo PerSourcePenalties no >>/etc/ssh/sshd_config
            systemctl start ssh haproxy""").check()
        self.storage_key = (self.edge.disk / "root/key").read_text()
        self.storage_host_key = (self.edge.disk / "etc/ssh/ssh_host_ed25519_key.pub").read_text().strip()

    def stored_backups(self):
        """The directory of each backup in the storage."""
        return set(self.edge.as_root(f"find {STORAGE} -name manifest.json.minisig -printf '%h\\n' || true").check().out.split())

    def ask_balancer(self, command):
        with socket.create_connection((EDGE, 9999), 30) as balancer:
            balancer.sendall(f"{command}\n".encode())
            return balancer.makefile().read()

    def balance(self, host, address, state="ready"):
        """In the state `maint` the host gets no requests."""
        self.ask_balancer(f"set server shop/{host} addr {address}; set server shop/{host} state {state}")

    def is_balanced(self, host):
        return any(row.startswith(f"shop,{host},") and row.split(",")[17].startswith("UP") for row in self.ask_balancer("show stat").splitlines())

    def publish_shop(self, version):
        """The tarball of doc/deploy.md."""
        files = {"serve": (machines.HERE / "shop/serve").read_bytes(), "sending.py": self.sending_example.encode()}
        content = io.BytesIO()
        with tarfile.open(fileobj=content, mode="w:gz") as archive:
            for name, data in files.items():
                entry = tarfile.TarInfo(name)
                entry.size, entry.mode = len(data), 0o755
                archive.addfile(entry, io.BytesIO(data))
        self.downloads[f"shop-{version}.tar.gz"] = content.getvalue()

    def publish_update(self, version):
        """A version of the Debian package `base`. Each upgrade of it asks for a reboot."""
        control = f"Package: base\nVersion: {version}\nArchitecture: all\nMaintainer: ops\nDescription: base\n"
        with tempfile.TemporaryDirectory() as folder:
            scripts = pathlib.Path(folder, "base/DEBIAN")
            scripts.mkdir(parents=True)
            (scripts / "control").write_text(control)
            (scripts / "postinst").write_text('#!/bin/sh\n[ -z "$2" ] || touch /run/reboot-required\n')
            (scripts / "postinst").chmod(0o755)
            subprocess.run(["dpkg-deb", "--build", scripts.parent], check=True, stdout=subprocess.DEVNULL)
            package = pathlib.Path(folder, "base.deb").read_bytes()
        self.downloads[f"base-{version}.deb"] = package
        self.downloads["Packages"] = (f"{control}Filename: ./base-{version}.deb\nSize: {len(package)}\n"
                                      f"SHA256: {hashlib.sha256(package).hexdigest()}\n").encode()
