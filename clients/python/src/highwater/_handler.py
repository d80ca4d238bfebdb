"""Makes sure that a handler has done its work before its message is acked."""

from __future__ import annotations

import asyncio
import inspect
from collections.abc import Callable
from concurrent.futures import Future

_GENERATOR = "the handler is a generator, whose code would never run: remove `yield` from it"
_COROUTINE = "the handler is asynchronous, and the worker of `Client` would never run it: use `AsyncClient`"


def check(handler: Callable[..., object], *, can_await: bool) -> None:
    """Raise `TypeError` for a handler that the worker cannot run, before it has used the attempts of any message."""
    if not callable(handler):
        message = f"the handler must be a function that takes a message, not {handler!r}"
        raise TypeError(message)
    if inspect.isgeneratorfunction(handler) or inspect.isasyncgenfunction(handler):
        raise TypeError(_GENERATOR)
    if inspect.iscoroutinefunction(handler) and not can_await:
        raise TypeError(_COROUTINE)


def complete(result: object) -> None:
    """Wait for the work that a handler has returned instead of doing it, and raise an exception unless it is done."""
    while isinstance(result, Future):
        result = result.result()
    if inspect.iscoroutine(result):
        result.close()  # or Python would also warn that it was never awaited
    if inspect.isawaitable(result):
        raise TypeError(_COROUTINE)
    if inspect.isgenerator(result) or inspect.isasyncgen(result):
        raise TypeError(_GENERATOR)
    if isinstance(result, Exception):
        raise result


async def complete_async(result: object) -> None:
    """Do the same for an asynchronous handler, which may have forgotten an `await` after `return`."""
    while isinstance(result, Future) or inspect.isawaitable(result):
        result = await (asyncio.wrap_future(result) if isinstance(result, Future) else result)
    complete(result)
