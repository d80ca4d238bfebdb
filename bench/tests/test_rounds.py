import math
import threading
import unittest
from functools import partial
from unittest import mock

from harness import rounds
from harness.commands import RunError
from harness.results import Results


class Rounds(unittest.TestCase):
    def setUp(self):
        self.enterContext(mock.patch.object(rounds, "_wait_until_idle"))
        self.enterContext(mock.patch.object(rounds, "log"))
        self.order, self.results = [], Results()
        self.cases = {"load": {name: partial(self.measure, name) for name in "abc"}}

    def measure(self, name):
        self.order.append(name)
        if name == "b":
            raise RunError("refused")
        return {"rate": 1.0}

    def test_systems_rotate_and_a_failure_stops_nothing(self):
        rounds.interleave(self.cases, self.results, 3)
        self.assertEqual("".join(self.order), "abcbcacab")
        self.assertEqual(self.results.series("load", "b").failures, ["refused"] * 3)
        self.assertEqual(len(self.results.series("load", "c").rounds), 3)
        self.assertTrue(self.results.has_failures())

    def test_systems_that_run_together_overlap_in_each_round(self):
        barrier = threading.Barrier(2, timeout=10)
        systems = dict.fromkeys("ab", lambda: {"place": float(barrier.wait())})
        rounds.together("load", systems, self.results, 3, math.inf)
        self.assertEqual([len(self.results.series("load", name).rounds) for name in "ab"], [3, 3])

    def test_the_time_limit_leaves_one_whole_round(self):
        rounds.interleave(self.cases, self.results, 3, deadline=0)
        self.assertEqual("".join(self.order), "abc")
