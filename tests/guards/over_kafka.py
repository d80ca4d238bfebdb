"""The requests of Kafka's protocol."""

import re
import socket
import struct
from collections.abc import Iterator
from functools import partial

from growth import Case, encoded_items
from over_grpc import varint
from scene import APP, PASSWORD, Scene, source

# A version and its fields. `s` is a text, `x` bytes, `u` the id of a topic, and `n` a null text. `b`, `h`, `i` and `q`
# are integers as in `struct`, each with its value. Brackets are a list of structs, and parentheses one of plain values.
LAYOUTS = {
    "Produce": "3 n h1 i1000 [ s [ i0 x ] ]",
    "Fetch": "7 i-1 i0 i0 i50000000 b0 i0 i0 [ s [ i0 q0 q0 i1000000 ] ] [ s ( i1 ) ]",
    "ListOffsets": "1 i-1 [ s [ i0 q1 ] ]",
    "Metadata": "8 [ s ] b1 b1 b1",
    "OffsetCommit": "5 s i-1 h0 [ s [ i0 q0 s ] ] | 5 s i-1 h0 [ s [ i0 q0 s" + "a" * 4_000 + " ] ]",
    "OffsetFetch": "8 [ s [ s ( i0 ) ] ] b0",
    "FindCoordinator": "4 b0 ( s )",
    "JoinGroup": "5 s i6000 i1 h0 n s [ s x ]",
    "Heartbeat": "3 s i1 s s",
    "LeaveGroup": "5 s [ s s s ]",
    "SyncGroup": "3 s i1 s n [ s x ]",
    "DescribeGroups": "6 ( s ) b1",
    "ListGroups": "5 ( s ) ( s )",
    "SaslHandshake": "1 s",
    "ApiVersions": "3 s s",
    "CreateTopics": "5 [ s i-1 h-1 [ i0 ( i1 ) ] [ sretention.ms s100000 ] ] i1000 b0",
    "DeleteTopics": "5 ( sapp-none ) i1000",
    "DeleteRecords": "0 [ s [ i0 q0 ] ] i1000",
    "InitProducerId": "2 s i1000",
    "OffsetForLeaderEpoch": "2 [ s [ i0 i-1 i0 ] ]",
    "AddPartitionsToTxn": "0 s q0 h0 [ s ( i0 ) ] | 5 [ s q0 h0 b1 [ s ( i0 ) ] ]",
    "AddOffsetsToTxn": "0 s q0 h0 s",
    "EndTxn": "0 s q0 h0 b0",
    "WriteTxnMarkers": "1 [ q0 h0 b0 [ s ( i0 ) ] i0 ]",
    "TxnOffsetCommit": "0 s s q0 h0 [ s [ i0 q0 s ] ]",
    "DescribeAcls": "1 b1 s b2 s s b1 b1",
    "CreateAcls": "1 [ b2 s b3 sUser:app s* b3 b3 ]",
    "DeleteAcls": "1 [ b1 s b2 s s b1 b1 ]",
    "DescribeConfigs": "3 [ b2 s i-1 ] b1 b1 | 3 [ b32 s i-1 ] b1 b1 | 3 [ b2 s ( sretention.ms ) ] b1 b1",
    "AlterConfigs": "0 [ b2 s [ sretention.ms s100000000 ] ] b0",
    "DescribeLogDirs": "1 [ s ( i0 ) ]",
    "SaslAuthenticate": "1 x",
    "CreatePartitions": "0 [ s i2 [ ( i1 ) ] ] i1000 b1",
    "DeleteGroups": "0 ( s )",
    "ElectLeaders": "1 b0 [ s ( i0 ) ] i1000",
    "IncrementalAlterConfigs": "0 [ b2 s [ sretention.ms b0 s100000000 ] ] b0",
    "AlterPartitionReassignments": "0 i1000 [ s [ i0 ( i1 ) ] ]",
    "ListPartitionReassignments": "0 i1000 [ s ( i0 ) ]",
    "OffsetDelete": "0 s [ s [ i0 ] ]",
    "DescribeClientQuotas": "0 [ suser b0 s ] b0",
    "AlterClientQuotas": "0 [ [ suser s ] [ sproducer_byte_rate q0 b1 ] ] b0",
    "DescribeUserScramCredentials": "0 [ s ]",
    "AlterUserScramCredentials": "0 [ sapp-old b1 ] [ sapp-new b1 i16384 x x ]",
    "DescribeQuorum": "2 [ s__cluster_metadata [ i0 ] ]",
    "DescribeCluster": "0 b1",
    "DescribeProducers": "0 [ s ( i0 ) ]",
    "DescribeTransactions": "0 ( s )",
    "ListTransactions": "2 ( s ) ( q0 ) q-1 s",
    "ConsumerGroupHeartbeat": "1 sapp-new s i0 n s i1000 ( s ) s n b1 | 1 sapp-new s i1 n n i-1 n n n [ u ( i0 ) ]",
    "ConsumerGroupDescribe": "0 ( sapp-new ) b1",
    "ListConfigResources": "1 ( b2 )",
    "DescribeTopicPartitions": "0 [ s ] i100000 b-1",
    "ShareGroupHeartbeat": "1 sapp-share s i0 s ( s )",
    "ShareGroupDescribe": "1 ( sapp-share ) b1",
    "ShareFetch": "1 sapp-share s i0 i0 i0 i1000000 i500 i500 [ u [ i0 b1 ] ] [ u ( i1 ) ]",
    "ShareAcknowledge": "1 sapp-share s i1 [ u [ i0 [ q0 q1000000000 ( b1 ) ] ] ]",
    "DescribeShareGroupOffsets": "0 [ sapp-share [ s ( i0 ) ] ]",
    "AlterShareGroupOffsets": "0 sapp-idle [ s [ i0 q0 ] ]",
    "DeleteShareGroupOffsets": "0 sapp-idle [ s ]",
    "DescribeForStandby": "0 x",
}


def _fields(words: Iterator[str], topic_id: bytes) -> dict:
    """Read fields up to the end of their list. The name of each is its letter and its place."""
    fields = {}
    for word in words:
        letter = word[0]
        if letter in "])":
            break
        if letter == "[":
            value = [_fields(words, topic_id)]
        elif letter == "(":
            value = list(_fields(words, topic_id).values())
        elif letter in "bhiq":
            value = struct.pack(f">{letter}", int(word[1:]))
        else:
            value = {"u": topic_id, "n": None}.get(letter, word[1:] or APP)
        fields[f"{letter if letter.isalpha() else 'list'}{len(fields)}"] = value
    return fields


def _encode(value: object, name: str = "s", *, is_flexible: bool) -> bytes:
    def length(count: int) -> bytes:
        return varint(count + 1) if is_flexible else struct.pack(">h" if name[0] in "sn" else ">i", count)

    encode = partial(_encode, is_flexible=is_flexible)
    if isinstance(value, dict):
        return b"".join(encode(part, field) for field, part in value.items()) + b"\0" * is_flexible
    if isinstance(value, list):
        items = encoded_items(value, encode)
        return length(len(items)) + b"".join(items)
    if isinstance(value, str):
        text = value if is_flexible or name[0] == "x" else value[:32_767]
        return length(len(text)) + text.encode()
    return length(-1) if value is None else value


def _head(key: int, version: int, *, is_flexible: bool = False) -> bytes:
    return struct.pack(">hhih", key, version, 1, 0) + b"\0" * is_flexible


def _exchange(link: socket.socket, request: bytes) -> bytes:
    link.sendall(struct.pack(">i", len(request)) + request)
    with link.makefile("rb") as answer:
        length = answer.read(4)
        if not length:
            raise EOFError
        return answer.read(int.from_bytes(length, "big"))


def log_in(link: socket.socket, user: str) -> None:
    """Log in with SASL PLAIN."""
    _exchange(link, _head(17, 1) + _encode("PLAIN", is_flexible=False))
    _exchange(link, _head(36, 1) + _encode(f"\0{user}\0{PASSWORD}", "x", is_flexible=False))


def frame(key: int, layout: str) -> bytes:
    """Return a request in a version that is not flexible, with its length."""
    words = iter(layout.split())
    request = _head(key, int(next(words))) + _encode(_fields(words, b""), is_flexible=False)
    return struct.pack(">i", len(request)) + request


def _call(scene: Scene, head: bytes, user: str | None, body: bytes) -> bytes:
    with scene.connect("kafka") as link:
        if user:
            log_in(link, user)
        return _exchange(link, head + body)[:200]


def cases(scene: Scene) -> Iterator[tuple[str, Case]]:
    """Return the cases for each row of the front's table."""
    request = _encode(_fields(iter(["[", "u", "s", "]", "b0", "b0"]), bytes(16)), is_flexible=True)
    topic_id = _call(scene, _head(3, 12, is_flexible=True), APP, request).split(b"\4app")[1][:16]
    table = re.findall(r"(\w+) = ([\d_]+), \d+\.\.=\d+, flexible from (\d+);", source("kafka/src/api.rs"))
    assert {name for name, *_ in table} == set(LAYOUTS)
    for name, key, flexible_from in table:
        for layout in LAYOUTS[name].split("|"):
            words = iter(layout.split())
            version = int(next(words))
            is_flexible = version >= int(flexible_from)
            send = partial(_call, scene, _head(int(key), version, is_flexible=is_flexible))
            encode = partial(_encode, is_flexible=is_flexible)
            yield name, Case(_fields(words, topic_id), encode, send, 8 << 20, items_max=65_500)
