"""Delivery to consumers, and queues that end with them."""

import datetime as dt
import decimal

from cluster import until
from peer import texts, unique

REPLY_TO = "amq.rabbitmq.reply-to"


def test_properties_arrive_unchanged(there, declare):
    queue = declare()
    headers = {"list": [1, "ü", None], "table": {"yes": True}, "sum": decimal.Decimal("1.25"), "raw": b"\xff"}
    # Highwater's own queues act on headers with these names.
    headers |= {"delay": "1h", "ttl": "0", "deliver-at": dt.datetime(2100, 1, 1, tzinfo=dt.timezone.utc)}
    sent = {"headers": headers, "content_type": "a/b", "priority": 200, "timestamp": 7, "expiration": "600000"}
    there.send(queue, b"", **sent)
    (message,) = there.take(queue, 1)
    assert message.body == b""
    assert {name: getattr(message.properties, name) for name in sent} == sent


def test_prefetch_limits_unacked_messages_and_can_be_raised(here, there, declare):
    queue = declare()
    here.send(queue, *"abcdef")
    inbox = there.take(queue, 2, prefetch=2)
    assert here.ready(queue) == 4
    there.channel.basic_ack(1)
    there.fill(inbox, 3)
    assert here.ready(queue) == 3
    there.channel.basic_qos(prefetch_count=5)
    assert texts(there.fill(inbox, 6)) == list("abcdef")


def test_unacked_messages_return_to_their_places(here, there, declare):
    queue = declare()
    here.send(queue, *"abcd")
    tags = [there.channel.basic_get(queue)[0].delivery_tag for _ in range(3)]
    there.channel.basic_ack(tags[1])
    there.connection.close()
    until("they are ready again", lambda: here.ready(queue) == 3)
    assert [(it.body, it.method.redelivered) for it in here.drain(queue)] == [(b"a", True), (b"c", True), (b"d", False)]


def test_there_are_32_priorities(here, there, declare):
    queue = declare(max_priority=31)
    for priority in range(32):
        there.send(queue, str(priority), priority=priority)
    assert texts(here.take(queue, 32)) == [str(priority) for priority in reversed(range(32))]


def test_a_consumer_of_low_priority_gets_only_the_overflow(here, there, declare):
    queue = declare()
    low, high = here.consume(queue, priority=-1), there.consume(queue, prefetch=3, priority=5)
    here.send(queue, *"abcde")
    assert texts(there.fill(high, 3)) == list("abc")
    assert texts(here.fill(low, 2)) == list("de")


def test_the_next_single_active_consumer_takes_over(here, there, declare):
    queue = declare(single_active_consumer=True)
    active, standby = there.consume(queue), here.consume(queue)
    here.send(queue, *"abc")
    assert texts(there.fill(active, 3)) == list("abc")
    there.channel.basic_ack(1)
    there.connection.close()
    assert texts(here.fill(standby, 2)) == list("bc")


def test_a_transaction_takes_effect_at_its_commit(here, there, declare):
    source, target = declare(), declare()
    here.send(source, "input")
    channel = there.connection.channel()
    channel.tx_select()
    tag = channel.basic_get(source)[0].delivery_tag
    for body, end in [("undone", channel.tx_rollback), ("done", channel.tx_commit)]:
        channel.basic_publish("", target, body)
        channel.basic_ack(tag)
        assert there.ready(target) == 0
        end()
    channel.close()
    assert (texts(here.drain(target)), here.drain(source)) == (["done"], [])


def test_a_direct_reply_finds_the_node_of_its_caller(here, there):
    queue, replies = there.queue(), []
    here.channel.basic_consume(REPLY_TO, lambda *reply: replies.append(reply[-1]), auto_ack=True)
    here.send(queue, "ping", reply_to=REPLY_TO)
    (request,) = there.take(queue, 1)
    there.send(request.properties.reply_to, "pong")
    here.wait("the reply arrives", lambda: replies == [b"pong"])


def test_an_exclusive_queue_belongs_to_its_connection(here, there):
    queue = here.channel.queue_declare("", exclusive=True).method.queue
    there.send(queue, "anyone may publish")
    with there.refused(405, "RESOURCE_LOCKED - cannot obtain exclusive access"):
        there.consume(queue)
    assert texts(here.drain(queue)) == ["anyone may publish"]
    here.connection.close()
    assert there.ready(queue) is None


def test_an_auto_delete_queue_ends_with_its_last_consumer(here, there):
    queue = here.channel.queue_declare(unique(), durable=True, auto_delete=True).method.queue
    there.consume(queue)
    here.channel.basic_cancel(here.channel.basic_consume(queue, print))
    assert here.ready(queue) == 0
    there.connection.close()
    until("the queue is deleted", lambda: here.ready(queue) is None)


def test_purge_spares_unacked_messages_and_delete_cancels_consumers(here, there, declare):
    queue, cancelled = declare(), []
    here.send(queue, *"abc")
    there.channel.add_on_cancel_callback(cancelled.append)
    inbox = there.take(queue, 1, prefetch=1)
    assert here.channel.queue_purge(queue).method.message_count == 2
    there.channel.basic_nack(1)
    assert texts(there.fill(inbox, 2)) == list("aa")
    here.channel.queue_delete(queue)
    there.wait("the consumer is cancelled", lambda: cancelled)
