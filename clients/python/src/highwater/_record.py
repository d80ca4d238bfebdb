"""Records, and the trace that their headers carry."""

from __future__ import annotations

import contextlib
import json
from collections.abc import Iterable, Iterator, Mapping
from dataclasses import dataclass
from typing import Any, NamedTuple, TypeAlias

from highwater.v1 import common_pb2

try:
    from opentelemetry import context, propagate

    HAS_TRACES = True
except ImportError:
    HAS_TRACES = False

Data: TypeAlias = bytes | str
Value: TypeAlias = Data | Mapping[str, Any] | list[Any] | float
HeaderValue: TypeAlias = Data | float | None
Headers: TypeAlias = Mapping[str, HeaderValue] | Iterable[tuple[str, HeaderValue]]
Fields: TypeAlias = tuple[str, int, int, int, bytes | None, bytes | None, list[tuple[str, bytes | None]]]

_JSON = "application/json"
# Queues ignore these headers unless their numbers are whole.
_WHOLE = {"delay": "milliseconds", "ttl": "milliseconds", "deliver-at": "milliseconds", "priority": "levels"}


class Position(NamedTuple):
    """The position of a record, which never changes."""

    topic: str
    partition: int
    offset: int

    def __str__(self) -> str:
        return f"{self.topic}-{self.partition} {self.offset}"


@dataclass
class Record:
    """A record as it was published."""

    topic: str
    partition: int
    offset: int
    timestamp_ms: int
    """Milliseconds since 1970-01-01 UTC."""
    key: bytes | None
    value: bytes | None
    headers: list[tuple[str, bytes | None]]
    """Names may repeat."""

    @property
    def position(self) -> Position:
        """The position of the record."""
        return Position(self.topic, self.partition, self.offset)

    @property
    def text(self) -> str:
        """The value as text; empty if there is none."""
        return (self.value or b"").decode()

    def json(self) -> Any:
        """Return the value, parsed as JSON."""
        return json.loads(self.text)

    def header(self, name: str) -> str | None:
        """Return the first header with this name as text."""
        return next((value.decode() for key, value in self.headers if key == name and value is not None), None)


def _bytes(data: Data | None) -> bytes | None:
    return data.encode() if isinstance(data, str) else data


def encode(value: Value) -> tuple[bytes, str]:
    """Return the bytes of a value, and their media type if that is known."""
    if isinstance(value, Mapping | list | int | float):
        plain = dict(value) if isinstance(value, Mapping) else value
        return json.dumps(plain, ensure_ascii=False, allow_nan=False, separators=(",", ":")).encode(), _JSON
    if not isinstance(value, bytes | str):
        message = f"a value must be bytes, str, dict, list, int, float or bool, not {type(value).__name__}"
        raise TypeError(message)
    return value.encode() if isinstance(value, str) else value, ""


def _header(name: str, value: HeaderValue) -> common_pb2.Header:
    if isinstance(value, float) and value.is_integer():
        value = int(value)
    if isinstance(value, float) and name in _WHOLE:
        message = f"the header {name} takes whole {_WHOLE[name]}, not {value}"
        raise ValueError(message)
    return common_pb2.Header(name=name, value=_bytes(json.dumps(value) if isinstance(value, int | float) else value))


def header_pairs(headers: Headers | None) -> list[tuple[str, HeaderValue]]:
    """Return the headers as a new list."""
    return list(headers.items() if isinstance(headers, Mapping) else headers or ())


def to_wire(value: Value | None, key: Data | None, headers: Headers | None) -> common_pb2.Record:
    """Return a record to send. It carries the current trace, unless the caller names one."""
    pairs = header_pairs(headers)
    content, media_type = (None, "") if value is None else encode(value)
    if media_type and all(name.lower() != "content-type" for name, _ in pairs):
        pairs.append(("content-type", media_type))
    if HAS_TRACES and all(name != "traceparent" for name, _ in pairs):
        trace: dict[str, str] = {}
        propagate.inject(trace)
        pairs += trace.items()
    return common_pb2.Record(key=_bytes(key), value=content, headers=[_header(*pair) for pair in pairs])


def from_wire(topic: str, partition: int, record: common_pb2.Record) -> Fields:
    """Return the fields of a received record, in their order."""
    key = record.key if record.HasField("key") else None
    value = record.value if record.HasField("value") else None
    headers = [(one.name, one.value if one.HasField("value") else None) for one in record.headers]
    return topic, partition, record.offset, record.timestamp_ms, key, value, headers


@contextlib.contextmanager
def trace_of(record: Record) -> Iterator[None]:
    """Continue the trace that a record carries: spans that begin in here belong to it."""
    if not HAS_TRACES:
        yield
        return
    carrier = {name: value.decode(errors="replace") for name, value in record.headers if value is not None}
    token = context.attach(propagate.extract(carrier))
    try:
        yield
    finally:
        context.detach(token)
