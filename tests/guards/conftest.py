"""The node for each test, and the options of a run."""

from collections.abc import Iterator

import pytest

from clusters import running
from scene import SETTINGS, Scene


def pytest_addoption(parser: pytest.Parser) -> None:
    """Add the options."""
    parser.addoption("--seconds", type=float, default=1, help="how long the other user may have to wait")
    parser.addoption("--at-once", type=int, default=1, help="how many copies of each request are sent together")
    parser.addoption("--forms", default="", help="a regular expression that selects forms, such as 'dense JSON'")
    parser.addoption("--operations", default="", help="a regular expression that selects operations")


@pytest.fixture
def scene(request: pytest.FixtureRequest) -> Iterator[Scene]:
    """Start a node."""
    with running(1, SETTINGS) as nodes:
        yield Scene(nodes, request.config.getoption("--seconds"), request.config.getoption("--at-once"))
