"""history: what has happened in a run, one JSON object a line: {at, ledger, …}. Times are seconds since 1970.

Written by the steps. A span is two records with one `span`; the second adds how it has ended.
  steps      span {kind, by, host, outcome}     by: operator or world; outcome: done, failed, interrupted or skipped
  troubles   span {effect, cause, host}         what is really wrong; EFFECTS has the words
  members    {hosts}                            the hosts that the cluster has from now on, lost ones too
  phases     {name}                             living (the plan begins), calm (the faults have ended), last_loss, quiet (no more visitors), over
  commands   {began, host, command, status}     what the operator has typed
  backups    {began, host}                      cx has acknowledged a backup of the node and of the shop
  losses     {host, recoverable}                its disk is gone; whether cx had just called it recoverable
  recoveries {began, host, outcome, rows, files, lacks}   what the new host has, and what had no backup
  moves      {read_at, host, rows, files}       what the host has after a move that is finished, undone or taken back

Written by the workload, never by cx. accepted and done are the ledgers of test/chaos.
  requests   {began, result, host, row}         result: ok, failed, or unknown if no answer came
  sends      {began, result, agent, error}      those that were not accepted
  accepted   {began, message_id, agent, via}
  done       {message_id, agent, host, has_data}
  jobs       {job, run, event, host, planned, has_data}   event: begin, beat (every 5 s) or end
  dumps      {host}                             a backup dumps the database

What cx has said:
  notices    {name, subject, status, severity, since, watcher, message}   at the receiver
  refusals   {}                                 the receiver was away when a notice came
  statuses   {healthy, failing, recoverable, advice}   healthy is null without an answer
  ending     {status, versions, leftovers, reported}   after the advice; reported: planned times whose run is listed as not ok
"""
import collections
import contextlib
import itertools
import json
import threading
import time

LEDGERS = ["steps", "troubles", "members", "phases", "commands", "backups", "losses", "recoveries", "moves", "requests", "sends",
           "accepted", "done", "jobs", "dumps", "notices", "refusals", "statuses", "ending"]
EFFECTS = {
    "off": "the host does not run",
    "node": "the host runs, but its node can't be used",
    "cut": "the other hosts can't reach the host",
    "watcher": "the host sends no alerts",
    "checks": "nothing checks the host's services",
    "daemon": "another daemon of cx does not work there",
    "service": "the shop does not work there",
    "disk": "the node's disk is full",
    "maintenance": "the host is out of service on purpose; without a host: any may be",
    "paused": "the host has handed over for a move, so its services and its node are stopped",
    "bad_version": "a version that does not work is being deployed",
    "storage": "the storage does not answer",
    "storage_clock": "the storage has a wrong clock",
    "backups_gone": "the storage has lost backups",
    "revoked": "a second cluster has revoked the host in the storage, and the host has made a backup since",
    "receiver": "the receiver takes no alerts",
}


class History:
    def __init__(self, path):
        self.file = open(path, "w", buffering=1, encoding="utf-8")
        self.records, self.lock, self.numbers = [], threading.Lock(), itertools.count(1)

    def __enter__(self):
        return self

    def __exit__(self, *_):
        with self.lock:
            self.file.close()

    def write(self, ledger, **fields):
        with self.lock:
            record = {"at": round(time.time(), 3), "ledger": ledger, **fields}
            self.records.append(record)
            if not self.file.closed:  # a visitor may still be waiting when the run ends
                self.file.write(json.dumps(record) + "\n")
        return record

    def begin(self, ledger, **fields):
        """Begins a span, and returns the function that ends it."""
        span = next(self.numbers)
        self.write(ledger, span=span, **fields)
        return lambda **more: self.write(ledger, span=span, ended=True, **fields, **more)

    def begin_trouble(self, effect, cause, host=None):
        assert effect in EFFECTS, effect
        return self.begin("troubles", effect=effect, cause=cause, host=host)

    @contextlib.contextmanager
    def trouble(self, effect, cause, host=None):
        end = self.begin_trouble(effect, cause, host)
        try:
            yield
        finally:
            end()

    def ledgers(self):
        with self.lock:
            return sort_into_ledgers(self.records)


def sort_into_ledgers(records):
    """{LEDGER: records}. A span becomes one record with `until`; one that has not ended lasts to the last record."""
    ledgers, spans = collections.defaultdict(list), {}
    for record in records:
        if "span" not in record:
            ledgers[record["ledger"]].append(record)
        elif span := spans.get(record["span"]):
            span.update(record, at=span["at"], until=record["at"])
        else:
            spans[record["span"]] = {**record, "until": records[-1]["at"]}
            ledgers[record["ledger"]].append(spans[record["span"]])
    return ledgers


def read_records(path):
    records = []
    for number, line in enumerate(path.read_text(encoding="utf-8-sig").splitlines(), 1):
        if not line.strip():
            continue
        try:
            record = json.loads(line)
        except ValueError:
            record = None
        if not isinstance(record, dict) or type(record.get("at")) not in [int, float] or record.get("ledger") not in LEDGERS:
            raise ValueError(f"{path}:{number}: not a JSON object with a time `at` and a known `ledger`")
        records.append(record)
    return records
