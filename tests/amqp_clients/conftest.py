"""Connections for the tests. `here` and `there` use different nodes, so one of them is away from any queue."""

import contextlib
from collections.abc import Callable, Iterator

import pika
import pytest

from cluster import url
from peer import Peer


@pytest.fixture
def connect() -> Iterator[Callable[..., Peer]]:
    """Open connections that are closed after the test."""
    peers: list[Peer] = []

    def to(node: int, vhost: str = "%2F") -> Peer:
        peers.append(Peer(url(node, vhost)))
        return peers[-1]

    yield to
    for peer in peers:
        # The test may have closed it, or killed its node.
        with contextlib.suppress(pika.exceptions.AMQPError):
            peer.connection.close()


@pytest.fixture
def here(connect: Callable[..., Peer]) -> Peer:
    """Connect to the first node."""
    return connect(1)


@pytest.fixture
def there(connect: Callable[..., Peer]) -> Peer:
    """Connect to the second node."""
    return connect(2)


@pytest.fixture(params=["durable", "memory"])
def declare(request: pytest.FixtureRequest, here: Peer) -> Callable[..., str]:
    """Run a test once with each way to store a queue."""
    return lambda *name, **arguments: here.queue(*name, durable=request.param == "durable", **arguments)
