"""Closing a client, or a signal, ends its workers and loops gracefully."""

from __future__ import annotations

import asyncio
import subprocess
import sys

import pytest
from conftest import SECONDS_MAX, Node

import highwater


def run(script: str, node: Node, topic: str) -> str:
    """Run a program that must end without errors, and return its output."""
    start = "import asyncio, signal, sys, threading, highwater\n_, address, topic = sys.argv\n"
    command = [sys.executable, "-c", start + script, node.address, topic]
    ran = subprocess.run(command, capture_output=True, text=True, check=False, timeout=SECONDS_MAX)
    assert (ran.returncode, ran.stderr) == (0, "")
    return ran.stdout


TWO_TASKS = """
async def main():
    usual = signal.getsignal(signal.SIGTERM)
    async with highwater.AsyncClient(address) as client:
        async def handle(message): pass
        first, *others = [client.worker(topic, group) for group in "abc"]
        tasks = [asyncio.create_task(worker.run(handle)) for worker in (first, *others)]
        first.stop()
        await tasks[0]
        signal.raise_signal(signal.SIGTERM)
        await asyncio.gather(*tasks)
    assert signal.getsignal(signal.SIGTERM) == usual
asyncio.run(main())
"""

TWO_THREADS = """
client, begun = highwater.Client(address), threading.Event()
thread = threading.Thread(target=client.worker(topic, "a").run, args=(lambda _: begun.set(),))
thread.start()
begun.wait()
client.worker(topic, "b").run(lambda _: signal.raise_signal(signal.SIGTERM))
thread.join()
"""


@pytest.mark.parametrize("script", [TWO_TASKS, TWO_THREADS], ids=["tasks", "threads"])
def test_a_signal_stops_every_worker(node: Node, client: highwater.Client, topic: str, script: str) -> None:
    """The worker that began first need not be the last to end."""
    client.publish(topic, "x")
    run(script, node, topic)
