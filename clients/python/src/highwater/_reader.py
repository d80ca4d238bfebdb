"""Reading topics without a group: as records arrive, or again from an offset, a position or a time."""

from __future__ import annotations

import asyncio
import contextlib
import math
from collections.abc import AsyncGenerator
from dataclasses import dataclass
from datetime import datetime
from typing import TypeAlias

from highwater._connection import WAIT_SECONDS, Connection, log
from highwater._errors import HighwaterError
from highwater._record import Position, Record, from_wire
from highwater.v1 import admin_pb2, read_pb2

Start: TypeAlias = int | Position | datetime | None

# How often a reader looks for another partition.
_PARTITION_SECONDS = 30
_START = read_pb2.Position(start=read_pb2.Position.Start())
_END = read_pb2.Position(end=read_pb2.Position.End())


def records_of(topic: str, partition: int, answer: read_pb2.ReadResponse) -> list[Record]:
    """Return the records of a response, and log those that the server could not read."""
    for gap in answer.unreadable:
        log.error("%s-%d: skipped offsets %d to %d: %s", topic, partition, gap.start, gap.end - 1, gap.error.message)
    return [Record(*from_wire(topic, partition, record)) for record in answer.records]


@dataclass
class _Cursor:
    """The position of a reader in one partition."""

    topic: str
    partition: int
    position: read_pb2.Position
    end: float = math.inf
    # Whether the partitions with higher numbers are read too, including those that are added later.
    discovers: bool = False
    # The topic to which the position belongs; empty until a node has told it.
    topic_id: str = ""


class _Reader:
    """Reads each partition in a task of its own, and merges the records."""

    def __init__(self, connection: Connection, *, skips_deleted: bool) -> None:
        self._connection = connection
        self._skips_deleted = skips_deleted
        # With room for one answer, each task holds at most one more. None says that a partition has reached its end.
        self._answers: asyncio.Queue[list[Record] | Exception | None] = asyncio.Queue(maxsize=1)
        self._tasks: list[asyncio.Task[None]] = []

    async def records(
        self, cursors: list[_Cursor], closed: asyncio.Future[None] | None = None
    ) -> AsyncGenerator[Record, None]:
        closed = closed or self._connection.next_close()
        closed.add_done_callback(self._stop)
        for cursor in cursors:
            self._add(cursor)
        ended = 0
        try:
            while ended < len(self._tasks) and not closed.done():
                answer = await self._answers.get()
                if isinstance(answer, Exception):
                    raise answer
                if answer is None:
                    ended += 1
                    continue
                for record in answer:
                    if closed.done():
                        break
                    yield record
        finally:
            closed.remove_done_callback(self._stop)
            self._stop()
        # A program would take a normal end to mean that it has got all records.
        if ended < len(self._tasks) and all(cursor.end < math.inf for cursor in cursors):
            raise HighwaterError.of_closing()

    def _stop(self, _closed: object = None) -> None:
        for task in self._tasks:
            task.cancel()
        if self._answers.empty():
            self._answers.put_nowait([])  # wakes a loop that waits

    def _add(self, cursor: _Cursor) -> None:
        self._tasks.append(asyncio.create_task(self._follow(cursor)))

    async def _follow(self, cursor: _Cursor) -> None:
        try:
            # The first request does not wait, because the end would be another one if it had to be repeated.
            answer = await self._fetch(cursor, wait_ms=0)
            if cursor.discovers:
                cursor.discovers = False
                self._add(_Cursor(cursor.topic, cursor.partition + 1, cursor.position, discovers=True))
            while True:
                records = records_of(cursor.topic, cursor.partition, answer)
                await self._answers.put([record for record in records if record.offset < cursor.end])
                if answer.next_offset >= cursor.end:
                    break
                cursor.position = read_pb2.Position(offset=answer.next_offset)
                cursor.topic_id = answer.topic_id or cursor.topic_id
                answer = await self._fetch(cursor, wait_ms=WAIT_SECONDS * 1_000)
        except Exception as error:
            await self._answers.put(error)
        else:
            await self._answers.put(None)

    async def _fetch(self, cursor: _Cursor, wait_ms: int) -> read_pb2.ReadResponse:
        request = read_pb2.ReadRequest(
            topic=cursor.topic, partition=cursor.partition, form="FORM_RECORDS", wait_ms_max=wait_ms
        )
        while True:
            getattr(request, "from").CopyFrom(cursor.position)
            request.topic_id = cursor.topic_id
            try:
                return await self._connection.call(read_pb2.ReadResponse, request, seconds=math.inf)
            except HighwaterError as error:
                if error.code == "UNKNOWN_PARTITION" and cursor.discovers:
                    await asyncio.sleep(_PARTITION_SECONDS)  # one that is added later is read from its start
                elif error.code == "OFFSET_OUT_OF_RANGE" and self._skips_deleted:
                    log.warning("records were deleted before they were read: %s", error)
                elif error.code == "UNKNOWN_TOPIC" and self._skips_deleted and cursor.topic_id:
                    log.warning("reading continues if there is a new topic of the same name: %s", error)
                    cursor.topic_id = ""
                else:
                    raise
                cursor.position = _START


def read(connection: Connection, topics: tuple[str, ...], *, from_start: bool) -> AsyncGenerator[Record, None]:
    """Return the records of all partitions as they arrive, from the first or from now on."""
    position = _START if from_start else _END
    cursors = [_Cursor(topic, 0, position, discovers=True) for topic in topics]
    return _Reader(connection, skips_deleted=True).records(cursors)


async def replay(
    connection: Connection, topic: str, start: Start, partition: int | None, *, follow: bool
) -> AsyncGenerator[Record, None]:
    """Yield the records from a start on; see `AsyncClient.replay`."""
    if isinstance(start, Position):
        if start.topic != topic or partition not in {None, start.partition}:
            message = f"the position {start} is in another topic or partition than the one to replay"
            raise ValueError(message)
        partition = start.partition
        start = start.offset
    position = _position(start)
    closed = connection.next_close()
    cursors = []
    for bounds in await _bounds(connection, topic, start, partition):
        # The records of an open transaction cannot be read yet, so a replay ends before them.
        end = bounds.last_stable_offset if bounds.HasField("last_stable_offset") else bounds.offset
        cursors.append(_Cursor(topic, bounds.partition, position, math.inf if follow else end))
    if follow and partition is None:
        cursors.append(_Cursor(topic, len(cursors), _START, discovers=True))
    reader = _Reader(connection, skips_deleted=False)
    async with contextlib.aclosing(reader.records(cursors, closed)) as records:
        async for record in records:
            yield record


def _position(start: int | datetime | None) -> read_pb2.Position:
    if start is None:
        return _START
    if isinstance(start, datetime):
        return read_pb2.Position(timestamp_ms=round(start.timestamp() * 1_000_000) // 1_000)
    if isinstance(start, int):
        return read_pb2.Position(offset=start)
    message = f"a replay starts at an offset, a record's position or a datetime, not at {start!r}"
    raise TypeError(message)


async def _bounds(
    connection: Connection, topic: str, start: Start, partition: int | None
) -> list[read_pb2.PartitionOffset]:
    """Return the first and last offsets of the partitions to replay, and check that they have the start."""
    if partition is None:
        described = await connection.call(admin_pb2.DescribeTopicResponse, admin_pb2.DescribeTopicRequest(name=topic))
        partitions = [one.partition for one in described.topic.partitions]
    else:
        partitions = [partition]
    if isinstance(start, int) and len(partitions) > 1:
        message = (
            f"the topic {topic} has {len(partitions)} partitions, and each has its own offset {start}: "
            "give partition, or start at a record's position or at a time"
        )
        raise ValueError(message)
    ends = [read_pb2.PartitionPosition(partition=one, position=_END) for one in partitions]
    request = read_pb2.LookupOffsetsRequest(topic=topic, positions=ends)
    answer = await connection.call(read_pb2.LookupOffsetsResponse, request)
    first = answer.offsets[0]
    if isinstance(start, int) and not first.log_start <= start <= first.high_watermark:
        message = (
            f"{topic}-{first.partition} has no offset {start}: "
            f"start at an offset from {first.log_start} to {first.high_watermark}, which is the end of the partition"
        )
        raise HighwaterError(message, "OFFSET_OUT_OF_RANGE")
    return list(answer.offsets)
