"""judge: which rules a history breaks. Pure: the ledgers of history.py in, findings out.

A finding's `cause` is a few fixed words, by which the file `known` names a fault. After `with` come the other things that were going on.
Where an answer never came, a rule is not broken: find_unknown names what could not be judged.
"""
import collections
import dataclasses
import itertools
import math

from chaos import judge as chaos

RULES = {
    "paged": "a failure that lasts reaches the receiver",
    "page_has_cause": "no page is without a cause",
    "all_clear": "no all-clear comes while the cause lasts",
    "ok_is_true": "a recoverable host comes back with all that was backed up, and a healthy cluster is healthy",
    "messages": "no acknowledged message is lost",
    "planned_times": "each planned time runs once, or is reported",
    "changes": "cx's own changes cut off no work, and fail no request and no send",
    "advice": "the commands of `caxton status` make the cluster healthy",
    "leftovers": "nothing is left over",
}
PAGE_SECONDS = 90  # node_down waits for 30 in settings/policies/alerts.yaml
SETTLE_SECONDS = 60  # after a trouble, until gossip, leases and the balancer have caught up
RECEIVER_SECONDS = 300  # a receiver that has refused is tried again every few minutes
LATE_JOB_SECONDS = 200  # a planned time without a run is critical after 3 minutes
DUMP_SECONDS = 30  # from the begin of a backup to its dump, at most
BEAT_SECONDS = 15  # a job that is silent for longer has ended
PERIODS = {"chores.tick": 60, "chores.import": 180}  # settings/services/chores.yaml

UNUSABLE = {"off", "node", "cut", "disk"}  # effects by which a node may fail its work
# For each effect, the alerts that tell of it. A warning is enough where the application still works.
TOLD_BY = {
    "off": {"node_down", "cluster_split_brain"},
    "node": {"node_down", "cluster_split_brain"},
    "cut": {"node_down", "cluster_split_brain"},
    "service": {"service_down"},
    "disk": {"disk_not_writable", "filesystem_full"},
    "watcher": {"watcher_down"},
    "checks": {"host_not_watched", "service_down", "timer_failed"},
}


@dataclasses.dataclass(frozen=True)
class Finding:
    rule: str
    cause: str
    at: float
    text: str


def overlapping(spans, begin, end):
    return [span for span in spans if span["at"] <= end and begin <= span["until"]]


def troubles_in(ledgers, effects, begin, end, host=None):
    return [trouble for trouble in overlapping(ledgers["troubles"], begin, end)
            if trouble["effect"] in effects and (host is None or trouble["host"] in [host, None])]


def taken_steps(ledgers):
    return [step for step in ledgers["steps"] if step.get("outcome") != "skipped"]


def members_at(ledgers, at):
    return next((record["hosts"] for record in reversed(ledgers["members"]) if record["at"] <= at), [])


def begin_of(ledgers, phase):
    return next((record["at"] for record in ledgers["phases"] if record["name"] == phase), math.inf)


def with_context(cause, ledgers, begin, end):
    """Adds the troubles and the operators' steps of that time. A step that stopped half-way counts from then on."""
    words = {trouble["cause"] for trouble in overlapping(ledgers["troubles"], begin, end) if trouble["effect"] != "maintenance"}
    for step in taken_steps(ledgers):
        if step["by"] == "operator" and step["at"] <= end:
            if step.get("outcome") in ["failed", "interrupted"]:
                words.add(f"unfinished_{step['kind']}")
            elif begin <= step["until"]:
                words.add(step["kind"])
    words.discard(cause)
    return f"{cause} with {' '.join(sorted(words))}" if words else cause


# ---- alerts

def tells_of(notice, trouble):
    subject = "shop" if notice["name"] == "service_down" else trouble["host"]
    return notice["name"] in TOLD_BY.get(trouble["effect"], ()) and (notice["subject"] == subject or notice["name"] == "cluster_split_brain")


def is_firing_in(notices, begin, end):
    """The receiver gets one of these in that time, or has one from before without its all-clear."""
    before = {(notice["name"], notice["subject"]): notice for notice in notices if notice["at"] < begin}
    return any(notice["status"] == "firing" for notice in [*before.values(), *(each for each in notices if begin <= each["at"] <= end)])


def may_be_quiet(ledgers, trouble, at):
    """Nobody can send, the host is in maintenance, or the alert of a dead host stands for this one."""
    folded_into = set() if trouble["effect"] in ["off", "node", "cut"] else {"off", "node", "cut"}
    return (troubles_in(ledgers, {"receiver"}, at - RECEIVER_SECONDS, at)
            or troubles_in(ledgers, {"maintenance", *folded_into}, at, at, trouble["host"])
            or all(troubles_in(ledgers, {"off", "watcher"}, at, at, host) for host in members_at(ledgers, at)))


def as_seen(ledgers):
    """The troubles for as long as cx must know of them: a lost host only until somebody begins to replace it or takes over."""
    answers = [(record["host"], record["began"]) for record in ledgers["recoveries"]]
    answers += [(step["host"], step["at"]) for step in taken_steps(ledgers) if step["kind"] == "take_over"]
    for trouble in ledgers["troubles"]:
        ends = [at for host, at in answers if trouble["cause"] == "lost_disk" and host == trouble["host"] and at >= trouble["at"] - SETTLE_SECONDS]
        yield {**trouble, "until": min([trouble["until"], *ends])}


def find_unpaged(ledgers):
    for trouble in as_seen(ledgers):
        if trouble["effect"] not in TOLD_BY:
            continue
        seconds = range(math.ceil(trouble["at"]), int(trouble["until"]))
        is_due = any(not is_quiet and len(list(run)) >= PAGE_SECONDS
                     for is_quiet, run in itertools.groupby(bool(may_be_quiet(ledgers, trouble, at)) for at in seconds))
        notices = [notice for notice in ledgers["notices"] if tells_of(notice, trouble)]
        # A page that only the host's return sets off is too late.
        if is_due and not is_firing_in(notices, trouble["at"], max(trouble["at"] + PAGE_SECONDS, trouble["until"] - SETTLE_SECONDS / 2)):
            yield Finding("paged", with_context(trouble["cause"], ledgers, trouble["at"], trouble["until"]), trouble["at"],
                          f"{trouble['cause']} on {trouble['host']} lasted {len(seconds)} s, and the receiver did not hear of it in time")


def has_cause(ledgers, page):
    begin, end = page["since"] - SETTLE_SECONDS, page["at"]
    unfinished = {step["kind"] for step in ledgers["steps"] if step.get("outcome") in ["failed", "interrupted"] and step["at"] <= end}
    match page["name"], page["subject"]:
        case "node_down", host:  # who is cut off, or has no valid certificate, sees the others as down
            return (troubles_in(ledgers, UNUSABLE, begin, end, host) or troubles_in(ledgers, {"cut"}, begin, end)
                    or troubles_in(ledgers, {"node"}, begin, end, page["watcher"]))
        case "service_down", "shop":
            return troubles_in(ledgers, {"service", "bad_version", "checks", "off"}, begin, end) or "deploy_bad" in unfinished
        case "service_down", _:  # a job
            return (troubles_in(ledgers, UNUSABLE, begin - LATE_JOB_SECONDS, end) or "start_job" in unfinished
                    or any(run["at"] <= end for run in cut_off_runs(ledgers)))
        case "disk_not_writable" | "filesystem_full", host:
            return troubles_in(ledgers, {"disk"}, begin, end, host)
        case "alerts_not_delivered", _:
            return troubles_in(ledgers, {"receiver"}, begin, end)
        case "patching_failed", _:
            return "patch" in unfinished
        case "watcher_down" | "host_not_watched", host:
            return troubles_in(ledgers, {"watcher", "checks"}, begin, end, host)
        case "cluster_split_brain" | "high_error_rate", _:
            return troubles_in(ledgers, UNUSABLE, begin, end)
    return False


def find_false_pages(ledgers):
    for page in ledgers["notices"]:
        if page["severity"] == "critical" and page["status"] == "firing" and not has_cause(ledgers, page):
            yield Finding("page_has_cause", with_context(page["name"], ledgers, page["since"] - 10, page["at"]), page["at"],
                          f"{page['name']} {page['subject']}: {page['message']}")


def find_early_all_clears(ledgers):
    """The ends of a trouble are not sharp: an all-clear may be on its way as it begins, and a boot is noted only when it is over."""
    for notice, trouble in itertools.product(ledgers["notices"], as_seen(ledgers)):
        if (notice["status"] == "resolved" and notice["name"] not in ["cluster_split_brain", "timer_failed"] and tells_of(notice, trouble)
                and trouble["at"] + SETTLE_SECONDS < notice["at"] < trouble["until"] - 10 and trouble["effect"] != "checks"):
            yield Finding("all_clear", with_context(trouble["cause"], ledgers, notice["at"], notice["at"]), notice["at"],
                          f"{notice['name']} {notice['subject']} is resolved while {trouble['cause']} lasts on {trouble['host']}")


# ---- recoveries

def last_before(records, host, at):
    return next((record for record in reversed(records) if record["host"] == host and record["at"] <= at), None)


def saved_until(ledgers, loss, at):
    """The begin of the host's last backup; 0 if the storage may have lost it by `at`."""
    backup = last_before(ledgers["backups"], loss["host"], loss["at"])
    is_there = backup and not any(trouble["effect"] == "backups_gone" and backup["began"] <= trouble["at"] <= at for trouble in ledgers["troubles"])
    return backup["began"] if is_there else 0


def rows_to_expect(ledgers, loss, recovery):
    """What an earlier loss of that host has rightly taken is not expected again."""
    earlier = last_before([record for record in ledgers["recoveries"] if record["outcome"] == "done"], loss["host"], loss["at"])
    since, until = earlier["at"] if earlier else 0, saved_until(ledgers, loss, recovery["at"])
    return {*(earlier["rows"] if earlier and until else []),
            *(request["row"] for request in ledgers["requests"]
              if request["result"] == "ok" and request["host"] == loss["host"] and since < request["at"] < until)}


def is_hindered(ledgers, loss, recovery):
    """The storage was away or has lost backups since cx last looked, or another fault struck meanwhile."""
    during = troubles_in(ledgers, {"storage", "daemon", "maintenance", *UNUSABLE}, recovery["began"], recovery["at"])
    return (any(trouble["cause"] != "lost_disk" for trouble in during) or troubles_in(ledgers, {"backups_gone"}, loss["at"], recovery["at"]))


def find_false_recoveries(ledgers):
    for recovery in ledgers["recoveries"]:
        host, at = recovery["host"], recovery["at"]
        loss = last_before(ledgers["losses"], host, at)
        is_last_try = not any(other["host"] == host and other["at"] > at for other in ledgers["recoveries"])
        if recovery["outcome"] == "failed" and is_last_try and loss["recoverable"] and not is_hindered(ledgers, loss, recovery):
            yield Finding("ok_is_true", with_context("recovery_fails", ledgers, 0, at), at, f"{host} was recoverable: {recovery['error']}")
        if recovery["outcome"] != "done":
            continue
        if missing := rows_to_expect(ledgers, loss, recovery) - set(recovery["rows"]):
            yield Finding("ok_is_true", with_context("rows_lost", ledgers, 0, at), at,
                          f"{host} lacks {len(missing)} rows from before its last backup, such as {min(missing)}")
        bare = set(recovery["rows"]) - set(recovery["files"])
        # Only the rows at the end of a dump can have come after the files were listed.
        late = {request["row"] for request in ledgers["requests"] if request["row"] in bare and any(
            dump["host"] == host and abs(dump["at"] - request["at"]) < DUMP_SECONDS for dump in ledgers["dumps"])}
        for cause, rows in [("file_of_new_row_missing", late), ("file_missing", bare - late)]:
            if rows:
                yield Finding("ok_is_true", cause, at, f"on {host}, {len(rows)} rows have no file, such as {min(rows)}")
    for work in [*ledgers["done"], *ledgers["jobs"]]:
        if not work["has_data"]:
            is_recovering = troubles_in(ledgers, {"off"}, work["at"], work["at"], work["host"])
            yield Finding("ok_is_true", "work_before_data" if is_recovering else "work_without_data", work["at"],
                          f"{work.get('agent') or work['job']} ran on {work['host']} without the shop's data")


def find_false_health(ledgers):
    for trouble in troubles_in(ledgers, {"backups_gone"}, 0, math.inf):
        statuses = [status for status in ledgers["statuses"] if status["at"] > trouble["at"] and status["healthy"] is not None]
        names = [check["name"] for status in statuses for check in status["failing"]]
        names += [notice["name"] for notice in ledgers["notices"] if notice["at"] > trouble["at"]]
        if statuses and not any("backup" in name or "recoverable" in name for name in names):
            yield Finding("ok_is_true", f"unnoticed_{trouble['cause']}", trouble["at"], "backups are gone, and no status or alert says so")
    for ending in ledgers["ending"]:
        versions = set(ending["versions"].values())
        if ending["status"]["healthy"] and (len(versions) > 1 or None in versions):
            yield Finding("ok_is_true", with_context("copy_down" if None in versions else "versions_differ", ledgers, 0, ending["at"]),
                          ending["at"], f"all is healthy, and the shop's versions are {ending['versions']}")


# ---- work

def find_lost_messages(ledgers):
    """A message that came after a host's last backup may have gone with its disk."""
    undone = []
    for loss in ledgers["losses"]:
        recovery = next((record for record in ledgers["recoveries"]
                         if record["host"] == loss["host"] and record["at"] > loss["at"] and record["outcome"] == "done"), None)
        since, until = (saved_until(ledgers, loss, recovery["at"]) - SETTLE_SECONDS / 6, loss["at"]) if recovery else (0, math.inf)
        undone += [message for message in ledgers["accepted"] if since <= message["at"] and message["began"] <= until
                   and (message["via"] == loss["host"] or message["agent"] in ["roamer", f"clerk-{loss['host']}"])]
    accepted = [message for message in ledgers["accepted"] if message["at"] < begin_of(ledgers, "quiet")]
    for _, text, [message] in chaos.find_lost({"accepted": accepted, "done": ledgers["done"], "cancels": [], "undone": undone}):
        yield Finding("messages", with_context("lost", ledgers, message["at"], message["at"] + SETTLE_SECONDS), message["at"],
                      f"{text}: for {message['agent']}, by {message['via']}")


def find_wrong_planned_times(ledgers):
    starts = collections.Counter((run["job"], run["planned"]) for run in ledgers["jobs"] if run["event"] == "begin" and run["planned"])
    for (job, planned), count in starts.items():
        if count > 1:
            yield Finding("planned_times", with_context("twice", ledgers, planned, planned + LATE_JOB_SECONDS), planned,
                          f"{job} began {count} times for one planned time")
    pages = [notice for notice in ledgers["notices"] if notice["subject"] == "chores"]
    for ending, (job, period) in itertools.product(ledgers["ending"], PERIODS.items()):
        for planned in range(math.ceil(begin_of(ledgers, "living") / period) * period, int(ending["at"] - LATE_JOB_SECONDS), period):
            if not (starts[job, planned] or ending["reported"] is None or [job, planned] in ending["reported"]
                    or is_firing_in(pages, planned, ending["at"])):
                yield Finding("planned_times", with_context("unreported", ledgers, planned, planned + period), planned,
                              f"{job} did not run, and neither `caxton runs` nor an alert says so")


def cut_off_runs(ledgers):
    """The last record of each run that has fallen silent."""
    last_records = {run["run"]: run for run in ledgers["jobs"]}.values()
    return [run for run in last_records if run["event"] != "end" and run["at"] + BEAT_SECONDS < begin_of(ledgers, "over")]


def find_cut_off_work(ledgers):
    for run in cut_off_runs(ledgers):
        begin, end = run["at"], run["at"] + BEAT_SECONDS
        is_called_off = not run["planned"] and any(step["kind"] == "start_job" and step.get("outcome") == "interrupted"
                                                   for step in overlapping(ledgers["steps"], begin, end))
        if not is_called_off and not troubles_in(ledgers, UNUSABLE, begin - SETTLE_SECONDS / 2, end):
            yield Finding("changes", with_context("job_cut_off", ledgers, begin, end), begin, f"{run['job']} on {run['host']} did not end")


def find_failed_calls(ledgers):
    for ledger, cause, effects in [("requests", "request_fails", {"off", "service"}), ("sends", "send_fails", UNUSABLE)]:
        for call in ledgers[ledger]:
            begin, end = call["began"], call["at"]
            if call["result"] != "failed" or begin < begin_of(ledgers, "living"):
                continue
            # A single host has no other copy to serve while it is changed.
            is_alone = len(members_at(ledgers, begin)) == 1 and any(
                trouble["at"] <= end for trouble in ledgers["troubles"] if trouble["effect"] == "maintenance"
                and (begin - 15 <= trouble["until"] or "unfinished" in with_context("", ledgers, begin, end)))
            if not is_alone and not troubles_in(ledgers, effects, begin - SETTLE_SECONDS, end):
                yield Finding("changes", with_context(cause, ledgers, begin - 15, end), begin, call["error"])


# ---- the end

def find_bad_ending(ledgers):
    for ending in ledgers["ending"]:
        status, at = ending["status"], ending["at"]
        if status["healthy"] is None:
            yield Finding("advice", with_context("no_status", ledgers, 0, at), at, "`caxton status` answers on no host")
        if status["advice"] is None and not status["healthy"]:
            continue
        for check in status["failing"]:
            yield Finding("advice", with_context(check["name"], ledgers, 0, at), at, f"{check['node_id'] or 'cluster'}: {check['message']}")
        for kind, what in ending["leftovers"]:
            yield Finding("leftovers", with_context(kind, ledgers, 0, at), at, what)


def find_unknown(ledgers):
    """What the history can't say, in words."""
    for ledger in ["requests", "sends"]:
        if count := sum(call["result"] == "unknown" for call in ledgers[ledger]):
            yield f"{count} {ledger} got no answer"
    if not ledgers["ending"]:
        yield "advice and leftovers: a host stayed lost"
    elif ledgers["ending"][0]["status"]["advice"] is None:
        yield "advice: this status has none"
    if not any(loss["at"] > begin_of(ledgers, "last_loss") for loss in ledgers["losses"]):
        yield "the last loss: no host was recoverable"


def count_overlaps(ledgers):
    """{"KIND+KIND": how often two such steps really ran at the same time}."""
    pairs = itertools.combinations(taken_steps(ledgers), 2)
    return dict(collections.Counter("+".join(sorted([first["kind"], second["kind"]])) for first, second in pairs
                                    if min(first["until"], second["until"]) > max(first["at"], second["at"])))


def judge(ledgers):
    finders = [find_unpaged, find_false_pages, find_early_all_clears, find_false_recoveries, find_false_health, find_lost_messages,
               find_wrong_planned_times, find_cut_off_work, find_failed_calls, find_bad_ending]
    return sorted((finding for find in finders for finding in find(ledgers)), key=lambda finding: finding.at)
