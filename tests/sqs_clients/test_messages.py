"""The way of a message through a standard queue."""

import hashlib
import time
import uuid
from concurrent.futures import ThreadPoolExecutor

import botocore.exceptions
import pytest

from nodes import until
from sdk import bodies, client, entries, handles, refused, unique

TEXT = " <a b=\"c\">&amp; ']]>' +%20 \\u0041 \t\r\n é 水 🌊 "


def md5_of(attributes):
    def sized(value):
        return len(value).to_bytes(4, "big") + value

    digest = hashlib.md5()
    for name, it in sorted(attributes.items()):
        value = b"\2" + sized(it["BinaryValue"]) if "BinaryValue" in it else b"\1" + sized(it["StringValue"].encode())
        digest.update(sized(name.encode()) + sized(it["DataType"].encode()) + value)
    return digest.hexdigest()


def test_a_message_arrives_unchanged_across_nodes_and_protocols(create, there, query):
    attributes = {
        "Text": {"DataType": "String", "StringValue": TEXT},
        "price": {"DataType": "Number.euro", "StringValue": "-1.5"},
        "picture": {"DataType": "Binary.png", "BinaryValue": bytes(range(256))},
        "readable": {"DataType": "Binary", "BinaryValue": b"abc"},
    }
    queue = create()
    for sender, receiver in (queue.via(there), queue.via(query)), (queue.via(query), queue):
        before = int(time.time() * 1000)
        (sent,) = sender.send(TEXT, MessageAttributes=attributes)
        (got,) = receiver.receive()
        assert (got["Body"], got["MessageAttributes"]) == (TEXT, attributes)
        assert uuid.UUID(got["MessageId"]) == uuid.UUID(sent["MessageId"])
        assert got["MD5OfBody"] == sent["MD5OfMessageBody"] == hashlib.md5(TEXT.encode()).hexdigest()
        assert got["MD5OfMessageAttributes"] == sent["MD5OfMessageAttributes"] == md5_of(attributes)
        assert before <= int(got["Attributes"]["SentTimestamp"]) <= time.time() * 1000
        sender.delete(got)
    assert queue.counts() == (0, 0, 0)


def test_attributes_that_are_named_like_headers_have_no_effect(create):
    names = ["delay", "deliver-at", "ttl", "priority", "tenant", "queue", "sqs.type", "content-type", "traceparent"]
    attributes = {name: {"DataType": "String", "StringValue": "1h"} for name in names}
    queue = create()
    queue.send("a", MessageAttributes=attributes)
    assert [it["MessageAttributes"] for it in queue.receive()] == [attributes]


def test_a_batch_has_an_outcome_for_each_entry(create, there):
    def outcomes(answer):
        return [it["Id"] for it in answer["Successful"]], [(it["Id"], it["Code"]) for it in answer["Failed"]]

    queue = create().via(there)
    sent = queue.send_message_batch(Entries=entries(["a", "\0", "b"]))
    assert outcomes(sent) == (["0", "2"], [("1", "InvalidMessageContents")])
    first, second = queue.receive()
    assert [it["MessageId"] for it in sent["Successful"]] == [first["MessageId"], second["MessageId"]]
    mixed, expected = [first, {"ReceiptHandle": "none"}, second], (["0", "2"], [("1", "ReceiptHandleIsInvalid")])
    assert outcomes(queue.change_message_visibility_batch(Entries=handles(mixed, VisibilityTimeout=0))) == expected
    assert queue.counts() == (2, 0, 0)
    assert outcomes(queue.delete_message_batch(Entries=handles(mixed))) == expected
    assert queue.counts() == (0, 0, 0)


def test_a_message_comes_again_after_its_visibility_timeout(create, there):
    queue = create(VisibilityTimeout=1)
    queue.send("own timeout", "shortened", "queue's timeout")
    _, shortened = queue.receive(2, VisibilityTimeout=600)
    began = time.monotonic()
    queue.via(there).hide(shortened, 1)
    assert len(queue.receive(1)) == 1
    again = queue.via(there).take(1, VisibilityTimeout=600)
    assert time.monotonic() - began > 0.99
    assert sorted(bodies(again + queue.take(1, VisibilityTimeout=600))) == ["queue's timeout", "shortened"]
    assert queue.counts() == (0, 3, 0)


@pytest.mark.parametrize("fifo", [False, True])
def test_a_timeout_of_zero_can_be_repeated_and_each_receive_counts(create, there, fifo):
    queue = create(fifo=fifo).via(there)
    queue.send("a", **({"MessageGroupId": "g", "MessageDeduplicationId": "a"} if fifo else {}))
    seen = [it for _ in range(25) for it in queue.receive(VisibilityTimeout=0)]
    assert [int(it["Attributes"]["ApproximateReceiveCount"]) for it in seen] == list(range(1, 26))
    assert len({it["Attributes"]["ApproximateFirstReceiveTimestamp"] for it in seen}) == 1
    queue.hide(seen[-1], 600)
    assert (queue.receive(), queue.counts()) == ([], (0, 1, 0))
    queue.delete(seen[-1], seen[-1])
    assert queue.counts() == (0, 0, 0)


def test_a_late_change_of_visibility_is_no_receive_and_also_applies_to_a_later_one(create, there):
    queue = create(VisibilityTimeout=600).via(there)
    queue.send("a")
    (first,) = queue.receive(VisibilityTimeout=0)
    queue.hide(first, 1)
    assert queue.take(1)[0]["Attributes"]["ApproximateReceiveCount"] == "2"
    queue.hide(first, 0)
    assert queue.receive()[0]["Attributes"]["ApproximateReceiveCount"] == "3"


def test_the_trace_of_a_request_reaches_the_receiver(nodes, create, sns):
    queue, topic = create(), sns.create_topic(Name=unique())["TopicArn"]
    sns.subscribe(TopicArn=topic, Protocol="sqs", Endpoint=queue.arn)
    traced = {service: client(service, nodes.url(2)) for service in ("sqs", "sns")}
    for it in traced.values():
        it.meta.events.register(
            "before-send", lambda request, **_: request.headers.update({"X-Amzn-Trace-Id": "Root=1"})
        )
    own = {"AWSTraceHeader": {"DataType": "String", "StringValue": "Root=2"}}
    queue.via(traced["sqs"]).send("a")
    queue.via(traced["sqs"]).send("b", MessageSystemAttributes=own)
    traced["sns"].publish(TopicArn=topic, Message="c")
    assert [it["Attributes"]["AWSTraceHeader"] for it in queue.take(3)] == ["Root=1", "Root=2", "Root=1"]


def test_the_delay_of_a_message_replaces_that_of_its_queue(create, there):
    queue = create(DelaySeconds=900).via(there)
    queue.send("late")
    queue.send("now", DelaySeconds=0)
    assert queue.counts() == (1, 0, 1)
    assert bodies(queue.receive()) == ["now"]
    began = time.monotonic()
    queue.send("soon", DelaySeconds=1)
    assert bodies(queue.take(1)) == ["soon"]
    assert time.monotonic() - began > 0.99


def test_each_message_wakes_one_long_poll_on_any_node(create, sqs, there, query):
    queue = create(ReceiveMessageWaitTimeSeconds=1, VisibilityTimeout=600)
    began = time.monotonic()
    with ThreadPoolExecutor(9) as pool:
        polls = [pool.submit(queue.via(it).receive, 1, WaitTimeSeconds=20) for it in [sqs, there, query] * 3]
        assert "Messages" not in queue.receive_message()
        assert time.monotonic() - began > 0.99
        queue.send(*"abc")
        queue.send_message_batch(Entries=entries("defghi"))
        assert sorted(bodies(it.result()) for it in polls) == [[it] for it in "abcdefghi"]
    assert time.monotonic() - began < 19


def test_a_poll_whose_client_has_left_takes_no_message(nodes, create):
    queue = create(VisibilityTimeout=600)
    for node in nodes.ids:
        with pytest.raises(botocore.exceptions.ReadTimeoutError):
            queue.via(client("sqs", nodes.url(node), read_timeout=0.1)).receive(WaitTimeSeconds=20)
    queue.send("a", DelaySeconds=1)
    assert bodies(queue.take(1)) == ["a"]


def test_the_deletion_of_a_queue_ends_its_polls(create, sqs, there, query):
    queue, began = create(), time.monotonic()
    with ThreadPoolExecutor(6) as pool:
        polls = [pool.submit(queue.via(it).receive, WaitTimeSeconds=20) for it in [sqs, there, query] * 2]
        assert queue.receive(WaitTimeSeconds=1) == []
        queue.delete_queue()
        for poll in polls:
            with refused("AWS.SimpleQueueService.NonExistentQueue"):
                poll.result()
    assert time.monotonic() - began < 19


def test_a_purge_takes_visible_hidden_and_delayed_messages(create, there):
    queue = create()
    queue.send(*"abcde")
    queue.send("f", DelaySeconds=900)
    held = queue.receive(2)
    assert queue.counts() == queue.via(there).counts() == (3, 2, 1)
    queue.via(there).purge_queue()
    assert queue.counts() == (0, 0, 0)
    queue.delete(*held)
    queue.send("new")
    assert bodies(queue.receive()) == ["new"]


def test_a_message_moves_to_the_dead_letter_queue_after_its_last_receive(create, there):
    dead = create()
    queue = create(RedrivePolicy=dead.as_target(2)).via(there)
    queue.send("poison", MessageAttributes={"n": {"DataType": "Number", "StringValue": "7"}})
    for _ in range(2):
        assert dead.counts() == (0, 0, 0)
        (last,) = queue.receive()
        queue.hide(last, 0)
    assert queue.receive() == []
    (moved,) = dead.take(1)
    assert all(moved[it] == last[it] for it in ("MessageId", "Body", "MessageAttributes"))
    kept = {"SentTimestamp": last["Attributes"]["SentTimestamp"], "ApproximateReceiveCount": "3"}
    assert moved["Attributes"].items() >= (kept | {"DeadLetterQueueSourceArn": queue.arn}).items()
    assert (queue.counts(), dead.counts()) == ((0, 0, 0), (0, 1, 0))


def test_a_dead_letter_that_cannot_move_can_be_deleted_and_comes_back_without_the_policy(create, there):
    dead = create()
    queue = create(RedrivePolicy=dead.as_target(1)).via(there)
    dead.delete_queue()
    queue.send("purged")
    assert len(queue.receive(VisibilityTimeout=0)) == 1
    queue.purge_queue()
    queue.send("deleted", "kept")
    deleted, _ = queue.receive(VisibilityTimeout=0)
    assert queue.receive() == []
    queue.delete(deleted)
    queue.set_queue_attributes(Attributes={"RedrivePolicy": ""})
    assert bodies(until("it is back", queue.receive)) == ["kept"]
    assert queue.counts() == (0, 1, 0)
