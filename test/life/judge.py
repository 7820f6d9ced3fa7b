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
    "ok_is_true": "a recoverable host comes back with all that was backed up, a move works and loses nothing, and the status hides no lost backup and no odd copy",
    "messages": "no acknowledged message is lost",
    "planned_times": "each planned time runs once, or is reported",
    "changes": "cx's own changes cut off no work, and fail no request and no send",
    "advice": "the commands of `caxton status` make the cluster healthy",
    "leftovers": "nothing is left over",
}
PAGE_SECONDS = 90  # node_down and a split wait for 30 in settings/policies/alerts.yaml
CHECKS_SECONDS = 180  # results count for a minute, and host_not_watched waits for another
SETTLE_SECONDS = 60  # after a trouble, until gossip, leases and the balancer have caught up
EDGE_SECONDS = 15  # the ends of a span are not sharp: a boot, for example, is noted only when it is over
RECEIVER_SECONDS = 300  # a receiver that has refused is tried again every few minutes
LATE_JOB_SECONDS = 200  # a planned time without a run is critical after 3 minutes
DUMP_SECONDS = 30  # from the begin of a backup to its dump, at most
BEAT_SECONDS = 15  # a job that is silent for longer has ended
PERIODS = {"chores.tick": 60, "chores.import": 180}  # settings/services/chores.yaml

UNUSABLE = {"off", "node", "cut", "disk"}  # effects by which a node may fail its work
# For each effect, the alerts that tell of it.
TOLD_BY = {
    "off": {"node_down", "cluster_split_brain"},
    "node": {"node_down", "cluster_split_brain", "gossip_down"},
    "cut": {"node_down", "cluster_split_brain"},
    "service": {"service_down"},
    "disk": {"disk_not_writable", "filesystem_full"},
    "revoked": {"second_cluster"},
    "watcher": {"watcher_down"},
    "checks": {"services_not_checked", "host_not_watched", "service_down", "timer_failed"},
}
WARNING_IS_ENOUGH = {"watcher", "checks"}  # the application still works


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


def unfinished_kinds(ledgers, at):
    """The operators' kinds whose last step by then has not ended well."""
    last = {step["kind"]: step for step in taken_steps(ledgers) if step["by"] == "operator" and step["until"] <= at}
    return {kind for kind, step in last.items() if step.get("outcome") != "done"}


def with_context(cause, ledgers, begin, end):
    """Adds the troubles and the operators' steps of that time, and what was unfinished by then."""
    words = {trouble["cause"] for trouble in overlapping(ledgers["troubles"], begin, end) if trouble["effect"] != "maintenance"}
    words |= {step["kind"] for step in overlapping(taken_steps(ledgers), begin, end) if step["by"] == "operator"}
    words |= {f"unfinished_{kind}" for kind in unfinished_kinds(ledgers, end)}
    words.discard(cause)
    return f"{cause} with {' '.join(sorted(words))}" if words else cause


# ---- alerts

def tells_of(notice, trouble):
    subject = "shop" if notice["name"] == "service_down" else trouble["host"]
    return notice["name"] in TOLD_BY.get(trouble["effect"], ()) and (notice["subject"] == subject or notice["name"] == "cluster_split_brain")


def names_cause(notice, trouble):
    """A host with an ended certificate still answers on the connections that a watcher keeps, so this page may come a minute earlier."""
    return (notice["name"], notice["subject"], trouble["cause"]) == ("certificate_about_to_expire", trouble["host"], "certificate_ends")


def is_firing_in(notices, begin, end):
    """The receiver gets one of these in that time, or has one from before without its all-clear."""
    before = {(notice["name"], notice["subject"]): notice for notice in notices if notice["at"] < begin}
    return any(notice["status"] == "firing" for notice in [*before.values(), *(each for each in notices if begin <= each["at"] <= end)])


def may_be_quiet(ledgers, trouble, at):
    """Nobody can send, the host is in maintenance or moves, or the alert of a dead host stands for this one."""
    effect, host = trouble["effect"], trouble["host"]
    folded_into = set() if effect in ["off", "node", "cut"] else {"off", "node", "cut"}
    # A change of all copies of the shop excuses no host's death.
    return (any(other["host"] or effect == "service" for other in troubles_in(ledgers, {"maintenance", "paused", *folded_into}, at, at, host))
            or any(at - RECEIVER_SECONDS <= refusal["at"] <= at for refusal in ledgers["refusals"])
            or all(troubles_in(ledgers, {"off", "watcher", "paused"}, at, at, member) for member in members_at(ledgers, at)))


def page_deadline(ledgers, trouble):
    """None: no page is due."""
    loud_seconds = 0
    for at in range(math.ceil(trouble["at"]), int(trouble["until"])):
        loud_seconds = 0 if may_be_quiet(ledgers, trouble, at) else loud_seconds + 1
        if loud_seconds == (CHECKS_SECONDS if trouble["effect"] == "checks" else PAGE_SECONDS):
            return at
    return None


def as_seen(ledgers):
    """The troubles for as long as cx must know of them: a lost host only until somebody begins to replace it or takes over."""
    answers = [(record["host"], record["began"]) for record in ledgers["recoveries"]]
    answers += [(step["host"], step["at"]) for step in taken_steps(ledgers) if step["kind"] == "take_over"]
    for trouble in ledgers["troubles"]:
        ends = [at for host, at in answers if trouble["cause"] == "lost_disk" and host == trouble["host"] and at >= trouble["at"] - SETTLE_SECONDS]
        yield {**trouble, "until": min([trouble["until"], *ends])}


def find_unpaged(ledgers):
    for trouble in as_seen(ledgers):
        deadline = trouble["effect"] in TOLD_BY and page_deadline(ledgers, trouble)
        notices = [notice for notice in ledgers["notices"]
                   if (tells_of(notice, trouble) or names_cause(notice, trouble))
                   and (notice["severity"] == "critical" or trouble["effect"] in WARNING_IS_ENOUGH)]
        if deadline and not is_firing_in(notices, trouble["at"], deadline):
            yield Finding("paged", with_context(trouble["cause"], ledgers, trouble["at"], trouble["until"]), trouble["at"],
                          f"{trouble['cause']} on {trouble['host']} lasted {trouble['until'] - trouble['at']:.0f} s, and no alert came in time")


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
        case "second_cluster", _:
            return any(step["kind"] == "second_cluster" and step["at"] <= end for step in taken_steps(ledgers))
        case "patching_failed", _:  # a rollback stops the other hosts until it is dismissed
            return "patch" in unfinished or any(step["kind"] == "patch_and_roll_back" and step["at"] <= end for step in taken_steps(ledgers))
        case "watcher_down" | "host_not_watched", host:
            return troubles_in(ledgers, {"watcher", "checks"}, begin, end, host)
        case "services_not_checked", host:
            return troubles_in(ledgers, {"checks"}, begin, end, host)
        case "certificate_about_to_expire", host:
            return troubles_in(ledgers, {"node"}, begin, end, host)
        case "cluster_split_brain" | "gossip_down" | "high_error_rate", _:
            return troubles_in(ledgers, UNUSABLE, begin, end)
    return False


def find_false_pages(ledgers):
    for page in ledgers["notices"]:
        if page["severity"] == "critical" and page["status"] == "firing" and not has_cause(ledgers, page):
            yield Finding("page_has_cause", with_context(page["name"], ledgers, page["since"] - EDGE_SECONDS, page["at"]), page["at"],
                          f"{page['name']} {page['subject']}: {page['message']}")


def find_early_all_clears(ledgers):
    for notice, trouble in itertools.product(ledgers["notices"], as_seen(ledgers)):
        if notice["status"] != "resolved" or not tells_of(notice, trouble) or notice["at"] >= trouble["until"] - EDGE_SECONDS:
            continue
        told = [other for other in ledgers["notices"] if tells_of(other, trouble) and other["at"] <= notice["at"] + 1]
        # The all-clear of an earlier failure may be on its way as this one begins.
        is_about_it = (notice["at"] > trouble["at"] + SETTLE_SECONDS
                       or any(other["status"] == "firing" and other["at"] > trouble["at"] for other in told))
        is_replaced = is_firing_in([other for other in told if other["name"] != notice["name"]], math.inf, math.inf)
        if is_about_it and not is_replaced:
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


def rows_to_expect(ledgers, host, at, until):
    """Those that the host has acknowledged by `until`. What a loss before `at` has rightly taken is not expected again."""
    earlier = last_before([record for record in ledgers["recoveries"] if record["outcome"] == "done"], host, at)
    since = earlier["at"] if earlier else 0
    return {*(earlier["rows"] if earlier and until else []),
            *(request["row"] for request in ledgers["requests"]
              if request["result"] == "ok" and request["host"] == host and since < request["at"] < until)}


def is_owed(ledgers, loss, recovery):
    """cx has called the host recoverable, or the storage has all its backups. And no other fault has struck meanwhile."""
    during = troubles_in(ledgers, {"storage", "daemon", *UNUSABLE}, recovery["began"], recovery["at"])
    if any(trouble["cause"] != "lost_disk" for trouble in during):
        return False
    return (last_before(ledgers["backups"], loss["host"], loss["at"]) or loss["recoverable"]) and not troubles_in(
        ledgers, {"backups_gone"}, loss["at"] if loss["recoverable"] else 0, recovery["at"])


def find_false_recoveries(ledgers):
    for recovery in ledgers["recoveries"]:
        host, at = recovery["host"], recovery["at"]
        loss = last_before(ledgers["losses"], host, at)
        is_last_try = not any(other["host"] == host and other["at"] > at for other in ledgers["recoveries"])
        if recovery["outcome"] == "failed" and is_last_try and is_owed(ledgers, loss, recovery):
            yield Finding("ok_is_true", with_context("recovery_fails", ledgers, 0, at), at, f"{host} stays lost: {recovery['error']}")
        if recovery["outcome"] != "done":
            continue
        if recovery["lacks"] and is_owed(ledgers, loss, recovery):
            yield Finding("ok_is_true", with_context("no_backup", ledgers, 0, at), at, f"{host} finds no backup: {', '.join(recovery['lacks'])}")
        if missing := rows_to_expect(ledgers, host, loss["at"], saved_until(ledgers, loss, at)) - set(recovery["rows"]):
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


def find_false_moves(ledgers):
    """The operator tries a move again when the faults have ended. Then it must work, unless backups or hosts are gone."""
    for step in {step["host"]: step for step in ledgers["steps"] if step["kind"] == "move"}.values():
        if step.get("outcome") == "failed" and not (troubles_in(ledgers, {"backups_gone"}, 0, step["until"])
                                                    or troubles_in(ledgers, UNUSABLE, step["at"], step["until"])):
            yield Finding("ok_is_true", with_context("move_fails", ledgers, 0, step["until"]), step["until"],
                          f"the move of {step['host']} does not end: {step['reason']}")
    for move in ledgers["moves"]:
        host, at = move["host"], move["at"]
        expected = rows_to_expect(ledgers, host, at, move["read_at"])
        for part in ["rows", "files"]:
            if missing := expected - set(move[part]):
                yield Finding("ok_is_true", with_context(f"move_loses_{part}", ledgers, 0, at), at,
                              f"after its move, {host} lacks {len(missing)} acknowledged {part}, such as {min(missing)}")


def find_false_health(ledgers):
    for trouble in troubles_in(ledgers, {"backups_gone"}, 0, math.inf):
        begin, end = trouble["at"], trouble["until"] + PAGE_SECONDS
        statuses = [status for status in ledgers["statuses"] if begin < status["at"] <= end and status["healthy"] is not None]
        names = [check["name"] for status in statuses for check in status["failing"] if check["status"] != "unknown"]
        names += [notice["name"] for notice in ledgers["notices"] if begin < notice["at"] <= end]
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
        since, until = (saved_until(ledgers, loss, recovery["at"]) - EDGE_SECONDS, loss["at"]) if recovery else (0, math.inf)
        undone += [message for message in ledgers["accepted"] if since <= message["at"] and message["began"] <= until
                   and (message["via"] == loss["host"] or message["agent"] in ["roamer", f"clerk-{loss['host']}"])]
    accepted = [message for message in ledgers["accepted"] if message["at"] < begin_of(ledgers, "quiet")]
    for _, text, [message] in chaos.find_lost({"accepted": accepted, "done": ledgers["done"], "cancels": [], "undone": undone}):
        yield Finding("messages", with_context("lost", ledgers, message["at"], message["at"] + SETTLE_SECONDS), message["at"],
                      f"{text}: for {message['agent']}, by {message['via']}")


def is_forgotten(ledgers, at):
    """All hosts were lost then or later, and with them what cx knew of that time."""
    lost = [trouble for trouble in ledgers["troubles"] if trouble["cause"] == "lost_disk" and trouble["at"] < begin_of(ledgers, "last_loss")]
    return any(at <= last["until"] + SETTLE_SECONDS
               and {other["host"] for other in overlapping(lost, last["at"], last["at"])} >= set(members_at(ledgers, last["at"])) for last in lost)


def find_wrong_planned_times(ledgers):
    starts = collections.Counter((run["job"], run["planned"]) for run in ledgers["jobs"] if run["event"] == "begin" and run["planned"])
    for (job, planned), count in starts.items():
        if count > 1:
            yield Finding("planned_times", with_context("twice", ledgers, planned, planned + LATE_JOB_SECONDS), planned,
                          f"{job} began {count} times for one planned time")
    pages = [notice for notice in ledgers["notices"] if notice["subject"] == "chores"]
    for ending, (job, period) in itertools.product(ledgers["ending"], PERIODS.items()):
        for planned in range(math.ceil(begin_of(ledgers, "living") / period) * period, int(ending["at"] - LATE_JOB_SECONDS), period):
            told_by = max([planned + LATE_JOB_SECONDS, *(each["until"] for each in troubles_in(ledgers, UNUSABLE, planned, planned + period))])
            if not (starts[job, planned] or ending["reported"] is None or [job, planned] in ending["reported"]
                    or is_forgotten(ledgers, planned) or is_firing_in(pages, planned, told_by + PAGE_SECONDS)):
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
        if not is_called_off and not troubles_in(ledgers, UNUSABLE, begin - 2 * EDGE_SECONDS, end):
            yield Finding("changes", with_context("job_cut_off", ledgers, begin, end), begin, f"{run['job']} on {run['host']} did not end")


def find_failed_calls(ledgers):
    for ledger, cause, effects in [("requests", "request_fails", {"off", "service"}), ("sends", "send_fails", UNUSABLE)]:
        for call in ledgers[ledger]:
            begin, end = call["began"], call["at"]
            lacks_certificate = "via" in call and call["via"] not in members_at(ledgers, begin)  # its host is still being added
            if call["result"] != "failed" or lacks_certificate or begin < begin_of(ledgers, "living"):
                continue
            # A single host has no other copy to serve while it is changed.
            is_alone = len(members_at(ledgers, begin)) == 1 and (
                troubles_in(ledgers, {"maintenance"}, begin - EDGE_SECONDS, end) or unfinished_kinds(ledgers, end))
            if not is_alone and not troubles_in(ledgers, {"paused", *effects}, begin - SETTLE_SECONDS, end):
                yield Finding("changes", with_context(cause, ledgers, begin - EDGE_SECONDS, end), begin, call["error"])


# ---- the end

def find_bad_ending(ledgers):
    for ending in ledgers["ending"]:
        status, at = ending["status"], ending["at"]
        if status["healthy"] is None:
            yield Finding("advice", with_context("no_status", ledgers, 0, at), at, "`caxton status` answers on no host")
        if status["healthy"] and not status["recoverable"]:
            yield Finding("advice", with_context("recoverable", ledgers, 0, at), at, "all is healthy, and no host is recoverable")
        for check in status["failing"]:
            yield Finding("advice", with_context(check["name"], ledgers, 0, at), at, f"{check['node_id'] or 'cluster'}: {check['message']}")
        for kind, what in ending["leftovers"]:
            yield Finding("leftovers", with_context(kind, ledgers, 0, at), at, what)


def find_unknown(ledgers):
    """What the history can't say, in words."""
    for ledger in ["requests", "sends"]:
        if count := sum(call["result"] == "unknown" for call in ledgers[ledger]):
            yield f"{count} {ledger} got no answer from the shop, as when its host is off"
    if not ledgers["ending"]:
        yield "advice, leftovers, missed times and the last loss: a host stayed lost"
    for ending in ledgers["ending"]:
        if ending["status"]["advice"] is None:
            yield "advice: the status has none"
        if ending["reported"] is None:
            yield "missed times: `caxton runs` gave no answer"
        if not any(loss["at"] > ending["at"] for loss in ledgers["losses"]):
            yield "the last loss: no host was recoverable"


def count_overlaps(ledgers):
    """{"KIND+KIND": how often two such steps really ran at the same time}."""
    pairs = itertools.combinations(taken_steps(ledgers), 2)
    return dict(collections.Counter("+".join(sorted([first["kind"], second["kind"]])) for first, second in pairs
                                    if min(first["until"], second["until"]) > max(first["at"], second["at"])))


def judge(ledgers):
    finders = [find_unpaged, find_false_pages, find_early_all_clears, find_false_recoveries, find_false_moves, find_false_health,
               find_lost_messages, find_wrong_planned_times, find_cut_off_work, find_failed_calls, find_bad_ending]
    return sorted((finding for find in finders for finding in find(ledgers)), key=lambda finding: finding.at)
