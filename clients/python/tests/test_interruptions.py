"""Nodes that vanish and return, and clusters of several nodes."""

from __future__ import annotations

import asyncio
import threading
import time
from collections.abc import Callable

import pytest
from conftest import Node, until

import highwater


def test_everything_continues_after_a_crash(start: Callable[..., Node], caplog: pytest.LogCaptureFixture) -> None:
    """The node is killed under a publisher, a worker, a group and a reader without one."""
    node = start()
    client = highwater.Client(node.address)
    client.create_topic("numbers", 2)
    worker = client.worker("numbers", "workers", concurrency=4)
    worked: set[str] = set()
    read: dict[str | None, set[str]] = {None: set(), "group": set()}
    stopped = threading.Event()

    def subscriber(group: str | None) -> None:
        for record in client.subscribe("numbers", group=group, from_start=True):
            read[group].add(record.text)
            if stopped.is_set():
                return

    threads = [threading.Thread(target=worker.run, args=(lambda message: worked.add(message.text),))]
    threads += [threading.Thread(target=subscriber, args=(group,)) for group in read]
    for thread in threads:
        thread.start()
    sent = set()
    for number in range(150):
        if number in {50, 100}:
            until("some have arrived", lambda: worked and all(read.values()))
            node.kill()
            threading.Thread(target=node.start).start()
        client.publish("numbers", str(number))
        sent.add(str(number))
    until(
        "every record has arrived everywhere", lambda: worked == sent and all(texts == sent for texts in read.values())
    )
    stopped.set()
    worker.stop()
    client.publish("numbers", "last", partition=0)
    for thread in threads:
        thread.join()
    client.close()
    assert "trying again" in caplog.text


def test_a_handler_is_cancelled_when_its_lease_is_lost(start: Callable[..., Node]) -> None:
    """No lease outlasts a crash of the only node, which says so long before the lease runs out."""
    node = start()
    with highwater.Client(node.address) as client:
        client.create_topic("jobs")
        node.run("queue", "set", "jobs", "--group", "q", "--lease", "1h")
        client.publish("jobs", "x")
        worker = client.worker("jobs", "q")
        events: list[str] = []

        def handle(_message: highwater.Message) -> None:
            if events:
                events.append("again")
                worker.stop()
                return
            try:
                events.append("begun")
                until("it is cancelled", lambda: False)
            except asyncio.CancelledError:
                events.append("cancelled")
                raise

        thread = threading.Thread(target=worker.run, args=(handle,))
        thread.start()
        until("it has begun", lambda: events)
        node.kill()
        node.start()
        thread.join()
    assert events == ["begun", "cancelled", "again"]


async def test_a_lease_runs_out_without_a_server(start: Callable[..., Node]) -> None:
    """Another node may have given the message to another worker by then."""
    node = start()
    async with highwater.AsyncClient(node.address) as client:
        await client.create_topic("jobs")
        node.run("queue", "set", "jobs", "--group", "q", "--lease", "1s")
        await client.publish("jobs", "x")
        worker, leases = client.worker("jobs", "q", drain=600), []

        async def handle(message: highwater.Message) -> None:
            node.kill()
            worker.stop()
            try:
                await asyncio.Event().wait()
            finally:
                leases.append(message.lease)

        await asyncio.wait_for(worker.run(handle), 60)
    assert leases == [0]


def test_one_node_answers_for_all(start: Callable[..., Node]) -> None:
    """The leaders of the partitions are on three nodes, and the client knows one."""
    node = start("--nodes", "3")
    with highwater.Client(node.address) as client:
        client.create_topic("spread", 6, replicas=3)

        def leaders() -> set[int]:
            return {one["leader"] for one in node.run("topic", "describe", "spread")[0]["partitions"]}

        until("each node leads", lambda: leaders() == {1, 2, 3})
        for number in range(12):
            client.publish("spread", str(number), partition=number % 6)
        expected = sorted(map(str, range(12)))
        for group in (None, "group"):
            records = client.subscribe("spread", group=group, from_start=True)
            assert sorted(next(records).text for _ in range(12)) == expected
            records.close()
        worker, worked = client.worker("spread", "workers"), []

        def handle(message: highwater.Message) -> None:
            worked.append(message.text)
            if len(worked) == 12:
                worker.stop()

        worker.run(handle)
        assert sorted(worked) == expected


def test_a_worker_leaves_a_frozen_node_within_seconds(start: Callable[..., Node]) -> None:
    """Two separate nodes stand for a cluster. Each has one message."""
    frozen, other = start(), start()
    for node in (frozen, other):
        with highwater.Client(node.address) as client:
            client.create_topic("jobs", 1)
            client.publish("jobs", node.address)
    worked: set[str] = set()
    with highwater.Client(f"{frozen.address},{other.address}") as client:
        worker = client.worker("jobs", "workers")
        thread = threading.Thread(target=worker.run, args=(lambda message: worked.add(message.text),))
        thread.start()
        try:
            until("the first node delivers", lambda: worked)
            frozen.freeze()
            began = time.monotonic()
            until("the other node delivers", lambda: other.address in worked)
            assert time.monotonic() - began < 20
        finally:
            frozen.kill()
            worker.stop()
            thread.join()
