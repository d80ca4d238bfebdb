"""Clients for the tests. `sqs` and `there` use different nodes, so one of them does not lead a queue."""

import functools
from collections.abc import Callable
from typing import Any

import pytest

from nodes import Nodes
from sdk import Queue, client


@pytest.fixture(scope="session")
def sqs(nodes: Nodes) -> Any:
    """Connect to SQS on the first node."""
    return client("sqs", nodes.url(1))


@pytest.fixture(scope="session")
def there(nodes: Nodes) -> Any:
    """Connect to SQS on the second node."""
    return client("sqs", nodes.url(2))


@pytest.fixture(scope="session")
def query(nodes: Nodes) -> Any:
    """Connect to SQS on the third node, with the Query protocol."""
    return client("sqs", nodes.url(3), query=True)


@pytest.fixture(scope="session")
def sns(nodes: Nodes) -> Any:
    """Connect to SNS on the third node."""
    return client("sns", nodes.url(3))


@pytest.fixture
def create(sqs: Any) -> Callable[..., Queue]:
    """Create queues: `create(fifo=True, VisibilityTimeout=5)`."""
    return functools.partial(Queue.create, sqs)
