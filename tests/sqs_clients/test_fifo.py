"""The order and the deduplication of FIFO queues."""

import functools
import hashlib

import pytest

from sdk import bodies, entries, refused


@pytest.fixture
def fifo(create):
    return functools.partial(create, fifo=True, ContentBasedDeduplication="true", VisibilityTimeout=600)


def test_a_group_waits_until_all_its_messages_in_flight_are_deleted(fifo, there):
    queue = fifo()
    sent = queue.send_message_batch(Entries=entries("abcde", MessageGroupId="one"))["Successful"]
    numbers = [it["SequenceNumber"] for it in sent]
    assert numbers == sorted(set(numbers))
    held = queue.via(there).receive(3)
    assert [it["Attributes"]["SequenceNumber"] for it in held] == numbers[:3]
    queue.send("x", MessageGroupId="other")
    queue.delete(held[0], held[2])
    assert [(it["Body"], it["Attributes"]["MessageGroupId"]) for it in queue.receive()] == [("x", "other")]
    assert queue.counts() == (2, 2, 0)
    queue.delete(held[1])
    assert bodies(queue.receive()) == ["d", "e"]


def test_messages_come_back_in_order_and_an_old_handle_does_not_free_their_group(fifo, there):
    queue = fifo().via(there)
    queue.send(*"abcd", MessageGroupId="g")
    old = queue.receive(3)
    for message in reversed(old):
        assert queue.receive() == []
        queue.hide(message, 0)
    assert bodies(queue.receive(2, VisibilityTimeout=1)) == ["a", "b"]
    assert bodies(queue.receive(WaitTimeSeconds=20)) == list("abcd")
    with refused("InvalidParameterValue", "The receipt handle has expired"):
        queue.delete(old[0])
    assert queue.counts() == (0, 4, 0)


def test_the_largest_messages_keep_their_order(fifo, there):
    queue = fifo()
    queue.send(*(it * 2**20 for it in "abcdef"), MessageGroupId="g")
    seen = []
    while messages := queue.via(there).receive():
        seen += [(it["Body"][0], len(it["Body"]), it["Attributes"]["ApproximateReceiveCount"]) for it in messages]
        queue.delete(*messages)
    assert seen == [(it, 2**20, "1") for it in "abcdef"]


def test_a_duplicate_is_answered_like_its_original_even_after_that_is_deleted(fifo, there):
    queue = fifo()
    (first,) = queue.send("a", MessageGroupId="g", MessageDeduplicationId="id")
    queue.delete(*queue.take(1))
    (second,) = queue.via(there).send("b", MessageGroupId="other", MessageDeduplicationId="id")
    assert (second["MessageId"], second["SequenceNumber"]) == (first["MessageId"], first["SequenceNumber"])
    assert queue.counts() == (0, 0, 0)


def test_bodies_are_deduplicated_within_and_between_batches(fifo, there):
    queue = fifo()
    for sender, texts in (queue, "aba"), (queue.via(there), "bca"):
        assert len(sender.send_message_batch(Entries=entries(texts, MessageGroupId="g"))["Successful"]) == 3
    found = [(it["Body"], it["Attributes"]["MessageDeduplicationId"]) for it in queue.receive()]
    assert found == [(it, hashlib.sha256(it.encode()).hexdigest()) for it in "abc"]


def test_the_scope_of_deduplication_can_be_the_group(fifo):
    queue = fifo(DeduplicationScope="messageGroup")
    for group in "aba":
        queue.send("same", MessageGroupId=group)
    assert sorted(it["Attributes"]["MessageGroupId"] for it in queue.receive()) == ["a", "b"]


def test_no_message_overtakes_one_with_a_longer_delay(fifo):
    queue = fifo()
    for delay, texts in (1, "ab"), (0, "c"), (900, "d"), (0, "e"):
        queue.set_queue_attributes(Attributes={"DelaySeconds": str(delay)})
        queue.send_message_batch(Entries=entries(texts, MessageGroupId="g"))
    messages = queue.receive(WaitTimeSeconds=20)
    assert bodies(messages) == list("abc")
    queue.delete(*messages)
    queue.send("x", MessageGroupId="other")
    assert bodies(queue.receive()) == ["x"]


def test_dead_letters_free_their_group_and_keep_their_order(fifo, there):
    dead = fifo()
    queue = fifo(RedrivePolicy=dead.as_target(1)).via(there)
    queue.send(*"abc", MessageGroupId="g")
    assert bodies(queue.receive(2, VisibilityTimeout=0)) == ["a", "b"]
    assert bodies(queue.receive()) == ["c"]
    for text in "ab":
        (moved,) = dead.take(1)
        assert (moved["Body"], moved["Attributes"]["MessageGroupId"]) == (text, "g")
        dead.delete(moved)


def test_a_purge_frees_the_groups(fifo):
    queue = fifo()
    queue.send(*"abcd", MessageGroupId="g")
    assert len(queue.receive(2)) == 2
    queue.purge_queue()
    queue.send("e", MessageGroupId="g")
    assert bodies(queue.receive()) == ["e"]


def test_a_group_that_keeps_failing_takes_turns_with_the_others(fifo, there):
    queue, seen = fifo().via(there), []
    for group in "xab":
        queue.send(f"{group}1", f"{group}2", MessageGroupId=group)
    for _ in range(7):
        (message,) = queue.receive(1)
        seen.append(message["Body"])
        if message["Body"] == "x1":
            queue.hide(message, 0)
        else:
            queue.delete(message)
    assert [it for it in seen if it != "x1"] == ["a1", "a2", "b1", "b2"]
    assert seen[:2] == ["x1", "a1"]
    assert "x1" in seen[2:4]


def test_a_handle_ends_with_its_visibility_timeout(fifo, there):
    queue = fifo().via(there)
    queue.send("a", MessageGroupId="g")
    (old,) = queue.receive(VisibilityTimeout=0)
    with refused("InvalidParameterValue", "The receipt handle has expired"):
        queue.delete(old)
    assert bodies(queue.receive()) == ["a"]
    with refused("AWS.SimpleQueueService.MessageNotInflight"):
        queue.hide(old, 0)


def test_a_repeated_receive_gets_the_same_messages_until_they_are_deleted(fifo, there):
    queue = fifo()
    queue.send("a", "b", MessageGroupId="g")
    first = queue.receive(ReceiveRequestAttemptId="one", WaitTimeSeconds=5)
    assert bodies(first) == ["a", "b"]
    assert queue.receive(ReceiveRequestAttemptId="other") == []
    assert queue.via(there).receive(ReceiveRequestAttemptId="one") == first
    queue.delete(first[0])
    assert queue.receive(ReceiveRequestAttemptId="one") == first[1:]
    with refused("InvalidParameterValue", "ReceiveRequestAttemptId"):
        queue.receive(ReceiveRequestAttemptId="a b")


def test_a_purge_forgets_the_deduplication_ids(fifo, there):
    queue = fifo()
    queue.send("a", MessageGroupId="g")
    queue.purge_queue()
    queue.via(there).send("a", "a", MessageGroupId="g")
    assert queue.counts() == (1, 0, 0)
