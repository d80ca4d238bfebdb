"""The methods of AMQP. Their usual arguments follow from the front's table."""

import re
import socket
import struct
from collections.abc import Iterator
from functools import partial
from typing import BinaryIO

from growth import Case, Entries, encoded_items, entries
from scene import EXCHANGE, PASSWORD, QUEUE, Scene, source, usual_text

FRAME_BYTES_MAX = 128 << 10
CHANNELS_MAX = 2_000
NUMBER_BYTES = {"u8": 1, "u16": 2, "u32": 4, "u64": 8, "MethodId": 4}
# The names of arguments that the node parses.
PARSED = {"BasicConsume": "x-selector", "QueueBind": "rjms_erlang_selector"}
CONNECTION_CLOSE = (10, 50)
CHANNEL_CLOSE = (20, 40)
QOS_OK = (60, 11)


def sized(content: bytes) -> bytes:
    """Put the length before some bytes."""
    return struct.pack(">I", len(content)) + content


def _short(text: str) -> bytes:
    return bytes([len(text[:255])]) + text[:255].encode()


def _typed(value: object) -> bytes:
    if isinstance(value, Entries):
        return b"F" + sized(b"".join(encoded_items(value, lambda it: _short(it["key"]) + _typed(it["value"]))))
    if isinstance(value, list):
        return b"A" + sized(b"".join(encoded_items(value, _typed)))
    return b"S" + sized(value.encode()) if value else b"V"


def _frame(kind: int, channel: int, payload: bytes) -> bytes:
    return struct.pack(">BH", kind, channel) + sized(payload) + b"\xce"


def _method(ids: tuple[int, int], arguments: bytes) -> bytes:
    return _frame(1, int(ids[0] != 10), struct.pack(">HH", *ids) + arguments)


def _argument(name: str, value: object) -> bytes:
    if isinstance(value, bytes):
        return value
    return _typed(value)[1:] or sized(b"") if name.endswith(("Table", "Bytes")) else _short(value)


def _encode(ids: tuple[int, int], fields: dict) -> bytes:
    method = _method(ids, b"".join(_argument(*field) for field in fields.items() if field[0] != "headers"))
    if "headers" not in fields:
        return method
    return method + _frame(2, 1, struct.pack(">HHQH", 60, 0, 0, 0x2000) + _typed(fields["headers"])[1:])


def _usual(method: str, arguments: str) -> dict:
    own = {"name": EXCHANGE + "2" if "Exchange" in method else QUEUE + "2", "kind": "topic"}
    fields = {}
    for name, kind in re.findall(r"(?:(\w+): )?([\w<>]+)", arguments):
        if kind == "bool":
            # All flags of a method share a byte.
            fields["flags"] = b"\0"
        elif kind == "Table":
            fields[f"{name}:{kind}"] = entries(PARSED[method], "a") if method in PARSED else entries("x-a", ["a"])
        elif kind in NUMBER_BYTES:
            fields[f"{name}:{kind}"] = bytes(NUMBER_BYTES[kind])
        else:
            fields[f"{name}:{kind}"] = own.get(name, usual_text(name))
    return fields | ({"headers": entries("CC", [QUEUE])} if method == "BasicPublish" else {})


def _read_until(frames: BinaryIO, wanted: tuple[int, int]) -> bytes:
    """Return the method that is wanted, or the one that closes the channel."""
    while head := frames.read(7):
        kind, _, length = struct.unpack(">BHI", head)
        payload = frames.read(length + 1)
        if kind == 1 and struct.unpack_from(">HH", payload) in (wanted, CONNECTION_CLOSE, CHANNEL_CLOSE):
            return payload
    return b"closed"


def _log_in(link: socket.socket, frames: BinaryIO, user: str | None) -> None:
    link.sendall(b"AMQP\0\0\x09\x01")
    if user:
        login = sized(b"") + _short("PLAIN") + sized(f"\0{user}\0{PASSWORD}".encode()) + _short("en_US")
        link.sendall(
            _method((10, 11), login) + _method((10, 31), struct.pack(">HIH", CHANNELS_MAX, FRAME_BYTES_MAX, 0))
        )
        link.sendall(_method((10, 40), _short("/") + bytes(2)) + _method((20, 10), b"\0"))
        _read_until(frames, (20, 11))


def add_consumers(link: socket.socket, user: str, count: int) -> None:
    """Log in on a new connection, and consume from the usual queue so many times."""
    with link.makefile("rb") as frames:
        _log_in(link, frames, user)
        for tag in range(count):
            link.sendall(_method((60, 20), bytes(2) + _short(QUEUE) + _short(str(tag)) + b"\0" + sized(b"")))
            _read_until(frames, (60, 21))


def leak_channels(link: socket.socket, user: str) -> None:
    """Log in, and open all channels of the connection without waiting for them."""
    with link.makefile("rb") as frames:
        _log_in(link, frames, user)
    link.sendall(b"".join(_frame(1, number, struct.pack(">HHB", 20, 10, 0)) for number in range(2, CHANNELS_MAX)))


def leave_frame_incomplete(link: socket.socket, user: str) -> None:
    """Log in, and send all but the end of the largest frame, which no budget counts."""
    with link.makefile("rb") as frames:
        _log_in(link, frames, user)
    link.sendall(_frame(1, 1, bytes(FRAME_BYTES_MAX - 8))[:-1])


def _call(scene: Scene, user: str | None, request: bytes) -> bytes:
    with scene.connect("amqp") as link, link.makefile("rb") as frames:
        _log_in(link, frames, user)
        link.sendall(request + _method((60, 10), bytes(7)))
        return _read_until(frames, QOS_OK)


def cases(scene: Scene) -> Iterator[tuple[str, Case]]:
    """Return a case for each method, including those that only a server may send."""
    for kind, number, name, arguments in re.findall(
        r"(\d+), (\d+) => (\w+)([^;]*);", source("amqp-wire/src/method.rs")
    ):
        encode = partial(_encode, (int(kind), int(number)))
        bytes_max = FRAME_BYTES_MAX // 2 if name.startswith("Connection") else FRAME_BYTES_MAX
        yield name, Case(_usual(name, arguments), encode, partial(_call, scene), bytes_max)
