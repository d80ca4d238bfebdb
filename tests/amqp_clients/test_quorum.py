"""How RabbitMQ 4.3 counts deliveries, and what it does about time: timeouts, retries and a short time to live."""

import time

import pytest

from cluster import until
from peer import texts, unique


@pytest.fixture
def quorum(here):
    """Declare a quorum queue with a dead-letter queue, and return both."""

    def declare(**arguments):
        dead = here.queue()
        return here.queue(queue_type="quorum", dead_letter_exchange="", dead_letter_routing_key=dead, **arguments), dead

    return declare


def test_a_nack_is_no_failed_delivery_and_a_reject_is_one(here, there, quorum):
    queue, dead = quorum(delivery_limit=1)
    here.send(queue, "a")
    inbox = there.consume(queue)
    for count in range(1, 4):
        there.channel.basic_nack(there.fill(inbox, count)[-1].method.delivery_tag)
    assert there.fill(inbox, 4)[-1].properties.headers == {"x-acquired-count": 3}
    there.channel.basic_reject(inbox[-1].method.delivery_tag)
    assert there.fill(inbox, 5)[-1].properties.headers["x-delivery-count"] == 1
    there.channel.basic_reject(inbox[-1].method.delivery_tag)
    assert here.take(dead, 1)[0].properties.headers["x-first-death-reason"] == "delivery_limit"


@pytest.mark.parametrize("limit", [-1, 1000, 2**40])
def test_any_delivery_limit_is_kept(here, quorum, limit):
    queue, _ = quorum(delivery_limit=limit)
    here.send(queue, "a")
    inbox = here.consume(queue)
    for count in range(1, 26):
        here.channel.basic_reject(here.fill(inbox, count)[-1].method.delivery_tag)
    assert here.fill(inbox, 26)[-1].properties.headers["x-acquired-count"] == 25


def test_a_retry_waits_longer_after_each_failure_and_lets_others_pass(here, there, quorum):
    queue, _ = quorum(delayed_retry_type="failed", delayed_retry_min=400, delayed_retry_max=5000)
    here.send(queue, "a", "b")
    inbox = there.take(queue, 1, prefetch=1)
    began = time.monotonic()
    there.channel.basic_reject(inbox[0].method.delivery_tag)
    there.channel.basic_ack(there.fill(inbox, 2)[1].method.delivery_tag)
    there.channel.basic_reject(there.fill(inbox, 3)[2].method.delivery_tag)
    assert texts(there.fill(inbox, 4)) == ["a", "b", "a", "a"]
    assert time.monotonic() - began >= 1.2


def test_a_consumer_that_misses_its_timeout_loses_its_message_and_keeps_its_channel(here, there, quorum):
    (queue, _), cancelled = quorum(consumer_timeout=300), []
    there.channel.add_on_cancel_callback(cancelled.append)
    here.send(queue, "a")
    [late] = there.take(queue, 1)
    there.wait("the consumer is cancelled", lambda: cancelled)
    there.channel.basic_ack(late.method.delivery_tag)
    until("the message is back", lambda: there.ready(queue) == 1)
    assert here.drain(queue)[0].method.redelivered


def test_a_message_of_a_get_that_misses_the_timeout_closes_its_channel(here, there, quorum):
    queue, _ = quorum(consumer_timeout=100)
    here.send(queue, "a")
    there.channel.basic_get(queue)
    with there.refused(406, "timed out"):
        until("the channel is closed", lambda: there.channel.queue_declare(queue, passive=True) is None)
    assert texts(here.take(queue, 1)) == ["a"]


def test_all_256_priorities_differ(here, declare):
    queue = declare(max_priority=255)
    for priority in (32, 255, 0, 254, 100):
        here.send(queue, str(priority), priority=priority)
    assert texts(here.drain(queue)) == ["255", "254", "100", "32", "0"]


def test_a_time_to_live_of_zero_delivers_only_to_a_waiting_consumer(here, there, declare):
    dead = here.queue()
    queue = declare(message_ttl=0, dead_letter_exchange="", dead_letter_routing_key=dead)
    here.send(queue, "alone")
    assert there.drain(queue) == []
    inbox = there.consume(queue)
    here.send(queue, "awaited")
    assert (texts(there.fill(inbox, 1)), texts(here.take(dead, 1))) == (["awaited"], ["alone"])


def test_a_dead_letter_is_routed_with_its_hidden_keys_which_no_consumer_sees(here, declare):
    exchange = here.exchange("direct")
    queue, hidden = declare(dead_letter_exchange=exchange), here.bound(exchange, "hidden")
    here.send(queue, "a", headers={"BCC": ["hidden"]})
    [first] = here.take(queue, 1)
    here.channel.basic_reject(first.method.delivery_tag, requeue=False)
    [letter] = here.take(hidden, 1)
    assert "BCC" not in (first.properties.headers or {}) | letter.properties.headers


def test_line_ends_are_removed_from_a_declared_name(here):
    name = unique()
    # Pika would wait for an answer with the name that it has sent.
    here.channel._impl.queue_declare(f"{name}\r\n", durable=True)
    assert here.ready(name) == 0
