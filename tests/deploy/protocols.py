"""Sends and receives a message with the usual client of each protocol.

Usage: protocols.py HTTP KAFKA AMQP REDIS, each as HOST:PORT.
"""

import contextlib
import sys
import urllib.request

import boto3
import pika
import redis
from botocore.config import Config
from confluent_kafka import Consumer, Producer
from confluent_kafka.admin import AdminClient, NewTopic

SECONDS_MAX = 60


def kafka_and_http(kafka: str, http: str) -> None:
    """Write with both, and read as a consumer group, which also needs the advertised addresses."""
    settings = {"bootstrap.servers": kafka}
    admin, producer = AdminClient(settings), Producer(settings | {"enable.idempotence": True})
    admin.create_topics([NewTopic("by-kafka", 3)])["by-kafka"].result(SECONDS_MAX)
    for partition in range(3):
        producer.produce("by-kafka", "tea", partition=partition)
    assert producer.flush(SECONDS_MAX) == 0
    direct = urllib.request.build_opener(urllib.request.ProxyHandler({}))
    direct.open(f"http://{http}/v1/topics/by-kafka/messages", b"tea", SECONDS_MAX).close()
    with contextlib.closing(Consumer(settings | {"group.id": "one", "auto.offset.reset": "earliest"})) as consumer:
        consumer.subscribe(["by-kafka"])
        assert [record.value() for record in consumer.consume(4, SECONDS_MAX)] == [b"tea"] * 4


def sqs_and_sns(http: str) -> None:
    """Publish to a topic that has a queue."""
    session = boto3.Session("dummy", "dummy", region_name="us-east-1")
    sqs, sns = (session.client(it, endpoint_url=f"http://{http}", config=Config(proxies={})) for it in ("sqs", "sns"))
    url, topic = sqs.create_queue(QueueName="by-sqs")["QueueUrl"], sns.create_topic(Name="by-sns")["TopicArn"]
    assert url.startswith(f"http://{http}/")
    queue = sqs.get_queue_attributes(QueueUrl=url, AttributeNames=["QueueArn"])["Attributes"]["QueueArn"]
    sns.subscribe(TopicArn=topic, Protocol="sqs", Endpoint=queue, Attributes={"RawMessageDelivery": "true"})
    sns.publish(TopicArn=topic, Message="tea")
    assert sqs.receive_message(QueueUrl=url, WaitTimeSeconds=20)["Messages"][0]["Body"] == "tea"


def amqp(address: str) -> None:
    """Use a durable queue."""
    with pika.BlockingConnection(pika.URLParameters(f"amqp://{address}")) as connection:
        channel = connection.channel()
        channel.confirm_delivery()
        channel.queue_declare("by-amqp", durable=True)
        channel.basic_publish("", "by-amqp", b"tea")
        assert channel.basic_get("by-amqp", auto_ack=True)[2] == b"tea"


def stream(address: str) -> None:
    """Use a stream."""
    with redis.Redis.from_url(f"redis://{address}", socket_timeout=SECONDS_MAX) as client:
        added = client.xadd("by-redis", {"drink": "tea"})
        assert client.xrange("by-redis") == [(added, {b"drink": b"tea"})]


if __name__ == "__main__":
    kafka_and_http(sys.argv[2], sys.argv[1])
    sqs_and_sns(sys.argv[1])
    amqp(sys.argv[3])
    stream(sys.argv[4])
