"""Tasks that move messages out of a dead-letter queue."""

import base64
import json
import time

import pytest

from nodes import until
from sdk import Queue, bodies, client, entries, refused

INVALID = "InvalidParameterValue"


def source_of(dead):
    return Queue.create(dead.sqs, fifo=dead.name.endswith(".fifo"), RedrivePolicy=dead.as_target(1))


def fill(queue, count):
    texts = [f"{it:03}" for it in range(count)]
    for first in range(0, count, 10):
        queue.send_message_batch(Entries=entries(texts[first : first + 10], MessageGroupId="a"))
    return texts


def begin(dead, destination=None, rate=None):
    asked = {
        "SourceArn": dead.arn,
        "DestinationArn": destination and destination.arn,
        "MaxNumberOfMessagesPerSecond": rate,
    }
    return dead.sqs.start_message_move_task(**{name: it for name, it in asked.items() if it})["TaskHandle"]


def newest(dead):
    [task] = dead.sqs.list_message_move_tasks(SourceArn=dead.arn)["Results"]
    return task


def ended(dead, status):
    until("the task ends", lambda: newest(dead)["Status"] not in ("RUNNING", "CANCELLING"))
    task = newest(dead)
    assert (task["Status"], task.get("TaskHandle")) == (status, None), task
    return task


@pytest.mark.parametrize("fifo", [False, True])
def test_each_message_returns_to_its_source(create, there, fifo):
    dead = create(fifo=fifo).via(there)
    sources = [source_of(dead), source_of(dead)]
    for it in sources:
        it.send(it.name, **({"MessageGroupId": "a", "MessageDeduplicationId": "same"} if fifo else {}))
        it.hide(*it.take(1), 0)
        assert it.receive() == []
    until("both are dead", lambda: dead.counts() == (2, 0, 0))
    begin(dead)
    task = ended(dead, "COMPLETED")
    assert task["ApproximateNumberOfMessagesMoved"] == task["ApproximateNumberOfMessagesToMove"] == 2
    assert [bodies(it.take(1)) for it in sources] == [[it.name] for it in sources]
    assert dead.counts() == (0, 0, 0)


def test_a_task_keeps_its_rate_until_it_is_cancelled(create, sqs, there):
    queue = source_of(dead := create())
    fill(dead, 300)
    started, handle = time.monotonic(), begin(dead, queue, rate=5)
    assert (
        newest(dead).items()
        >= {"TaskHandle": handle, "DestinationArn": queue.arn, "MaxNumberOfMessagesPerSecond": 5}.items()
    )
    with refused(INVALID, "already a task running"):
        begin(dead.via(there))
    until("progress", lambda: newest(dead)["ApproximateNumberOfMessagesMoved"])
    assert json.loads(base64.b64decode(handle))["sourceArn"] == dead.arn
    assert there.cancel_message_move_task(TaskHandle=handle)["ApproximateNumberOfMessagesMoved"] > 0
    ended(dead, "CANCELLED")
    assert 0 < queue.counts()[0] <= 1 + 5 * (time.monotonic() - started)
    with refused(INVALID, "Only active tasks"):
        sqs.cancel_message_move_task(TaskHandle=handle)
    begin(dead, queue)
    ended(dead, "COMPLETED")
    assert (dead.counts(), queue.counts()) == ((0, 0, 0), (300, 0, 0))
    tasks = sqs.list_message_move_tasks(SourceArn=dead.arn, MaxResults=10)["Results"]
    assert [it["Status"] for it in tasks] == ["COMPLETED", "CANCELLED"]


def test_a_message_that_cannot_be_moved_stays(create):
    queue = source_of(dead := create())
    fill(dead, 100)
    begin(dead)
    assert ended(dead, "FAILED")["FailureReason"] == "CouldNotDetermineMessageSource"
    assert dead.counts() == (100, 0, 0)
    begin(dead, queue, rate=2)
    queue.delete_queue()
    assert ended(dead, "FAILED")["FailureReason"] == "AWS.SimpleQueueService.NonExistentQueue"


def test_invalid_tasks_are_refused(create, sqs):
    queue = source_of(dead := create())
    cases = {
        "Dead Letter Queue": (queue,),
        "different queues": (dead, dead),
        "same type": (dead, create(fifo=True)),
        "between 1 and 500": (dead, queue, 501),
    }
    for text, arguments in cases.items():
        with refused(INVALID, text):
            begin(*arguments)
    with refused("ResourceNotFoundException", "DestinationArn"):
        sqs.start_message_move_task(SourceArn=dead.arn, DestinationArn=queue.arn + "x")
    with refused(INVALID, "SourceArn"):
        sqs.list_message_move_tasks(SourceArn=dead.name)
    with refused(INVALID, "TaskHandle"):
        sqs.cancel_message_move_task(TaskHandle="a")
    assert sqs.list_message_move_tasks(SourceArn=dead.arn)["Results"] == []


@pytest.mark.parametrize("size", [1, 3])
def test_a_task_continues_after_the_kill_of_its_leader_and_moves_each_message_once(start, size):
    cluster = start(size)
    sqs = client("sqs", cluster.url(), retries={"total_max_attempts": 10})
    dead = Queue.create(sqs, fifo=True, ContentBasedDeduplication="true")
    queue, texts = source_of(dead), fill(dead, 30)
    begin(dead, queue, rate=20)
    until("the first copies", lambda: queue.counts()[0])
    cluster.kill(cluster.leader(dead.name))
    cluster.start()
    ended(dead, "COMPLETED")
    for text in texts:
        taken = queue.take(1)
        assert bodies(taken) == [text]
        queue.delete(*taken)
    assert dead.counts() == queue.counts() == (0, 0, 0)
