"""What benchmarks share: a cluster on this machine, the cost of its processes, and the lines of a curve."""
import contextlib
import datetime
import json
import os
import pathlib
import platform
import re
import ssl
import subprocess
import sys
import tempfile
import time

ROOT = pathlib.Path(__file__).resolve().parents[2]
BUILD = ROOT / os.environ.get("CX_BUILD", "build")
NETWORK = f"127.{100 + os.getpid() // 250 % 100}.{os.getpid() % 250}"
ADDRESS = f"{NETWORK}.11"  # of node-1; see scripts/local-cluster
API_PORT = 8080
CONTENT = "x" * 100
# An agent that answers with the content that it got.
ECHO = ["stdbuf", "-oL", "sed", 's/"message_id"/"in_reply_to"/']


def run(*command, stdout=subprocess.PIPE, **more):
    return subprocess.run(command, check=True, stdout=stdout, text=True, **more).stdout


def wait_until(what, condition, seconds=30, pause_seconds=0.05):
    """Returns the first true result of the condition. A call that fails counts as false."""
    deadline = time.monotonic() + seconds
    while time.monotonic() < deadline:
        with contextlib.suppress(OSError, subprocess.CalledProcessError):
            if result := condition():
                return result
        time.sleep(pause_seconds)
    sys.exit(f"gave up on {what} after {seconds} s")


def seconds_of(work):
    started = time.perf_counter()
    work()
    return time.perf_counter() - started


def cpu_seconds(pid):
    """Processor time of all threads of the process."""
    files = pathlib.Path(f"/proc/{pid}/task").glob("*/schedstat")
    return sum(int(file.read_text(encoding="ascii").split()[0]) for file in files) / 1e9


def memory_mb(pid, file, field):
    """A field in kB of /proc/PID/FILE."""
    lines = pathlib.Path(f"/proc/{pid}/{file}").read_text(encoding="utf-8").splitlines()
    return sum(int(line.split()[1]) for line in lines if line.startswith(f"{field}:")) * 1024 / 1e6


def describe_machine():
    model = re.search(r"model name\s*: (.*)", pathlib.Path("/proc/cpuinfo").read_text())
    memory_gib = os.sysconf("SC_PHYS_PAGES") * os.sysconf("SC_PAGE_SIZE") / 2**30
    file_system = subprocess.check_output(["df", "--output=fstype", tempfile.gettempdir()], text=True).split()[-1]
    version = subprocess.check_output([BUILD / "cx-node", "--version"], text=True).split()[-1]
    return (f"Measured with {version} on {datetime.date.today()}: {len(os.sched_getaffinity(0))} cores "
            f"({model[1] if model else platform.machine()}), {memory_gib:.0f} GiB of memory, {file_system}, "
            f"{platform.freedesktop_os_release()['PRETTY_NAME']}, Linux {platform.release().split('-')[0]}.\n")


def print_figure(size, figure, unit, value):
    """A line for test/bench/curves."""
    print(json.dumps({"size": size, "figure": figure, "unit": unit, "value": round(value, 3)}), flush=True)


def write_messages(path, receivers, content=CONTENT):
    with open(path, "w", encoding="utf-8") as lines:
        lines.writelines(f'{{"receiver": "{receiver}", "content": "{content}"}}\n' for receiver in receivers)


class Cluster:
    def __init__(self, folder):
        self.folder = folder
        self.operator = folder / "cluster/operator"

    def control(self, *words):
        return run(ROOT / "libexec/local-cluster", *words, "--json", "--dir", self.folder / "cluster")

    def path(self, name, node=1):
        return self.folder / f"cluster/node-{node}" / name

    def pid(self, node=1):
        return json.loads(self.control("status"))["nodes"][node - 1]["node"]["pid"]

    def configure(self, line, node=1):
        with open(self.path("etc/config.yaml", node), "a", encoding="utf-8") as config:
            config.write(f"{line}\n")
        self.control("restart", f"node-{node}", "node")

    def call(self, tool, *words, node=1, **more):
        """Runs a tool as the operator, and returns its output."""
        environment = dict(os.environ, CX_CONFIG=self.path("etc/config.yaml", node), CX_CERT_DIR=self.operator)
        return run(BUILD / tool, *words, env=environment, **more)

    def ask(self, tool, *words):
        return json.loads(self.call(tool, *words))

    def deploy(self, specs, node=1):
        self.call("cx-agents", "deploy", "-", "--wait", "5m", input=json.dumps(specs), node=node)

    def send_file(self, path, node=1):
        """cx-queue fails unless every message is accepted, so nobody reads its line for each."""
        with open(path, "rb") as lines:
            self.call("cx-queue", "send", "-", stdin=lines, stdout=subprocess.DEVNULL, node=node)

    def tls(self):
        """A node is known by its URI in the cluster; here the CA is check enough."""
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
        context.check_hostname = False
        context.load_verify_locations(self.operator / "ca.crt")
        context.load_cert_chain(self.operator / "operator.crt", self.operator / "operator.key")
        return context


@contextlib.contextmanager
def start_cluster(nodes):
    with tempfile.TemporaryDirectory(prefix="cx-bench-") as name:
        cluster = Cluster(pathlib.Path(name))
        try:
            cluster.control("up", "--nodes", str(nodes), "--no-watch", "--base", NETWORK)
            for node in range(1, nodes + 1):
                cluster.configure("queue_max: 100000000", node)
            yield cluster
        finally:
            cluster.control("down")
