"""Every protocol reads the body, the key and the headers that any other one has written to a partitioned topic."""

import contextlib
import json

import confluent_kafka
import highwater
import pika
import pytest
import redis

from nodes import SECONDS_MAX, until
from sdk import Queue, client, unique

HEADERS = {"shop": "Zürich", "trace-id": "17"}
PARTITIONS = range(3)


class _Protocol:
    """Writes a message, and reads the messages that are there now, each as its body, its key and its headers."""

    def __init__(self, nodes, topic, queue, stack):
        self.nodes = nodes
        self.topic = topic
        self.queue = queue
        self.connect(stack)

    def connect(self, stack):
        """Open what has to be closed at the end of the test."""


class _Kafka(_Protocol):
    def connect(self, stack):
        servers = {"bootstrap.servers": self.nodes.address("kafka")}
        self.producer = confluent_kafka.Producer(servers)
        self.consumer = confluent_kafka.Consumer(servers | {"group.id": unique()})
        stack.callback(self.consumer.close)

    def write(self, body, key):
        self.producer.produce(self.topic, body, key, headers=HEADERS)
        assert self.producer.flush(SECONDS_MAX) == 0

    def read(self):
        if not self.consumer.assignment():
            self.consumer.assign([confluent_kafka.TopicPartition(self.topic, number, 0) for number in PARTITIONS])
        for message in self.consumer.consume(10, 0.1):
            yield message.value(), message.key(), dict(message.headers())


class _Share(_Protocol):
    def connect(self, stack):
        settings = {"bootstrap.servers": self.nodes.address("kafka"), "group.id": self.queue}
        self.consumer = stack.enter_context(contextlib.closing(confluent_kafka.ShareConsumer(settings)))

    def read(self):
        if not self.consumer.subscription():
            self.consumer.subscribe([self.topic])
        for message in self.consumer.poll(0.1):
            yield message.value(), message.key(), dict(message.headers())


class _Amqp(_Protocol):
    def connect(self, stack):
        host, port = self.nodes.address("amqp", 2).split(":")
        self.channel = stack.enter_context(pika.BlockingConnection(pika.ConnectionParameters(host, port))).channel()
        self.channel.confirm_delivery()

    def write(self, body, key):
        self.channel.exchange_declare(self.topic, "fanout", durable=True)
        self.nodes.command(f"exchange bind {self.topic} --topic {self.topic}")
        properties = pika.BasicProperties(headers=HEADERS)

        def is_routed():
            with contextlib.suppress(pika.exceptions.UnroutableError):
                self.channel.basic_publish(self.topic, key, body, properties, mandatory=True)
                return True

        until("the node knows the binding", is_routed)

    def read(self):
        method, properties, body = self.channel.basic_get(self.queue, auto_ack=True)
        if method:
            yield body, properties.headers.get("x-record-key", method.routing_key), properties.headers


class _Sqs(_Protocol):
    def connect(self, _):
        sqs = client("sqs", self.nodes.url(3))
        self.client = Queue(sqs, sqs.get_queue_url(QueueName=self.queue)["QueueUrl"])

    def write(self, body, key):
        attributes = {name: {"DataType": "String", "StringValue": value} for name, value in HEADERS.items()}
        self.client.send(body, MessageGroupId=key, MessageAttributes=attributes)

    def read(self):
        for message in self.client.receive(VisibilityTimeout=600):
            headers = {name: it.get("StringValue") for name, it in message["MessageAttributes"].items()}
            yield message["Body"], message["Attributes"]["MessageGroupId"], headers


class _Redis(_Protocol):
    def connect(self, stack):
        host, port = self.nodes.address("redis").split(":")
        self.client = stack.enter_context(redis.Redis(host, int(port), protocol=2, decode_responses=True))

    def write(self, body, key):
        self.client.xadd(self.topic, {"value": body, "key": key} | HEADERS)

    def read(self):
        for _, entries in self.client.xread({f"highwater:{self.topic}:{number}": "0" for number in PARTITIONS}):
            for _, fields in entries:
                yield fields["value"], fields["key"], fields


class _Http(_Protocol):
    def post(self, path, document):
        return json.loads(self.nodes.http(path, json.dumps(document).encode(), {"content-type": "application/json"}))

    def write(self, body, key):
        self.post(f"/v1/topics/{self.topic}/batch", {"messages": [{"value": body, "key": key, "headers": HEADERS}]})

    def read(self):
        for message in self.post(f"/v1/queues/{self.queue}/-/receive", {"worker": "reader"})["messages"]:
            yield message["value"], message["key"], message["headers"]


class _Grpc(_Protocol):
    def connect(self, stack):
        self.client = stack.enter_context(highwater.Client(self.nodes.address("grpc")))

    def write(self, body, key):
        self.client.publish(self.topic, body, key, headers=HEADERS)

    def read(self):
        messages = []
        worker = self.client.worker(self.topic, self.queue, signals=False)

        def handle(message):
            messages.append((message.value, message.key, dict(message.headers)))
            if len(messages) == len(WRITERS):
                worker.stop()

        worker.run(handle)
        return messages


WRITERS = (_Kafka, _Amqp, _Sqs, _Redis, _Http, _Grpc)


def text(value):
    return value.decode() if isinstance(value, bytes) else value


@pytest.mark.parametrize("reader", [*WRITERS, _Share])
def test_a_reader_gets_the_body_the_key_and_the_headers_of_every_writer(nodes, reader):
    topic = unique()
    queue = unique()
    nodes.command(f"topic create {topic} --partitions {len(PARTITIONS)}")
    nodes.command(f"queue create {queue} --topic {topic}")
    written = {}
    seen = {}
    with contextlib.ExitStack() as stack:
        for writer in WRITERS:
            body = f"Grüße from {writer.__name__}"
            key = f"key{writer.__name__}"
            writer(nodes, topic, queue, stack).write(body, key)
            written[body] = (key, HEADERS)
        reading = reader(nodes, topic, queue, stack)

        def has_all():
            for body, key, headers in reading.read():
                seen[text(body)] = (text(key), {name: text(headers.get(name)) for name in HEADERS})
            return len(seen) == len(written)

        until("the reader has every message", has_all)
    assert seen == written
