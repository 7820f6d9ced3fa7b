"""plan: what is to happen in a run. Pure.

  {"hosts": 3, "last_loss": "node-2", "steps": [{"kind": "power_cut", "host": "node-2", "seconds": 100}, {"kind": "deploy", "after": 10}]}

A step begins when all earlier ones have ended; with `after`, so many seconds after the begin of the one before it. `ctrl_c` interrupts
an operator after so many seconds, or when the command prints that text. The other keys are the choices of its kind
(`life --kinds`). The first value is the default, and `seconds` takes any number.
`last_loss` is the host that is destroyed in the end, if cx calls it recoverable; otherwise another one is. Default: the last.
A plan that is kept for a fault has `about`, `fault` (its name in the file `known`), and `breaks`: the rule and cause by which
it fails while cx has that fault. Where the timing decides, ` or ` joins several.
"""
import importlib
import json
import random

from life.judge import RULES
from life.outside import HOSTS_MAX
from life.steps import KINDS

for declaring_module in ("life.operators", "life.world"):  # they fill KINDS
    importlib.import_module(declaring_module)

PLAN_SECONDS = 300  # with the set-up, the advice and the last loss, a run takes about twice that
SECONDS_MAX = 3600
HOST_NAMES = [f"node-{number}" for number in range(1, HOSTS_MAX + 1)]


def common_counts(kinds):
    return set.intersection(*(set(KINDS[name].hosts) for name in kinds))


def deal_kinds(seed, by):
    """Two kinds. Seeds take them in turn from a shuffled deck, so that a few seeds in a row have all kinds. Odd seeds get those
    that one host can do."""
    deck = sorted(name for name, kind in KINDS.items() if kind.by == by)
    half = (len(deck) + 3) // 4
    round_number, turn = divmod(seed - 1, 2 * half)
    rng = random.Random(f"{by} {round_number}")
    while True:
        rng.shuffle(deck)
        cards = (deck * 2)[:4 * half]
        pairs = sorted(zip(cards[::2], cards[1::2], strict=True), key=lambda pair: 1 not in common_counts(pair))
        if all(common_counts(pair) for pair in pairs) and 1 in common_counts(pairs[half - 1]):
            return pairs[turn // 2 + turn % 2 * half]


def draw(seed):
    """A seed has only four kinds, so that each pair of them is likely to meet. Most users have one host, and so has each odd seed."""
    rng = random.Random(seed)
    kinds = [*deal_kinds(seed, "operator"), *deal_kinds(seed, "world")]
    count = 1 if seed % 2 else rng.choice([count for count in [2, 2, 3, 3, 3, 3, 4] if count in common_counts(kinds)])
    hosts = HOST_NAMES[:count]
    unused = rng.sample(kinds, len(kinds))
    steps, began, busy_until, host = [], 0, 0, rng.choice(hosts)
    while unused or busy_until < PLAN_SECONDS:
        name = unused.pop() if unused else rng.choice([name for name in kinds if name != "upgrade"])
        kind = KINDS[name]
        step = {"kind": name, **{choice: rng.choice(values) for choice, values in kind.choices.items()}}
        if kind.has_host:  # often that of the step before
            host = step["host"] = rng.choice([host, *hosts])
        if kind.by == "operator" and rng.random() < 0.25:
            step["ctrl_c"] = rng.randint(1, kind.costs // 2)
        if steps and "after" not in steps[-1] and steps[-1]["kind"] != name and rng.random() < 0.6:
            step["after"] = rng.randint(0, (busy_until - began) // 3)
        began = began + step["after"] if "after" in step else busy_until
        busy_until = max(busy_until, began + kind.costs + step.get("seconds", 0))
        steps.append(step)
    return {"seed": seed, "hosts": count, "last_loss": rng.choice(hosts), "steps": steps}


def require_one_of(value, allowed, place):
    if not any(value == each and type(value) is type(each) for each in allowed):
        raise ValueError(f"{place}: {'is missing; one of' if value is None else json.dumps(value) + ' is none of'}: {', '.join(map(str, dict.fromkeys(allowed)))}")


def check_step(step, place):
    if not isinstance(step, dict):
        raise ValueError(f"{place}: must be an object")
    require_one_of(step.get("kind"), KINDS, f"{place}.kind")
    kind = KINDS[step["kind"]]
    if kind.has_host:
        require_one_of(step.get("host"), HOST_NAMES, f"{place}.host")
    for key, value in step.items():
        require_one_of(key, ["kind", "after", *kind.choices, *["host"] * kind.has_host, *["ctrl_c"] * (kind.by == "operator")], place)
        if key in ["after", "seconds"] or key == "ctrl_c" and not isinstance(value, str):
            if type(value) not in [int, float] or not 0 <= value <= SECONDS_MAX:
                raise ValueError(f"{place}.{key}: must be 0 to {SECONDS_MAX} seconds")
        elif key in kind.choices:
            require_one_of(value, kind.choices[key], f"{place}.{key}")


def named_hosts(plan):
    return {"last_loss": plan["last_loss"], **{f"steps[{index}].host": step["host"] for index, step in enumerate(plan["steps"]) if "host" in step}}


def possible_hosts(plan):
    return HOST_NAMES[:plan["hosts"] + sum(step["kind"] == "add_host" for step in plan["steps"])]


def has_its_hosts(plan):
    return set(named_hosts(plan).values()) <= set(possible_hosts(plan))


def parse(text):
    """ValueError names what is wrong, and where."""
    plan = json.loads(text.removeprefix("\ufeff"))
    if not isinstance(plan, dict) or not isinstance(plan.get("steps"), list):
        raise ValueError("steps: must be a list")
    for key in plan:
        require_one_of(key, ["hosts", "last_loss", "steps", "seed", "about", "fault", "breaks"], "key")
    require_one_of(plan.get("hosts"), range(1, HOSTS_MAX + 1), "hosts")
    plan.setdefault("last_loss", HOST_NAMES[plan["hosts"] - 1])
    for index, step in enumerate(plan["steps"]):
        check_step(step, f"steps[{index}]")
    for place, host in named_hosts(plan).items():
        require_one_of(host, possible_hosts(plan), place)
    if not isinstance(plan.get("fault", ""), str):
        raise ValueError("fault: must be a name")
    if "fault" in plan or "breaks" in plan:
        for way in str(plan.get("breaks", "")).split(" or "):
            require_one_of(way.partition(" ")[0] or None, RULES, "breaks: its first word")
    return plan


def has_kind(plan, name):
    return any(step["kind"] == name for step in plan["steps"])


def as_text(plan):
    """JSON with one step a line."""
    head = json.dumps({key: value for key, value in plan.items() if key != "steps"})[:-1]
    return head + ', "steps": [' + ",".join(f"\n  {json.dumps(step)}" for step in plan["steps"]) + "]}"
