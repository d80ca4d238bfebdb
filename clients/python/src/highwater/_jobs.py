"""Jobs: messages for one queue group, whose sender can wait for the worker's result."""

from __future__ import annotations

import asyncio
import json
import time
from dataclasses import dataclass
from typing import Any, NamedTuple

from highwater._connection import WAIT_SECONDS, Connection
from highwater._errors import HighwaterError
from highwater.v1 import queue_pb2

# A new leader may not have reached the job's offset yet, and the group may come only with its first worker.
_NOT_YET = {"OFFSET_OUT_OF_RANGE", "UNKNOWN_GROUP"}
_PAUSE_SECONDS = 0.1
# A node checks the permissions first, and then refuses this offset without asking the leader of any partition.
_NO_OFFSET = -1
# The time for the answer to a request that has waited until the deadline.
_ANSWER_SECONDS = 1.0
# An older node does not say how a message has ended.
_ACKED = {queue_pb2.MESSAGE_ENDING_ACKED, queue_pb2.MESSAGE_ENDING_UNSPECIFIED}
_ENDINGS = {number: name.removeprefix("MESSAGE_ENDING_").lower() for name, number in queue_pb2.MessageEnding.items()}


class Job(NamedTuple):
    """The address of a job. It can be stored, and any client can get the result with it."""

    topic: str
    group: str
    partition: int
    offset: int
    topic_id: str = ""
    """Tells the job from one at the same offset of a later topic of the same name."""

    def __str__(self) -> str:
        return f"{self.topic}/{self.group}/{self.partition}/{self.offset}"


@dataclass(frozen=True)
class Result:
    """What a worker has passed to `Message.ack`."""

    value: bytes | None
    """None if the worker has left no result, or if the result has expired."""
    content_type: str = ""

    @property
    def text(self) -> str:
        """The result as text; empty if there is none."""
        return self.value.decode() if self.value else ""

    def json(self) -> Any:
        """Return the result, parsed as JSON; None if there is none."""
        return None if self.value is None else json.loads(self.value)


class JobError(HighwaterError):
    """A job has ended without an ack. The code is `JOB_FAILED`."""

    job: Job
    state: str
    """`dead`, `expired`, `cancelled`, `dropped`, `trimmed`, `skipped`, or `forgotten` if it ended too long ago."""
    reason: str
    """The reason of the last failure or of the rejection; empty if there is none."""

    def __init__(self, job: Job, state: str, reason: str) -> None:
        message = f"the job {job} has ended in the state '{state}'"
        if reason:
            message += f": {reason}"
        super().__init__(message, "JOB_FAILED", may_be_done=True)
        self.job = job
        self.state = state
        self.reason = reason


class JobTimeoutError(HighwaterError, TimeoutError):
    """A job has no result yet, and a worker may still finish it. The code is `TIMED_OUT`."""

    job: Job

    def __init__(self, job: Job, advice: str = "") -> None:
        advice = advice or f"check that a worker of the group {job.group} runs, or allow more time"
        super().__init__(
            f"the job {job} has not ended in time: {advice}", "TIMED_OUT", retryable=True, may_be_done=True
        )
        self.job = job


class Queues:
    """Prepares each queue group for jobs, once."""

    def __init__(self, connection: Connection) -> None:
        self._connection = connection
        self._known: set[tuple[str, str]] = set()
        self._readable: set[tuple[str, str]] = set()

    async def ensure(self, topic: str, group: str, deadline: float) -> None:
        """Create the group if it is missing, and if the user may."""
        if (topic, group) in self._known:
            return
        request = queue_pb2.SetQueueRequest(topic=topic, group=group, if_missing=True)
        try:
            await self._connection.call(queue_pb2.SetQueueResponse, request, seconds=deadline - time.monotonic())
        except HighwaterError as error:
            # For a sender that may not read the topic, the first worker creates the group.
            if error.code != "PERMISSION_DENIED":
                error.may_be_done = False  # no job was sent
                raise
        else:
            self._readable.add((topic, group))
        self._known.add((topic, group))

    async def ensure_readable(self, topic: str, group: str, deadline: float) -> None:
        """Do the same, and raise an error unless the user may read the group's results."""
        await self.ensure(topic, group, deadline)
        if (topic, group) in self._readable:
            return
        request = queue_pb2.DescribeMessageRequest(topic=topic, group=group, offset=_NO_OFFSET)
        try:
            await self._connection.call(queue_pb2.DescribeMessageResponse, request, seconds=deadline - time.monotonic())
        except HighwaterError as error:
            if error.retryable or error.code == "PERMISSION_DENIED":
                error.may_be_done = False  # no job was sent
                raise
        self._readable.add((topic, group))


async def wait_for_result(connection: Connection, job: Job, deadline: float) -> Result:
    """Ask for the state of a job until it has ended or the client is closed."""
    _check(job)
    asking = asyncio.create_task(_ask(connection, job, deadline))
    endings: list[asyncio.Future[Any]] = [asking, connection.next_close()]
    try:
        await asyncio.wait(endings, return_when=asyncio.FIRST_COMPLETED)
        if not asking.done():
            raise _unreadable(job, HighwaterError.of_closing())
        return asking.result()
    finally:
        asking.cancel()


def _check(job: object) -> None:
    """Refuse an address with a missing field, which would name another job."""
    kinds = (str, str, int, int, str)
    if not isinstance(job, Job) or not all(map(isinstance, job, kinds)):
        message = f"a result needs the Job that submit has returned, or Job(*fields) with its fields, not {job!r}"
        raise TypeError(message)


async def _ask(connection: Connection, job: Job, deadline: float) -> Result:
    """Ask for the state of a job until it has ended, and at least once."""
    request = queue_pb2.DescribeMessageRequest(**job._asdict())
    while True:
        left = max(0, deadline - time.monotonic())
        request.wait_ms_max = round(min(left, WAIT_SECONDS) * 1_000)
        try:
            answer = await connection.call(queue_pb2.DescribeMessageResponse, request, seconds=left + _ANSWER_SECONDS)
        except HighwaterError as error:
            if not error.retryable and error.code not in _NOT_YET:
                raise _unreadable(job, error) from error
            if time.monotonic() >= deadline:
                raise JobTimeoutError(job, str(error)) from error
            await asyncio.sleep(_PAUSE_SECONDS)
            continue
        if answer.status.state in {queue_pb2.MESSAGE_STATE_DONE, queue_pb2.MESSAGE_STATE_DEAD}:
            return _result(job, answer)
        if time.monotonic() >= deadline:
            raise JobTimeoutError(job)


def _unreadable(job: Job, cause: HighwaterError) -> HighwaterError:
    message = f"the job {job} may be done or may still run, but its state cannot be read: {cause}"
    error = HighwaterError(message, cause.code, may_be_done=True)
    error.job = job
    return error


def _result(job: Job, answer: queue_pb2.DescribeMessageResponse) -> Result:
    status = answer.status
    reason = status.journal[-1].reason if status.journal else ""
    if status.state == queue_pb2.MESSAGE_STATE_DEAD:
        state = "expired" if status.death.cause == queue_pb2.DEATH_CAUSE_EXPIRED else "dead"
        raise JobError(job, state, reason)
    if status.ending not in _ACKED:
        raise JobError(job, _ENDINGS.get(status.ending, "unknown"), reason)
    if not answer.HasField("result"):
        return Result(None)
    return Result(answer.result.value, answer.result.content_type)
