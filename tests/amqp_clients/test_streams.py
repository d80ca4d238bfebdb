"""Stream queues, which replay a topic."""

import datetime as dt
import json

import pytest

from cluster import command
from peer import texts, unique


@pytest.mark.parametrize(("offset", "expected"), [("first", "abcd"), (1, "bcd"), ("last", "cd"), ("next", "d")])
def test_a_consumer_starts_at_its_offset_and_follows(here, there, offset, expected):
    stream = here.queue(queue_type="stream")
    here.send(stream, *"abc")
    inbox = there.consume(stream, stream_offset=offset)
    here.send(stream, "d")
    assert texts(there.fill(inbox, len(expected))) == list(expected)
    assert inbox[-1].properties.headers["x-stream-offset"] == 3


def test_acks_give_credit_and_remove_nothing(here, there):
    stream = here.queue(queue_type="stream")
    here.send(stream, *"abc")
    inbox = there.consume(stream, prefetch=1, stream_offset="first")
    for count in (1, 2, 3):
        assert len(there.fill(inbox, count)) == count
        there.channel.basic_ack(count)
    assert texts(here.take(stream, 3, stream_offset="first")) == list("abc")


def test_an_existing_topic_is_replayed_from_all_partitions(here, there):
    topic, now = unique(), dt.datetime.now(dt.timezone.utc)
    command(f"topic create {topic} -p 3")
    times = {"old": now - dt.timedelta(hours=2), "new": now}
    records = [
        {"partition": partition, "time": time.strftime("%Y-%m-%dT%H:%M:%SZ"), "value": f"{age}{partition}"}
        for age, time in times.items()
        for partition in range(3)
    ]
    command(f"produce {topic} --from-json", "\n".join(map(json.dumps, records)).encode())
    here.queue(topic, queue_type="stream")
    old, new = ["old0", "old1", "old2"], ["new0", "new1", "new2"]
    starts = {"first": old + new, now - dt.timedelta(hours=1): new, "1h": new, "next": []}
    inboxes = [there.consume(topic, stream_offset=start) for start in starts]
    here.send(topic, "live")
    for inbox, expected in zip(inboxes, starts.values(), strict=True):
        assert sorted(texts(there.fill(inbox, len(expected) + 1))) == sorted([*expected, "live"])
    here.channel.queue_delete(topic)
    assert len(command(f"consume {topic} --exit-at-end").splitlines()) == 7
