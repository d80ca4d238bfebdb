"""The times of RabbitMQ's clients, in durable queues and in queues in memory."""

import pika
import pytest

from api import HOUR, HOUR_MS

EACH_KIND = pytest.mark.parametrize("kind", [{"durable": True}, {"exclusive": True}], ids=["durable", "memory"])
TO_DEAD = {"x-dead-letter-exchange": "", "x-dead-letter-routing-key": "dead"}


@pytest.fixture
def channel(node):
    with pika.BlockingConnection(pika.URLParameters(node.amqp_url)) as connection:
        channel = connection.channel()
        channel.confirm_delivery()
        channel.queue_declare("dead", durable=True)
        yield channel


def get(channel, queue):
    return channel.basic_get(queue, auto_ack=True)[2]


@EACH_KIND
def test_an_expired_message_has_reached_its_dead_letter_queue(node, channel, kind):
    channel.queue_declare("orders", arguments={"x-message-ttl": 2 * HOUR_MS} | TO_DEAD, **kind)
    channel.basic_publish("", "orders", b"order")
    node.advance(HOUR)
    assert get(channel, "dead") is None
    node.advance(HOUR)
    assert get(channel, "dead") == b"order"


@EACH_KIND
def test_a_delayed_exchange(node, channel, kind):
    channel.exchange_declare("later", "x-delayed-message", arguments={"x-delayed-type": "fanout"})
    channel.queue_declare("orders", **kind)
    channel.queue_bind("orders", "later")
    channel.basic_publish("later", "", b"order", pika.BasicProperties(headers={"x-delay": 2 * HOUR_MS}))
    node.advance(HOUR)
    assert get(channel, "orders") is None
    node.advance(HOUR)
    assert get(channel, "orders") == b"order"


@EACH_KIND
def test_an_unused_queue_expires_after_its_dead_letters_have_left(node, channel, kind):
    channel.queue_declare("orders", arguments={"x-expires": 3 * HOUR_MS, "x-message-ttl": HOUR_MS} | TO_DEAD, **kind)
    node.advance(2 * HOUR)
    channel.basic_publish("", "orders", b"order", mandatory=True)
    node.advance(2 * HOUR)
    assert get(channel, "dead") == b"order"
    with pytest.raises(pika.exceptions.ChannelClosedByBroker, match="404"):
        channel.queue_declare("orders", passive=True)


def test_an_advance_waits_for_many_dead_letters(node, channel):
    channel.queue_declare("orders", exclusive=True, arguments={"x-message-ttl": HOUR_MS} | TO_DEAD)
    unconfirmed = channel.connection.channel()
    for _ in range(40_000):
        unconfirmed.basic_publish("", "orders", b"order")
    unconfirmed.close()
    node.advance(HOUR)
    assert channel.queue_declare("dead", passive=True).method.message_count == 40_000


def test_an_advance_returns_although_a_dead_letter_has_no_room(node, channel):
    channel.queue_declare("full", durable=True, arguments={"x-max-length": 1, "x-overflow": "reject-publish"})
    channel.basic_publish("", "full", b"first")
    to_full = TO_DEAD | {"x-dead-letter-routing-key": "full"}
    channel.queue_declare("orders", durable=True, arguments={"x-message-ttl": HOUR_MS} | to_full)
    channel.basic_publish("", "orders", b"order")
    node.advance(HOUR)
    assert get(channel, "orders") is None


def test_the_consumer_timeout(node, channel):
    channel.queue_declare("orders", durable=True, arguments={"x-consumer-timeout": 2 * HOUR_MS})
    channel.basic_publish("", "orders", b"order")
    next(channel.connection.channel().consume("orders"))
    node.advance(HOUR)
    assert get(channel, "orders") is None
    node.advance(HOUR)
    assert get(channel, "orders") == b"order"
