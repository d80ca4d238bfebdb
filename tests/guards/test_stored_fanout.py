"""The copies of a message for many queues wait for memory, and all arrive in order."""

from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from functools import partial

import pika
import pytest

from clusters import running
from nodes import until
from over_http import with_body
from over_sqs import FORM, subscribe
from scene import APP, PASSWORD, SETTINGS, Scene

FANOUT = "app-fanout"
QUEUES = [f"app-copy{number}" for number in range(40)]
LARGE = b"x" * (14 << 20)


@pytest.fixture
def scene(request: pytest.FixtureRequest) -> Iterator[Scene]:
    with running(1, SETTINGS | {"limits.replicas": 100}) as nodes:
        yield Scene(nodes, request.config.getoption("--seconds"), 1)


@pytest.fixture
def channel(scene):
    url = f"amqp://{APP}:{PASSWORD}@{scene.nodes.address('amqp')}/%2F"
    channel = pika.BlockingConnection(pika.URLParameters(url)).channel()
    channel.exchange_declare(FANOUT, "fanout", durable=True)
    for queue in QUEUES:
        channel.queue_declare(queue, durable=True)
        channel.queue_bind(queue, FANOUT)
    return channel


def check_copies(channel, bodies):
    def counts():
        return {channel.queue_declare(queue, passive=True).method.message_count for queue in QUEUES}

    until("each queue has its copies", lambda: counts() == {len(bodies)})
    assert all(channel.basic_get(QUEUES[-1], auto_ack=True)[2] == body for body in bodies)


def test_a_large_message_reaches_many_queues_in_its_place(scene, channel):
    bodies = [b"first", LARGE, b"last"]
    for body in bodies:
        channel.basic_publish(FANOUT, "", body)
    check_copies(channel, bodies)
    scene.check_writes()


def test_a_large_dead_letter_reaches_many_queues(scene, channel):
    channel.queue_declare("app-dying", durable=True, arguments={"x-message-ttl": 1, "x-dead-letter-exchange": FANOUT})
    channel.basic_publish("", "app-dying", LARGE)
    check_copies(channel, [LARGE])
    scene.restart()


def test_a_commit_of_several_rounds_keeps_its_order(channel):
    bodies = [b"%d" % number for number in range(250)]
    channel.tx_select()
    for body in bodies:
        channel.basic_publish(FANOUT, "", body)
    channel.tx_commit()
    check_copies(channel, bodies)


def test_many_notifications_at_once_reach_many_queues(scene):
    topic = subscribe(scene)["TopicArn"].decode()
    account = topic.replace(":sns:", ":sqs:").rpartition(":")[0]
    action = f"/?Version=2010-03-31&TopicArn={topic}&Action="
    for queue in QUEUES:
        scene.ask("GET", f"/?Action=CreateQueue&QueueName={queue}")
        scene.ask("GET", f"{action}Subscribe&Protocol=sqs&Endpoint={account}:{queue}")
    publish = partial(with_body, scene, f"POST {action}Publish", FORM, APP)
    with ThreadPoolExecutor(24) as pool:
        assert {status for status, _ in pool.map(publish, [b"Message=" + b"\1" * 100_000] * 24)} == {200}
    scene.check_writes()
