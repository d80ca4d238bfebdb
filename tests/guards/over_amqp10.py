"""The performatives, messages and management requests of AMQP 1.0."""

import struct
from collections.abc import Iterator
from functools import partial
from typing import BinaryIO

from growth import Case, Entries, encoded_items, entries
from over_amqp import FRAME_BYTES_MAX, sized
from scene import EXCHANGE, PASSWORD, QUEUE, Scene

MESSAGE_BYTES_MAX = 16 << 20
OPEN, BEGIN, ATTACH, FLOW, TRANSFER, DISPOSITION, DETACH, END, CLOSE = range(0x10, 0x19)
SOURCE, TARGET, MODIFIED, COORDINATOR, DISCHARGE, SASL_INIT = 0x28, 0x29, 0x27, 0x30, 0x32, 0x41
ANNOTATIONS, PROPERTIES, APPLICATION_PROPERTIES, VALUE = 0x72, 0x73, 0x74, 0x77
SELECTOR, SQL, PROPERTY_FILTER = 0x468C00000004, 0x120, 0x174
WINDOW = 1 << 30
TRUE, FALSE = b"\x41", b"\x42"


def _described(code: int, value: object) -> dict:
    return {"code": code, "value": value}


def _composite(code: int, *fields: object) -> dict:
    return _described(code, dict(enumerate(fields)))


def _compound(code: bytes, items: list[bytes], count: int) -> bytes:
    return code + sized(struct.pack(">I", count) + b"".join(items))


def _encode(value: object) -> bytes:
    """Encode a value. Bytes are encoded already, and a dict is a described value or a list of fields."""
    if isinstance(value, Entries):
        pairs = encoded_items(value, lambda it: _encode(it["key"]) + _encode(it["value"]))
        return _compound(b"\xd1", pairs, 2 * len(pairs))
    if isinstance(value, dict) and "code" in value:
        return b"\x00\x80" + struct.pack(">Q", value["code"]) + _encode(value["value"])
    if isinstance(value, dict | list):
        items = encoded_items(list(value.values()) if isinstance(value, dict) else value, _encode)
        return _compound(b"\xd0", items, len(items))
    if isinstance(value, str):
        return b"\xb1" + sized(value.encode())
    if type(value) is int:
        return b"\x70" + struct.pack(">I", value)
    return {None: b"\x40", True: TRUE, False: FALSE}.get(value, value)


def _frame(performative: dict, payload: bytes = b"") -> bytes:
    body = _encode(performative) + payload
    return struct.pack(">IBBH", len(body) + 8, 2, performative["code"] == SASL_INIT, 0) + body


def _sender(target: dict) -> dict:
    return _composite(ATTACH, "link", 0, FALSE, None, None, _composite(SOURCE), target, None, None, 0)


def _receiver(address: str, filters: object, durable: int = 0) -> dict:
    source = _composite(SOURCE, address, durable, *[None] * 5, filters, None, ["outcome"], ["capability"])
    return _composite(ATTACH, "link", 0, TRUE, None, None, source, _composite(TARGET), *[None] * 6, entries("a", "b"))


def _receiving(attach: dict) -> bytes:
    return _frame(attach) + _frame(_composite(FLOW, 0, WINDOW, 0, WINDOW, 0, 0, 1))


def _sending(target: dict, sections: dict) -> bytes:
    message = b"".join(map(_encode, sections.values()))
    step = FRAME_BYTES_MAX - 100
    frames = [_frame(_sender(target))]
    if "/management" in target["value"].values():
        source = _composite(SOURCE, "/management")
        frames.append(_frame(_composite(ATTACH, "link", 1, TRUE, None, None, source, _composite(TARGET))))
    for start in range(0, len(message), step):
        transfer = _composite(TRANSFER, 0, 0, b"\xa0\x00", 0, FALSE, start + step < len(message))
        frames.append(_frame(transfer, message[start : start + step]))
    return b"".join(frames)


def _read_to_end(frames: BinaryIO) -> bytes:
    """Return the frame before the one that closes the connection."""
    last = b"closed"
    while len(head := frames.read(8)) == 8:
        if head.startswith(b"AMQP"):
            continue
        body = frames.read(struct.unpack_from(">I", head)[0] - 8)
        if body.startswith(bytes([0, 0x53, CLOSE])):
            break
        last = body
    return last


def _call(scene: Scene, user: str | None, request: bytes, *, is_open: bool) -> bytes:
    start = b"AMQP\x03\x01\x00\x00"
    if user:
        login = _composite(SASL_INIT, "PLAIN", b"\xb0" + sized(f"\0{user}\0{PASSWORD}".encode()))
        start += _frame(login) + b"AMQP\x00\x01\x00\x00"
    if user and is_open:
        start += _frame(_composite(OPEN, "guard")) + _frame(_composite(BEGIN, None, 0, WINDOW, WINDOW))
    with scene.connect("amqp") as link, link.makefile("rb") as frames:
        link.sendall(start + request + _frame(_composite(CLOSE)))
        return _read_to_end(frames)


def _performatives() -> dict[str, dict]:
    error = _composite(0x1D, "condition", "description", entries("a", ["b"]))
    modified = _composite(MODIFIED, TRUE, FALSE, entries("x-a", ["b"]))
    return {
        "disposition": _composite(DISPOSITION, TRUE, 0, WINDOW, TRUE, modified),
        "detach": _composite(DETACH, 0, TRUE, error),
        "end": _composite(END, error),
    }


def _links() -> dict[str, dict]:
    selector = entries("f", _described(SELECTOR, "a"))
    return {
        "attach to a queue": _receiver(f"/queues/{QUEUE}", selector),
        "attach to a topic": _receiver("topic://app", selector, durable=2),
        "attach with SQL": _receiver(f"/queues/{QUEUE}", entries("f", _described(SQL, "a"))),
        "attach with properties": _receiver(
            f"/queues/{QUEUE}", entries("f", _described(PROPERTY_FILTER, entries("a", "b")))
        ),
    }


def _messages() -> dict[str, tuple[dict, dict]]:
    message = {
        "annotations": _described(ANNOTATIONS, entries("x-cc", [QUEUE])),
        "properties": _composite(PROPERTIES, "id", None, f"/exchanges/{EXCHANGE}/key", "subject", "/queues/reply"),
        "application": _described(APPLICATION_PROPERTIES, entries("a", "b")),
        "body": _described(VALUE, ["a"]),
    }
    fields = Entries([{"key": "durable", "value": True}, {"key": "arguments", "value": entries("x-a", ["a"])}])
    request = {"properties": _composite(PROPERTIES, "id", None, f"/queues/{QUEUE}2", "PUT", "$me")}
    return {
        "send to a queue": (_composite(TARGET, f"/queues/{QUEUE}"), message),
        "send without a target": (_composite(TARGET), message),
        "declare": (_composite(TARGET, "/management"), request | {"body": _described(VALUE, fields)}),
        "discharge": (_composite(COORDINATOR), {"body": _described(VALUE, _composite(DISCHARGE, "id"))}),
    }


def cases(scene: Scene) -> Iterator[tuple[str, Case]]:
    """Return a case for each step that has a list or a text."""
    opening = _composite(OPEN, "guard", "vhost:/", *[None] * 5, ["a"], ["a"], entries("connection_name", "a"))
    yield "open", Case(opening, _frame, partial(_call, scene, is_open=False), FRAME_BYTES_MAX // 2)
    call = partial(_call, scene, is_open=True)
    for name, usual in _performatives().items():
        yield name, Case(usual, _frame, call, FRAME_BYTES_MAX)
    for name, usual in _links().items():
        yield name, Case(usual, _receiving, call, FRAME_BYTES_MAX)
    for name, (target, usual) in _messages().items():
        yield name, Case(usual, partial(_sending, target), call, MESSAGE_BYTES_MAX)
