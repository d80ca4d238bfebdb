"""Records, and the trace that their headers carry."""

from __future__ import annotations

import contextlib
from collections.abc import Iterable, Iterator, Mapping
from dataclasses import dataclass
from typing import NamedTuple, TypeAlias

from highwater.v1 import common_pb2

try:
    from opentelemetry import context, propagate

    HAS_TRACES = True
except ImportError:
    HAS_TRACES = False

Data: TypeAlias = bytes | str
Headers: TypeAlias = Mapping[str, Data] | Iterable[tuple[str, Data | None]]
Fields: TypeAlias = tuple[str, int, int, int, bytes | None, bytes | None, list[tuple[str, bytes | None]]]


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

    def header(self, name: str) -> str | None:
        """Return the first header with this name as text."""
        return next((value.decode() for key, value in self.headers if key == name and value is not None), None)


def _bytes(data: Data | None) -> bytes | None:
    return data.encode() if isinstance(data, str) else data


def to_wire(value: Data | None, key: Data | None, headers: Headers | None) -> common_pb2.Record:
    """Return a record to send. It carries the current trace, unless the caller names one."""
    pairs = list(headers.items() if isinstance(headers, Mapping) else headers or ())
    if HAS_TRACES and all(name != "traceparent" for name, _ in pairs):
        trace: dict[str, str] = {}
        propagate.inject(trace)
        pairs += trace.items()
    wire = [common_pb2.Header(name=name, value=_bytes(content)) for name, content in pairs]
    return common_pb2.Record(key=_bytes(key), value=_bytes(value), headers=wire)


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
