"""A plugin of pytest that starts nodes: one cluster that tests share, and others for single files."""

import contextlib
import os
import tempfile
from collections.abc import Callable, Generator, Iterator
from pathlib import Path

import pytest

from nodes import Nodes

RUNNING: list[Nodes] = []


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


def pytest_addoption(parser: pytest.Parser) -> None:
    """Add --nodes."""
    parser.addoption("--nodes", type=int, choices=[1, 3], default=1, help="the size of the cluster that tests share")


def pytest_itemcollected(item: pytest.Function) -> None:
    """Mark the tests that need not run once for each size of the shared cluster."""
    if "nodes" not in item.fixturenames:
        item.add_marker("own_nodes")


@pytest.hookimpl(wrapper=True)
def pytest_runtest_makereport() -> Generator[None, pytest.TestReport, pytest.TestReport]:
    """Add the ends of the nodes' logs to a failure."""
    report = yield
    if report.failed:
        report.sections += [(f"log of node {node}", it.log(node)[-1500:]) for it in RUNNING for node in it.ids]
    return report


@contextlib.contextmanager
def running(count: int = 1, settings: dict[str, object] | None = None) -> Iterator[Nodes]:
    """Run a cluster for the length of a block."""
    with tempfile.TemporaryDirectory() as folder, contextlib.closing(Nodes(Path(folder), count, settings or {})) as it:
        it.start()
        RUNNING.append(it)
        try:
            yield it
        except Exception as error:
            # The logs are deleted before pytest reports this failure.
            for node in it.ids:
                error.add_note(f"log of node {node}: {it.log(node)[-1500:]}")
            raise
        finally:
            RUNNING.remove(it)


@pytest.fixture(scope="session")
def nodes(request: pytest.FixtureRequest) -> Iterator[Nodes]:
    """Start the open cluster that tests share. They leave its nodes running."""
    with running(request.config.getoption("--nodes")) as shared:
        yield shared


@pytest.fixture(scope="module")
def start() -> Iterator[Callable[..., Nodes]]:
    """Start clusters that end with the file of tests: `start(3, {"sqs.account": "000000000000"})`."""
    with contextlib.ExitStack() as stack:
        yield lambda *arguments, **named: stack.enter_context(running(*arguments, **named))
