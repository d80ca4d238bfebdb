"""The node of a test. Deadlines in these tests are so far away that only an advance can reach them."""

from datetime import timedelta

import pytest
from highwater.testing import Node

from nodes import BINARY


@pytest.fixture(autouse=True)
def _binary(monkeypatch: pytest.MonkeyPatch) -> None:
    # The plugin `clusters` clears the variables of Highwater and of Amazon's SDKs.
    monkeypatch.setenv("HIGHWATER_BINARY", BINARY)


@pytest.fixture
def node(highwater_node: Node) -> Node:
    """Return a node whose clock is already ahead of its clients' clocks by more than any retention time."""
    highwater_node.advance(timedelta(days=30))
    return highwater_node
