"""A durable queue is a topic, which the other protocols and the command line use too."""

import confluent_kafka

from cluster import SECONDS_MAX, command, http, kafka, rows, until
from peer import texts, unique


def test_http_reads_a_message_with_its_headers(here):
    queue = here.queue()
    here.send(queue, '{"sum":5}', content_type="application/json", message_id="m1", headers={"shop": "eu", "try": 2})
    (record,) = http(f"/topics/{queue}/0/messages?from=start")["messages"]
    assert record["value"] == {"sum": 5}
    assert (
        record["headers"].items() >= {"shop": "eu", "try": "2", "message-id": "m1", "amqp.routing-key": queue}.items()
    )
    assert here.ready(queue) == 1


def test_records_of_http_and_kafka_reach_a_waiting_consumer(there):
    queue = there.queue()
    inbox = there.consume(queue)
    http(f"/topics/{queue}/messages?header=shop=eu", b"by HTTP", "text/plain")
    producer = confluent_kafka.Producer(kafka(compression_type="lz4"))
    producer.produce(queue, "by Kafka", "anna", headers={"raw": b"\xff"})
    assert producer.flush(SECONDS_MAX) == 0
    first, second = there.fill(inbox, 2)
    assert texts(inbox) == ["by HTTP", "by Kafka"]
    assert (first.properties.content_type, first.properties.headers["shop"]) == ("text/plain", "eu")
    assert (second.method.routing_key, second.properties.headers) == (queue, {"x-record-key": "anna", "raw": b"\xff"})


def test_an_exchange_feeds_an_existing_topic(here, there):
    topic, exchange = unique(), here.exchange("topic")
    command(f"topic create {topic} -p 3")
    command(f"exchange bind {exchange} --topic {topic} --key order.*")
    there.send("order.paid", *"abc", exchange=exchange)
    there.send("user.new", "d", exchange=exchange)
    records = rows(f"consume {topic} --exit-at-end")
    assert [(it["value"], it["headers"]["amqp.routing-key"]) for it in records] == [(it, "order.paid") for it in "abc"]


def test_the_command_line_counts_and_redrives(here, there):
    queue = here.queue()
    here.send(queue, *"abc")
    inbox = there.take(queue, 1, prefetch=1)
    there.channel.basic_reject(1, requeue=False)
    there.fill(inbox, 2)
    counts = {"waiting": 1, "leased": 1, "dead": 1}.items()
    until("all are counted", lambda: rows(f"queue stats {queue} --group amqp")[0]["total"].items() >= counts)
    assert [(it["offset"], it["cause"]) for it in rows(f"dlq list {queue} --group amqp")] == [(0, "rejected")]
    command(f"dlq redrive {queue} --group amqp --yes")
    there.channel.basic_qos(prefetch_count=10)
    assert sorted(texts(there.fill(inbox, 4))) == list("aabc")


def test_a_native_worker_shares_the_queue(here):
    queue = here.queue()
    here.send(queue, *"ab")
    assert command(f"queue work {queue} --group amqp --exit-when-empty -- cat") == b"ab"
    assert here.drain(queue) == []


def test_a_paused_queue_delivers_when_it_is_resumed(here, there):
    queue = here.queue()
    command(f"queue pause {queue} --group amqp")
    here.send(queue, "held")
    assert here.drain(queue) == []
    inbox = there.consume(queue)
    command(f"queue resume {queue} --group amqp")
    assert texts(there.fill(inbox, 1)) == ["held"]


def test_a_length_limit_drops_the_oldest_messages_of_a_queue_at_its_rate(here):
    queue = here.queue(max_length=3)
    command(f"queue set {queue} --rate 1/h:3 --tenant-header tenant")
    here.send(queue, "a", "b", "c", "d", headers={"tenant": "busy"})
    here.send(queue, "e", headers={"tenant": "small"})
    here.send(queue, "f", headers={"tenant": "busy"})
    until("the first three are dropped", lambda: here.ready(queue) == 3)
    assert sorted(texts(here.take(queue, 3))) == ["d", "e", "f"]
