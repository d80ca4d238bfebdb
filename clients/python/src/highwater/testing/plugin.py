"""The fixtures for pytest, which loads this module through the package's entry point."""

from __future__ import annotations

import os
from collections.abc import Iterator

import pytest

from highwater import Client
from highwater.testing import Node


@pytest.fixture
def highwater_node() -> Iterator[Node]:
    """Start an empty node for one test, from HIGHWATER_BINARY, HIGHWATER_IMAGE or the `highwater` on the PATH."""
    with Node() as node:
        yield node
        print(node.log)  # noqa: T201 (pytest shows it only if the test has failed)


@pytest.fixture
def highwater_client(highwater_node: Node) -> Iterator[Client]:
    """Return a client of `highwater_node`."""
    # A login or a CA in the environment is meant for another cluster.
    with pytest.MonkeyPatch.context() as patch:
        for name in list(os.environ):
            if name.startswith("HIGHWATER_"):
                patch.delenv(name)
        client = Client(highwater_node.address)
    with client:
        yield client
