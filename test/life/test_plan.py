#!/usr/bin/python3
"""Plans: those that seeds draw, those that people write, and those that are kept."""
import json
import pathlib
import re
import sys
import unittest

sys.dont_write_bytecode = True
sys.path[0] = str(pathlib.Path(__file__).resolve().parents[1])
from life import machines, plan, report  # noqa: E402


class Plans(unittest.TestCase):
    def test_a_seed_gives_one_valid_plan_of_four_kinds(self):
        for seed in range(200):
            drawn = plan.draw(seed)
            self.assertEqual(plan.parse(plan.as_text(plan.draw(seed))), drawn)
            self.assertEqual(len({step["kind"] for step in drawn["steps"]}), 4)

    def test_the_first_eighteen_seeds_have_every_kind(self):
        self.assertEqual({step["kind"] for seed in range(1, 19) for step in plan.draw(seed)["steps"]}, set(plan.KINDS))

    def test_half_of_the_seeds_have_one_host(self):
        self.assertEqual([plan.draw(seed)["hosts"] == 1 for seed in range(100)], [False, True] * 50)

    def test_seeds_overlap_each_kind_and_interrupt_each_operation(self):
        steps = [step for seed in range(500) for step in plan.draw(seed)["steps"]]
        self.assertEqual({step["kind"] for step in steps if "after" in step}, set(plan.KINDS))
        self.assertEqual({step["kind"] for step in steps if "ctrl_c" in step}, {name for name, kind in plan.KINDS.items() if kind.by == "operator"})

    def test_a_file_may_come_from_any_editor(self):
        text = plan.as_text(plan.draw(1))
        self.assertEqual(plan.parse("\ufeff" + text.replace("\n", " \r\n") + "\r\n\r\n"), plan.parse(text))

    def test_a_mistake_is_named_with_its_place(self):
        for step, place in [({"kind": "dance"}, "steps[0].kind"), ({"kind": "cut"}, "steps[0].host"), ("deploy", "steps[0]"),
                            ({"kind": "reboot", "host": "node-3"}, "steps[0].host"),
                            ({"kind": "deploy", "after": -1}, "steps[0].after"), ({"kind": "deploy", "afer": 1}, '"afer"'),
                            ({"kind": "storage_away", "ctrl_c": 1}, '"ctrl_c"'), ({"kind": "storage_clock", "wrong_by": 1}, "steps[0].wrong_by")]:
            self.assertRaisesRegex(ValueError, re.escape(place), plan.parse, json.dumps({"hosts": 1, "steps": [step]}))
        self.assertRaisesRegex(ValueError, "hosts", plan.parse, '{"hosts": 5, "steps": []}')

    def test_each_known_fault_has_a_plan(self):
        planned = {plan.parse(path.read_text()).get("fault") for path in (machines.HERE / "plans").iterdir()}
        self.assertEqual({known.fault for known in report.parse_known((machines.HERE / "known").read_text())} - planned, set())


if __name__ == "__main__":
    unittest.main()
