"""Clients for the tests. `sqs` and `there` use different nodes, so one of them does not lead a queue."""

import functools
import os
from collections.abc import Callable
from typing import Any

import pytest

from nodes import Nodes
from sdk import Queue, client


def pytest_configure() -> None:
    """Keep the SDKs, and the programs that tests start, away from the user's accounts and from other hosts."""
    for name in list(os.environ):
        if name.startswith(("AWS_", "HIGHWATER_")) or name.lower().endswith("_proxy"):
            del os.environ[name]
    os.environ.update(
        AWS_ACCESS_KEY_ID="test",
        AWS_SECRET_ACCESS_KEY="test",
        AWS_REGION="us-east-1",
        AWS_DEFAULT_REGION="us-east-1",
        AWS_EC2_METADATA_DISABLED="true",
        AWS_CONFIG_FILE=os.devnull,
        AWS_SHARED_CREDENTIALS_FILE=os.devnull,
    )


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
