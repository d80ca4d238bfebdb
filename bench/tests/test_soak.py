import tempfile
import unittest
from pathlib import Path

from harness.soak import LOADS, Sample, growth, losses


def failures_with(disk):
    return growth([Sample(second, [disk(second), *[100] * 5]) for second in range(1800)], 1800)[1]


class Verdicts(unittest.TestCase):
    def test_a_leak_fails_but_segments_and_the_warm_up_do_not(self):
        self.assertEqual(failures_with(lambda second: min(second, 100) + second % 60), [])
        leak = failures_with(lambda second: 100 + second / 30)
        self.assertEqual(leak, ["the disk of node 1 has grown from 110 to 158 MiB"])

    def test_a_repeated_message_does_not_make_up_for_a_lost_one(self):
        with tempfile.TemporaryDirectory() as name:
            directory = Path(name)
            self.assertEqual(len(losses(directory)[1]), len(LOADS), "a load without messages proves nothing")
            for load in LOADS:
                (directory / f"{load}.sent").write_text("1\n2\n")
                (directory / f"{load}.received").write_text("1\n1\n" if load == "far" else "2\n1\n")
            self.assertEqual(losses(directory)[1], ["1 of the 2 confirmed messages of the load 'far' have not arrived"])
