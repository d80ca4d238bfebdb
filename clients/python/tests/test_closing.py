"""Closing a client, or a signal, ends its workers and loops gracefully."""

from __future__ import annotations

import asyncio
import subprocess
import sys
import threading
import time

import pytest
from conftest import SECONDS_MAX, Node, until

import highwater


def assert_left_at(node: Node, group: str, offset: int) -> None:
    """Check that a group has no member, and has committed this offset."""
    [described] = node.run("group", "describe", group)
    assert not described["members"]
    assert f"'current': {offset}" in str(described)


def fill(client: highwater.Client, topic: str) -> None:
    """Publish three records to one partition."""
    for number in range(3):
        client.publish(topic, str(number), partition=0)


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


FORKED_CHILD = """
import os
def handle(_):
    if (child := os.fork()) == 0:
        os._exit(signal.getsignal(signal.SIGTERM) != signal.SIG_DFL)
    print(os.waitpid(child, 0)[1])
    worker.stop()
worker = highwater.Client(address).worker(topic, "a")
worker.run(handle)
"""


def test_a_forked_child_ends_at_sigterm(
    node: Node, client: highwater.Client, topic: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    """It has no worker that the parent's signal handler could stop."""
    monkeypatch.setenv("GRPC_ENABLE_FORK_SUPPORT", "0")  # gRPC's own threads can abort in a child
    monkeypatch.setenv("PYTHONWARNINGS", "ignore::DeprecationWarning")  # for a fork beside threads
    client.publish(topic, "x")
    assert run(FORKED_CHILD, node, topic) == "0\n"


async def test_closing_after_break_commits_and_leaves(node: Node, client: highwater.Client, topic: str) -> None:
    """Python closes an abandoned asynchronous generator only later."""
    fill(client, topic)
    async with highwater.AsyncClient(node.address) as member:
        async for record in member.subscribe(topic, group=topic):
            if record.offset == 2:
                break
    assert_left_at(node, topic, 2)


async def test_closing_ends_what_waits(node: Node, client: highwater.Client, topic: str) -> None:
    """A publish is completed, and a wait for a result raises an error that names the job."""
    fill(client, topic)
    other = highwater.AsyncClient(node.address)
    loops = [other.subscribe(topic, group=topic), other.subscribe(topic, from_start=True)]
    loops.append(other.replay(topic, follow=True))
    for loop in loops:
        for _ in range(3):
            await anext(loop)
    job = highwater.Job(topic, "q", 0, 0)
    steps = [asyncio.ensure_future(anext(loop, None)) for loop in loops]
    result = asyncio.create_task(other.result(job, timeout=None))
    client.create_topic(f"{topic}-other")
    published = asyncio.create_task(other.publish(f"{topic}-other", "x"))
    await asyncio.sleep(0)  # the tasks begin
    await other.close()
    assert_left_at(node, topic, 3)
    assert await asyncio.gather(*steps) == [None] * 3
    assert (await published).offset == 0
    with pytest.raises(highwater.HighwaterError) as caught:
        await result
    assert (caught.value.code, caught.value.job) == ("CLOSED", job)


def test_a_replay_that_is_cut_short_says_so(client: highwater.Client, topic: str) -> None:
    """Its normal end means that all records were read. The client can be used again."""
    fill(client, topic)
    records = client.replay(topic)
    next(records)
    client.close()
    with pytest.raises(highwater.HighwaterError, match="closed"):
        next(records)
    assert len(list(client.replay(topic))) == 3


CLOSED_LOOP = """
client = highwater.Client(address)
signal.signal(signal.SIGTERM, lambda *_: client.close())
for record in client.subscribe(topic, group=topic):
    if record.offset == 1:
        signal.raise_signal(signal.SIGTERM)
    print(record.text)
"""


def test_a_signal_handler_can_end_a_loop(node: Node, client: highwater.Client, topic: str) -> None:
    """The record in progress is not done."""
    fill(client, topic)
    assert run(CLOSED_LOOP, node, topic) == "0\n1\n"
    assert_left_at(node, topic, 1)


def test_a_program_ends_with_a_loop_that_is_still_open(node: Node, client: highwater.Client, topic: str) -> None:
    """The interpreter closes the generator after the client's thread has ended."""
    fill(client, topic)
    run("with highwater.Client(address) as c:\n records = c.subscribe(topic, group=topic)\n next(records)", node, topic)
    assert_left_at(node, topic, 0)


COLLECTED_LOOP = """
import gc
from highwater._sync import _loop
gc.disable()
client = highwater.Client(address)
cycle = [client.subscribe(topic, from_start=True)]
cycle.append(cycle)
next(cycle[0])
del cycle
_loop().call_soon_threadsafe(gc.collect)
print(len(list(client.replay(topic))))
"""


def test_an_abandoned_loop_can_be_collected_in_the_clients_thread(
    node: Node, client: highwater.Client, topic: str
) -> None:
    """The garbage collector runs in whichever thread allocates, and that thread cannot wait for itself."""
    fill(client, topic)
    assert run(COLLECTED_LOOP, node, topic) == "3\n"


def test_closing_waits_for_a_handler(client: highwater.Client, topic: str) -> None:
    """The handler can still use the client."""
    job = client.submit(topic, "q", "x")
    worker = client.worker(topic, "q", drain=600)
    closer = threading.Thread(target=client.close)

    def handle(message: highwater.Message) -> None:
        closer.start()
        until("the worker is stopped", lambda: worker._worker._is_stopping)
        count = len(list(client.replay(topic)))
        message.ack([count, closer.is_alive()])

    worker.run(handle)
    closer.join()
    assert client.result(job).json() == [1, True]


@pytest.mark.parametrize("concurrency", [1, 3])
def test_a_handler_can_close_its_client(client: highwater.Client, topic: str, concurrency: int) -> None:
    """So can a signal handler that interrupts it. Neither may wait for the worker."""
    jobs = [client.submit(topic, "q", "x") for _ in range(concurrency)]
    all_begun = threading.Barrier(concurrency, timeout=SECONDS_MAX)

    def handle(message: highwater.Message) -> None:
        all_begun.wait()
        client.close()
        message.ack("done")

    client.worker(topic, "q", concurrency=concurrency).run(handle)
    assert {client.result(job).text for job in jobs} == {"done"}


async def test_an_asynchronous_handler_can_close_its_client(node: Node, topic: str) -> None:
    """Its message is acked."""
    async with highwater.AsyncClient(node.address) as client:
        job = await client.submit(topic, "q", "x")

        async def handle(message: highwater.Message) -> None:
            await client.close()
            message.ack("done")

        await client.worker(topic, "q").run(handle)
        assert (await client.result(job)).text == "done"


async def test_closing_reaches_a_loop_that_never_awaits(node: Node, topic: str) -> None:
    """The loop does not first work through all records that have arrived."""
    async with highwater.AsyncClient(node.address) as client:
        await asyncio.gather(*(client.publish(topic, "x", partition=0) for _ in range(30)))
        closings = []
        async for _ in client.subscribe(topic, group=topic):
            closings.append(asyncio.create_task(client.close()))
            time.sleep(0.02)  # noqa: ASYNC251 - stands for work that blocks the event loop
        await asyncio.gather(*closings)
    assert len(closings) < 10
