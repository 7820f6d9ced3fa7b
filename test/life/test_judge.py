#!/usr/bin/python3
"""The judge, by a table of histories; and the report of its findings."""
import itertools
import pathlib
import sys
import unittest

sys.dont_write_bytecode = True
sys.path[0] = str(pathlib.Path(__file__).resolve().parents[1])
from life import history, judge, report  # noqa: E402

SPANS = itertools.count()


def at(time, ledger, **fields):
    return [{"at": time, "ledger": ledger, **fields}]


def span(begin, end, ledger, **fields):
    number = next(SPANS)
    return at(begin, ledger, span=number, **fields) + at(end, ledger, span=number, **fields)


def trouble(begin, end, effect, cause, host="b"):
    return span(begin, end, "troubles", effect=effect, cause=cause, host=host)


def step(begin, end, kind, outcome="done"):
    return span(begin, end, "steps", kind=kind, by="operator", host="b", outcome=outcome, reason="")


def notice(time, name, subject="b", status="firing", severity="critical"):
    return at(time, "notices", name=name, subject=subject, status=status, severity=severity, since=time - 5, watcher="a", message="")


def upload(time, row, result="ok"):
    return at(time, "requests", began=time, result=result, host="b", row=row, error="refused")


def recovery(rows="", files=None, outcome="done", recoverable=True, lacks=()):
    """Of b, which has a backup from 200 and is lost at 500."""
    return (at(210, "backups", began=200, host="b") + at(205, "dumps", host="b") + trouble(500, 560, "off", "lost_disk")
            + at(501, "losses", host="b", recoverable=recoverable)
            + at(560, "recoveries", began=510, host="b", outcome=outcome, rows=list(rows), files=list(rows if files is None else files),
                 lacks=lacks, error=""))


def move(rows="", files=None):
    """Of b, which is paused from 700 to 760."""
    return trouble(700, 760, "paused", "move") + at(760, "moves", read_at=755, host="b", rows=list(rows), files=list(rows if files is None else files))


def message(time, agent="clerk-b"):
    return at(time, "accepted", began=time, message_id="m", agent=agent, via="a")


def done(time, has_data=True):
    return at(time, "done", message_id="m", agent="clerk-b", host="b", has_data=has_data)


def job(time, *events, run="r", planned=None):
    return [record for event in events for record in at(time, "jobs", job="chores.tick", run=run, event=event, host="b", planned=planned, has_data=True)]


def status(*failing, advice=()):
    """The check `recoverable` fails as for a host that does not answer."""
    return {"healthy": not failing, "advice": advice, "recoverable": ["a"],
            "failing": [{"name": name, "node_id": "b", "status": "unknown" if name == "recoverable" else "warning", "message": ""} for name in failing]}


def ending(time=150, **fields):
    return at(time, "ending", **{"status": status(), "versions": {"a": "1", "b": "1"}, "leftovers": [], "reported": [], **fields})


def framed(records):
    frame = at(0, "members", hosts=["a", "b"]) + at(100, "phases", name="living") + at(990, "phases", name="quiet") + at(999, "phases", name="over")
    return sorted(frame + records, key=lambda record: record["at"])


SHUTDOWN = trouble(200, 400, "off", "shutdown")
SHOP_DOWN = trouble(200, 400, "service", "stopped_shop")
FROZEN = trouble(190, 410, "watcher", "frozen", "a") + notice(230, "watcher_down", "a", severity="warning")
GONE = trouble(200, 230, "backups_gone", "rollback", None)
INWARD_CUT = trouble(200, 400, "cut", "cut_inward")
HALF_UPGRADED = step(110, 120, "upgrade", "interrupted") + step(500, 600, "upgrade")
PAGE_AND_ALL_CLEAR = notice(240, "node_down") + notice(300, "node_down", status="resolved")
FAILED_MOVE = step(700, 760, "move", "failed")
FAILED_SEND = at(210, "sends", began=210, result="failed", error="503")

# (rule and cause, a history that breaks it, similar ones that break nothing)
TABLE = [
    ("paged shutdown", SHUTDOWN,
     [SHUTDOWN + notice(240, "node_down"), trouble(200, 250, "off", "shutdown"), SHUTDOWN + trouble(190, 400, "maintenance", "reboot"),
      SHUTDOWN + at(240, "refusals"), SHUTDOWN + trouble(200, 400, "off", "power_cut", "a")]),
    ("page_has_cause second_cluster", notice(240, "second_cluster"), [step(200, 300, "second_cluster") + notice(240, "second_cluster")]),
    ("page_has_cause patching_failed", notice(240, "patching_failed"), [step(200, 300, "patch_and_roll_back") + notice(240, "patching_failed")]),
    ("paged shutdown", SHUTDOWN + notice(300, "node_down"), []),
    ("paged shutdown", SHUTDOWN + notice(240, "node_down", severity="warning"), []),
    ("paged shutdown", SHUTDOWN + trouble(190, 400, "maintenance", "deploy", None) + trouble(150, 165, "receiver", "away", None), []),
    ("paged shutdown", trouble(110, 150, "off", "power_cut") + notice(145, "node_down") + notice(180, "node_down", status="resolved") + SHUTDOWN,
     [trouble(110, 150, "off", "power_cut") + notice(145, "node_down") + SHUTDOWN]),
    ("paged stopped_shop with frozen", SHOP_DOWN + FROZEN, [SHOP_DOWN + FROZEN + notice(250, "service_down", "shop")]),
    ("paged certificate_ends", trouble(200, 400, "node", "certificate_ends") + notice(210, "certificate_about_to_expire", severity="warning"),
     [trouble(200, 400, "node", "certificate_ends") + notice(210, "certificate_about_to_expire")]),
    ("paged cut_inward", step(110, 120, "upgrade") + INWARD_CUT, []),
    ("paged cut_inward with upgrade", step(110, 210, "upgrade") + INWARD_CUT, []),
    ("all_clear shutdown with unfinished_upgrade", HALF_UPGRADED + SHUTDOWN + PAGE_AND_ALL_CLEAR, []),
    ("paged power_cut with unfinished_upgrade", HALF_UPGRADED + trouble(200, 400, "off", "power_cut"), []),
    ("paged frozen", trouble(200, 400, "checks", "frozen"), [trouble(200, 300, "checks", "frozen")]),
    ("page_has_cause node_down with reboot", step(200, 300, "reboot") + notice(240, "node_down"),
     [notice(240, "unit_failed", severity="warning"), trouble(200, 235, "off", "power_cut") + notice(240, "node_down")]),
    ("page_has_cause node_down with power_cut", trouble(200, 250, "off", "power_cut", "a") + notice(240, "node_down"), []),
    ("all_clear stopped_shop", SHOP_DOWN + notice(220, "service_down", "shop") + notice(250, "service_down", "shop", "resolved"),
     [SHOP_DOWN + notice(220, "service_down", "shop") + notice(700, "service_down", "shop", "resolved")]),
    ("all_clear shutdown", SHUTDOWN + notice(240, "node_down") + notice(300, "node_down", status="resolved") + notice(300.5, "node_down"),
     [SHUTDOWN + notice(240, "node_down") + notice(300, "node_down", status="resolved") + notice(300.5, "cluster_split_brain")]),
    ("ok_is_true rows_lost with lost_disk", upload(150, "x") + recovery(),
     [upload(150, "x") + recovery("x"), upload(300, "x") + recovery(), upload(150, "x", "unknown") + recovery()]),
    ("ok_is_true file_of_new_row_missing", upload(203, "x") + recovery("x", ""), [upload(203, "x") + recovery("", "x")]),
    ("ok_is_true file_missing", upload(110, "x") + recovery("x", ""), []),
    ("ok_is_true recovery_fails with lost_disk", recovery(outcome="failed"),
     [recovery(outcome="failed", recoverable=False) + GONE, recovery(outcome="failed") + trouble(505, 570, "storage", "away", None)]),
    ("ok_is_true recovery_fails with lost_disk", recovery(outcome="failed", recoverable=False), []),
    ("ok_is_true no_backup with lost_disk", recovery(lacks=["node"]), [recovery(recoverable=False, lacks=["node"]) + GONE]),
    ("ok_is_true work_before_data", recovery() + done(540, has_data=False), [recovery() + done(540)]),
    ("ok_is_true unnoticed_rollback", GONE + at(240, "statuses", **status("recoverable")), [GONE + at(240, "statuses", **status("backup")), GONE]),
    ("ok_is_true versions_differ with deploy unfinished_deploy", step(110, 120, "deploy", "interrupted") + ending(versions={"a": "1", "b": "2"}),
     [step(110, 120, "deploy", "interrupted") + ending()]),
    ("ok_is_true move_loses_rows with move", upload(701, "x") + move("", "x"),
     [upload(701, "x") + move("x"), upload(701, "x", "unknown") + move(), upload(757, "x") + move(), upload(300, "x") + recovery() + move()]),
    ("ok_is_true move_loses_files with move", upload(701, "x") + move("x", ""), []),
    ("ok_is_true move_loses_rows with lost_disk move", upload(150, "x") + recovery("x") + move("", "x"), []),
    ("ok_is_true move_fails with move unfinished_move", FAILED_MOVE,
     [FAILED_MOVE + step(800, 900, "move"), FAILED_MOVE + GONE, FAILED_MOVE + trouble(650, 710, "off", "lost_disk", "a")]),
    ("page_has_cause node_down with move", move() + notice(740, "node_down"), [move()]),
    ("page_has_cause service_down with move", move() + notice(740, "service_down", "shop"), []),
    ("paged stopped_shop", SHOP_DOWN, [SHOP_DOWN + trouble(190, 400, "paused", "move")]),
    ("paged shutdown", SHUTDOWN, [SHUTDOWN + trouble(190, 400, "paused", "move", "a")]),
    ("changes request_fails", upload(900, "x", "failed") + move(), [upload(710, "x", "failed") + move()]),
    ("changes send_fails", FAILED_SEND + move(), [FAILED_SEND + trouble(200, 260, "paused", "move")]),
    ("changes job_cut_off with move", job(710, "begin") + move(), []),
    ("messages lost with move", message(699) + move(), []),
    ("messages lost", message(150), [message(150) + done(155)]),
    ("messages lost", message(150) + recovery(), [message(300) + recovery()]),
    ("messages lost", message(300, "clerk-a") + recovery(), []),
    ("planned_times twice", job(120, "begin", "end", planned=120) + job(125, "begin", "end", run="s", planned=120),
     [job(120, "begin", "end", planned=120) + job(125, "begin", "end", run="s")]),
    ("planned_times unreported", ending(350),
     [ending(350) + job(120, "begin", "end", planned=120), ending(350, reported=[["chores.tick", 120]]), ending(350, reported=None)]),
    ("planned_times unreported with lost_disk", ending(350) + trouble(110, 150, "off", "lost_disk"),
     [ending(350) + trouble(110, 150, "off", "lost_disk") + trouble(115, 160, "off", "lost_disk", "a")]),
    ("changes job_cut_off with patch", step(200, 300, "patch") + job(210, "begin"),
     [step(200, 300, "patch") + job(210, "begin", "end"), job(210, "begin") + trouble(212, 240, "off", "power_cut"), job(995, "begin")]),
    ("changes request_fails with deploy", step(200, 300, "deploy") + upload(210, "x", "failed"),
     [step(200, 300, "deploy") + upload(210, "x", "unknown"), trouble(200, 220, "service", "stopped_shop") + upload(210, "x", "failed")]),
    ("changes send_fails with restart", step(200, 300, "restart") + FAILED_SEND, [trouble(200, 220, "cut", "cut") + FAILED_SEND]),
    ("advice backup", ending(status=status("backup", advice=None)), [ending()]),
    ("leftovers silence", ending(leftovers=[["silence", "b"]]), [ending()]),
]


def verdict(records):
    return [f"{finding.rule} {finding.cause}" for finding in judge.judge(history.sort_into_ledgers(framed(records)))]


class Judge(unittest.TestCase):
    def test_table(self):
        for number, (expected, bad, good_ones) in enumerate(TABLE):
            with self.subTest(f"row {number}: {expected}"):
                self.assertEqual(verdict(bad), [expected])
                self.assertEqual([verdict(good) for good in good_ones], [[]] * len(good_ones))

    def test_each_rule_has_both_histories(self):
        self.assertEqual({expected.split()[0] for expected, _, good_ones in TABLE if good_ones}, set(judge.RULES))

    def test_only_steps_that_have_run_together_overlap(self):
        records = step(100, 200, "deploy") + step(150, 250, "cut") + step(250, 300, "patch") + step(160, 161, "drain", "skipped")
        self.assertEqual(judge.count_overlaps(history.sort_into_ledgers(framed(records))), {"cut+deploy": 1})


class Report(unittest.TestCase):
    known = report.parse_known("\ufeff# a comment\r\nG1 paged shutdown \r\n\r\n")

    def passes(self, records, **plan):
        return report.report({"steps": [], **plan}, records, self.known)[1]

    def test_a_known_fault_excuses_only_its_rule_and_cause(self):
        self.assertTrue(self.passes(framed(SHUTDOWN)))
        self.assertFalse(self.passes(framed(trouble(200, 400, "off", "power_cut"))))

    def test_a_known_fault_that_passes_fails_its_plan(self):
        self.assertTrue(self.passes(framed(SHUTDOWN), fault="G1"))
        self.assertFalse(self.passes(framed([]), fault="G1"))
        self.assertTrue(self.passes(framed([]), fault="fixed"))

    def test_half_a_history_does_not_pass(self):
        self.assertFalse(self.passes(framed([])[:-1]))
        self.assertFalse(self.passes([]))

    def test_a_failure_shows_plan_rule_and_events(self):
        text = "\n".join(report.report({"steps": [{"kind": "shutdown"}]}, framed(SHUTDOWN), [])[2])
        for part in ["BROKEN: paged shutdown", judge.RULES["paged"], '200 s  troubles: effect="off"', '{"kind": "shutdown"}']:
            self.assertIn(part, text)

    def test_a_wrong_line_is_refused_with_its_number(self):
        for line in ["G1 paged", "G1 pagd shutdown", "G1 paged ("]:
            self.assertRaisesRegex(ValueError, "line 2", report.parse_known, f"\n{line}")


if __name__ == "__main__":
    unittest.main()
