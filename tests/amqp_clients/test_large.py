"""Messages of 16 MiB, through every protocol."""

import base64
import contextlib
import random
import urllib.error
import zlib

import confluent_kafka
import highwater

from cluster import AMQP, SECONDS_MAX, command, http, kafka, kill, leader, start_killed, until

BODY = random.randbytes(16 << 20)


def assert_whole(bodies, count):
    # A failure would print the bodies. The length tells a repeated message from a damaged one.
    assert [(len(body), zlib.crc32(body)) for body in bodies] == [(len(BODY), zlib.crc32(BODY))] * count


def post_once(queue):
    try:
        assert http(f"/topics/{queue}/messages", BODY, idempotency_key="large")["offset"] == 1
    except urllib.error.HTTPError as error:
        if '"retryable":true' not in error.msg:
            raise
        return False
    return True


def test_a_memory_queue_takes_16_mib_and_no_more(here, there):
    queue = here.queue(durable=False)
    there.send(queue, BODY)
    assert_whole([it.body for it in there.drain(queue)], 1)
    with there.refused(406, "message size 16777217 is larger than configured max size 16777216"):
        there.send(queue, BODY + b"!")


def test_every_protocol_writes_16_mib_and_reads_it_after_a_restart(here, connect):
    queue = here.queue()
    connect(leader(queue) + 1).send(queue, BODY, headers={"padding": "x" * 100_000})
    until("the HTTP API has stored it", lambda: post_once(queue))
    with highwater.Client() as client:
        # On a busy machine, an election can lose the answer. Only this writer may then store its record twice.
        last = client.publish(queue, BODY).offset + 1
    producer = confluent_kafka.Producer(kafka(message_max_bytes=17 << 20, enable_idempotence=True))
    producer.produce(queue, BODY)
    assert producer.flush(SECONDS_MAX) == 0
    del producer

    kill(*range(1, len(AMQP) + 1))
    start_killed()

    assert_whole([command(f"consume {queue} --offset {last} --exit-at-end")[:-1]], 1)
    with highwater.Client() as client, contextlib.closing(client.subscribe(queue, group="python")) as records:
        assert_whole([next(records).value], 1)
    consumer = confluent_kafka.Consumer(kafka(group_id="kafka", enable_auto_commit=False, fetch_wait_max_ms=10))
    consumer.assign([confluent_kafka.TopicPartition(queue, 0, last)])
    assert_whole([consumer.poll(SECONDS_MAX).value()], 1)
    consumer.close()
    peer = connect(leader(queue) + 1)
    assert_whole([it.body for it in peer.take(queue, last + 1)], last + 1)
    (record,) = http(f"/topics/{queue}/0/messages?from=0&max=1")["messages"]
    assert_whole([base64.b64decode(record["value_base64"])], 1)
