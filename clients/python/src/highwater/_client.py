"""The client for programs with asyncio."""

from __future__ import annotations

import contextlib
import math
import numbers
import os
import time
from collections.abc import AsyncGenerator, Mapping

from highwater._access import Access, Login
from highwater._connection import Connection
from highwater._errors import HighwaterError
from highwater._jobs import Job, JobError, JobTimeoutError, Queues, Result, wait_for_result
from highwater._reader import Start, read, replay
from highwater._record import Data, Headers, Position, Record, Value, header_pairs, to_wire
from highwater._subscription import consume
from highwater._worker import AsyncWorker, is_inside_worker
from highwater.v1 import admin_pb2, common_pb2, produce_pb2, queue_pb2
from highwater.v1._calls import AsyncAdmin

_RECORD_BYTES_MAX = 17 << 20  # no topic allows more
_QUEUE_HEADER = "highwater-queue"


def _check_timeout(timeout: object) -> None:
    if not isinstance(timeout, numbers.Real):
        message = f"timeout must be a number of seconds, not {timeout!r}"
        raise TypeError(message)


class AsyncClient(contextlib.AbstractAsyncContextManager["AsyncClient", None]):
    """A client of a cluster. It belongs to one event loop, and connects when it is used.

    `servers` is `HOST:PORT` of any node, or a comma-separated list of them, so that one may be down. Without it, the
    variable HIGHWATER_SERVER is used, or else 127.0.0.1:7400.

    `user` logs in with `password`. `token` is a bearer token of the cluster or of its identity provider instead, and
    `token_file` a file with one, which is read again when it changes. `ca` enables TLS: it is the CA certificate file
    (PEM), or "system". `certificate` and `certificate_key` are the client certificate and its private key.
    What is missing comes from HIGHWATER_USER, HIGHWATER_PASSWORD, HIGHWATER_PASSWORD_FILE, HIGHWATER_TOKEN,
    HIGHWATER_TOKEN_FILE, HIGHWATER_CA, HIGHWATER_CERT and HIGHWATER_CERT_KEY.
    """

    def __init__(
        self,
        servers: str | None = None,
        *,
        user: str | None = None,
        password: str | None = None,
        token: str | None = None,
        token_file: str | os.PathLike[str] | None = None,
        ca: str | os.PathLike[str] | None = None,
        certificate: str | os.PathLike[str] | None = None,
        certificate_key: str | os.PathLike[str] | None = None,
    ) -> None:
        login = Login(user, password, token, token_file)
        self._connection = Connection(servers, Access(login, ca, certificate, certificate_key))
        self._queues = Queues(self._connection)
        self.admin = AsyncAdmin(self._connection)
        """The administrative calls, such as `admin.list_topics()`."""

    async def __aexit__(self, *_: object) -> None:
        await self.close()

    async def close(self) -> None:
        """Stop the workers, commit and leave the groups, end the loops, and close the connections.

        It waits for running handlers, as `drain` allows, and for the answers to requests that were sent. In a handler,
        or in a signal handler that interrupts `Worker.run`, it returns at once, and `run` waits instead.

        A wait for a result, and a replay without `follow`, raise `HighwaterError` with the code `CLOSED`.
        """
        self._connection.begin_close()
        if not is_inside_worker(self._connection):
            await self._connection.finish_close()

    async def create_topic(
        self, topic: str, partitions: int = 0, *, replicas: int = 0, settings: Mapping[str, str] | None = None
    ) -> bool:
        """Create a topic unless it exists; returns whether it is new. 0 means the cluster's default.

        For a topic that exists, any permission on it is enough.
        """
        request = admin_pb2.CreateTopicRequest(name=topic, partitions=partitions, replicas=replicas, config=settings)
        try:
            await self._connection.call(admin_pb2.CreateTopicResponse, request)
        except HighwaterError as error:
            if error.code == "TOPIC_EXISTS" or (error.code == "PERMISSION_DENIED" and await self._can_see(topic)):
                return False
            raise
        return True

    async def _describe(self, topic: str) -> admin_pb2.DescribeTopicResponse:
        return await self._connection.call(admin_pb2.DescribeTopicResponse, admin_pb2.DescribeTopicRequest(name=topic))

    async def _can_see(self, topic: str) -> bool:
        try:
            await self._describe(topic)
        except HighwaterError as error:
            if error.code in {"UNKNOWN_TOPIC", "PERMISSION_DENIED"}:
                return False
            raise
        return True

    async def publish(
        self,
        topic: str,
        value: Value | None,
        key: Data | None = None,
        *,
        headers: Headers | None = None,
        partition: int | None = None,
        timeout: float = 30,
        may_repeat: bool = True,
    ) -> Position:
        """Publish a record, and return its position once a majority of the replicas has it on disk.

        A dict, list, number or bool is sent as JSON, with the header `content-type`.
        A number in a header is sent as text.

        Records with the same key stay in order. If the answer is lost, the record is sent again and may then be there
        twice; with `may_repeat=False` that is an error instead.
        """
        _check_timeout(timeout)
        ack = await self._produce(topic, to_wire(value, key, headers), partition, timeout, may_repeat=may_repeat)
        return Position(topic, ack.partition, ack.base_offset)

    async def _produce(
        self, topic: str, record: common_pb2.Record, partition: int | None, seconds: float, *, may_repeat: bool
    ) -> produce_pb2.ProduceAck:
        records = produce_pb2.PlainRecords(records=[record])
        request = produce_pb2.ProduceRequest(topic=topic, partition=partition, records=records)
        if (size := records.ByteSize()) > _RECORD_BYTES_MAX:
            # gRPC or the node would refuse the request for its own limit, which is not the one to change.
            limit = next(one.value for one in (await self._describe(topic)).config if one.name == "max.message.bytes")
            message = f"record of {size} bytes exceeds the limit of {limit} bytes (topic setting max.message.bytes)"
            raise HighwaterError(message, "BATCH_TOO_LARGE")
        kind = produce_pb2.ProduceResponse
        answer = await self._connection.call(kind, request, seconds=seconds, may_repeat=may_repeat)
        return answer.ack

    def subscribe(
        self, *topics: str, group: str | None = None, from_start: bool | None = None
    ) -> AsyncGenerator[Record, None]:
        """Return the records as they arrive.

        The members of a group share the records, and the group continues where it stopped: a record is done when the
        next one is requested. A new group begins with the oldest record, unless `from_start=False`.

        Without a group, every subscriber gets every record, from now on or with `from_start=True` from the oldest.
        """
        if group is None:
            return read(self._connection, topics, from_start=bool(from_start))
        return consume(self._connection, group, topics, from_start=from_start is not False)

    def replay(
        self, topic: str, start: Start = None, *, partition: int | None = None, follow: bool = False
    ) -> AsyncGenerator[Record, None]:
        """Return the records from `start` to the present end, or with `follow=True` also those that arrive later.

        `start` is an offset, a record's `position`, a `datetime` (local time if it has no zone), or None for the oldest
        record. A position selects its own partition, and an offset needs `partition` if the topic has several.

        If records are deleted before they are read, the error has the code `OFFSET_OUT_OF_RANGE`. No group is affected.
        """
        return replay(self._connection, topic, start, partition, follow=follow)

    async def set_queue(
        self,
        topic: str,
        group: str,
        *,
        lease: float | None = None,
        max_attempts: int | None = None,
        backoff: float | None = None,
    ) -> None:
        """Create a queue group, or change the settings that are given. `highwater queue set` has more settings.

        `lease` is in seconds, and `backoff` is a fixed number of seconds between the attempts at a message.
        """
        settings = queue_pb2.QueueSettings(attempts_max=max_attempts)
        if lease is not None:
            settings.lease_ms = round(lease * 1_000)
        if backoff == 0:
            settings.backoff.none.SetInParent()
        elif backoff is not None:
            settings.backoff.fixed.pause_ms = round(backoff * 1_000)
        request = queue_pb2.SetQueueRequest(topic=topic, group=group, settings=settings)
        await self._connection.call(queue_pb2.SetQueueResponse, request)

    async def submit(
        self,
        topic: str,
        group: str,
        value: Value | None,
        key: Data | None = None,
        *,
        headers: Headers | None = None,
        timeout: float = 30,
        may_repeat: bool = True,
    ) -> Job:
        """Publish a job for one queue group, and return its address for `result`. The arguments are as for `publish`.

        The group is created if it is missing. The topic's other queue groups skip the job.
        """
        _check_timeout(timeout)
        deadline = time.monotonic() + timeout
        await self._queues.ensure(topic, group, deadline)
        # Headers that were copied from another job name that job's queue.
        pairs = [pair for pair in header_pairs(headers) if pair[0] != _QUEUE_HEADER]
        pairs.append((_QUEUE_HEADER, f"{topic}/{group}"))
        left = deadline - time.monotonic()
        ack = await self._produce(topic, to_wire(value, key, pairs), None, left, may_repeat=may_repeat)
        return Job(topic, group, ack.partition, ack.base_offset, ack.topic_id)

    async def result(self, job: Job, *, timeout: float | None = 30) -> Result:
        """Wait until a worker has acked a job, and return its result. With `timeout=0`, ask only once.

        Raises `JobError` if the job has ended in another way, for example as a dead letter. Raises `JobTimeoutError`
        after `timeout` seconds; the job then stays in its queue, and the call can be repeated. None sets no limit.
        """
        if timeout is None:
            timeout = math.inf
        _check_timeout(timeout)
        return await wait_for_result(self._connection, job, time.monotonic() + timeout)

    async def request(
        self,
        topic: str,
        group: str,
        value: Value | None,
        key: Data | None = None,
        *,
        headers: Headers | None = None,
        timeout: float = 30,
    ) -> Result:
        """Submit a job, and wait for its result as `result` does. A worker replies with `message.ack(reply)`.

        Unless it has the header `ttl`, the request expires with the timeout, so that no worker begins it later.
        """
        _check_timeout(timeout)
        if not 0 < timeout < math.inf:
            message = f"the timeout of a request must be a finite number of seconds above 0, not {timeout}"
            raise ValueError(message)
        deadline = time.monotonic() + timeout
        pairs = header_pairs(headers)
        if all(name != "ttl" for name, _ in pairs):
            pairs.append(("ttl", math.ceil(timeout * 1_000)))
        await self._queues.ensure_readable(topic, group, deadline)
        job = await self.submit(topic, group, value, key, headers=pairs, timeout=deadline - time.monotonic())
        try:
            return await wait_for_result(self._connection, job, deadline)
        except JobError as error:
            if error.state == "expired":
                raise JobTimeoutError(job) from error
            raise

    def worker(
        self, topic: str, group: str, *, name: str = "", concurrency: int = 1, drain: float = 30, signals: bool = True
    ) -> AsyncWorker:
        """Return a worker of a queue group; a new group is created, and begins with the oldest record.

        It handles up to `concurrency` messages at a time. When it is stopped, handlers have `drain` seconds to finish,
        and the rest goes back to the queue. `signals=False` leaves SIGTERM and Ctrl-C to the program.
        """
        opening = queue_pb2.WorkOpen(topic=topic, group=group, worker=name)
        return AsyncWorker(self._connection, opening, concurrency, drain, signals=signals)
