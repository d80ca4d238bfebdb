"""The headers that queue groups act on. `highwater produce` checks them with the server's own code."""

from __future__ import annotations

import subprocess

import pytest
from conftest import BINARY, SECONDS_MAX, Node

import highwater

SPANS = ["3 days", "1h30m", " 1h 30 min ", "1.5h", "2M", "7µs", "+5", "0", "1 000 ms", "1s0", str(2**64 - 1)]
SPANS += ["soon", "3 dayz", "3 Days", "3 days, 0:00:00", "PT5M", "1.5", "1h30", "-1", "", "0.0001h", str(2**64)]
TIMES = ["2031-01-31T08:00:00Z", "2031-01-31 08:00:00.5+02:00", "20310131t0800-0330", "9999-12-31T23:59:59Z"]
TIMES += ["2031-06-30T23:59:60Z", "2031-01-31T08:00+01:00[Europe/Paris]", "1927612800000"]
TIMES += ["noon", "2031-01-31", "2031-01-31T08:00:00", "2031-02-30T08:00:00Z", "2031-01-31T25:00:00Z", "5m"]


@pytest.mark.parametrize(("name", "values"), [("delay", SPANS), ("ttl", ["7d", "never"]), ("deliver-at", TIMES)])
def test_a_time_is_refused_if_queues_would_ignore_it(
    node: Node, client: highwater.Client, topic: str, name: str, values: list[str]
) -> None:
    """The client and the server agree on each value."""
    for value in values:
        command = [BINARY, "produce", topic, "--server", node.address, "-H", f"{name}={value}"]
        ran = subprocess.run(command, input="x", capture_output=True, text=True, check=False, timeout=SECONDS_MAX)
        if ran.returncode == 0:
            client.publish(topic, "x", headers={name: value})
            continue
        assert "queue groups use the header" in ran.stderr
        with pytest.raises(ValueError, match=f"would ignore the header {name}"):
            client.publish(topic, "x", headers={name: value})


def test_headers_with_another_meaning_are_sent(
    client: highwater.Client, topic: str, caplog: pytest.LogCaptureFixture
) -> None:
    """A program may forward the headers of a record, which are bytes, or have priorities of its own."""
    for _ in range(2):
        client.publish(topic, "x", headers={"delay": b"soon", "ttl": None, "Delay": "soon", "priority": "high"})
    assert caplog.text.count("ignore the header priority") == 1
