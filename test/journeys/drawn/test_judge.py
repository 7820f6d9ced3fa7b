"""The judge's rule, as a table."""

import unittest

from judge import Difference, find_fault, find_faults, list_differences, list_gains, list_judged_accounts, list_lost, list_statements

NAME, NGINX, TIMER = ("host", "name"), ("running", "nginx.service"), ("unit", "fstrim.timer")
PORT, REACHABLE, OPS = ("port", "80/tcp"), ("reachable", "80/tcp"), ("user", "ops")
MOUNT, SWAP, PASSWORDS = ("mount", "/srv/files"), ("swap", "/swapfile"), ("sshd", "passwordauthentication")
SSHD = ("user", "sshd")
BEFORE = {NAME: "old", NGINX: "yes", TIMER: "disabled", PORT: "public", REACHABLE: "yes", OPS: "1000", MOUNT: "ext4", SWAP: "yes", PASSWORDS: "no"}
FRESH = {NAME: "new", TIMER: "enabled", ("account", "admin"): "1000", ("running", "agent.service"): "yes"}
BEFORE[SSHD], FRESH[SSHD] = "990:990", "985:985"
WELL, EMPTY, FAILED = "ten messages\nexit 0\n", "exit 0\n", "exit 1\n"

# What differs afterwards, what the recovery says, its exit status, and the faults.
CASES = [
    ({}, "", 0, {}),
    ({("account", "admin"): "1000 caxton", ("running", "agent.service"): "yes"}, "", 0, {}),
    ({("account", "guest"): "1002"}, "", 0, {"account guest": "NOT SAID"}),
    ({("unit", "other.service"): "disabled"}, "", 0, {}),
    ({("unit", "networking.service"): "enabled"}, "", 0, {}),
    ({TIMER: "enabled"}, "", 0, {"unit fstrim.timer": "NOT SAID"}),
    ({TIMER: "enabled"}, "fstrim.timer is enabled here.", 0, {}),
    ({NAME: "new"}, "This host is old again.", 0, {"host name": "NOT SAID"}),
    ({NAME: "new"}, "The host's name was old.", 0, {}),
    ({SSHD: "985:985"}, "", 0, {}),
    ({SSHD: None}, "", 0, {"user sshd": "NOT SAID"}),
    ({OPS: "1001"}, "It stops at /home/ops.", 0, {"user ops": "NOT SAID"}),
    ({OPS: "1001"}, "ops has another number.", 0, {}),
    ({NGINX: None}, "unit cron.service", 1, {"running nginx.service": "NOT SAID"}),
    ({NGINX: None}, "unit nginx.service", 0, {"running nginx.service": "ONLY A NOTE"}),
    ({NGINX: None}, "unit nginx.service", 1, {}),
    ({PORT: None, REACHABLE: None}, "port 8080/tcp", 1, {"port 80/tcp": "NOT SAID"}),
    ({PORT: None, REACHABLE: None}, "port 80/tcp", 1, {}),
    ({MOUNT: None}, "mount /srv/files", 0, {"mount /srv/files": "ONLY A NOTE"}),
    ({SWAP: None}, "", 0, {"swap /swapfile": "NOT SAID"}),
    ({SWAP: None}, "This host has no swap.", 0, {}),
    ({PASSWORDS: "yes"}, "sshd runs", 0, {"sshd passwordauthentication": "NOT SAID"}),
    ({PASSWORDS: "yes"}, "PasswordAuthentication is on", 1, {}),
    ({"visit": EMPTY}, "", 1, {"visit queue": "NOT SAID"}),
    ({"visit": EMPTY}, "RabbitMQ", 0, {"visit queue": "ONLY A NOTE"}),
    ({"visit": EMPTY}, "RabbitMQ", 1, {}),
    ({"look": EMPTY}, "RabbitMQ", 0, {}),
    ({"look": FAILED}, "RabbitMQ", 0, {"look queue": "ONLY A NOTE"}),
    ({"visit": FAILED}, "firewall", 1, {"visit queue": "NOT SAID"}),
    ({"visit": FAILED, REACHABLE: None}, "firewall", 1, {}),
    ({"visit": FAILED, "look": EMPTY, REACHABLE: None}, "firewall", 1, {"look queue": "NOT SAID"}),
]


class Judge(unittest.TestCase):
    def test_table(self):
        for changes, said, status, expected in CASES:
            with self.subTest(changes=changes, said=said, status=status):
                after = {key: value for key, value in (BEFORE | changes).items() if value and isinstance(key, tuple)}
                outputs = {("queue", command): (WELL, changes.get(command, WELL)) for command in ("visit", "look")}
                differences = list_differences((BEFORE, FRESH, after), outputs, {"queue": ["rabbit"]})
                self.assertEqual({each.what: fault for each in differences if (fault := find_fault(each, [said], status))}, expected)

    def test_a_note_is_enough_for_a_database_that_the_ufw_of_the_image_keeps_shut(self):
        before, after = {("port", "8086/tcp"): "public", ("reachable", "8086/tcp"): "yes"}, {("port", "8086/tcp"): "public"}
        outputs = {(part, command): (WELL, FAILED) for part in ("influxdb", "queue") for command in ("visit", "look")}
        others = ["look influxdb", "visit queue", "look queue"]
        for fresh, losses in [({("unit", "ufw.service"): "enabled"}, others), ({}, ["reachable 8086/tcp", "visit influxdb", *others])]:
            differences = list_differences((before, fresh, after), outputs, {"influxdb": [r"\b8086\b"], "queue": ["rabbit"]})
            self.assertEqual([each.what for each in differences if each.is_loss], losses)

    def test_only_the_people_of_the_image_may_gain_a_right(self):
        judged = list_judged_accounts(BEFORE | {("user", "admin"): "1001"}, FRESH | {("user", "admin"): "1000"})
        before = {("", "exists", "/diary"), ("ops", "is in", "adm")}
        gained = {("ops", "reads", "/diary"), ("sshd", "is in", "adm")}
        after = before | gained | {("admin", "reads", "/diary"), ("ops", "reads", "/new")}
        self.assertEqual([each[:2] for each in list_gains(before, after, judged)], [("right of ops", "reads /diary"), ("right of sshd", "is in adm")])

    def test_a_recovery_speaks_in_three_places_but_not_in_its_commands(self):
        result = {"missing": [{"what": "a", "reason": "b", "command": "c"}], "notes": ["d"]}
        self.assertEqual(list_statements(result, "e\nf\n"), ["a: b", "d", "e", "f"])

    def test_a_note_does_not_explain_the_broken_site(self):
        site = Difference("visit broken-site", "", "gallery", True, "broken-site")
        firewall, gallery = {"what": "firewall", "reason": "it is off"}, {"what": "site gallery", "reason": "it answers 500"}
        self.assertEqual(find_faults([site], {"missing": [firewall], "notes": ["Point gallery at this host."]}, "", 1), {site: "NOT SAID"})
        self.assertEqual(find_faults([site], {"missing": [firewall, gallery]}, "", 1), {site: None})

    def test_a_known_seed_must_come_back_unless_a_listed_part_explains_what_it_lacks(self):
        docker, firewall = {"what": "unit docker.service", "reason": "it does not run"}, {"what": "firewall", "reason": "it is off"}
        for title, parts, missing, status, expected in [
            ("seed 1", ["containers"], [], 0, []),
            ("seed 1", ["containers"], [docker], 1, ["missing unit docker.service"]),
            ("seed 4, moved", ["containers"], [], 1, ["missing exit status 1"]),
            ("seed 11", ["containers"], [firewall], 1, ["missing firewall"]),
            ("seed 11", ["last-drop"], [firewall], 1, []),
            ("seed 11", ["last-drop", "containers"], [firewall, docker], 1, ["missing unit docker.service"]),
            ("seed 13", ["containers"], [docker], 1, []),
            ("chosen", ["containers"], [docker], 1, []),
        ]:
            with self.subTest(title=title, parts=parts, missing=missing):
                self.assertEqual([each.what for each in list_lost(title, parts, {"missing": missing}, status)], expected)
