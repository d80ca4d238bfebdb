"""The answers are those that Redis 8.8 has given to the commands in `transcripts`."""

from pathlib import Path

import pytest

from transcript import play


@pytest.mark.parametrize("path", sorted(Path(__file__).with_name("transcripts").iterdir()), ids=lambda it: it.stem)
def test_the_answers_are_those_of_redis(nodes, path):
    wanted = path.read_text()
    assert play(nodes.address("redis", 3), wanted).splitlines() == wanted.splitlines()
