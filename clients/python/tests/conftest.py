"""A real node for the tests: the binary in HIGHWATER_BINARY, or else the one that `cargo build` made."""

from __future__ import annotations

import json
import os
import signal
import subprocess
import time
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any

import pytest

import highwater

BINARY = os.environ.get("HIGHWATER_BINARY") or str(Path(__file__).parents[3] / "target/debug/highwater")
SECONDS_MAX = 60.0

# The background jobs of a shell ignore Ctrl-C, and so do the programs that they start.
signal.signal(signal.SIGINT, signal.default_int_handler)


class Node:
    """A process of `highwater dev`, which can be killed and started again at the same address."""

    def __init__(self, data: Path, *arguments: str) -> None:
        self._data, self._arguments = data, arguments
        self.address = "127.0.0.1:0"
        self.start()

    def start(self) -> None:
        """Start the node, and wait until it serves."""
        command = [BINARY, "dev", "--data", str(self._data), "--listen", self.address, *self._arguments]
        others = ["--http-listen", "127.0.0.1:0", "--kafka-listen", "127.0.0.1:0"]
        with (self._data.parent / "log").open("a") as log:
            self._process = subprocess.Popen([*command, *others], stdout=subprocess.PIPE, stderr=log, text=True)
        assert self._process.stdout
        for line in self._process.stdout:
            name, _, value = line.strip().partition(" ")
            if name == "gRPC":
                self.address = value.strip()
            if name == "HTTP":
                self.http = value.split()[0]
            if name == "ready":
                return
        message = f"the node ended: {(self._data.parent / 'log').read_text()}"
        raise AssertionError(message)

    def kill(self) -> None:
        """End the node without warning."""
        if self._process.returncode is None:
            self._process.kill()
            self._process.communicate()

    def freeze(self) -> None:
        """Stop the node without closing its connections."""
        self._process.send_signal(signal.SIGSTOP)
        # Its threads go on until the one that gets the signal is scheduled, and could still answer a request.
        os.waitpid(self._process.pid, os.WUNTRACED)

    def run(self, *arguments: str) -> list[Any]:
        """Run a command of the binary, and return the objects that it prints."""
        command = [BINARY, *arguments, "--server", self.address, "-o", "json"]
        ran = subprocess.run(command, check=True, capture_output=True, text=True, timeout=SECONDS_MAX)
        return [json.loads(line) for line in ran.stdout.splitlines()]


@pytest.fixture(scope="session")
def start(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Callable[..., Node]]:
    """Return a function that starts a node, which is killed after the tests."""
    assert Path(BINARY).exists(), f"there is no {BINARY}: run `cargo build`, or set HIGHWATER_BINARY"
    nodes = []

    def start(*arguments: str) -> Node:
        nodes.append(Node(tmp_path_factory.mktemp("node") / "data", *arguments))
        return nodes[-1]

    yield start
    for node in nodes:
        node.kill()


@pytest.fixture(scope="session")
def node(start: Callable[..., Node]) -> Node:
    """Return a node that all tests share."""
    return start()


@pytest.fixture
def client(node: Node) -> Iterator[highwater.Client]:
    """Return a client of the shared node."""
    with highwater.Client(node.address) as client:
        yield client


@pytest.fixture
def topic(client: highwater.Client, request: pytest.FixtureRequest) -> str:
    """Return a new topic with three partitions, named after the test."""
    name = f"{request.node.name}".translate(str.maketrans("[]", "--"))
    assert client.create_topic(name, 3)
    return name


def until(what: str, holds: Callable[[], object]) -> None:
    """Wait until a condition holds."""
    deadline = time.monotonic() + SECONDS_MAX
    while not holds():
        assert time.monotonic() < deadline, f"not within {SECONDS_MAX} s: {what}"
        time.sleep(0.02)
