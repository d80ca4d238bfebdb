"""Publishing, errors, and traces."""

from __future__ import annotations

import socket
from concurrent.futures import ThreadPoolExecutor

import grpc
import pytest
from conftest import Node
from opentelemetry import trace
from opentelemetry.sdk.trace import TracerProvider

import highwater
from highwater.v1 import common_pb2


def read(client: highwater.Client, topic: str, count: int) -> list[highwater.Record]:
    """Return the first records of a topic."""
    records = client.subscribe(topic, from_start=True)
    return [next(records) for _ in range(count)]


def test_a_record_comes_back_as_it_was_published(client: highwater.Client, topic: str) -> None:
    """Absent and empty parts differ, and headers may repeat."""
    position = client.publish(topic, "Grüße", "key", headers=[("a", "1"), ("a", b"\xff"), ("b", None)])
    [record] = read(client, topic, 1)
    assert record.position == position
    assert (record.text, record.value, record.key) == ("Grüße", "Grüße".encode(), b"key")
    assert record.headers == [("a", b"1"), ("a", b"\xff"), ("b", None)]
    assert (record.header("a"), record.header("b")) == ("1", None)
    client.publish(topic, None, b"", partition=2)
    client.publish(topic, b"", partition=2)
    parts = [(one.key, one.value) for one in read(client, topic, 3) if one.partition == 2]
    assert parts[-2:] == [(b"", None), (None, b"")]


def test_a_dict_is_json_and_a_number_is_a_header(client: highwater.Client, topic: str) -> None:
    """What queues would ignore, and what is not JSON, is refused."""
    client.publish(topic, {"name": "Jürgen"}, headers={"priority": 9, "delay": 5e3, "share": 0.5, "is-new": True})
    [record] = read(client, topic, 1)
    assert (record.json(), record.text) == ({"name": "Jürgen"}, '{"name":"Jürgen"}')
    texts = [record.header(name) for name in ("priority", "delay", "share", "is-new", "content-type")]
    assert texts == ["9", "5000", "0.5", "true", "application/json"]
    with pytest.raises(ValueError, match="delay takes whole milliseconds"):
        client.publish(topic, "x", headers={"delay": 1.5})
    with pytest.raises(ValueError, match="JSON"):
        client.publish(topic, [float("nan")])


def test_a_huge_record_is_refused_with_the_limit_of_its_topic(client: highwater.Client, topic: str) -> None:
    """It is larger than a gRPC message may be."""
    with pytest.raises(highwater.HighwaterError, match=r"of 200000\d\d bytes .* 1048588 .*max.message.bytes") as caught:
        client.publish(topic, bytes(20_000_000))
    assert (caught.value.code, caught.value.may_be_done) == ("BATCH_TOO_LARGE", False)


def test_records_with_the_same_key_stay_in_order(client: highwater.Client, topic: str) -> None:
    """Each key has one partition."""
    positions = [client.publish(topic, str(number), "same") for number in range(10)]
    assert len({position.partition for position in positions}) == 1
    assert [position.offset for position in positions] == list(range(10))


def test_an_error_says_what_happened_and_whether_to_retry(client: highwater.Client) -> None:
    """A refusal comes at once, with its code."""
    with pytest.raises(highwater.HighwaterError, match="there is no topic 'missing'") as caught:
        client.publish("missing", "x")
    error = caught.value
    assert (error.code, error.retryable, error.may_be_done) == ("UNKNOWN_TOPIC", False, False)
    with pytest.raises(highwater.HighwaterError, match="INVALID_TOPIC_NAME"):
        client.create_topic("a topic")
    assert not client.create_topic("there") or not client.create_topic("there")


@pytest.mark.parametrize("servers", ["localhost", "http://localhost:7400", "a:1,,b:1", "user@host:1", "host:port"])
def test_a_wrong_address_is_refused_at_once(servers: str) -> None:
    """Nothing is connected for that."""
    with pytest.raises(ValueError, match="expected HOST:PORT"):
        highwater.Client(servers)


def test_a_server_that_is_down_is_reported_and_another_is_used(
    node: Node, topic: str, caplog: pytest.LogCaptureFixture
) -> None:
    """The first address belongs to nobody: a socket that does not listen keeps it."""
    with socket.socket() as unused:
        unused.bind(("127.0.0.1", 0))
        down = f"127.0.0.1:{unused.getsockname()[1]}"
        with highwater.Client(f"{down}, {node.address}") as both:
            both.publish(topic, "x")
        assert f"no answer from {down}" in caplog.text
        with highwater.Client(down) as alone, pytest.raises(highwater.HighwaterError) as caught:
            alone.publish(topic, "x", timeout=2)
        assert (caught.value.code, caught.value.retryable, caught.value.may_be_done) == ("UNREACHABLE", True, False)


def test_a_refusal_does_not_hide_an_attempt_that_may_have_been_done(node: Node) -> None:
    """The first server takes the request and reports an unknown outcome; the second refuses it."""
    details = common_pb2.Error(code=common_pb2.ERROR_CODE_OUTCOME_UNKNOWN, retryable=True).SerializeToString()

    def unknown(_request: bytes, context: grpc.ServicerContext) -> None:
        context.set_trailing_metadata((("highwater-error-bin", details),))
        context.abort(grpc.StatusCode.UNKNOWN, "no answer from the leader")

    method: grpc.RpcMethodHandler[bytes, None] = grpc.unary_unary_rpc_method_handler(unknown)
    handler = grpc.method_handlers_generic_handler("highwater.v1.ProduceService", {"Produce": method})
    first = grpc.server(ThreadPoolExecutor(1), handlers=[handler])
    port = first.add_insecure_port("127.0.0.1:0")
    first.start()
    servers = f"127.0.0.1:{port},{node.address}"
    with highwater.Client(servers) as both, pytest.raises(highwater.HighwaterError) as caught:
        both.publish("missing", "x")
    first.stop(None)
    assert (caught.value.code, caught.value.may_be_done) == ("UNKNOWN_TOPIC", True)


def test_a_trace_passes_through_a_record(client: highwater.Client, topic: str) -> None:
    """The current trace goes along by itself, and a handler continues it; a caller may name another one."""
    tracer = TracerProvider().get_tracer("test")
    with tracer.start_as_current_span("publish") as span:
        client.publish(topic, "current")
    named = "00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01"
    client.publish(topic, "named", headers={"traceparent": named})
    client.publish(topic, "none")
    found, worker = {}, client.worker(topic, "traces")

    def handle(message: highwater.Message) -> None:
        found[message.text] = trace.get_current_span().get_span_context().trace_id
        if len(found) == 3:
            worker.stop()

    worker.run(handle)
    assert found == {"current": span.get_span_context().trace_id, "named": int(named.split("-")[1], 16), "none": 0}
