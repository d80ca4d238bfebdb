"""Exchanges and bindings. They are declared on one node and used on another at once."""

import time

import pika
import pytest

from cluster import command
from peer import texts, unique


@pytest.mark.parametrize(
    ("kind", "pattern", "expected"),
    [
        ("direct", "eu.paid", ["eu.paid"]),
        ("fanout", "ignored", ["eu", "eu.paid", "us.paid", "eu.paid.late"]),
        ("topic", "*.paid", ["eu.paid", "us.paid"]),
        ("topic", "eu.#", ["eu", "eu.paid", "eu.paid.late"]),
    ],
)
def test_routing_keys_select_messages(here, there, kind, pattern, expected):
    exchange = here.exchange(kind)
    queue = here.bound(exchange, pattern)
    for key in ["eu", "eu.paid", "us.paid", "eu.paid.late"]:
        there.send(key, key, exchange=exchange)
    assert texts(here.drain(queue)) == expected


@pytest.mark.parametrize(("match", "expected"), [("all", ["both"]), ("any", ["both", "one"])])
def test_headers_select_messages(here, there, match, expected):
    exchange = here.exchange("headers")
    queue = here.bound(exchange, arguments={"x-match": match, "size": 4, "form": "pdf"})
    for body, headers in {"both": {"size": 4, "form": "pdf"}, "one": {"size": 4}, "none": {"size": "4"}}.items():
        there.send("", body, exchange=exchange, headers=headers)
    assert texts(here.drain(queue)) == expected


def test_a_cycle_of_exchanges_delivers_once(here, there):
    first, second = here.exchange("fanout"), here.exchange("fanout")
    queue = here.bound(second)
    here.channel.exchange_bind(first, second)
    here.channel.exchange_bind(second, first)
    there.send("", "bound", exchange=first)
    here.channel.exchange_unbind(second, first)
    there.send("", "unbound", exchange=first)
    assert texts(here.drain(queue)) == ["bound"]


def test_an_unroutable_message_goes_to_the_alternate_exchange_or_back(here, there):
    alternate = here.exchange("fanout")
    exchange = here.exchange("direct", {"alternate-exchange": alternate})
    with pytest.raises(pika.exceptions.UnroutableError) as caught:
        there.channel.basic_publish(exchange, "key", "returned", mandatory=True)
    assert [(it.method.reply_code, it.body) for it in caught.value.messages] == [(312, b"returned")]
    queue = here.bound(alternate)
    there.channel.basic_publish(exchange, "key", "kept", mandatory=True)
    assert texts(here.drain(queue)) == ["kept"]


def test_cc_and_bcc_add_routing_keys_and_bcc_stays_secret(here, there, declare):
    to, copy, blind = declare(), declare(), declare()
    there.send(to, "letter", headers={"CC": [copy, to], "BCC": [blind]})
    for queue in (to, copy, blind):
        (letter,) = here.drain(queue)
        assert (letter.method.routing_key, letter.properties.headers) == (to, {"CC": [copy, to]})


def test_a_delayed_exchange_holds_back_only_messages_with_a_delay(here, there, declare):
    exchange, queue = here.exchange("x-delayed-message", {"x-delayed-type": "direct"}), declare()
    here.channel.queue_bind(queue, exchange, "key")
    inbox = here.consume(queue)
    there.send("key", "tomorrow", exchange=exchange, headers={"x-delay": 86_400_000})
    there.send("key", "now", exchange=exchange)
    sent = time.monotonic()
    there.send("key", "soon", exchange=exchange, headers={"x-delay": 300})
    assert texts(here.fill(inbox, 2)) == ["now", "soon"]
    assert time.monotonic() - sent > 0.29


def test_a_delay_applies_only_behind_the_delayed_exchange(here, declare):
    first, delayed = here.exchange("fanout"), here.exchange("x-delayed-message", {"x-delayed-type": "fanout"})
    beside, behind = declare(), declare()
    here.channel.exchange_bind(delayed, first)
    here.channel.queue_bind(behind, delayed)
    here.channel.queue_bind(beside, first)
    here.send("", "tomorrow", exchange=first, headers={"x-delay": 86_400_000})
    assert (texts(here.drain(beside)), here.drain(behind)) == (["tomorrow"], [])
    with here.refused(406, "not empty"):
        here.channel.queue_delete(behind, if_empty=True)


def test_delayed_messages_count_against_a_size_limit_once_they_are_due(here, declare):
    exchange, dead = here.exchange("x-delayed-message", {"x-delayed-type": "fanout"}), here.queue()
    queue = declare(max_length_bytes=9, dead_letter_exchange="", dead_letter_routing_key=dead)
    here.channel.queue_bind(queue, exchange)
    here.send("", "tomorrow", "tomorrow", exchange=exchange, headers={"x-delay": 86_400_000})
    here.send(queue, "one", "two")
    assert texts(here.drain(queue)) == ["one", "two"]
    letters = here.consume(dead)
    here.send("", "early", "later", exchange=exchange, headers={"x-delay": 300})
    assert texts(here.fill(letters, 1)) == ["early"]
    assert texts(here.drain(queue)) == ["later"]


def test_virtual_hosts_have_separate_queues(here, connect):
    vhost = unique()
    with pytest.raises(pika.exceptions.ProbableAccessDeniedError, match="530"):
        connect(2, vhost)
    command(f"vhost create {vhost}")
    tenant, queue = connect(2, vhost), here.queue()
    tenant.send(tenant.queue(queue), "private")
    assert here.drain(queue) == []
    assert texts(tenant.drain(queue)) == ["private"]


def test_mistakes_close_the_channel_with_rabbitmqs_texts(here, there):
    queue = here.queue(max_length=5)
    with there.refused(406, f"PRECONDITION_FAILED - inequivalent arg 'x-max-length' for queue '{queue}'"):
        there.queue(queue, max_length=6)
    with there.refused(404, "NOT_FOUND - no exchange 'absent' in vhost '/'"):
        there.send("", "lost", exchange="absent")
    with there.refused(403, "ACCESS_REFUSED - queue name 'amq.mine' contains reserved prefix"):
        there.queue("amq.mine")
    with there.refused(406, "PRECONDITION_FAILED - invalid expiration 'soon'"):
        there.send(queue, "lost", expiration="soon")
