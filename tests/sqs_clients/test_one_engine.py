"""A queue is a topic with the queue group `sqs`, which the other protocols and the operator's tools use too."""

import json
import re
import time

import confluent_kafka

from nodes import SECONDS_MAX, until
from sdk import bodies, unique


def producer(nodes, settings=None):
    return confluent_kafka.Producer({"bootstrap.servers": nodes.address("kafka")} | (settings or {}))


def test_the_command_line_the_console_and_the_metrics_show_a_queue(nodes, create):
    queue = create(VisibilityTimeout=600)
    queue.send("<b>first", "b", "c", MessageAttributes={"shop": {"DataType": "String", "StringValue": "eu"}})
    assert len(queue.receive(1)) == 1
    record = nodes.rows(f"consume {queue.name} --exit-at-end")[0]
    assert (record["value"], record["headers"]) == ("<b>first", {"shop": "eu"})
    total = nodes.rows(f"queue stats {queue.name} --group sqs")[0]["total"]
    assert (total["waiting"], total["leased"]) == (2, 1)
    assert queue.name in nodes.http(f"/console/queue?topic={queue.name}&group=sqs", node=2)
    assert "&lt;b&gt;first" in nodes.http(f"/console/messages?topic={queue.name}", node=2)
    leader, line = nodes.leader(queue.name), rf'queue_messages_open{{.*"{queue.name}".*}} 3\n'
    until("the metrics have it", lambda: re.search(line, nodes.http("/metrics", node=leader)))


def test_a_native_worker_shares_the_queue(nodes, create):
    queue = create()
    queue.send(*"ab")
    assert nodes.command(f"queue work {queue.name} --group sqs --exit-when-empty -- cat") == "ab"
    assert queue.counts() == (0, 0, 0)


def test_a_paused_queue_delivers_when_it_is_resumed(nodes, create):
    queue = create()
    nodes.command(f"queue pause {queue.name} --group sqs")
    queue.send("held")
    assert queue.receive() == []
    nodes.command(f"queue resume {queue.name} --group sqs")
    assert bodies(queue.receive()) == ["held"]


def test_records_of_http_and_kafka_are_messages(nodes, create, query):
    queue = create().via(query)
    nodes.http(f"/v1/topics/{queue.name}/messages?header=shop=eu", b"by HTTP", {"Content-Type": "text/plain"})
    kafka = producer(nodes, {"compression.type": "lz4"})
    kafka.produce(queue.name, b"\0\xff", "anna", headers={"raw": b"\xff", "not a name": "x"})
    assert kafka.flush(SECONDS_MAX) == 0
    text, binary = queue.take(2)
    assert (text["Body"], text["MessageAttributes"]["shop"]["StringValue"]) == ("by HTTP", "eu")
    assert (binary["Body"], binary["Attributes"]["MessageGroupId"]) == ("AP8=", "anna")
    assert binary["MessageAttributes"] == {
        "raw": {"DataType": "Binary", "BinaryValue": b"\xff"},
        "highwater-encoding": {"DataType": "String", "StringValue": "base64"},
    }


def test_only_committed_records_of_kafka_transactions_are_messages(nodes, create, there):
    queue = create().via(there)
    kafka = producer(nodes, {"transactional.id": unique()})
    kafka.init_transactions(SECONDS_MAX)
    kafka.list_topics(queue.name, SECONDS_MAX)
    for text, end in ("aborted", kafka.abort_transaction), ("committed", kafka.commit_transaction):
        kafka.begin_transaction()
        kafka.produce(queue.name, text)
        assert kafka.flush(SECONDS_MAX) == 0
        assert queue.receive() == []
        end(SECONDS_MAX)
    queue.send("plain")
    messages = queue.take(2)
    assert bodies(messages) == ["committed", "plain"]
    queue.delete(*messages)
    assert queue.counts() == (0, 0, 0)


def test_the_retention_period_ends_messages_that_are_already_there(nodes, create):
    # The shortest period is a minute, so the messages are given an age.
    queue, kafka = create(MessageRetentionPeriod=3600), producer(nodes)
    for age in 7200, 1800, 0:
        kafka.produce(queue.name, str(age), timestamp=int(time.time() - age) * 1000)
    assert kafka.flush(SECONDS_MAX) == 0
    assert bodies(queue.receive(VisibilityTimeout=0)) == ["1800", "0"]
    queue.set_queue_attributes(Attributes={"MessageRetentionPeriod": "600"})
    assert bodies(queue.receive()) == ["0"]
    until("the others are not counted", lambda: queue.counts() == (0, 1, 0))
    assert json.loads(nodes.http(f"/v1/queues/{queue.name}/sqs"))["dead"] == 0


def test_message_groups_are_the_tenants_of_a_limit(nodes, create):
    queue = create(VisibilityTimeout=600)
    nodes.command(f"queue set {queue.name} --tenant-concurrency 2 --look-ahead 4")
    queue.send(*["busy"] * 12, MessageGroupId="busy")
    queue.send("small", MessageGroupId="small")
    taken = queue.take(3)
    assert sorted(bodies(taken)) == ["busy", "busy", "small"]
    assert queue.receive(WaitTimeSeconds=1) == []
    queue.delete(*taken)
    assert [it["Attributes"]["ApproximateReceiveCount"] for it in queue.take(2)] == ["1", "1"]


def test_replacing_spares_the_jobs_of_a_tenant(nodes, create):
    queue = create()
    nodes.command(f"queue set {queue.name} --replace-within 5m")
    queue.send(*"abc", MessageGroupId="acme")
    assert sorted(bodies(queue.take(3))) == list("abc")


def test_a_rate_slows_a_receiver_down(nodes, create):
    queue = create(VisibilityTimeout=600)
    nodes.command(f"queue set {queue.name} --tenant-header tenant --tenant-rate 5/s:1")
    queue.send(*"abcdef", MessageAttributes={"tenant": {"DataType": "String", "StringValue": "acme"}})
    queue.send("other")
    began = time.monotonic()
    assert "other" in bodies(queue.take(7))[:2]
    assert time.monotonic() - began >= 0.99
