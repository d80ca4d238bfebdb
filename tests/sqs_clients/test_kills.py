"""Nodes of a cluster of three that end with SIGKILL."""

import itertools
import threading
from concurrent.futures import ThreadPoolExecutor

import botocore.exceptions
import pytest

from nodes import until
from sdk import Queue, bodies, client, entries, handles

GROUPS = "abc"


@pytest.fixture(scope="module")
def three(start):
    return start(3)


def retried(action, *arguments, **named):
    """Repeat a request after the answers that an SDK retries."""

    def attempt():
        try:
            return [action(*arguments, **named)]
        except botocore.exceptions.ClientError as error:
            if error.response["ResponseMetadata"]["HTTPStatusCode"] < 500:
                raise
            return None

    return until("the request succeeds", attempt)[0]


class Traffic:
    """Numbered messages in several groups, and what became of them."""

    def __init__(self):
        self.sent = dict.fromkeys(GROUPS, 0)
        self.deleted = dict.fromkeys(GROUPS, 0)
        self.stop_sending, self.stop_working = threading.Event(), threading.Event()

    def send(self, queue, group):
        """Send batches, and keep a backlog."""
        while not self.stop_sending.wait(0.002):
            if self.sent[group] - self.deleted[group] < 30:
                batch = entries((f"{group} {self.sent[group] + it}" for it in range(3)), MessageGroupId=group)
                assert len(retried(queue.send_message_batch, Entries=batch)["Successful"]) == 3
                self.sent[group] += 3

    def work(self, queue):
        """Delete all that arrives. So each message has to come once, directly after the one before it."""
        while not self.stop_working.is_set():
            if messages := retried(queue.receive, WaitTimeSeconds=1):
                assert not retried(queue.delete_message_batch, Entries=handles(messages)).get("Failed")
            for group, number in map(str.split, bodies(messages)):
                assert int(number) == self.deleted[group], group
                self.deleted[group] += 1


def test_nothing_is_lost_repeated_or_reordered_when_the_leader_of_a_fifo_queue_is_killed(three):
    queue = Queue.create(client("sqs", three.url()), fifo=True, ContentBasedDeduplication="true", VisibilityTimeout=5)
    leader, traffic = three.leader(queue.name), Traffic()
    survivors = itertools.cycle([queue.via(client("sqs", three.url(leader + it))) for it in (1, 2)])
    with ThreadPoolExecutor(len(GROUPS) + 1) as pool:
        senders = [pool.submit(traffic.send, next(survivors), group) for group in GROUPS]
        tasks = [*senders, pool.submit(traffic.work, next(survivors))]

        def has_deleted(counts):
            for task in filter(lambda it: it.done(), tasks):
                task.result()
            return all(traffic.deleted[group] >= count for group, count in counts.items())

        def goes_on():
            counts = {group: count + 30 for group, count in traffic.sent.items()}
            until("every group goes on", lambda: has_deleted(counts))

        try:
            goes_on()
            three.kill(leader)
            goes_on()
            traffic.stop_sending.set()
            until("all is deleted", lambda: all(it.done() for it in senders) and has_deleted(traffic.sent))
        finally:
            traffic.stop_sending.set()
            traffic.stop_working.set()
    assert has_deleted(traffic.sent)
    assert traffic.deleted == traffic.sent
    # The new leader knows what the old one has stored.
    retried(next(survivors).send, "a 0", MessageGroupId="a")
    assert retried(next(survivors).counts) == (0, 0, 0)


def test_messages_handles_and_dead_letters_outlive_all_nodes(three):
    three.start()
    sqs = client("sqs", three.url())
    dead = Queue.create(sqs)
    queue = Queue.create(sqs, RedrivePolicy=dead.as_target(2), VisibilityTimeout=600)
    queue.send("deleted", "deleted later", "in flight", "poison", "failed once", "waiting")
    queue.send("delayed", DelaySeconds=900)
    deleted, later, _, poison, failed = queue.take(5)
    queue.delete(deleted)
    queue.hide(poison, 0)
    assert bodies(queue.receive(1, VisibilityTimeout=0)) == ["poison"]
    queue.hide(failed, 0)

    three.restart()

    retried(queue.delete, later)
    found = {it["Body"]: it["Attributes"] for it in retried(queue.take, 3)}
    assert found.keys() == {"in flight", "failed once", "waiting"}
    assert found["failed once"] == failed["Attributes"] | {"ApproximateReceiveCount": "2"}
    assert bodies(retried(dead.take, 1)) == ["poison"]
    assert (retried(queue.counts), retried(dead.counts)) == ((0, 3, 1), (0, 1, 0))
