"""Connections of redis-py, and what tests often do with them."""

import contextlib
from collections.abc import Callable
from typing import Any

from redis import Redis, ResponseError
from redis.backoff import NoBackoff
from redis.retry import Retry

from nodes import SECONDS_MAX, Nodes, until


def connect(nodes: Nodes, node: int = 1, **options: Any) -> Redis:
    """Return a client that repeats no command."""
    host, port = nodes.address("redis", node).split(":")
    defaults = {"decode_responses": True, "socket_timeout": SECONDS_MAX, "retry": Retry(NoBackoff(), 0)}
    return Redis(host, int(port), **defaults | options)


def take(client: Redis, key: str, consumer: str = "c", start: str = ">", **options: Any) -> list[Any]:
    """Read from one stream in the group `g`, and return the entries."""
    return entries_of(client.xreadgroup("g", consumer, {key: start}, **options))


def entries_of(answer: Any) -> list[Any]:
    """Return the entries in the answer of a read from one stream."""
    if isinstance(answer, dict):
        return next(iter(answer.values()))[0] if answer else []
    return answer[0][1] if answer else []


def fill(client: Redis, key: str, count: int) -> list[str]:
    """Create a stream with the group `g` and numbered entries, and return their ids."""
    client.xgroup_create(key, "g", "0", mkstream=True)
    pipeline = client.pipeline(transaction=False)
    for number in range(count):
        pipeline.xadd(key, {"n": number})
    return pipeline.execute()


def eventually(call: Callable[[], Any]) -> Any:
    """Repeat a call while a stream has no leader, until it returns a true value."""

    def attempt() -> Any:
        with contextlib.suppress(ResponseError):
            return call()

    return until("a command succeeds", attempt)
