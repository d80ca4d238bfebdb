"""The client for programs without asyncio. The asynchronous one does the work, in a thread of its own."""

from __future__ import annotations

import asyncio
import atexit
import contextlib
import functools
import os
import queue
import sys
import threading
from collections.abc import AsyncGenerator, Awaitable, Callable, Coroutine, Generator
from concurrent.futures import CancelledError, Future
from typing import Any, Concatenate, ParamSpec, TypeVar

from highwater._client import AsyncClient
from highwater._handler import check, complete
from highwater._interruptible import Interruptible
from highwater._signals import stopped_by_signals
from highwater._worker import AsyncWorker, Message, serving, settling
from highwater.v1._calls import Admin

P = ParamSpec("P")
R = TypeVar("R")
T = TypeVar("T")
# Python does not handle a signal that arrives just before a blocking call until that call returns.
_SIGNAL_CHECK_SECONDS = 0.5
_lock = threading.RLock()  # a signal handler may call the client while its thread holds this
_loops: dict[int, asyncio.AbstractEventLoop] = {}


def _loop() -> asyncio.AbstractEventLoop:
    """Return the event loop of this process. A forked process gets its own, because threads do not survive a fork."""
    with _lock:
        if os.getpid() not in _loops:
            loop = _loops[os.getpid()] = asyncio.new_event_loop()
            thread = threading.Thread(target=loop.run_forever, name="highwater", daemon=True)
            thread.start()
            atexit.register(_end, loop, thread)
        return _loops[os.getpid()]


def _end(loop: asyncio.AbstractEventLoop, thread: threading.Thread) -> None:
    """Stop the loop before the interpreter closes the files that gRPC waits for, which would be printed as errors."""
    if thread.is_alive():  # not in a forked process
        loop.call_soon_threadsafe(loop.stop)
        thread.join()


def _wait(work: Coroutine[Any, Any, T]) -> T:
    # A `Future` has a lock. If a signal handler called the client while this thread held it, the loop would block.
    ended: queue.SimpleQueue[asyncio.Task[T]] = queue.SimpleQueue()
    tasks: list[asyncio.Task[T]] = []
    loop = _loop()

    def begin() -> None:
        task = loop.create_task(work)
        task.add_done_callback(ended.put)
        tasks.append(task)

    def cancel() -> None:
        for task in tasks:
            task.cancel()

    try:
        loop.call_soon_threadsafe(begin)
        task = _take(ended)
    except BaseException:  # such as Ctrl-C
        loop.call_soon_threadsafe(cancel)
        raise
    if task.cancelled():
        raise CancelledError
    return task.result()


def _take(items: queue.SimpleQueue[T]) -> T:
    while True:
        with contextlib.suppress(queue.Empty):
            return items.get(timeout=_SIGNAL_CHECK_SECONDS)


def _iterate(items: AsyncGenerator[T, None]) -> Generator[T, None, None]:
    # A step that Ctrl-C has cancelled still cleans up, and the generator cannot be closed before that has ended.
    running = asyncio.Lock()

    async def in_turn(step: Callable[[], Awaitable[R]]) -> R:
        async with running:
            return await step()

    try:
        while True:
            yield _wait(in_turn(items.__anext__))
    except StopAsyncIteration:
        return
    finally:
        if not sys.is_finalizing():  # by then the loop has stopped, and would never answer
            _clean_up(in_turn(items.aclose))


def _clean_up(work: Coroutine[Any, Any, None]) -> None:
    """Wait for the work, unless the garbage collector has called this in the loop's own thread."""
    loop = _loop()
    if _is_running_here(loop):
        asyncio.run_coroutine_threadsafe(work, loop)
    else:
        _wait(work)


def _is_running_here(loop: asyncio.AbstractEventLoop) -> bool:
    try:
        return asyncio.get_running_loop() is loop
    except RuntimeError:
        return False


def _plain(
    method: Callable[Concatenate[AsyncClient, P], R], convert: Callable[[R], T]
) -> Callable[Concatenate[Client, P], T]:
    """Return a method of `Client` that calls one of `AsyncClient`, and converts its result."""

    def call(self: Client, /, *args: P.args, **kwargs: P.kwargs) -> T:
        return convert(method(self._client, *args, **kwargs))

    return functools.update_wrapper(call, method)


def _handle(call: Interruptible, handler: Callable[[Message], object], message: Message, future: Future[None]) -> None:
    if not future.set_running_or_notify_cancel():
        return
    # The error is handled in this thread, because a future of asyncio cannot carry every exception.
    with settling(message):
        call.run(lambda: complete(handler(message)))
    future.set_result(None)


class Worker:
    """A worker of a queue group; see `Client.worker`."""

    def __init__(self, worker: AsyncWorker) -> None:
        self._worker = worker

    def run(self, handler: Callable[[Message], object]) -> None:
        """Handle messages as `AsyncWorker.run` does, in this thread, and in others if the concurrency is above 1."""
        check(handler, can_await=False)
        begun: queue.SimpleQueue[Callable[[], None] | None] = queue.SimpleQueue()

        async def pass_on(message: Message) -> None:
            future: Future[None] = Future()
            call = Interruptible()
            ended = asyncio.wrap_future(future)
            begun.put(functools.partial(_handle, call, handler, message, future))
            try:
                await asyncio.shield(ended)
            except asyncio.CancelledError:
                call.interrupt()
                if not message.lease:  # lost: no other message is taken while the thread is still busy with this one
                    await ended
                ended.cancel()
                raise

        def handle() -> None:
            while job := _take(begun):
                job()
            begun.put(None)  # for the next thread

        for _ in range(self._worker.concurrency - 1):
            threading.Thread(target=serving(self._worker)(handle), daemon=True).start()
        signals = stopped_by_signals(self.stop) if self._worker.signals else contextlib.nullcontext()
        with signals, serving(self._worker):
            running = asyncio.run_coroutine_threadsafe(self._worker.run(pass_on), _loop())
            running.add_done_callback(lambda _: begun.put(None))
            try:
                handle()
                running.result()
            finally:
                running.cancel()  # has an effect after a second Ctrl-C alone

    def stop(self) -> None:
        """Take no more messages, let running handlers finish, and end `run`. May be called from any thread."""
        self._worker.stop()


class Client(contextlib.AbstractContextManager["Client", None]):
    """A client of a cluster, for any number of threads. Its calls are those of `AsyncClient`, without `await`."""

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
        self._client = AsyncClient(
            servers,
            user=user,
            password=password,
            token=token,
            token_file=token_file,
            ca=ca,
            certificate=certificate,
            certificate_key=certificate_key,
        )
        self.admin = Admin(self._client.admin, _wait)
        """The administrative calls, such as `admin.list_topics()`."""

    def __exit__(self, *_: object) -> None:
        self.close()

    close = _plain(AsyncClient.close, _wait)
    create_topic = _plain(AsyncClient.create_topic, _wait)
    publish = _plain(AsyncClient.publish, _wait)
    subscribe = _plain(AsyncClient.subscribe, _iterate)
    replay = _plain(AsyncClient.replay, _iterate)
    set_queue = _plain(AsyncClient.set_queue, _wait)
    submit = _plain(AsyncClient.submit, _wait)
    result = _plain(AsyncClient.result, _wait)
    request = _plain(AsyncClient.request, _wait)
    worker = _plain(AsyncClient.worker, Worker)
