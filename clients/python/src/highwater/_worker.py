"""A worker of a queue group: it takes messages, runs a handler for each, and reports the outcomes."""

from __future__ import annotations

import asyncio
import contextlib
import itertools
import time
from collections.abc import AsyncIterator, Awaitable, Callable, Iterator
from contextvars import ContextVar
from dataclasses import dataclass, field
from typing import Any

from highwater._connection import Connection, log
from highwater._handler import check, complete_async
from highwater._record import Record, Value, encode, from_wire, trace_of
from highwater._signals import stopped_by_signals
from highwater.v1 import common_pb2, queue_pb2

_Report = tuple["Message", queue_pb2.Outcome, float]  # with the time when it was made

_UNANSWERED_MAX = 1_000  # while this many outcomes are unanswered, no more messages are requested
_BATCH_BYTES_MAX = 254 * 1024  # a node ends a stream on which a request has more than 256 KiB
_REASON_LENGTH_MAX = 512  # a node keeps no more
_RESULT_BYTES_MAX = 64 * 1024
_KEEP_SECONDS_MAX = 7 * 24 * 3_600
_LOST = {common_pb2.ERROR_CODE_LEASE_LOST, common_pb2.ERROR_CODE_MESSAGE_SETTLED}
# The worker that cannot end before the current code has returned.
_current: ContextVar[AsyncWorker | None] = ContextVar("highwater_worker", default=None)


@dataclass
class Message(Record):
    """A message that is leased to this worker until it has an outcome. The first outcome counts.

    A handler that returns acks its message, and one that raises an exception fails it, unless it named an outcome.

    When the lease is lost, another worker may have the message, so `asyncio.CancelledError` is raised in the handler:
    at its next `await`, or without asyncio at its next Python statement.
    """

    attempt: int
    """The number of this attempt, from 1."""
    lease: float
    """How many seconds the message stays with this worker without an extension; 0 once another may have it."""
    _token: bytes = field(repr=False)
    _report: Callable[[Message, queue_pb2.Outcome], None] = field(repr=False)
    _is_settled: bool = field(default=False, repr=False)
    _is_cancelled: bool = field(default=False, repr=False, compare=False)
    # The end of the lease that the server has confirmed, and the one that the handler has asked for.
    _ends_at: float = field(default=0, repr=False, compare=False)
    _asked_until: float = field(default=0, repr=False, compare=False)
    _timer: asyncio.TimerHandle | None = field(default=None, repr=False, compare=False)

    def ack(self, result: Value | None = None, *, keep_for: float = 3_600) -> None:
        """Finish the message: no worker of the group gets it again.

        Whoever submitted the job can get `result` for `keep_for` seconds. It is limited to 64 KiB and to seven days.
        A dict, list, number or bool is stored as JSON.
        """
        if result is None:
            self._settle(ack={})
            return
        value, media_type = encode(result)
        if (size := len(value) + len(media_type)) > _RESULT_BYTES_MAX:
            message = f"result of {size} bytes exceeds the limit of {_RESULT_BYTES_MAX} bytes: store it elsewhere"
            raise ValueError(message)
        if not 0 < keep_for <= _KEEP_SECONDS_MAX:
            message = f"keep_for must be above 0 and at most {_KEEP_SECONDS_MAX} seconds, not {keep_for}"
            raise ValueError(message)
        kept = {"value": value, "content_type": media_type, "keep_ms": max(1, int(keep_for * 1_000))}
        self._settle(ack={"result": kept})

    def release(self) -> None:
        """Give the message back to the queue. The attempt does not count."""
        self._settle(release={})

    def fail(self, reason: str | BaseException = "", retry_after: float | None = None) -> None:
        """Retry it after this many seconds or the group's back-off. Too many failures make it a dead letter."""
        pause = {} if retry_after is None else {"retry_after_ms": int(retry_after * 1_000)}
        self._settle(fail={"reason": _reason_text(reason), **pause})

    def reject(self, reason: str | BaseException = "") -> None:
        """Make the message a dead letter at once, because retrying is pointless."""
        self._settle(reject={"reason": _reason_text(reason)})

    def extend(self, seconds: float) -> None:
        """Lease it for this many seconds, for a process that may freeze: otherwise the worker extends leases itself."""
        if self.lease and not self._is_settled:
            self.lease = max(self.lease, seconds)
            # After a freeze, the lease is checked before the answer to this is read.
            self._asked_until = time.monotonic() + self.lease
            self._renew()

    def _renew(self) -> None:
        if self.lease and not self._is_settled:
            self._report(self, queue_pb2.Outcome(token=self._token, extend={"lease_ms": int(self.lease * 1_000)}))

    def _settle(self, **outcome: dict[str, Any]) -> None:
        if not self._is_settled:
            # Made first, so that a wrong argument leaves the message open for the failure that follows.
            made = queue_pb2.Outcome(token=self._token, **outcome)
            self._is_settled = True
            self._report(self, made)


class AsyncWorker:
    """A worker of a queue group; see `AsyncClient.worker`."""

    def __init__(
        self, connection: Connection, opening: queue_pb2.WorkOpen, concurrency: int, drain: float, *, signals: bool
    ) -> None:
        if concurrency < 1:
            message = f"a worker with concurrency {concurrency} would get no messages"
            raise ValueError(message)
        self.concurrency, self.signals = concurrency, signals
        self._connection, self._opening, self._drain = connection, opening, drain
        self._loop: asyncio.AbstractEventLoop | None = None
        self._wake = asyncio.Event()
        self._is_stopping = False
        self._ended: asyncio.Event | None = None
        self._handlers: dict[asyncio.Task[None], Message] = {}
        self._granted, self._lease = 0, 0.3  # until the server says how long leases are
        self._outbox: list[_Report] = []
        self._unanswered: dict[int, list[_Report]] = {}

    async def run(self, handler: Callable[[Message], Awaitable[object]]) -> None:
        """Handle messages until `stop` or the client's `close` is called, or SIGTERM or Ctrl-C arrives.

        A signal stops all workers of the process, if one runs in the main thread. A second signal does not wait.
        Lost connections are restored. Raises `HighwaterError` if the server refuses the worker.
        """
        check(handler, can_await=True)
        self._loop = asyncio.get_running_loop()
        ended = self._ended = asyncio.Event()
        self._connection.stoppers.add(self._stop_and_wait)
        extender = asyncio.create_task(self._extend_leases())
        try:
            with stopped_by_signals(self.stop) if self.signals else contextlib.nullcontext():
                stream = self._connection.stream(queue_pb2.WorkResponse, self._requests)
                async with contextlib.aclosing(stream) as answers:
                    async for answer in answers:
                        if answer:
                            self._on_answer(answer, handler)
                        elif self._is_stopping and not self._has_jobs():
                            break
                while self._handlers:  # they continue after their outcomes
                    await asyncio.wait(self._handlers)
        finally:
            extender.cancel()
            for task in self._handlers:
                self._cancel(task)
            self._connection.stoppers.discard(self._stop_and_wait)
            self._ended = None
            ended.set()
        if self._outbox or self._unanswered:
            log.warning("the server did not confirm all outcomes: some messages may be redelivered")
        await self._connection.finish_close()  # a handler that closes the client cannot wait for that

    def stop(self) -> None:
        """Take no more messages, let running handlers finish, and end `run`. May be called from any thread."""
        if self._is_stopping:  # a second drain would cancel handlers again, while they clean up
            return
        self._is_stopping = True
        if self._loop:
            self._loop.call_soon_threadsafe(self._begin_drain)

    async def _stop_and_wait(self) -> None:
        self.stop()
        if self._ended:
            await self._ended.wait()

    def _begin_drain(self) -> None:
        log.info("stopping, with %d messages in progress", len(self._handlers))
        self._wake.set()
        for task in self._handlers:
            asyncio.get_running_loop().call_later(self._drain, self._cancel, task)

    def _cancel(self, task: asyncio.Task[None]) -> None:
        """Cancel a handler. The mark tells this from a `CancelledError` of the handler's own, which is a failure."""
        if message := self._handlers.get(task):
            message._is_cancelled = True
            task.cancel()

    async def _extend_leases(self) -> None:
        while True:
            await asyncio.sleep(self._lease / 3)
            for message in self._handlers.values():
                message._renew()

    def _has_jobs(self) -> bool:
        return any(not message._is_settled for message in self._handlers.values())

    def _next_batch(self) -> list[_Report]:
        sizes = itertools.accumulate(outcome.ByteSize() + 8 for _, outcome, _ in self._outbox[:_UNANSWERED_MAX])
        count = max(1, sum(size <= _BATCH_BYTES_MAX for size in sizes))
        batch, self._outbox = self._outbox[:count], self._outbox[count:]
        return batch

    async def _requests(self) -> AsyncIterator[queue_pb2.WorkRequest]:
        # Unanswered outcomes are sent again. Leases may have outlasted the last stream, which an extension tells.
        reports = itertools.chain(*self._unanswered.values(), self._outbox)
        self._outbox = [report for report in reports if not report[1].HasField("extend")]
        self._unanswered = {}
        for message in self._handlers.values():
            message._renew()
        # The server would end such a stream at once, because the messages in progress came on another.
        defers_drain = self._is_stopping
        self._opening.credit = self._granted = self._credit()
        yield queue_pb2.WorkRequest(open=self._opening)
        is_draining, batches = False, 0
        while True:
            if self._outbox:
                batches += 1
                batch = self._unanswered[batches] = self._next_batch()
                outcomes = [outcome for _, outcome, _ in batch]
                yield queue_pb2.WorkRequest(settle=queue_pb2.SettleBatch(request=batches, outcomes=outcomes))
            elif credit := self._credit():
                self._granted += credit
                yield queue_pb2.WorkRequest(credit=queue_pb2.MessageCredit(messages=credit))
            elif self._is_stopping and not is_draining and not (defers_drain and self._handlers):
                is_draining = True
                yield queue_pb2.WorkRequest(drain=queue_pb2.WorkDrain())
            else:
                self._wake.clear()
                await self._wake.wait()

    def _credit(self) -> int:
        """Return how many more messages the server may send."""
        if self._is_stopping or sum(map(len, self._unanswered.values())) >= _UNANSWERED_MAX:
            return 0
        return max(0, self.concurrency - len(self._handlers) - self._granted)

    def _on_answer(self, answer: queue_pb2.WorkResponse, handler: Callable[[Message], Awaitable[object]]) -> None:
        if answer.HasField("opened"):
            self._opening.worker, self._lease = answer.opened.worker, answer.opened.lease_ms / 1_000
        for received in answer.messages.messages:
            self._granted -= 1
            record, lease = from_wire(received.topic, received.partition, received.record), received.lease_ms / 1_000
            message = Message(*record, received.attempt, lease, received.token, self._report)
            if self._is_stopping:
                message.release()
                continue
            task = asyncio.create_task(self._handle(message, handler))
            self._handlers[task] = message
            task.add_done_callback(self._finish)
            message._ends_at = time.monotonic() + lease
            self._watch_lease(message)
        batch = self._unanswered.pop(answer.settled.request, [])
        for report, result in zip(batch, answer.settled.results, strict=False):
            self._on_result(report, result)
        self._wake.set()

    def _on_result(self, report: _Report, result: queue_pb2.Settled) -> None:
        message, outcome, made_at = report
        if result.error.retryable:
            asyncio.get_running_loop().call_later(0.2, self._queue, report)
        elif not outcome.HasField("extend"):
            if result.HasField("error"):
                message.lease = 0
                log.warning("an outcome of %s had no effect: %s", message.position, result.error.message)
        elif result.state == queue_pb2.SETTLED_STATE_EXTENDED:
            message._ends_at = max(message._ends_at, made_at + result.lease_ms / 1_000)
        elif result.error.code in _LOST or not result.HasField("error"):
            self._lose(message, result.error.message or "the message is done")
        elif not message._is_settled:
            message.lease, message._asked_until = min(message.lease, self._lease), 0
            log.warning("the lease of %s was not extended: %s", message.position, result.error.message)

    def _watch_lease(self, message: Message) -> None:
        left = max(message._ends_at, message._asked_until) - time.monotonic()
        if left <= 0:
            if not message._is_settled:
                # The stream needs an outcome, or the server would wait for it at the end.
                self._report(message, queue_pb2.Outcome(token=message._token, fail={"reason": "the lease has run out"}))
            self._lose(message, "it has run out")
        else:
            # A refused extension brings the end nearer.
            message._timer = asyncio.get_running_loop().call_later(min(left, 1), self._watch_lease, message)

    def _lose(self, message: Message, reason: str) -> None:
        """Cancel the handler of a message that another worker may have, unless it has named an outcome."""
        if not message._is_settled:
            message.lease, message._is_settled = 0, True
            log.warning("the lease of %s is lost, and its handler is cancelled: %s", message.position, reason)
            for task in [task for task, held in self._handlers.items() if held is message]:
                self._cancel(task)

    async def _handle(self, message: Message, handler: Callable[[Message], Awaitable[object]]) -> None:
        _current.set(self)  # the task has a context of its own
        with settling(message):
            await complete_async(await handler(message))

    def _finish(self, task: asyncio.Task[None]) -> None:
        message = self._handlers.pop(task)
        if message._timer:
            message._timer.cancel()
        # A task that was cancelled before it began has no outcome yet, and the drain would wait for one.
        message.release()
        self._wake.set()

    def _report(self, message: Message, outcome: queue_pb2.Outcome) -> None:
        """Send an outcome. Handlers may run in other threads."""
        if self._loop and not self._loop.is_closed():
            self._loop.call_soon_threadsafe(self._queue, (message, outcome, time.monotonic()))

    def _queue(self, report: _Report) -> None:
        self._outbox.append(report)
        self._wake.set()


@contextlib.contextmanager
def serving(worker: AsyncWorker) -> Iterator[None]:
    """Mark a block in which this thread runs the handlers of a worker."""
    token = _current.set(worker)
    try:
        yield
    finally:
        _current.reset(token)


def is_inside_worker(connection: Connection) -> bool:
    """Return whether a worker of this connection may be waiting for the caller."""
    worker = _current.get()
    return worker is not None and worker._connection is connection and worker._ended is not None


@contextlib.contextmanager
def settling(message: Message) -> Iterator[None]:
    """Settle a message according to how the block with its handler ends, unless the handler has named an outcome."""
    try:
        with trace_of(message):
            yield
    except asyncio.CancelledError as error:
        if message._is_cancelled:
            message.release()
        else:
            _fail(message, error)
    except Exception as error:
        _fail(message, error)
    except (KeyboardInterrupt, GeneratorExit):  # the process is ending, and the lost connection fails the attempt
        raise
    except BaseException as error:  # such as SystemExit, which is not the worker's to swallow
        message.fail(error)
        raise
    else:
        message.ack()


def _fail(message: Message, error: BaseException) -> None:
    # Formatting the error runs the application's code, which may fail too.
    with contextlib.suppress(Exception):
        log.warning("attempt %d at %s failed", message.attempt, message.position, exc_info=error)
    message.fail(error)


def _reason_text(reason: object) -> str:
    """Return any reason as text that a node accepts: short, and valid in UTF-8."""
    if isinstance(reason, bytes):
        reason = reason.decode(errors="replace")
    kind = type(reason).__name__
    try:
        text = reason if isinstance(reason, str) else str(reason)
    except Exception:
        text = f"<str() of {kind} failed>"
    if isinstance(reason, BaseException):
        text = f"{kind}: {text}"
    return text.encode(errors="backslashreplace").decode()[:_REASON_LENGTH_MAX]
