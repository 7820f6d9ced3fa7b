"""run: one life from its first day to its last loss. It only records; judge.py decides."""
import collections
import contextlib
import time

from life import judge, load, machines, outside, plan, steps
from life.cluster import Cluster, for_each

ADVICE_SECONDS = 120  # after the last command; a job that has failed stays critical for 90
ADVICE_TRIES = 2  # of one command, while its check advises the same
ASKING = ("runbook", "rolling-", "service discover", "maintenance patch", "maintenance schedule", "remove-node", "security rotate-")
FIND_KEYS = "grep -rlsIE -D skip 'BEGIN [A-Z ]*PRIVATE KEY|AGE-SECRET-KEY-' /tmp /var/tmp /dev/shm /run /root /home /etc/caxton/ca"
KEYS_OF_CA_HOST = ("/etc/caxton/ca/", "/home/ops/.config/caxton/", "/home/ops/settings/secrets/")


def type_advice(cluster, advice):
    """The operator says yes when a command asks, and knows where the kit is."""
    command = advice["command"]
    if command == "sudo caxton backup kit":
        with contextlib.suppress(machines.Failure):
            cluster.make_kit()
    else:
        if command.removeprefix("sudo ").removeprefix("caxton ").startswith(ASKING):
            words, dashes, rest = command.partition(" -- ")
            command = f"{words} --yes{dashes}{rest}"
        cluster.type(command, cluster.hosts.get(advice["node_id"]), timeout=300)


def take_advice(earlier, current, tries):
    """The advice that both statuses give and that has a try left; counts it in `tries`. A check that advises another list of
    commands has moved on, so the command that proves a repair, such as a drill, gets new tries."""
    for advice in current:
        check = (advice["check"], advice["node_id"])
        attempt = (check, advice["command"], *(each["command"] for each in current if (each["check"], each["node_id"]) == check))
        if advice in earlier and tries[attempt] < ADVICE_TRIES:
            tries[attempt] += 1
            yield advice


def follow_advice(cluster):
    """Types what `caxton status` prints, until that is healthy. Returns the last status."""
    deadline, tries = time.monotonic() + ADVICE_SECONDS, collections.Counter()
    while not (status := cluster.status())["healthy"] and time.monotonic() < deadline:
        time.sleep(10)  # what is about to end by itself needs no command
        for advice in take_advice(status["advice"] or [], cluster.status()["advice"] or [], tries):
            type_advice(cluster, advice)
            deadline = time.monotonic() + ADVICE_SECONDS
    return status


def find_leftovers(cluster):
    """[KIND, WHAT] for each. Only cx knows its locks and silences; the rest is seen from outside."""
    def items(command, key):
        answer = cluster.ask(command)
        if answer is None:
            found.append(["no_answer", command])
        return answer[key] if answer else []

    found = []
    busy_jobs = {run["job"] for run in cluster.history.ledgers()["jobs"] if run["at"] > time.time() - judge.BEAT_SECONDS}
    found += [["lock", lease["name"]] for lease in items("caxton lock list", "leases")
              if not any(name in lease["name"] for name in busy_jobs)]
    found += [["silence", f"{silence['subject']}: {silence['reason']}"] for silence in items("cx-health alerts", "silences")]
    found += [["drain", member["node_id"]] for member in items("caxton cluster members --status alive", "members")
              if member["tags"].get("state", "active") != "active"]
    found += [["gossip_key", member["node_id"]] for member in items("caxton cluster keys list", "members") if len(member["key_ids"]) > 1]
    for host in cluster.living():
        if not cluster.outside.is_balanced(host.name):
            found.append(["copy_out", host.name])
        if host.is_wiki_paused():
            found.append(["paused_service", host.name])
        units = host.machine.as_root("systemctl --failed --plain --no-legend").out
        found += [["failed_unit", f"{host.name}: {line.split()[0]}"] for line in units.splitlines()]
        found += [["key", f"{host.name}: {path}"] for path in host.machine.as_root(FIND_KEYS).out.splitlines()
                  if host.name != cluster.ca_host or not path.startswith(KEYS_OF_CA_HOST)]
    return found


def note_ending(cluster):
    status = follow_advice(cluster)
    deadline, leftovers = time.monotonic() + ADVICE_SECONDS, find_leftovers(cluster)
    # The status is healthy while a run goes on after a reboot, and that run still has its lock and silence.
    while leftovers and time.monotonic() < deadline:
        time.sleep(10)
        leftovers = [each for each in find_leftovers(cluster) if each in leftovers]
    runs = cluster.ask("caxton runs chores --limit 9999")
    cluster.history.write(
        "ending", status=status, leftovers=leftovers,
        versions={host.name: load.ask(host.machine.address, "/")[1].get("version") for host in cluster.living()},
        reported=runs and [[run["name"], outside.seconds_of(run["planned_at"])] for run in runs["runs"]
                           if run.get("planned_at") and run["status"] not in ["ok", "running"]])


def lose_last_host(cluster, wanted):
    recoverable = cluster.status()["recoverable"]
    hosts = sorted((host for host in cluster.living() if host.name in recoverable), key=lambda host: host.name != wanted)
    if hosts:
        has_rest = cluster.save_rest(hosts[0])
        cluster.destroy(hosts[0])
        with contextlib.suppress(machines.Failure):  # the history has it
            cluster.recover(hosts[0], is_bare=has_rest)


def keep_logs(cluster, folder):
    for host in [*cluster.hosts.values(), *cluster.left_behind]:
        if host.machine.init_pid():
            logs = host.machine.as_root("journalctl -q -o short-unix; cat /var/log/caxton/*.log")
            (folder / f"{host.name}-{host.machine.name}.log").write_text(logs.out)


def is_at_work(cluster):
    ledgers = cluster.history.ledgers()
    return ({request.get("host") for request in ledgers["requests"]} >= set(cluster.hosts)
            and {work["agent"] for work in ledgers["done"]} >= set(cluster.agents()))


def live_on(cluster, chosen, folder):
    history = cluster.history
    cluster.set_up(chosen["hosts"])
    visitors = load.Load(history, cluster.agents)
    machines.wait_until(90, lambda: is_at_work(cluster), "uploads on each host, and work of each agent")
    for_each(lambda host: (cluster.back_up(host), cluster.drill(host)), cluster.living())
    # The daily timer may have come before the first backup.
    if not machines.poll(20, lambda: cluster.status()["healthy"], 3) and (failing := follow_advice(cluster)["failing"]):
        raise machines.Failure(f"the new cluster is not healthy: {failing}")

    history.write("phases", name="living")
    steps.Performer(cluster).take_all(chosen["steps"])
    history.write("phases", name="calm")
    if not cluster.lost():
        note_ending(cluster)
        keep_logs(cluster, folder)
        history.write("phases", name="last_loss")
        lose_last_host(cluster, chosen["last_loss"])
    visitors.over.set()
    history.write("phases", name="quiet")
    machines.poll(120, lambda: not list(judge.find_lost_messages(history.ledgers())), 2)
    history.write("phases", name="over")


def live(chosen, history, folder, base_disk, first_package, package, sending_example):
    with machines.network():
        cluster = Cluster(history, base_disk, first_package, package, sending_example, plan.has_kind(chosen, "full_disk"))
        try:
            live_on(cluster, chosen, folder)
        finally:
            keep_logs(cluster, folder)
