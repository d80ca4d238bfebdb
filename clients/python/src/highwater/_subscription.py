"""Reading topics as a member of a consumer group."""

from __future__ import annotations

import asyncio
import contextlib
import time
from collections.abc import AsyncGenerator, AsyncIterator, Iterable
from dataclasses import dataclass
from typing import Any

from highwater._connection import Connection, log
from highwater._errors import HighwaterError
from highwater._reader import records_of
from highwater._record import Record
from highwater.v1 import admin_pb2, group_pb2

# The server is told to pause while more bytes than this wait for the program.
_WAITING_BYTES_MAX = 8 << 20
# How often the member commits, and shows that it is alive.
_TICK_SECONDS = 5.0
# A program that works on one record for longer than this counts as dead, and its partitions go to others.
_RECORD_SECONDS_MAX = 300.0
_LEAVE_SECONDS = 10.0
# How long a loop that always finds a record waiting may keep the event loop from signals, commits and other tasks.
_TURN_SECONDS = 0.01


async def consume(
    connection: Connection, group: str, topics: tuple[str, ...], *, from_start: bool
) -> AsyncGenerator[Record, None]:
    """Yield records as a member of a consumer group."""
    closed = connection.next_close()
    for topic in topics:  # the group would wait for a topic that does not exist
        try:
            await connection.call(admin_pb2.DescribeTopicResponse, admin_pb2.DescribeTopicRequest(name=topic))
        except HighwaterError:
            if not closed.done():
                raise
        if closed.done():
            return
    member = _Member(connection, group, topics, from_start=from_start)
    try:
        while record := await member.next():
            yield record
    finally:
        await member.leave()


@dataclass(eq=False)
class _Partition:
    topic: str
    partition: int
    position: int  # the next record for the program
    done: int  # the next record that the program has not finished
    committed: int | None = None
    is_revoked: bool = False


def _names(partitions: Iterable[_Partition]) -> dict[str, Any]:
    return {"partitions": [{"topic": one.topic, "partition": one.partition} for one in partitions]}


def _size(record: Record) -> int:
    return 500 + len(record.key or b"") + len(record.value or b"")


class _Member:
    def __init__(self, connection: Connection, group: str, topics: tuple[str, ...], *, from_start: bool) -> None:
        self._connection = connection
        self._opening = group_pb2.SessionOpen(group=group, client_id="python", form="FORM_RECORDS")
        self._opening.subscription.topics.extend(topics)
        self._opening.reset = group_pb2.OFFSET_RESET_EARLIEST if from_start else group_pb2.OFFSET_RESET_LATEST
        self._opening.credit_bytes = 1 << 62  # pauses limit what waits here
        self._partitions: dict[tuple[str, int], _Partition] = {}
        self._requests: asyncio.Queue[group_pb2.SessionRequest] = asyncio.Queue()
        self._waiting: asyncio.Queue[tuple[_Partition, Record] | None] = asyncio.Queue()
        self._waiting_bytes = 0
        self._is_paused = False
        self._leaving: asyncio.Task[None] | None = None
        self._in_hand: _Partition | None = None
        self._polled_at = self._turn_began_at = time.monotonic()
        self._clock = asyncio.create_task(self._tick())
        self._task = asyncio.create_task(self._run())
        self._task.add_done_callback(lambda _: self._waiting.put_nowait(None))
        connection.stoppers.add(self.leave)

    async def next(self) -> Record | None:
        """Wait for a record, or return None if the member leaves. The one before is done."""
        if self._leaving:
            return None
        if self._in_hand:
            self._in_hand.done, self._in_hand = self._in_hand.position, None
            self._release()
        if time.monotonic() > self._turn_began_at + _TURN_SECONDS:
            await asyncio.sleep(0)
            self._turn_began_at = time.monotonic()
        while (waiting := await self._waiting.get()) and not self._leaving:
            partition, record = waiting
            self._balance(-_size(record))
            if self._partitions.get((record.topic, record.partition)) is partition and not partition.is_revoked:
                partition.position = record.offset + 1
                self._in_hand, self._polled_at = partition, time.monotonic()
                return record
        if self._leaving:
            return None
        raise self._task.exception() or asyncio.CancelledError

    async def leave(self) -> None:
        """Commit what is done, and leave the group. The record that the program still has is not done."""
        # The end of the loop and the closing of the client may both ask for this, and both must wait for it.
        if not self._leaving:
            self._clock.cancel()
            self._send_farewell()
            self._leaving = asyncio.create_task(self._wait_until_left())
        await asyncio.shield(self._leaving)

    def _send_farewell(self) -> None:
        self._commit(self._partitions.values())
        self._send(leave={})

    async def _wait_until_left(self) -> None:
        try:
            with contextlib.suppress(asyncio.TimeoutError, HighwaterError):
                await asyncio.wait_for(self._task, _LEAVE_SECONDS)
        finally:
            self._connection.stoppers.discard(self.leave)

    async def _run(self) -> None:
        while True:
            try:
                stream = self._connection.stream(group_pb2.SessionResponse, self._outgoing)
                async with contextlib.aclosing(stream):
                    async for answer in stream:
                        if answer:
                            self._on_answer(answer)
                        elif self._leaving:
                            return
            except HighwaterError as error:
                if error.code not in {"UNKNOWN_MEMBER", "ILLEGAL_GENERATION"}:
                    raise
                log.warning("%s; joining again", error)
                self._opening.member_id = ""
                self._partitions.clear()

    async def _outgoing(self) -> AsyncIterator[group_pb2.SessionRequest]:
        """Yield the requests of a stream. It continues an earlier one with the partitions of that."""
        self._requests, self._is_paused = asyncio.Queue(), False
        while not self._waiting.empty():
            self._waiting.get_nowait()
        self._waiting_bytes = 0
        del self._opening.held[:]
        for partition in self._partitions.values():
            partition.committed, partition.is_revoked = None, False
            self._opening.held.add(topic=partition.topic, partition=partition.partition, position=partition.position)
        if self._leaving:  # it began between two streams
            self._send_farewell()
        yield group_pb2.SessionRequest(open=self._opening)
        while True:
            yield await self._requests.get()

    def _send(self, **kind: Any) -> None:
        self._requests.put_nowait(group_pb2.SessionRequest(**kind))

    async def _tick(self) -> None:
        while True:
            await asyncio.sleep(_TICK_SECONDS)
            if not self._in_hand or time.monotonic() < self._polled_at + _RECORD_SECONDS_MAX:
                self._send(heartbeat={})
                self._commit(self._partitions.values())

    def _on_answer(self, answer: group_pb2.SessionResponse) -> None:
        kind = answer.WhichOneof("kind")
        if kind == "joined":
            self._opening.member_id, self._opening.generation = answer.joined.member_id, answer.joined.generation
        elif kind == "assigned":
            self._assign({(one.topic, one.partition): one.offset for one in answer.assigned.partitions})
        elif kind == "revoke":
            for one in answer.revoke.partitions:
                name = one.topic, one.partition
                self._partitions.setdefault(name, _Partition(*name, 0, 0, 0)).is_revoked = True
            self._release()
        elif kind == "records":
            partition = self._partitions[answer.records.topic, answer.records.partition]
            for record in records_of(partition.topic, partition.partition, answer.records.read):
                self._waiting.put_nowait((partition, record))
                self._balance(_size(record))
        elif kind == "committed":
            for problem in [answer.committed.error, *(one.error for one in answer.committed.refused)]:
                if problem.code:
                    log.warning("offsets were not committed; the next commit repeats them: %s", problem.message)
                    for partition in self._partitions.values():
                        partition.committed = None
        elif kind == "failed":
            raise HighwaterError.of_server(answer.failed.error)

    def _assign(self, offsets: dict[tuple[str, int], int]) -> None:
        if self._opening.held:
            # The first list on a stream that continues another has all partitions that the member keeps.
            del self._opening.held[:]
            self._partitions = {name: partition for name, partition in self._partitions.items() if name in offsets}
        for name, offset in offsets.items():
            if offset >= 0 and (name not in self._partitions or self._partitions[name].position != offset):
                self._partitions[name] = _Partition(*name, offset, offset)
        if self._is_paused:
            self._send(pause=_names(self._partitions.values()))

    def _balance(self, more: int) -> None:
        """Count the bytes that wait for the program, and have the server pause while they are too many."""
        self._waiting_bytes += more
        if self._waiting_bytes > _WAITING_BYTES_MAX and not self._is_paused:
            self._is_paused = True
            self._send(pause=_names(self._partitions.values()))
        elif self._waiting_bytes < _WAITING_BYTES_MAX // 4 and self._is_paused:
            self._is_paused = False
            self._send(resume=_names(self._partitions.values()))

    def _commit(self, partitions: Iterable[_Partition]) -> None:
        offsets = []
        for one in partitions:
            if one.committed != one.done:
                one.committed = one.done
                offsets.append({"topic": one.topic, "partition": one.partition, "offset": one.done})
        if offsets:
            self._send(commit={"offsets": offsets})

    def _release(self) -> None:
        """Give revoked partitions back, but for the one whose record the program still has."""
        revoked = [one for one in self._partitions.values() if one.is_revoked and one is not self._in_hand]
        if revoked:
            self._commit(revoked)
            self._send(released=_names(revoked))
            self._partitions = {name: one for name, one in self._partitions.items() if one not in revoked}
