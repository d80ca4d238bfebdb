"""What the generated classes of `client.admin` are made of."""

from __future__ import annotations

import functools
from collections.abc import Callable, Coroutine
from typing import Any, Concatenate, ParamSpec, TypeVar

from google.protobuf.message import Message

from highwater._connection import Connection

P = ParamSpec("P")
A = TypeVar("A", bound=Message)
# A redrive or a receive may take half of this, and a change cannot be repeated if its answer is late.
_SECONDS = 60


class AsyncCaller:
    """Makes calls in the event loop of its client."""

    def __init__(self, connection: Connection) -> None:
        self._connection = connection


class Caller:
    """Makes calls in the thread of its client, and waits for them."""

    def __init__(self, caller: AsyncCaller, wait: Callable[[Coroutine[Any, Any, Any]], Any]) -> None:
        self._caller = caller
        self._wait = wait


def call(
    path: str, request: Callable[P, Message], answer: type[A], comment: str, *, is_read_only: bool
) -> Callable[Concatenate[AsyncCaller, P], Coroutine[Any, Any, A]]:
    """Return a method with the arguments of a request's constructor."""

    async def method(self: AsyncCaller, /, *args: P.args, **fields: P.kwargs) -> A:
        message = request(*args, **fields)
        _check_oneofs(message.DESCRIPTOR, fields)
        return await self._connection.call(
            answer, message, path=path, seconds=_SECONDS, attempt_seconds=_SECONDS, may_repeat=is_read_only
        )

    method.__doc__ = f"{comment}\n\nFields: {', '.join(_fields_of(request)) or 'none'}.".lstrip()
    return method


def _check_oneofs(descriptor: Any, value: object) -> None:
    """Refuse two members of one `oneof` at any depth, because Protobuf would keep the last."""
    if isinstance(value, (list, tuple)):
        for item in value:
            _check_oneofs(descriptor, item)
    if not isinstance(value, dict) or descriptor is None or descriptor.GetOptions().map_entry:
        return
    for oneof in descriptor.oneofs:
        given = [field.name for field in oneof.fields if value.get(field.name) is not None]
        if len(given) > 1:
            message = f"{descriptor.name} takes only one of {', '.join(given)}"
            raise ValueError(message)
    for field in descriptor.fields:
        _check_oneofs(field.message_type, value.get(field.name))


def _fields_of(kind: Any) -> list[str]:
    return [field.name for field in kind.DESCRIPTOR.fields]


def blocking(
    method: Callable[Concatenate[AsyncCaller, P], Coroutine[Any, Any, A]],
) -> Callable[Concatenate[Caller, P], A]:
    """Return the same method without `await`."""

    def waiting(self: Caller, /, *args: P.args, **fields: P.kwargs) -> A:
        answer: A = self._wait(method(self._caller, *args, **fields))
        return answer

    return functools.update_wrapper(waiting, method)
