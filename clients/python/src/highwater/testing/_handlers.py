"""Runs a handler in a test: on a message that the test builds, or in a worker beside the test."""

from __future__ import annotations

import contextlib
import time
from collections.abc import Awaitable, Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from typing import Literal

from highwater._handler import check, complete, complete_async
from highwater._jobs import Result
from highwater._record import Data, Headers, Value, from_wire, to_wire
from highwater._sync import Worker
from highwater._worker import Message, settling
from highwater.v1 import queue_pb2

_LEASE_SECONDS = 30


@dataclass(frozen=True)
class Outcome:
    """What a worker would have reported to the server."""

    kind: Literal["ack", "fail", "reject", "release"]
    reason: str = ""
    """The reason of a failure or a rejection. For an exception, it is the type and the text."""
    result: Result | None = None
    """The result of an ack."""
    retry_after: float | None = None
    """The seconds until the next attempt, if the handler has named them."""


def message(
    value: Value | None,
    key: Data | None = None,
    *,
    headers: Headers | None = None,
    attempt: int = 1,
    topic: str = "test",
    partition: int = 0,
    offset: int = 0,
) -> Message:
    """Return the message that a worker would get after `publish` with this value, key and headers."""
    record = to_wire(value, key, headers)
    record.offset = offset
    record.timestamp_ms = int(time.time() * 1_000)
    return Message(*from_wire(topic, partition, record), attempt, _LEASE_SECONDS, b"", lambda _message, _outcome: None)


def handle(handler: Callable[[Message], object], message: Message) -> Outcome:
    """Call a handler as the worker of `Client` does, and return the outcome. An exception becomes a failure."""
    check(handler, can_await=False)
    reports = _record_reports(message)
    with settling(message):
        complete(handler(message))
    return _outcome(reports[-1])


async def handle_async(handler: Callable[[Message], Awaitable[object]], message: Message) -> Outcome:
    """Call a handler as the worker of `AsyncClient` does, and return the outcome. An exception becomes a failure."""
    check(handler, can_await=True)
    reports = _record_reports(message)
    with settling(message):
        await complete_async(await handler(message))
    return _outcome(reports[-1])


@contextlib.contextmanager
def running(worker: Worker, handler: Callable[[Message], object]) -> Iterator[None]:
    """Run a worker in a thread for the length of a block. An error of the worker is raised at the end."""
    check(handler, can_await=False)
    with ThreadPoolExecutor(max_workers=1) as thread:
        ended = thread.submit(worker.run, handler)
        try:
            yield
        finally:
            worker.stop()
            ended.result()


def _record_reports(message: Message) -> list[queue_pb2.Outcome]:
    """Return a list that receives the extensions of the message's lease, and last its outcome."""
    reports: list[queue_pb2.Outcome] = []
    # A test of idempotence handles the same message twice.
    message._is_settled = False
    message._report = lambda _message, outcome: reports.append(outcome)
    return reports


def _outcome(report: queue_pb2.Outcome) -> Outcome:
    if report.HasField("fail"):
        retry_after = report.fail.retry_after_ms / 1_000 if report.fail.HasField("retry_after_ms") else None
        return Outcome("fail", report.fail.reason, retry_after=retry_after)
    if report.HasField("reject"):
        return Outcome("reject", report.reject.reason)
    if report.HasField("release"):
        return Outcome("release")
    if report.ack.HasField("result"):
        return Outcome("ack", result=Result(report.ack.result.value, report.ack.result.content_type))
    return Outcome("ack")
