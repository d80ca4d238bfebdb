"""Clients for the tests. `here` and `there` use different nodes, so one of them does not lead a stream."""

import uuid

import pytest
from redis import Redis

from clients import connect
from nodes import Nodes


@pytest.fixture
def here(nodes: Nodes) -> Redis:
    """Connect to the first node, with RESP3."""
    return connect(nodes, 1)


@pytest.fixture
def there(nodes: Nodes) -> Redis:
    """Connect to the second node, with RESP2."""
    return connect(nodes, 2, protocol=2)


@pytest.fixture
def key() -> str:
    """Return a name that no other test uses."""
    return f"s-{uuid.uuid4().hex[:8]}"
