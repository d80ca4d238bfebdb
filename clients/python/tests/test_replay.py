"""Replays from an offset, a position and a time."""

from __future__ import annotations

import time
from datetime import datetime, timedelta, timezone

import pytest
from conftest import Node, until

import highwater


def test_a_replay_from_a_position_reads_its_partition(client: highwater.Client, topic: str) -> None:
    """One other partition has records at the same offsets, and one is empty."""
    positions = [client.publish(topic, str(number), partition=number % 2) for number in range(6)]
    assert [record.text for record in client.replay(topic, positions[3])] == ["3", "5"]
    assert [record.text for record in client.replay(topic, 1, partition=0)] == ["2", "4"]
    assert sorted(record.position for record in client.replay(topic)) == sorted(positions)
    assert list(client.replay(topic, 3, partition=0)) == []


async def test_no_record_of_a_topic_that_was_created_again_is_skipped(node: Node, client: highwater.Client) -> None:
    """A replay ends with an error, and a subscriber begins again."""
    client.create_topic("again", 1)
    for _ in range(32):  # more than the readers fetch ahead
        client.publish("again", bytes(900_000))
    async with highwater.AsyncClient(node.address) as reader:
        replay = reader.replay("again", follow=True)
        subscriber = reader.subscribe("again", from_start=True)
        await anext(subscriber)
        await anext(replay)
        # These calls block the event loop, because a subscriber that asks while there is no topic rightly fails.
        node.run("topic", "delete", "again", "--yes")
        client.create_topic("again", 1)
        for _ in range(40):
            client.publish("again", "new")
        with pytest.raises(highwater.HighwaterError, match="UNKNOWN_TOPIC"):
            await anext(record async for record in replay if record.value == b"new")
        first = await anext(record async for record in subscriber if record.value == b"new")
    assert first.offset == 0


def test_a_replay_from_a_time_reads_all_partitions(client: highwater.Client, topic: str) -> None:
    """A time after the last record gives nothing."""
    client.publish(topic, "old", partition=0)
    start = datetime.now(timezone.utc) + timedelta(milliseconds=20)
    until("the start has passed", lambda: time.time() > start.timestamp() + 0.02)
    for partition in range(3):
        client.publish(topic, "new", partition=partition)
    assert [record.text for record in client.replay(topic, start)] == ["new"] * 3
    assert list(client.replay(topic, start + timedelta(days=1))) == []


async def test_only_a_replay_that_follows_gets_later_records(node: Node) -> None:
    """The records need several responses. An offset is enough for a topic with one partition."""
    async with highwater.AsyncClient(node.address) as client:
        await client.create_topic("followed", 1)
        for _ in range(16):
            await client.publish("followed", bytes(900_000))
        ending = client.replay("followed", 1)
        following = client.replay("followed", 15, follow=True)
        assert (await anext(ending)).offset == 1
        assert (await anext(following)).offset == 15
        await client.publish("followed", "later")
        assert [record.offset async for record in ending] == list(range(2, 16))
        assert (await anext(following)).text == "later"
        await following.aclose()


def test_a_wrong_start_is_explained(client: highwater.Client, topic: str) -> None:
    """A replay neither starts elsewhere nor waits."""
    with pytest.raises(ValueError, match="has 3 partitions"):
        next(client.replay(topic, 0))
    with pytest.raises(ValueError, match="another topic"):
        next(client.replay(topic, highwater.Position("other", 0, 0)))
    with pytest.raises(TypeError, match="not at 'yesterday'"):
        next(client.replay(topic, "yesterday"))  # type: ignore[arg-type]
    with pytest.raises(highwater.HighwaterError, match="has no offset 7"):
        next(client.replay(topic, 7, partition=0, follow=True))
    with pytest.raises(highwater.HighwaterError, match="UNKNOWN_PARTITION"):
        next(client.replay(topic, partition=3))
