"""A Kafka broker and a node that tests share, and a mirror for each test."""

import contextlib
import uuid
from collections.abc import Callable, Iterator

import pytest

from apache import Kafka
from mirror import Mirror
from nodes import Nodes


@pytest.fixture(scope="session")
def kafka(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Kafka]:
    """Start Kafka. Tests leave it running."""
    with contextlib.closing(Kafka(tmp_path_factory.mktemp("kafka"))) as started:
        yield started


@pytest.fixture(scope="module")
def target(start: Callable[..., Nodes]) -> Nodes:
    """Start the cluster that copies."""
    return start(1)


@pytest.fixture
def name() -> str:
    """Return a name that no other test uses."""
    return f"m-{uuid.uuid4().hex[:8]}"


@pytest.fixture
def mirror(target: Nodes, name: str) -> Iterator[Mirror]:
    """Return a mirror that is not created yet."""
    yield Mirror(target, name)
    if name in target.command("mirror status"):
        target.command(f"mirror delete {name} --delete-topics --yes")
