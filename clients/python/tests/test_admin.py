"""The administrative calls."""

from __future__ import annotations

import asyncio
from collections.abc import Callable

import pytest
from conftest import Node

import highwater


def test_a_call_takes_the_fields_of_its_request(client: highwater.Client, topic: str) -> None:
    """A nested message may be a dict."""
    client.admin.alter_topic(name=topic, partitions=7, set={"retention.ms": "60000"})
    assert len(client.admin.describe_topic(name=topic).topic.partitions) == 7
    assert client.admin.set_queue(topic=topic, group="mail", settings={"attempts_max": 3}).is_new
    assert client.admin.describe_queue(topic=topic, group="mail").settings.attempts_max == 3


def test_mistakes_are_refused(client: highwater.Client, topic: str) -> None:
    """A misspelt option must not make a dry run a real one."""
    with pytest.raises(ValueError, match="dry_run"):
        client.admin.purge_queue(topic=topic, group="mail", dry_run=True)  # type: ignore[call-arg]
    with pytest.raises(highwater.HighwaterError) as caught:
        client.admin.delete_topic(name="missing")
    assert caught.value.code == "UNKNOWN_TOPIC"


def test_two_alternatives_are_refused(client: highwater.Client, topic: str) -> None:
    """Protobuf would keep the last one, in a nested message as in a list."""
    with pytest.raises(ValueError, match="QueueBackoff takes only one of"):
        client.admin.set_queue(topic=topic, group="mail", settings={"backoff": {"fixed": {}, "exponential": {}}})
    with pytest.raises(ValueError, match="SeekTarget takes only one of"):
        client.admin.seek_group(group="mail", targets=[{"topic": topic, "position": {}, "shift": 1}])


def test_the_asynchronous_client_has_the_same_calls(node: Node, topic: str) -> None:
    """It passes over a node that is down, also for a change."""

    async def delete() -> list[str]:
        async with highwater.AsyncClient(f"127.0.0.1:1,{node.address}") as client:
            await client.admin.delete_topic(name=topic)
            return [it.name for it in (await client.admin.list_topics()).topics]

    assert topic not in asyncio.run(delete())


def test_a_change_with_an_unknown_outcome_is_not_repeated(start: Callable[..., Node], node: Node, topic: str) -> None:
    """The second node would carry it out."""
    frozen = start()
    with highwater.Client(f"{frozen.address},{node.address}") as client:
        assert list(client.admin.list_topics().topics) == []
        frozen.freeze()
        with pytest.raises(highwater.HighwaterError) as caught:
            client.admin.delete_topic(name=topic)
        assert caught.value.may_be_done
        assert client.admin.describe_topic(name=topic).topic.name == topic
