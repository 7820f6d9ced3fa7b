"""report: a run's verdict, held against the known faults. Pure."""
import dataclasses
import json
import re

from life import history, judge, plan

EVENTS_SECONDS = 120  # before and after a finding
EVENTS_MAX = 20
SHOWN_LEDGERS = ["phases", "steps", "troubles", "commands", "notices", "losses", "recoveries", "moves", "backups", "statuses"]


@dataclasses.dataclass(frozen=True)
class Known:
    fault: str
    rule: str
    cause: re.Pattern

    def covers(self, finding):
        return finding.rule == self.rule and self.cause.fullmatch(finding.cause)


def parse_known(text):
    known = []
    for number, line in enumerate(text.removeprefix("\ufeff").splitlines(), 1):
        words = line.partition("#")[0].strip().split(maxsplit=2)
        if not words:
            continue
        if len(words) < 3 or words[1] not in judge.RULES:
            raise ValueError(f"line {number}: wanted FAULT RULE CAUSE, with one of the rules {', '.join(judge.RULES)}")
        try:
            known.append(Known(words[0], words[1], re.compile(words[2])))
        except re.error as error:
            raise ValueError(f"line {number}: the cause: {error}") from None
    return known


def find_unseen(chosen, known, findings):
    """What the plan of a known fault must break, and has not."""
    expected = [entry for entry in known if entry.fault == chosen.get("fault")]
    for entry in expected:
        if not any(map(entry.covers, findings)):
            yield f"{entry.rule} {entry.cause.pattern}"
    ways = tuple(chosen.get("breaks", "").split(" or "))
    if expected and "breaks" in chosen and not any(f"{finding.rule} {finding.cause}".startswith(ways) for finding in findings):
        yield chosen["breaks"]


def events_around(records, at):
    near = [record for record in records if record["ledger"] in SHOWN_LEDGERS and abs(record["at"] - at) <= EVENTS_SECONDS]
    for record in sorted(sorted(near, key=lambda record: abs(record["at"] - at))[:EVENTS_MAX], key=lambda record: record["at"]):
        fields = " ".join(f"{key}={json.dumps(value)}" for key, value in record.items()
                          if key not in ["at", "ledger", "span", "began", "since", "rows", "files", "out"] and value is not None)
        yield f"  {record['at'] - records[0]['at']:6.0f} s  {record['ledger']}: {fields}"[:240]


def report(chosen, records, known):
    """(the findings that are not known, whether the run passes, the lines to print)."""
    ledgers, groups, lines, new = history.sort_into_ledgers(records), {}, [], []
    if not any(phase["name"] == "over" for phase in ledgers["phases"]):
        return [], False, ["the history ends before the run did", *(events_around(records, records[-1]["at"]) if records else [])]
    findings = judge.judge(ledgers)
    for finding in findings:
        groups.setdefault((finding.rule, finding.cause), []).append(finding)
    for first, *more in groups.values():
        line = f"{first.rule} {first.cause}: at {first.at - records[0]['at']:.0f} s: {first.text}" + f" (and {len(more)} more)" * bool(more)
        if fault := next((entry.fault for entry in known if entry.covers(first)), None):
            lines.append(f"known {fault}: {line}")
        else:
            new.append(first)
            lines += [f"BROKEN: {line}", f"  the rule: {judge.RULES[first.rule]}", *events_around(records, first.at)]
    unseen = list(find_unseen(chosen, known, findings))
    lines += [f"NOT SEEN: {chosen['fault']} {what}. If that is fixed, remove it from test/life/known" for what in unseen]
    lines += [f"unknown: {text}" for text in judge.find_unknown(ledgers)]
    if new or unseen:
        lines.append(f"the plan: {plan.as_text(chosen)}")
    lines.append(json.dumps({
        "seed": chosen.get("seed"), "seconds": round(records[-1]["at"] - records[0]["at"]), "broken": len(new), "known": len(groups) - len(new),
        "steps": [f"{step['kind']} {step['outcome']}" for step in ledgers["steps"]], "overlaps": judge.count_overlaps(ledgers),
        **{ledger: len(ledgers[ledger]) for ledger in ["requests", "accepted", "notices", "recoveries", "moves"]}}))
    return new, not new and not unseen, lines
