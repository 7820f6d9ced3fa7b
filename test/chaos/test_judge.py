#!/usr/bin/env python3
"""test_judge: each promise can be seen to be broken, and what is allowed is not called broken; schedules. Prints TAP."""
import sys

sys.dont_write_bytecode = True  # nothing appears beside the sources
import judge
import schedule

PINNED = {"pinned"}


def accepted(number, agent="pinned", at=0.0):
    return {"at": at, "message_id": f"{agent}-{number}", "sender": "ann", "agent": agent, "number": number}


def done(number, at, agent="pinned", copy="one", attempt=1):
    return {"at": at, "message_id": f"{agent}-{number}", "agent": agent, "copy": copy, "attempt": attempt}


def put_off(number, at, copy="one"):
    return {**done(number, at, copy=copy), "seconds": 2}


def cancel(state, at=2):
    return {"accepted": [accepted(1)], "cancels": [{"at": at, "message_id": "pinned-1", "state": state}]}


def clock(begin, end, step):
    return {"clocks": [{"from": begin, "until": end, "step_seconds": step}]}


def beats(copy, begin, end, name="agent/roams", node="node-1", fence=None):
    return [{"at": at / 10, "name": name, "copy": copy, "node": node, "fence": fence} for at in range(begin * 10, end * 10 + 1)]


def lease(copy, begin, end, fence):
    return beats(copy, begin, end, name="lease/nightly", fence=fence)


FROZEN = [{"from": 2, "until": 20, "node": "node-1"}]
UNDONE = [{"message_id": "pinned-1"}]
DELAYED = {"accepted": [{**accepted(1, at=10), "sent": 10, "due": 20}]}
TWO_DONE = {"accepted": [accepted(1), accepted(2)], "done": [done(1, 1), done(2, 2)]}

# What the ledgers hold, and which promises are broken then.
ROWS = [
    ("all is done once, in order", TWO_DONE, []),
    ("an accepted message that nobody did is lost", {"accepted": [accepted(1)]}, ["lost"]),
    ("a message that a restore takes back and names is not lost", {"accepted": [accepted(1)], "undone": UNDONE}, []),
    ("a message that was accepted twice is done once", {"accepted": [accepted(1), accepted(1, at=5)], "done": [done(1, 1)]}, []),
    ("a repeat without a mark is a fault", {"done": [done(1, 1), done(1, 2, copy="two")]}, ["repeat"]),
    ("a repeat with a mark is none", {"done": [done(1, 1), done(1, 2, copy="two", attempt=2)]}, []),
    ("nobody repeats a message to the agent that did it", {"done": [done(1, 1), done(1, 2, attempt=2)]}, ["repeat"]),
    ("a later message that is done first is out of order", {**TWO_DONE, "done": [done(1, 2), done(2, 1)]}, ["order"]),
    ("a repeat of an earlier message changes no order",
     {**TWO_DONE, "done": [done(1, 1), done(2, 2), done(1, 3, copy="two", attempt=2)]}, []),
    ("an agent that moves may meet later messages first",
     {"accepted": [accepted(1, "roams"), accepted(2, "roams")], "done": [done(1, 2, "roams"), done(2, 1, "roams")]}, []),
    ("a delayed message comes when it is due", {**DELAYED, "done": [done(1, 20)]}, []),
    ("one that comes before is early", {**DELAYED, "done": [done(1, 19.9)]}, ["early"]),
    ("also when the agent puts it off", {**DELAYED, "put_off": [put_off(1, 15)], "done": [done(1, 21, attempt=2)]}, ["early"]),
    ("a delayed message that never comes is lost", DELAYED, ["lost"]),
    ("a wrong clock excuses an early message", {**DELAYED, "done": [done(1, 16)], **clock(15, 17, 5)}, []),
    ("but no more than it was wrong", {**DELAYED, "done": [done(1, 14)], **clock(13, 17, 5)}, ["early"]),
    ("and not at another time", {**DELAYED, "done": [done(1, 16)], **clock(1, 9, 60)}, ["early"]),
    ("a message that was put off comes after its pause", {"put_off": [put_off(1, 1)], "done": [done(1, 3, attempt=2)]}, []),
    ("within the pause it is early", {"put_off": [put_off(1, 1)], "done": [done(1, 2, attempt=2)]}, ["early"]),
    ("a pause may be lost with its process", {"put_off": [put_off(1, 1)], "done": [done(1, 2, copy="two", attempt=2)]}, []),
    ("a message that was only put off is lost", {"accepted": [accepted(1)], "put_off": [put_off(1, 1)]}, ["lost"]),
    ("a cancelled message is not lost, and may have come before", {**cancel("cancelled"), "put_off": [put_off(1, 1)]}, []),
    ("it does not come afterwards", {**cancel("cancelled"), "done": [done(1, 3)]}, ["cancelled"]),
    ("a cancel that was refused excuses no loss", cancel("in_flight"), ["lost"]),
    ("after a cancel without an answer a message may be gone", cancel("unknown"), []),
    ("or it may come", {**cancel("unknown"), "done": [done(1, 3)]}, []),
    ("one copy after the other", {"beats": beats("a", 1, 3) + beats("b", 4, 6)}, []),
    ("two copies at the same time are rivals", {"beats": beats("a", 1, 5) + beats("b", 4, 6)}, ["rivals"]),
    ("a copy within the life of another is a rival, and the next one too",
     {"beats": beats("a", 1, 9) + beats("b", 2, 3) + beats("c", 4, 5)}, ["rivals", "rivals"]),
    ("a host that wakes up may take a moment to end its copy",
     {"beats": beats("a", 1, 2) + beats("a", 20, 21) + beats("b", 10, 30, node="node-2"), "frozen": FROZEN}, []),
    ("but it ends it", {"beats": beats("a", 1, 2) + beats("a", 20, 40) + beats("b", 10, 30, node="node-2"), "frozen": FROZEN},
     ["rivals"]),
    ("two holders of a lease are rivals", {"beats": lease("a", 1, 5, 1) + lease("b", 4, 6, 2)}, ["rivals"]),
    ("a later holder with the same fence is a fault", {"beats": lease("a", 1, 2, 3) + lease("b", 4, 6, 3)}, ["fence"]),
    ("fences that grow with gaps are good", {"beats": lease("a", 1, 2, 3) + lease("b", 4, 6, 7)}, []),
    ("what has not ended is stuck", {"stuck": ["messages wait"]}, ["stuck"]),
]


def main():
    failed = 0
    for name, ledgers, expected in ROWS:
        whole = {"accepted": [], "done": [], "beats": [], "frozen": [], "undone": [], "stuck": [], "cancels": [], "put_off": [],
                 "clocks": [], **ledgers}
        found = [entry["promise"] for entry in judge.judge(whole, PINNED)]
        failed += found != expected
        print(f"{'ok' if found == expected else 'not ok'} - the judge: {name}" + (f": {found}" if found != expected else ""))
    left = schedule.make_smaller(list(range(16)), lambda faults: {3, 9} <= set(faults))
    print(f"{'ok' if left == [3, 9] else 'not ok'} - a schedule becomes smaller until it needs all that is left: {left}")
    return failed > 0 or left != [3, 9]


if __name__ == "__main__":
    raise SystemExit(main())
