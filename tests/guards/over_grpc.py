"""The calls of gRPC. Their usual requests follow from the Protobuf definitions."""

import re
from collections.abc import Iterator
from functools import partial

import grpc
from google.protobuf import descriptor_pb2, descriptor_pool
from google.protobuf.descriptor import Descriptor, FieldDescriptor

from growth import Case, encoded_items
from nodes import SECONDS_MAX
from scene import ROOT, Scene, authorization, source, usual_text

LARGE = ("Produce", "ProduceStream", "ImportDefinitions", "Store")
# With the usual values in these fields, a request would be refused early.
LEFT_OUT = ("idempotency_key", "breaker")
# Nodes call these of each other, with bytes in an encoding like that of Protobuf.
INTERNAL = ("Sqs/Store", "Sqs/Receive", "NamedQueues/Link")


def varint(number: int) -> bytes:
    """Encode a number in groups of seven bits."""
    return bytes([number]) if number < 128 else bytes([number & 127 | 128]) + varint(number >> 7)


def _field(number: int, value: object) -> bytes:
    if isinstance(value, list):
        return b"".join(encoded_items(value, partial(_field, number)))
    if isinstance(value, int):
        return varint(number << 3) + varint(value)
    if not isinstance(value, bytes):
        value = encode(value) if isinstance(value, dict) else value.encode()
    return varint(number << 3 | 2) + varint(len(value)) + value


def encode(message: dict) -> bytes:
    """Encode a message whose fields have names such as `topic=1`."""
    return b"".join(_field(int(name.split("=")[1]), value) for name, value in message.items() if value != "")


def _usual(kind: Descriptor, choice: int) -> dict:
    """Return a message with its texts and lists. Of each `oneof`, it has the field with this index."""
    message = {}
    for field in kind.fields:
        rivals = field.containing_oneof.fields if field.containing_oneof else [field]
        if field != rivals[choice % len(rivals)] or field.name in LEFT_OUT:
            continue
        if field.message_type:
            value = _usual(field.message_type, choice)
        elif field.type in (FieldDescriptor.TYPE_STRING, FieldDescriptor.TYPE_BYTES):
            value = usual_text(field.name)
        elif field.is_repeated or len(rivals) > 1:
            value = 1 if field.enum_type else 0
        else:
            continue
        message[f"{field.name}={field.number}"] = [value] if field.is_repeated else value
    return message


def connect(scene: Scene) -> grpc.Channel:
    """Open a channel that has its own connection, and takes answers of any size."""
    options = [("grpc.max_receive_message_length", -1), ("grpc.use_local_subchannel_pool", 1)]
    return grpc.insecure_channel(scene.nodes.address("grpc"), options)


def call(channel: grpc.Channel, path: str, user: str | None, request: bytes, opening: tuple = ()) -> object:
    """Return the first answer to a request, or the error. `opening` has the message with which a stream begins."""
    answers = channel.stream_stream(path)(iter([*opening, request]), SECONDS_MAX, list(authorization(user).items()))
    try:
        return [next(answers, b"")[:200] for _ in (*opening, request)][-1]
    except grpc.RpcError as error:
        return error.code().name, error.details()[:200]
    finally:
        answers.cancel()


def cases(scene: Scene) -> Iterator[tuple[str, Case]]:
    """Return the cases for each path that the front dispatches."""
    pool = descriptor_pool.DescriptorPool()
    compiled = (ROOT / "crates/base/proto/generated/highwater.bin").read_bytes()
    for file in descriptor_pb2.FileDescriptorSet.FromString(compiled).file:
        pool.Add(file)
    tables = source("grpc/src/calls.rs") + source("grpc/src/streams.rs") + source("../base/proto/src/lib.rs")
    tables += source("../base/proto/generated/tables.rs")
    with connect(scene) as channel:
        for path in dict.fromkeys(re.findall(r'"(/highwater\.[\w.]+/\w+)"', tables)):
            if path.endswith(INTERNAL):
                requests = [{"bytes=1": {"any=1": [{"any=1": [0]}]}}]
            else:
                kind = pool.FindMethodByName(path[1:].replace("/", ".")).input_type
                choices = max([1, *(len(oneof.fields) for oneof in kind.oneofs)])
                requests = [_usual(kind, choice) for choice in range(choices)]
            bytes_max = (8 << 20 if "Import" in path else 18 << 20) if path.endswith(LARGE) else 256 << 10
            for usual in requests:
                opening = (encode(requests[0]),) if "open=1" in requests[0] and "open=1" not in usual else ()
                yield path, Case(usual, encode, partial(call, channel, path, opening=opening), bytes_max)
