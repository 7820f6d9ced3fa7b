"""schedule: which faults happen when, from a seed. Pure.

A schedule is JSON: {"seed", "seconds", "faults": [{"at", "for", "kind", …}]}, with times in seconds from the beginning. Each fault ends
by itself after `for`, so every part of a schedule is a schedule too.

  kill     {node, part}         SIGKILL; started again at the end. part: host (all its processes), node, gossip, agent
  pause    {node, part}         SIGSTOP and SIGCONT. part: host, node, gossip, lock
  cut      {side, restart}      the nodes of `side` and the others don't reach each other; restart: their gossip agents are killed and
                                started meanwhile
  full     {node}               the disk of its data is full
  slow     {node, delay_ms}     each fsync takes so much longer
  clock    {node, step_seconds} the wall clock jumps, and jumps back
  blackout {side}               all hosts die; they start while `side` is cut off
  restore  {node, away}         a backup of the node comes back; the hosts `away` are dead from the backup to the restore

With "store": true the nodes have a shared store, and there is one more kind:

  database {what, server, from} what: kill, pause (server: primary or standby); failover (the primary is killed, and at the end the
                                standby takes its place); disconnect (connections are ended again and again); cut (`from` a node)
"""
import random

NODES = [f"node-{number}" for number in range(1, 6)]
FIRST = NODES[:3]  # the cluster grew from these: their configuration expects three nodes, so two may take themselves for most
SMALL = ["kill host", "kill node", "kill gossip", "kill agent", "pause host", "pause node", "pause gossip", "pause lock",
         "cut", "full", "slow", "clock", "restore"]
# Each seed has one of these, which take half a minute, or none.
LARGE = ["cut", "restore", "blackout", None]
LARGE_SECONDS = 45
DATABASE = ["failover", "kill primary", "kill standby", "pause primary", "pause standby", "disconnect", "cut"]


def make_large(rng, kind, seconds):
    two = sorted(rng.sample(FIRST if kind == "cut" else NODES, 2))
    at, lasts = round(rng.uniform(5, 10), 1), round(seconds * rng.uniform(0.6, 0.75), 1)
    if kind == "cut":
        return {"at": at, "for": lasts, "kind": "cut", "side": two, "restart": True}
    if kind == "blackout":
        return {"at": at, "for": 20, "kind": "blackout", "side": two}
    node = rng.choice([node for node in NODES if node not in two])
    return {"at": at, "for": 15, "kind": "restore", "node": node, "away": two}


def make_small(rng, word, node, at, seconds):
    kind, _, part = word.partition(" ")
    fault = {"at": round(at, 1), "for": round(rng.uniform(1, min(12, seconds / 3)), 1), "kind": kind}
    if kind == "cut":
        return {**fault, "side": sorted(rng.sample(NODES, rng.choice([1, 2]))), "restart": False}
    fault["node"] = node
    if part:
        fault["part"] = part
    if kind == "slow":
        fault["delay_ms"] = rng.choice([50, 300, 1500])
    if kind == "clock":
        fault["step_seconds"] = rng.choice([-1, 1]) * rng.choice([5, 60, 240])
    if kind == "restore":
        fault["away"] = []
    return fault


def make_schedule(seed, seconds):
    """The same for the same seed and length. At most two hosts have a fault of their own at the same time."""
    rng = random.Random(f"{seed} {seconds}")
    faults, busy = [], {}
    large = LARGE[seed % len(LARGE)] if seconds >= LARGE_SECONDS else None
    if large:
        faults.append(make_large(rng, large, seconds))
        for node in [faults[0].get("node"), *faults[0].get("away", [])]:
            busy[node] = seconds
    deck, at = [], rng.uniform(1, 4)
    while at < seconds - 2:
        free = [node for node in NODES if busy.get(node, 0) <= at]
        if len(free) >= 4 or large and free:
            deck = deck or rng.sample(SMALL, len(SMALL))
            fault = make_small(rng, deck.pop(), rng.choice(free), at, seconds)
            fault["for"] = min(fault["for"], round(seconds - at, 1))
            faults.append(fault)
            if "node" in fault:
                busy[fault["node"]] = at + fault["for"] + 1
        at += rng.uniform(0.5, min(5, seconds / 6))
    return {"seed": seed, "seconds": seconds, "faults": sorted(faults, key=lambda fault: fault["at"])}


def add_store(plan):
    """The same faults, and one of the database after the other among them."""
    rng = random.Random(f"{plan['seed']} store")
    faults, deck, at = [*plan["faults"]], [], rng.uniform(1, 6)
    while at < plan["seconds"] - 2:
        deck = deck or rng.sample(DATABASE, len(DATABASE))
        what, _, server = deck.pop().partition(" ")
        # A node gives its agents away when it has been cut off for 15 s.
        lasts = round(min(rng.uniform(0.5, 22 if what == "cut" else 7), plan["seconds"] - at), 1)
        faults.append({"at": round(at, 1), "for": lasts, "kind": "database", "what": what, **({"server": server} if server else {}),
                       **({"from": rng.choice(NODES)} if what == "cut" else {})})
        at += lasts + rng.uniform(3, 8)
    return {**plan, "store": True, "faults": sorted(faults, key=lambda fault: fault["at"])}


def make_smaller(faults, still_fails):
    """Leaves out faults, first many at a time, as long as still_fails(rest) is true. Returns what is left."""
    size = len(faults)
    while size > 1:
        size = (size + 1) // 2
        at = 0
        while at < len(faults):
            rest = faults[:at] + faults[at + size:]
            if still_fails(rest):
                faults = rest
            else:
                at += size
    return faults
