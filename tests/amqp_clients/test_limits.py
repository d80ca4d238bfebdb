"""Length limits, expiry, and the dead letters that they cause."""

import pika
import pytest

from cluster import until
from peer import texts, unique


def into(queue):
    return {"dead_letter_exchange": "", "dead_letter_routing_key": queue}


def deaths(message):
    return [(death["queue"], death["reason"], death["count"]) for death in message.properties.headers["x-death"]]


@pytest.mark.parametrize("limit", [{"max_length": 2}, {"max_length_bytes": 9}], ids=str)
def test_a_full_queue_drops_its_oldest_messages(here, there, declare, limit):
    dead = there.queue(durable=False)
    queue = declare(**limit, **into(dead))
    there.send(queue, "aaaa", "bbbb", "cccc", "dddd")
    dropped = there.take(dead, 2)
    assert texts(dropped) == ["aaaa", "bbbb"]
    assert deaths(dropped[0]) == [(queue, "maxlen", 1)]
    assert texts(here.drain(queue)) == ["cccc", "dddd"]


@pytest.mark.parametrize("limit", [{"max_length": 2}, {"max_length_bytes": 8}], ids=str)
def test_reject_publish_nacks_until_there_is_room(here, there, declare, limit):
    queue = declare(overflow="reject-publish", **limit)
    there.send(queue, "aaaa", "bbbb")
    with pytest.raises(pika.exceptions.NackError):
        there.send(queue, "cccc")
    assert texts(here.drain(queue)) == ["aaaa", "bbbb"]
    there.send(queue, "dddd")
    assert texts(here.drain(queue)) == ["dddd"]


def test_reject_publish_dlx_also_dead_letters(here, there, declare):
    dead = there.queue()
    queue = declare(overflow="reject-publish-dlx", max_length=1, **into(dead))
    there.send(queue, "fits")
    with pytest.raises(pika.exceptions.NackError):
        there.send(queue, "too many")
    (refused,) = there.take(dead, 1)
    assert (refused.body, deaths(refused)) == (b"too many", [(queue, "maxlen", 1)])
    assert texts(here.drain(queue)) == ["fits"]


@pytest.mark.parametrize("way", ["get", "count"])
def test_a_channel_finds_the_dead_letters_that_its_requeue_has_pushed_out(here, there, declare, way):
    dead = here.queue()
    queue = declare(max_length=3, **into(dead))
    there.send(dead, "earlier")
    there.send(queue, "a", "b", "c")
    tags = [there.channel.basic_get(queue)[0].delivery_tag for _ in range(3)]
    there.send(queue, "d", "e", "f")
    there.channel.basic_nack(tags[-1], multiple=True, requeue=True)
    found = there.channel.basic_get(dead)[0].message_count + 1 if way == "get" else there.ready(dead)
    assert found == 4


def test_a_retry_loop_counts_each_death(there, declare):
    work = unique()
    pause = declare(message_ttl=20, **into(work))
    declare(work, **into(pause))
    there.send(work, "job")
    inbox = there.consume(work)
    for attempt in (1, 2):
        there.channel.basic_reject(there.fill(inbox, attempt)[-1].method.delivery_tag, requeue=False)
    third = there.fill(inbox, 3)[-1]
    assert deaths(third) == [(pause, "expired", 2), (work, "rejected", 2)]
    assert third.properties.headers["x-first-death-queue"] == work


def test_an_expired_message_loses_its_expiration(there, declare):
    dead = there.queue(durable=False)
    there.send(declare(**into(dead)), "late", expiration="10")
    (message,) = there.take(dead, 1)
    assert message.properties.expiration is None
    assert message.properties.headers["x-death"][0]["original-expiration"] == "10"


def test_a_quorum_queue_gives_up_at_its_delivery_limit(here, there):
    dead = here.queue(durable=False)
    queue = here.queue(queue_type="quorum", delivery_limit=2, **into(dead))
    here.send(queue, "poison")
    inbox = there.consume(queue)
    for attempt in (1, 2, 3):
        there.channel.basic_reject(there.fill(inbox, attempt)[-1].method.delivery_tag)
    assert inbox[-1].properties.headers["x-delivery-count"] == 2
    assert deaths(here.take(dead, 1)[0]) == [(queue, "delivery_limit", 1)]


def test_an_unused_queue_expires(there, declare):
    queue = declare(expires=1000)

    # Unlike a passive declare, a publish does not count as a use.
    def is_gone():
        try:
            there.channel.basic_publish("", queue, "", mandatory=True)
        except pika.exceptions.UnroutableError:
            return True
        except pika.exceptions.NackError:
            pass  # It is being deleted.
        return False

    until("the queue is deleted", is_gone)


def test_a_memory_queue_takes_64_mib_and_harms_no_other(here):
    queue, other, body = here.queue(durable=False), here.queue(durable=False), bytes(7 << 20)
    here.send(queue, *[body] * 9)
    with pytest.raises(pika.exceptions.NackError):
        here.send(queue, body)
    here.send(other, body)
    assert here.channel.queue_purge(queue).method.message_count == 9
    here.send(queue, body)
    assert [here.channel.queue_delete(it).method.message_count for it in (queue, other)] == [1, 1]
