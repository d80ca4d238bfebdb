"""Workers of queues."""

from __future__ import annotations

import asyncio
import functools
import http.client
import json
import os
import signal
import subprocess
import sys
import threading
from collections.abc import Callable, Iterator
from concurrent.futures import Future

import pytest
from conftest import Node, until

import highwater


def work(worker: highwater.Worker, handler: object, count: int) -> list[tuple[str, int]]:
    """Handle this many messages, and return their texts and attempts."""
    seen = []

    def handle(message: highwater.Message) -> None:
        seen.append((message.text, message.attempt))
        if len(seen) == count:
            worker.stop()
        handler(message)  # type: ignore[operator]

    worker.run(handle)
    return seen


def test_a_message_ends_as_its_handler_says(node: Node, client: highwater.Client, topic: str) -> None:
    """The first outcome counts. Without one, a handler that returns acks, and one that raises an exception fails."""
    node.run("queue", "set", topic, "--group", "q", "--max-attempts", "2", "--backoff", "none")

    def handle(message: highwater.Message) -> None:
        if message.text == "raise":
            reason = "no ink"
            raise ValueError(reason)
        if message.text == "fail" and message.attempt == 1:
            message.fail("no paper", retry_after=0.1)
        if message.text == "reject":
            message.reject("not an order")
            message.ack()
        if message.text == "release" and not released:
            released.append(True)
            message.release()

    released: list[bool] = []
    for text in ("return", "raise", "fail", "reject", "release"):
        client.publish(topic, text)
    seen = work(client.worker(topic, "q", name="printer"), handle, 8)
    twice = [("fail", 1), ("fail", 2), ("raise", 1), ("raise", 2), ("release", 1), ("release", 1)]
    assert sorted(seen) == sorted([*twice, ("reject", 1), ("return", 1)])
    dead = [(one["cause"], one["attempts"][-1]) for one in node.run("dlq", "list", topic, "--group", "q")]
    reasons = sorted((cause, attempt["reason"], attempt["worker"]) for cause, attempt in dead)
    assert reasons == [("attempts", "ValueError: no ink", "printer"), ("rejected", "not an order", "printer")]


def test_a_lease_lasts_as_long_as_the_handler(node: Node, client: highwater.Client, topic: str) -> None:
    """Another worker would get the message after six seconds. A shorter lease would not outlast a busy machine."""
    node.run("queue", "set", topic, "--group", "slow", "--lease", "6s")
    client.publish(topic, "slow", partition=0)
    client.publish(topic, "last", headers={"delay": "8s"}, partition=0)
    workers = [client.worker(topic, "slow") for _ in range(2)]
    seen = []

    def handle(message: highwater.Message) -> None:
        seen.append((message.text, message.attempt))
        if message.text == "slow":
            until("the other message is delivered", lambda: len(seen) > 1)
            for worker in workers:
                worker.stop()

    threads = [threading.Thread(target=worker.run, args=(handle,)) for worker in workers]
    for thread in threads:
        thread.start()
    for thread in threads:
        thread.join()
    assert seen == [("slow", 1), ("last", 1)]


async def test_a_worker_stops_after_a_lease_has_run_out(node: Node, topic: str) -> None:
    """The server does not wait for the message of the cancelled handler."""
    node.run("queue", "set", topic, "--group", "q", "--lease", "1s", "--max-lease", "1s")
    async with highwater.AsyncClient(node.address) as client:
        await client.publish(topic, "x")
        worker, messages = client.worker(topic, "q", drain=600), []

        async def handle(message: highwater.Message) -> None:
            messages.append(message)
            worker.stop()
            await asyncio.Event().wait()

        await asyncio.wait_for(worker.run(handle), 60)
    assert [message.lease for message in messages] == [0]


async def test_handlers_leave_results(node: Node, topic: str) -> None:
    """Together they are larger than one request may be."""
    async with highwater.AsyncClient(node.address) as client:
        for number in range(6):
            await client.publish(topic, {"number": number}, partition=0)
        worker, begun, all_begun = client.worker(topic, "q", concurrency=6), [], asyncio.Event()

        async def handle(message: highwater.Message) -> None:
            begun.append(message)
            if len(begun) == 6:
                all_begun.set()
                worker.stop()
            await all_begun.wait()
            message.ack({**message.json(), "text": "x" * (70_000 if message.offset == 5 else 60_000)})

        await asyncio.wait_for(worker.run(handle), 60)
    connection, jobs = http.client.HTTPConnection(node.http), []
    for offset in range(6):
        connection.request("GET", f"/v1/jobs/{topic}/q/0/{offset}")
        jobs.append(json.load(connection.getresponse()))
    assert [job["result"]["number"] for job in jobs[:5]] == list(range(5))
    assert "exceeds the limit of 65536 bytes" in jobs[5]["attempts"][0]["reason"]


async def test_handlers_run_side_by_side(node: Node, topic: str) -> None:
    """Each waits until all have begun."""
    async with highwater.AsyncClient(node.address) as server:
        worker = server.worker(topic, "q", concurrency=5)
        begun, all_begun = [], asyncio.Event()

        async def handle(message: highwater.Message) -> None:
            begun.append(message.text)
            if len(begun) == 5:
                all_begun.set()
                worker.stop()
            await all_begun.wait()

        for number in range(8):
            await server.publish(topic, str(number))
        await asyncio.wait_for(worker.run(handle), 60)
        assert len(begun) == 5
        rest = server.worker(topic, "q", concurrency=5)

        async def finish(message: highwater.Message) -> None:
            begun.append(message.text)
            if len(begun) == 8:
                rest.stop()

        await asyncio.wait_for(rest.run(finish), 60)
        assert sorted(begun) == sorted(map(str, range(8)))


# Each line is one write, because handlers may run side by side. The handler waits in short steps: Python does not
# handle a signal that arrives just before a blocking call until that call returns.
SCRIPT = """
import logging, os, select, sys, highwater
logging.basicConfig(level="INFO", format="%(message)s")
def handle(message):
    os.write(1, f"begun {message.text}\\n".encode())
    while not select.select([0], [], [], 0.1)[0]:
        pass
    os.read(0, 1)
    os.write(1, f"ended {message.text}\\n".encode())
highwater.Client().worker(sys.argv[1], "q", concurrency=int(sys.argv[2])).run(handle)
print("stopped")
"""


@pytest.mark.parametrize("concurrency", [1, 2])
def test_sigterm_lets_the_message_in_hand_end(
    node: Node, client: highwater.Client, topic: str, concurrency: int
) -> None:
    """The other message goes to the next worker, and the attempt was not counted."""
    for number in range(3):
        client.publish(topic, str(number), partition=0)
    process = subprocess.Popen(
        [sys.executable, "-c", SCRIPT, topic, str(concurrency)],
        env={**os.environ, "HIGHWATER_SERVER": node.address},
        stdin=subprocess.PIPE,
        stdout=subprocess.PIPE,
        stderr=subprocess.PIPE,
        text=True,
    )
    assert process.stdout
    assert process.stderr
    begun = [process.stdout.readline() for _ in range(concurrency)]
    process.send_signal(signal.SIGTERM)
    assert process.stderr.readline() == f"stopping, with {concurrency} messages in progress\n"
    out, errors = process.communicate("\n" * concurrency, timeout=60)
    assert (process.returncode, errors) == (0, "")
    assert sorted(out.splitlines()) == [*sorted(line.strip().replace("begun", "ended") for line in begun), "stopped"]
    seen = work(client.worker(topic, "q"), lambda _: None, 3 - concurrency)
    assert sorted(seen) == [(str(number), 1) for number in range(concurrency, 3)]


SIGNAL_TO_A_THREAD = """
import signal, sys, threading, time, highwater
def send():
    while worker._worker._handlers:
        time.sleep(0.01)
    signal.pthread_kill(threading.get_ident(), signal.SIGTERM)
worker = highwater.Client(sys.argv[1]).worker(sys.argv[2], "q")
worker.run(lambda _: threading.Thread(target=send).start())
"""


def test_an_idle_worker_obeys_a_signal_that_does_not_wake_it(node: Node, client: highwater.Client, topic: str) -> None:
    """One that goes to another thread stands for one that arrives just before the main thread blocks."""
    client.publish(topic, "x")
    subprocess.run([sys.executable, "-c", SIGNAL_TO_A_THREAD, node.address, topic], check=True, timeout=60)


def test_a_second_ctrl_c_does_not_wait(node: Node, client: highwater.Client, topic: str) -> None:
    """It interrupts the handler, and the message is tried again."""
    client.publish(topic, "x")
    environment = {**os.environ, "HIGHWATER_SERVER": node.address}
    command = [sys.executable, "-c", SCRIPT, topic, "1"]
    process = subprocess.Popen(
        command, env=environment, stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True
    )
    assert process.stdout
    assert process.stdout.readline() == "begun x\n"
    process.send_signal(signal.SIGINT)
    assert process.stderr
    assert process.stderr.readline().startswith("stopping")

    def is_interrupted() -> bool:
        process.send_signal(signal.SIGINT)  # at first, this counts as the same signal
        return process.poll() is not None

    until("a later signal is obeyed", is_interrupted)
    _, errors = process.communicate()
    assert process.returncode != 0
    assert "KeyboardInterrupt" in errors
    assert work(client.worker(topic, "q"), lambda _: None, 1) == [("x", 2)]


async def _coroutine(_: object) -> None:
    reason = "no ink"
    raise ValueError(reason)


def _generator(_: object) -> Iterator[None]:
    yield


@pytest.mark.parametrize("handler", [_coroutine, functools.partial(_coroutine), _generator, None])
def test_a_handler_that_would_not_run_is_refused(
    client: highwater.Client, topic: str, handler: Callable[[object], object]
) -> None:
    """The worker takes no message."""
    worker = client.worker(topic, "q")
    worker.stop()
    with pytest.raises(TypeError, match="the handler"):
        worker.run(handler)


def test_work_that_a_handler_returns_undone_is_not_acked(node: Node, client: highwater.Client, topic: str) -> None:
    """A decorator or a lambda hides the kind of a function."""
    node.run("queue", "set", topic, "--group", "q", "--max-attempts", "1")
    failed: Future[None] = Future()
    failed.set_exception(OSError("no paper"))
    results = [_coroutine(None), _generator(None), failed, KeyError("no address")]
    for _ in results:
        client.publish(topic, "job")
    worker = client.worker(topic, "q")

    def handle(_: highwater.Message) -> object:
        if len(results) == 1:
            worker.stop()
        return results.pop()

    worker.run(handle)
    reasons = [dead["attempts"][0]["reason"] for dead in node.run("dlq", "list", topic, "--group", "q")]
    assert sorted(reason.split(":")[0] for reason in reasons) == ["KeyError", "OSError", "TypeError", "TypeError"]


def test_a_coroutine_that_an_asynchronous_handler_returns_is_awaited(node: Node, topic: str) -> None:
    """Its exception fails the message."""
    node.run("queue", "set", topic, "--group", "q", "--max-attempts", "1")

    async def main() -> None:
        async with highwater.AsyncClient(node.address) as client:
            await client.publish(topic, "job")
            worker = client.worker(topic, "q")

            async def handle(message: highwater.Message) -> object:
                worker.stop()
                return _coroutine(message)

            await worker.run(handle)

    asyncio.run(main())
    [dead] = node.run("dlq", "list", topic, "--group", "q")
    assert dead["attempts"][0]["reason"] == "ValueError: no ink"
