"""The draw, with the real parts and with made-up ones."""

import itertools
import re
import unittest

from draw import IMAGES, draw, read_header, read_parts
from judge import MAY_BE_MISSING

MADE_UP = {f"big{n}": {"big", "80"} for n in range(6)} | {f"web{n}": {"80"} for n in range(6)} | {f"small{n}": set() for n in range(24)}


class Draw(unittest.TestCase):
    def test_each_round_has_each_part_once_and_each_image_and_no_clash(self):
        for takes, first in itertools.product((read_parts(), MADE_UP), (1, 13, 25, 1201)):
            images, hands = zip(*(draw(takes, seed) for seed in range(first, first + 12)), strict=True)
            self.assertEqual(set(images), set(IMAGES))
            self.assertCountEqual(itertools.chain(*hands), takes)
            for hand in hands:
                self.assertEqual([pair for pair in itertools.combinations(hand, 2) if takes[pair[0]] & takes[pair[1]]], [])

    def test_the_parts_are_spread_evenly(self):
        self.assertEqual({len(draw(MADE_UP, seed)[1]) for seed in range(1, 25)}, {3})

    def test_later_seeds_have_other_mixes(self):
        self.assertGreater(len({frozenset(draw(MADE_UP, seed)[1]) for seed in range(1, 37)}), 30)

    def test_the_order_of_the_directory_does_not_count(self):
        self.assertEqual(draw(MADE_UP, 5), draw(dict(reversed(MADE_UP.items())), 5))

    def test_a_part_without_room_is_named(self):
        with self.assertRaisesRegex(ValueError, "the part late"):
            draw({f"web{n}": {"80", "443"} for n in range(12)} | {"late": {"80"}}, 1)

    def test_the_seeds_of_the_release_check_keep_their_titles_with_further_parts(self):
        titles = {1: ("bare", "containers"), 2: ("cloud", "mail"), 4: ("bare", "docker-databases"), 9: ("ufw", "pg-second")}
        for further, (seed, (image, part)) in itertools.product(({}, {"a": set()}, {"a": {"big", "docker", "postgresql"}}), titles.items()):
            drawn = draw(read_parts() | further, seed)
            self.assertEqual(drawn[0], image)
            self.assertIn(part, drawn[1])
            self.assertFalse(MAY_BE_MISSING.keys() & drawn[1])

    def test_only_one_server_of_a_round_may_end_with_1(self):
        takes = read_parts()
        for first in range(1, 120, 12):
            self.assertEqual(sum(bool(MAY_BE_MISSING.keys() & draw(takes, seed)[1]) for seed in range(first, first + 12)), 1)

    def test_no_pattern_of_a_part_matches_everything(self):
        for part in read_parts():
            for pattern in read_header(part, "named-by"):
                self.assertIsNone(re.search(pattern, ""), part)
