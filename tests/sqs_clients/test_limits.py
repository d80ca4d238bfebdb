"""Amazon's limits on messages, with its errors."""

import pytest

from sdk import Queue, entries, refused

INVALID = "InvalidParameterValue"


@pytest.fixture(scope="module")
def empty(there):
    queues = {fifo: Queue.create(there, fifo=fifo, MaximumMessageSize=1024) for fifo in (False, True)}
    yield queues
    assert [it.counts() for it in queues.values()] == [(0, 0, 0)] * 2


def attributes(*names, kind="String", value="v"):
    return {"MessageAttributes": {name: {"DataType": kind, "StringValue": value} for name in names}}


@pytest.mark.parametrize(
    ("fifo", "given", "code", "text"),
    [
        (False, {"MessageBody": ""}, "MissingParameter", "MessageBody"),
        (False, {"MessageBody": "é" * 513}, INVALID, "shorter than 1024 bytes"),
        (False, attributes("a", value="v" * 1017), INVALID, "shorter than 1024 bytes"),
        (False, {"MessageBody": "\uffff"}, "InvalidMessageContents", "#xFFFF"),
        (False, {"DelaySeconds": 901}, INVALID, "DelaySeconds"),
        (False, {"DelaySeconds": -1}, INVALID, "DelaySeconds"),
        (False, {"MessageDeduplicationId": "d"}, INVALID, "not valid for this queue type"),
        (False, attributes(*"abcdefghijk"), INVALID, "[11]"),
        (False, attributes("AWS.a"), INVALID, "reserved"),
        (False, attributes("a..b"), INVALID, "a..b"),
        (False, attributes("a", kind="Text"), INVALID, "type"),
        (False, attributes("a", value=""), INVALID, "non-empty"),
        (False, attributes("a", value="\1"), INVALID, "#x1"),
        (False, attributes("a", kind="Number", value="NaN"), INVALID, "to a number"),
        (True, {"MessageGroupId": "g" * 129, "MessageDeduplicationId": "d"}, INVALID, "1 to 128"),
        (True, {"MessageGroupId": "g", "MessageDeduplicationId": "d", "DelaySeconds": 1}, INVALID, "queue type"),
    ],
)
def test_an_invalid_message_is_refused_alone_and_in_a_batch(empty, fifo, given, code, text):
    with refused(code, text):
        empty[fifo].send_message(**{"MessageBody": "a"} | given)
    failed = empty[fifo].send_message_batch(Entries=entries("a", **given))["Failed"]
    assert [(it["Code"], it["SenderFault"]) for it in failed] == [(code, True)]


@pytest.mark.parametrize(
    ("given", "code", "text"),
    [
        ({"MessageDeduplicationId": "d"}, "MissingParameter", "MessageGroupId"),
        ({"MessageGroupId": "g"}, INVALID, "ContentBasedDeduplication"),
    ],
)
def test_a_message_without_the_ids_of_a_fifo_queue_fails_its_whole_batch(empty, given, code, text):
    with refused(code, text):
        empty[True].send("a", **given)
    valid = entries("a", Id="valid", MessageGroupId="g", MessageDeduplicationId="valid")
    with refused(INVALID, text):
        empty[True].send_message_batch(Entries=valid + entries("b", **given))


@pytest.mark.parametrize(
    ("batch", "code"),
    [
        ([], "EmptyBatchRequest"),
        (entries("a" * 11), "TooManyEntriesInBatchRequest"),
        (entries("ab", Id="same"), "BatchEntryIdsNotDistinct"),
        (entries("a", Id="a.b"), "InvalidBatchEntryId"),
        (entries(["a" * 2**20, "b"]), "BatchRequestTooLong"),
        (entries(["a" * (2**20 + 1)]), "BatchRequestTooLong"),
    ],
)
def test_an_invalid_batch_is_refused_whole(empty, batch, code):
    with refused(f"AWS.SimpleQueueService.{code}"):
        empty[False].send_message_batch(Entries=batch)


@pytest.mark.parametrize(
    ("name", "values"),
    [("MaxNumberOfMessages", (0, 11)), ("WaitTimeSeconds", (-1, 21)), ("VisibilityTimeout", (-1, 43_201))],
)
def test_a_receive_out_of_bounds_is_refused(empty, name, values):
    for value in values:
        with refused(INVALID, f"Value {value} for parameter {name}"):
            empty[False].receive(**{name: value})


def test_a_handle_is_valid_for_its_own_queue_and_for_twelve_hours(create):
    queue, other = create(), create()
    queue.send("a")
    (message,) = queue.receive(VisibilityTimeout=43_200)
    other.send("b")
    with refused("ReceiptHandleIsInvalid"):
        other.delete(message)
    assert other.counts() == (1, 0, 0)
    queue.hide(message, 43_000)
    with refused(INVALID, "beyond the limit"):
        queue.hide(message, 43_200)
    queue.delete(message)
    with refused(INVALID, "Message does not exist"):
        queue.hide(message, 1)
