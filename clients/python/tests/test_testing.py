"""The helpers for the tests of an application."""

from __future__ import annotations

import os
import re
import subprocess
import urllib.request
from collections.abc import Callable
from pathlib import Path

import pytest
from conftest import BINARY

import highwater
from highwater import testing
from highwater.testing import Outcome


@pytest.mark.parametrize(
    ("handler", "expected"),
    [
        (lambda message: message.extend(60), Outcome("ack")),
        (lambda message: message.ack(message.key), Outcome("ack", result=highwater.Result(b"k"))),
        (lambda message: message.json()["price"], Outcome("fail", "KeyError: 'price'")),
        (lambda message: message.fail("busy", message.attempt), Outcome("fail", "busy", retry_after=3)),
        (lambda message: message.reject(message.header("tenant")), Outcome("reject", "shop")),
        (lambda message: message.reject(ValueError("no price")), Outcome("reject", "ValueError: no price")),
        (lambda message: message.fail(OSError("\ud83d")), Outcome("fail", r"OSError: \ud83d")),
        (lambda message: message.ack(450), Outcome("ack", result=highwater.Result(b"450", "application/json"))),
        (
            lambda message: message.ack(result=False),
            Outcome("ack", result=highwater.Result(b"false", "application/json")),
        ),
        (lambda message: [message.release(), message.ack()], Outcome("release")),
    ],
)
async def test_a_handler_runs_without_a_node(handler: Callable[[highwater.Message], object], expected: Outcome) -> None:
    """The same message can be handled again."""

    async def asynchronous(message: highwater.Message) -> None:
        handler(message)

    message = testing.message({"item": "tea"}, "k", headers={"tenant": "shop"}, attempt=3)
    assert testing.handle(handler, message) == expected
    assert await testing.handle_async(asynchronous, message) == expected


def test_the_error_of_a_worker_reaches_the_test(client: highwater.Client, monkeypatch: pytest.MonkeyPatch) -> None:
    """It would be lost in the worker's thread."""
    worker = client.worker("missing", "billing")
    # A worker that is stopped at once may end before it has read the refusal.
    monkeypatch.setattr(worker, "stop", lambda: None)
    with pytest.raises(highwater.HighwaterError, match="UNKNOWN_TOPIC"), testing.running(worker, print):
        pass


def check_serves(node: testing.Node) -> None:
    """Check that a node is empty, and answers over gRPC and HTTP."""
    with highwater.Client(node.address) as client:
        assert client.create_topic("orders")
    with urllib.request.urlopen(f"{node.http_url}/v1/topics/orders") as response:
        assert response.status == 200


def test_nodes_run_side_by_side_and_leave_nothing(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """Each has its own ports, data and settings."""
    monkeypatch.setenv("TMPDIR", str(tmp_path))
    with testing.Node(binary=BINARY) as first, testing.Node(binary=BINARY, settings={"redis.listen": ""}) as second:
        check_serves(first)
        check_serves(second)
        assert first.kafka_address != second.kafka_address
        assert first.amqp_url != second.amqp_url
        assert re.fullmatch(r"redis://127.0.0.1:\d+", first.redis_url)
        with pytest.raises(LookupError, match="no listener for Redis"):
            _ = second.redis_url
        assert len(list(tmp_path.iterdir())) == 2
    assert list(tmp_path.iterdir()) == []


def test_a_node_that_cannot_start_says_why(tmp_path: Path) -> None:
    """The error has the node's own words."""
    with pytest.raises(RuntimeError, match="HIGHWATER_BINARY"):
        testing.Node(binary=tmp_path / "missing")
    with pytest.raises(RuntimeError, match="nonsense"):
        testing.Node(binary=BINARY, settings={"nonsense": "1"})


@pytest.mark.skipif(not os.environ.get("HIGHWATER_IMAGE"), reason="HIGHWATER_IMAGE names no image")
def test_a_node_runs_from_an_image(monkeypatch: pytest.MonkeyPatch) -> None:
    """Its container is removed."""
    monkeypatch.delenv("HIGHWATER_BINARY", raising=False)
    containers = ["docker", "ps", "--all", "--no-trunc", "--filter", "label=highwater-test"]
    with testing.Node() as node:
        check_serves(node)
        assert node.address in subprocess.check_output(containers, text=True)
    assert node.address not in subprocess.check_output(containers, text=True)
