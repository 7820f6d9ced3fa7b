"""steps: how a kind of step is declared, and how a plan's steps are taken. The kinds are in operators.py and world.py."""
import concurrent.futures
import contextlib
import dataclasses
import inspect
import threading
import time

from life import machines
from life.cluster import KEYBOARD, Keyboard, Skipped

KINDS = {}


@dataclasses.dataclass
class Kind:
    function: object
    by: str
    costs: int
    hosts: tuple
    owns: str | None
    must_finish: bool
    choices: dict

    @property
    def has_host(self):
        return "host" in inspect.signature(self.function).parameters


def kind(by, costs=5, hosts=(1, 2, 3, 4), owns=None, must_finish=False, **choices):
    """Makes function(cluster, [host], CHOICE…) a kind of step.

    costs: about how many seconds it takes, beside its choice `seconds`. hosts: the sizes of clusters for which it is drawn.
    owns: what no other step may own meanwhile; "host" is its host. must_finish: after a failure the manual says to run it again, which
    the operator does when the faults have ended. choices: the values that a seed draws from; the first is the default.
    """
    def declare(function):
        KINDS[function.__name__] = Kind(function, by, costs, hosts, owns, must_finish, choices)
        return function
    return declare


class Performer:
    def __init__(self, cluster):
        self.cluster, self.owned, self.lock, self.unfinished = cluster, set(), threading.Lock(), {}

    @contextlib.contextmanager
    def own(self, name):
        with self.lock:
            if name and name in self.owned:
                raise Skipped(f"another step has {name}")
            self.owned.add(name)
        try:
            yield
        finally:
            self.owned.discard(name)

    def call(self, step):
        declared = KINDS[step["kind"]]
        arguments = {name: step.get(name, values[0]) for name, values in declared.choices.items()}
        if declared.has_host:
            host = arguments["host"] = self.cluster.hosts.get(step["host"])
            if not host or host.end_loss and step["kind"] not in ["recover", "take_over"]:
                raise Skipped(f"{step['host']} is not there")
        with self.own(step["host"] if declared.owns == "host" else declared.owns):
            declared.function(self.cluster, **arguments)

    def take(self, step):
        """A command that fails is no broken rule: cx may refuse. The judge looks at what follows from it."""
        declared, keyboard = KINDS[step["kind"]], Keyboard(step.get("ctrl_c"))
        end = self.cluster.history.begin("steps", by=declared.by, **{"host": None, **step})
        KEYBOARD.set(keyboard)
        try:
            self.call(step)
            end(outcome="done")
            self.unfinished.pop((step["kind"], step.get("host")), None)
        except Skipped as reason:
            end(outcome="skipped", reason=str(reason))
        except machines.Failure as failure:
            end(outcome="interrupted" if keyboard.interrupted else "failed", reason=str(failure))
            if declared.must_finish:
                self.unfinished[step["kind"], step.get("host")] = {**step, "ctrl_c": None}

    def take_all(self, steps):
        """Afterwards no fault lasts, and the operator has tried to replace each lost host and to finish what was begun."""
        pool, running = concurrent.futures.ThreadPoolExecutor(len(steps) + 1), []
        for step in steps:
            if "after" in step:
                time.sleep(step["after"])
            else:
                concurrent.futures.wait(running)
            running.append(pool.submit(self.take, step))
        for future in running:
            future.result()
        for _ in range(2):  # each of these may need the other one first
            for host in self.cluster.lost():
                self.take({"kind": "recover", "host": host.name})
            unfinished, self.unfinished = self.unfinished, {}
            for step in unfinished.values():
                self.take(step)
