#!/usr/bin/python3
"""Advice: which commands of `caxton status` the operator types, and how often."""
import collections
import pathlib
import sys
import unittest

sys.dont_write_bytecode = True
sys.path[0] = str(pathlib.Path(__file__).resolve().parents[1])
from life import run  # noqa: E402


def advised(*commands, host="a"):
    return [{"check": "recoverable", "node_id": host, "command": command} for command in commands]


class Advice(unittest.TestCase):
    def setUp(self):
        self.tries = collections.Counter()

    def typed(self, current, rounds=5):
        return [advice["command"] for _ in range(rounds) for advice in run.take_advice(current, current, self.tries)]

    def test_a_command_that_does_not_help_gets_two_tries(self):
        self.assertEqual(self.typed(advised("create", "drill")), ["create", "drill"] * 2)

    def test_the_drill_is_typed_again_after_another_repair(self):
        self.typed(advised("create", "drill"))
        self.assertEqual(self.typed(advised("create --service shop", "drill"), rounds=1), ["create --service shop", "drill"])

    def test_advice_that_comes_back_gets_no_new_tries(self):
        self.typed(advised("create", "drill"))
        self.typed(advised("confirm", "drill"))
        self.assertEqual(self.typed(advised("create", "drill")), [])

    def test_the_advice_for_another_host_gives_no_new_tries(self):
        self.typed(advised("drill"))
        self.assertEqual(self.typed(advised("drill") + advised("create", host="b")), ["create"] * 2)

    def test_what_only_one_status_advises_is_not_typed(self):
        taken = run.take_advice(advised("drill", "confirm"), advised("create", "drill"), self.tries)
        self.assertEqual(list(taken), advised("drill"))


if __name__ == "__main__":
    unittest.main()
