"""A few kilobytes of compressed records, which would fill the node's memory, can be read in every way."""

from concurrent.futures import ThreadPoolExecutor

import pika
import pytest
from confluent_kafka import Producer

import over_grpc
from nodes import SECONDS_MAX, until
from scene import APP, MEMORY_BYTES, PASSWORD, QUEUE

VALUE = b"x" * 900_000
RECORDS = 640
BATCH_RECORDS = 32
READERS = 20
TOPIC = "app-compressed"
KEY = f"highwater:{TOPIC}:0"


def producer_of(scene, topic):
    producer = Producer(
        {
            "bootstrap.servers": scene.nodes.address("kafka"),
            "security.protocol": "sasl_plaintext",
            "sasl.mechanisms": "PLAIN",
            "sasl.username": APP,
            "sasl.password": PASSWORD,
            "compression.type": "zstd",
            "message.max.bytes": 64 << 20,
            "batch.size": 64 << 20,
            "linger.ms": 10_000,
        }
    )
    producer.list_topics(topic, SECONDS_MAX)
    return producer


def produce(scene, topic):
    producer = producer_of(scene, topic)
    for first in range(0, RECORDS, BATCH_RECORDS):
        for number in range(first, first + BATCH_RECORDS):
            producer.produce(topic, VALUE + b"%d" % number, "key")
        assert producer.flush(SECONDS_MAX) == 0


def call(scene, method, fields):
    with over_grpc.connect(scene) as link:
        answer = over_grpc.call(link, f"/highwater.v1.{method}", APP, over_grpc.encode({"topic=1": TOPIC} | fields))
    assert isinstance(answer, bytes), answer
    return answer


def receive(scene, number):
    fields = {"group=2": f"app{number % 2}", "worker=3": f"w{number}", "messages_max=4": 1_000, "wait_ms_max=5": 1_000}
    return until("a message", lambda: b"xxxx" in call(scene, "QueueService/Receive", fields))


def search(scene, _):
    return b"xxxx" in call(scene, "QueueService/Locate", {"key=4": "key"})


def read_entry(scene, _):
    return VALUE + b"0" in scene.redis(APP).xrange(KEY, count=1)[0][1].values()


@pytest.mark.parametrize(("read", "count"), [(receive, READERS), (search, 1), (read_entry, READERS)])
def test_readers_of_compressed_records(scene, read, count):
    scene.ask("POST", "/v1/topics", {"name": TOPIC, "partitions": 1})
    produce(scene, TOPIC)
    with scene.resident_within(MEMORY_BYTES // 2), ThreadPoolExecutor(count) as pool:
        assert all(pool.map(read, [scene] * count, range(count)))
    scene.check_writes()


def test_a_consumer_gets_compressed_messages_in_order(scene):
    produce(scene, QUEUE)
    url = f"amqp://{APP}:{PASSWORD}@{scene.nodes.address('amqp')}/%2F"
    with scene.resident_within(MEMORY_BYTES // 2), pika.BlockingConnection(pika.URLParameters(url)) as link:
        channel = link.channel()
        for number in range(BATCH_RECORDS + 2):
            assert until("a message", lambda: channel.basic_get(QUEUE, auto_ack=True)[2]) == VALUE + b"%d" % number


def test_a_group_that_waits_for_its_turn_does_not_take_the_stream_for_empty(scene):
    scene.ask("POST", "/v1/topics", {"name": TOPIC, "partitions": 1})
    producer = producer_of(scene, TOPIC)
    for _ in range(1_000):
        producer.produce(TOPIC, "value", headers=[("a", "")] * 1_000)
    assert producer.flush(SECONDS_MAX) == 0

    def read(number):
        with scene.redis(APP) as redis:
            redis.xgroup_create(KEY, f"app{number}", 0)
            return redis.xreadgroup(f"app{number}", APP, {KEY: ">"}, 1)

    with ThreadPoolExecutor(READERS) as pool:
        assert all(pool.map(read, range(READERS)))
