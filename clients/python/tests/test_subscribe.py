"""Subscriptions, with and without a group."""

from __future__ import annotations

import asyncio
import signal
import threading

import pytest
from conftest import Node, until

import highwater


def take(client: highwater.Client, topic: str, count: int, group: str) -> list[str]:
    """Read as a member of a group that then leaves."""
    texts: list[str] = []
    for record in client.subscribe(topic, group=group):
        if len(texts) == count:
            break  # this record is not done
        texts.append(record.text)
    return texts


def test_a_group_continues_where_it_stopped(client: highwater.Client, topic: str) -> None:
    """The record at which a program leaves the loop comes again."""
    for number in range(10):
        client.publish(topic, str(number), "same")
    assert take(client, topic, 4, "first") == ["0", "1", "2", "3"]
    assert take(client, topic, 3, "first") == ["4", "5", "6"]
    assert take(client, topic, 2, "second") == ["0", "1"]


def test_ctrl_c_reaches_a_member_that_waits(node: Node, client: highwater.Client, topic: str) -> None:
    """It has left its group by then, and what it had finished does not come again."""

    def interrupt_when_waiting() -> None:
        until("the record is committed", lambda: "'current': 1" in str(node.run("group", "describe", "interrupted")))
        signal.raise_signal(signal.SIGINT)

    client.publish(topic, "done", "same")
    with pytest.raises(KeyboardInterrupt):
        for _ in client.subscribe(topic, group="interrupted"):
            threading.Thread(target=interrupt_when_waiting).start()
    for text in ("next", "last"):
        client.publish(topic, text, "same")
    assert take(client, topic, 1, "interrupted") == ["next"]


async def test_members_share_a_topic(node: Node, topic: str) -> None:
    """Each record goes to one of them, also after another has joined."""
    texts: list[list[str]] = [[], []]
    async with highwater.AsyncClient(node.address) as server:

        async def member(number: int) -> None:
            async for record in server.subscribe(topic, group="shared"):
                texts[number].append(record.text)

        members = [asyncio.create_task(member(0))]
        sent = 0
        while not all(texts):
            await server.publish(topic, str(sent))
            sent += 1
            if texts[0] and len(members) == 1:
                members.append(asyncio.create_task(member(1)))
            await asyncio.sleep(0.01)
        await asyncio.to_thread(until, "every record has arrived", lambda: sum(map(len, texts)) == sent)
        for task in members:
            task.cancel()
        await asyncio.gather(*members, return_exceptions=True)
    assert sorted(map(int, texts[0] + texts[1])) == list(range(sent))


def test_without_a_group_everybody_gets_what_comes_from_now_on(client: highwater.Client, topic: str) -> None:
    """Also from partitions in which there was nothing."""
    client.publish(topic, "before")
    found: list[list[str]] = [[], []]

    def subscriber(texts: list[str]) -> None:
        for record in client.subscribe(topic):
            texts.append(record.text)
            if record.text == "last":
                return

    threads = [threading.Thread(target=subscriber, args=(texts,)) for texts in found]
    for thread in threads:
        thread.start()
    while not all(found):  # until both have begun
        client.publish(topic, "now")
    client.publish(topic, "last")
    for thread in threads:
        thread.join()
    for texts in found:
        assert (set(texts[:-1]), texts[-1]) == ({"now"}, "last")


def test_an_unknown_topic_is_an_error_and_not_waited_for(client: highwater.Client) -> None:
    """A typing mistake would stay unnoticed."""
    for group in (None, "some"):
        with pytest.raises(highwater.HighwaterError, match="UNKNOWN_TOPIC"):
            next(client.subscribe("mistyped", group=group))


def test_a_slow_program_is_not_flooded(client: highwater.Client, topic: str) -> None:
    """More than fits into the buffer is read in full, after pauses."""
    value = b"x" * 1_000_000
    for number in range(30):
        client.publish(topic, value, headers={"number": str(number)}, partition=number % 3)
    found = []
    for record in client.subscribe(topic, group="slow"):
        found.append((record.partition, int(record.header("number") or -1)))
        if len(found) == 30:
            break
    assert sorted(found) == sorted((number % 3, number) for number in range(30))
