"""The first program and the commands of docs/protocols/rabbitmq.md, as they stand there."""

import os
import re
import subprocess
import sys
from pathlib import Path

from cluster import AMQP, SECONDS_MAX
from peer import texts

PAGE = (Path(__file__).parents[2] / "docs/protocols/rabbitmq.md").read_text().partition("\n## Policies")[0]


def blocks(language):
    return re.findall(f"```{language}\n(.*?)```", PAGE, re.DOTALL)


def test_the_first_message_arrives_and_can_be_replayed(there):
    program = blocks("python")[0].replace("127.0.0.1:5672", AMQP[0])
    assert subprocess.check_output([sys.executable, "-c", program], timeout=SECONDS_MAX) == b"Welcome, Anna\n"
    script = "".join(blocks("sh")).replace("highwater ", f"'{os.environ['HIGHWATER_BINARY']}' ")
    assert b"Welcome, Anna\nWelcome, Ben\n" in subprocess.check_output(["bash", "-ec", script], timeout=SECONDS_MAX)
    assert sorted(texts(there.drain("emails"))) == ["Welcome, Anna", "Welcome, Ben"]
