"""The connections to a cluster. Any node answers for all, so what fails at one node is repeated at the next."""

from __future__ import annotations

import asyncio
import contextlib
import logging
import operator
import os
import random
import re
import time
from collections.abc import AsyncGenerator, AsyncIterator, Awaitable, Callable, Iterator
from typing import Any, TypeVar

import grpc
from google.protobuf.message import Message

from highwater._access import Access
from highwater._errors import HighwaterError
from highwater.v1 import admin_pb2, group_pb2, produce_pb2, queue_pb2, read_pb2

log = logging.getLogger("highwater")

_OPTIONS = (
    ("grpc.max_receive_message_length", 18 << 20),
    ("grpc.max_send_message_length", 18 << 20),
    ("grpc.enable_http_proxy", 0),
    # A node that does not answer a ping is given up: it may be cut off, and others serve meanwhile.
    ("grpc.keepalive_time_ms", 3_000),
    ("grpc.keepalive_timeout_ms", 3_000),
    ("grpc.http2.ping_timeout_ms", 3_000),  # gRPC waits for this, by default a minute, whatever the line above says
    ("grpc.http2.max_pings_without_data", 0),
    ("grpc.min_reconnect_backoff_ms", 2_000),
    ("grpc.max_reconnect_backoff_ms", 1_000),
)
_ATTEMPT_SECONDS = 10.0  # how long one node may take for an answer before another is asked
WAIT_SECONDS = 5  # how long a request may ask a node to wait, which has to fit into an attempt
_ATTEMPT_SECONDS_MIN = 0.25  # a repetition with less time would time out, and leave the outcome unknown

A = TypeVar("A", bound=Message)
_encode = operator.methodcaller("SerializeToString")

# The call that gives each kind of answer, where the client makes it itself.
_METHODS: dict[type[Message], str] = {
    admin_pb2.CreateTopicResponse: "/highwater.v1.AdminService/CreateTopic",
    admin_pb2.DescribeTopicResponse: "/highwater.v1.AdminService/DescribeTopic",
    group_pb2.SessionResponse: "/highwater.v1.GroupService/Session",
    produce_pb2.ProduceResponse: "/highwater.v1.ProduceService/Produce",
    queue_pb2.DescribeMessageResponse: "/highwater.v1.QueueService/DescribeMessage",
    queue_pb2.SetQueueResponse: "/highwater.v1.QueueService/SetQueue",
    queue_pb2.WorkResponse: "/highwater.v1.QueueService/Work",
    read_pb2.LookupOffsetsResponse: "/highwater.v1.ReadService/LookupOffsets",
    read_pb2.ReadResponse: "/highwater.v1.ReadService/Read",
}


def _pauses() -> Iterator[float]:
    """Return the pauses between attempts, in seconds: random, so that clients do not retry in step, and at most 1."""
    longest = 0.02
    while True:
        yield random.uniform(longest / 2, longest)
        longest = min(2 * longest, 1.0)


async def _send(call: grpc.aio.StreamStreamCall[Message, Any], requests: AsyncIterator[Message]) -> None:
    # When the stream is over, its answers say why.
    with contextlib.suppress(grpc.RpcError, asyncio.InvalidStateError):
        async for request in requests:
            await call.write(request)


class Connection:
    """The nodes that a client knows; it uses the first, and moves it to the end when it fails."""

    def __init__(self, servers: str | None, access: Access) -> None:
        servers = servers or os.environ.get("HIGHWATER_SERVER") or "127.0.0.1:7400"
        self._servers = [server.strip() for server in servers.split(",")]
        for server in self._servers:
            if not re.fullmatch(r"(\[[0-9a-fA-F:.]+\]|[^\s:/@\[\]]+):[0-9]+", server):
                message = f"{server!r} is not a valid server address: expected HOST:PORT, or a comma-separated list"
                raise ValueError(message)
        self._access = access
        self._channels: dict[str, grpc.aio.Channel] = {}
        self._is_failing = False
        self._has_connected = False
        self._untrusted: set[str] = set()
        self._attempts: set[asyncio.Future[None]] = set()
        self._closed: asyncio.Future[None] | None = None
        self._closing: asyncio.Task[None] | None = None
        self.stoppers: set[Callable[[], Awaitable[object]]] = set()
        """One function for each worker and group member, which ends it gracefully while it can still send requests."""

    def next_close(self) -> asyncio.Future[None]:
        """Return a future that is done when all that has begun until now must end. A later call connects again."""
        if self._closed is None:
            self._closed = asyncio.get_running_loop().create_future()
        return self._closed

    def begin_close(self) -> None:
        """End the workers and group members, let the requests that were sent be answered, and close all connections."""
        if self._closing is None or self._closing.done():
            self._closing = asyncio.create_task(self._close())

    async def finish_close(self) -> None:
        """Wait until the connections are closed, if that has begun."""
        if self._closing and not self._closing.done():
            await asyncio.shield(self._closing)

    async def _close(self) -> None:
        while stoppers := self.stoppers.copy():
            self.stoppers.clear()
            # Their errors are raised where they run.
            await asyncio.gather(*(stop() for stop in stoppers), return_exceptions=True)
        self.next_close().set_result(None)
        self._closed = None
        channels, self._channels = self._channels, {}
        if self._attempts:
            await asyncio.wait(self._attempts.copy())
        await asyncio.gather(*(channel.close() for channel in channels.values()))

    @contextlib.contextmanager
    def _attempt(self) -> Iterator[None]:
        """Keep the connections open during a request, which would otherwise be cancelled with an unknown outcome."""
        ended = asyncio.get_running_loop().create_future()
        self._attempts.add(ended)
        try:
            yield
        finally:
            self._attempts.remove(ended)
            ended.set_result(None)

    def _channel(self, server: str) -> grpc.aio.Channel:
        if server not in self._channels:
            credentials = self._access.credentials
            self._channels[server] = (
                grpc.aio.secure_channel(server, credentials, options=_OPTIONS)
                if credentials
                else grpc.aio.insecure_channel(server, options=_OPTIONS)
            )
        return self._channels[server]

    async def call(
        self,
        kind: type[A],
        request: Message,
        *,
        path: str = "",
        seconds: float = 30,
        attempt_seconds: float = _ATTEMPT_SECONDS,
        may_repeat: bool = True,
    ) -> A:
        """Send a request until it is answered, for at most this time. Without `may_repeat` it is never done twice."""
        until, pauses, may_be_done = time.monotonic() + seconds, _pauses(), False
        last_start = until - min(_ATTEMPT_SECONDS_MIN, seconds / 4)
        closed = self.next_close()
        while True:
            server, timeout = self._servers[0], max(0.001, min(attempt_seconds, until - time.monotonic()))
            call = self._channel(server).unary_unary(path or _METHODS[kind], _encode, kind.FromString)
            try:
                with self._attempt():
                    answer: A = await call(request, timeout=timeout, metadata=self._access.login.metadata())
            except grpc.aio.AioRpcError as failure:
                error = self._failed(server, failure)
            else:
                self._answered()
                return answer
            # A later refusal does not undo what an earlier attempt may have done.
            error.may_be_done = may_be_done = may_be_done or error.may_be_done
            pause = next(pauses)
            if not error.retryable or (error.may_be_done and not may_repeat) or time.monotonic() + pause >= last_start:
                raise error
            await asyncio.sleep(pause)
            # A busy event loop can oversleep.
            if time.monotonic() >= last_start or closed.done():
                raise error

    async def stream(
        self, kind: type[A], requests: Callable[[], AsyncIterator[Message]]
    ) -> AsyncGenerator[A | None, None]:
        """Yield the answers of a stream, and None each time it has ended. Then it is opened again."""
        pauses = _pauses()
        while True:
            server = self._servers[0]
            method = self._channel(server).stream_stream(_METHODS[kind], _encode, kind.FromString)
            call = method(metadata=self._access.login.metadata())
            sender = asyncio.create_task(_send(call, requests()))
            try:
                async for answer in call:
                    self._answered()
                    pauses = _pauses()
                    yield answer
            except grpc.aio.AioRpcError as failure:
                error = self._failed(server, failure)
                if not error.retryable:
                    raise error from None
            finally:
                sender.cancel()
                call.cancel()
            yield None
            await asyncio.sleep(next(pauses))

    def _answered(self) -> None:
        self._is_failing = False
        self._has_connected = True

    def _failed(self, server: str, failure: grpc.aio.AioRpcError) -> HighwaterError:
        error = HighwaterError.of_call(server, failure)
        # A client that has never trusted any node has the wrong CA. Later, a certificate may be about to be renewed.
        if "CERTIFICATE_VERIFY_FAILED" in str(error) and not self._has_connected:
            self._untrusted.add(server)
            if self._untrusted.issuperset(self._servers):
                message = f"the certificate of {server} is not trusted: check ca or HIGHWATER_CA ({failure.details()})"
                return HighwaterError(message, error.code)
        if error.retryable:
            if not self._is_failing:
                log.warning("%s; trying again", error)
            self._is_failing = True
            if server == self._servers[0]:
                self._servers.append(self._servers.pop(0))
        return error
