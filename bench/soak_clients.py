"""The clients of bench/soak. They note each confirmed and each received message in files that the harness compares."""

import itertools
import json
import os
import sys
import threading
import time
import traceback
from collections.abc import Iterator
from pathlib import Path

import pika
from celery import Celery
from pika.adapters.blocking_connection import BlockingChannel

URLS = [f"amqp://guest:guest@{address}/" for address in os.environ["SOAK_SERVERS"].split(",")]
LEDGERS = Path(os.environ["SOAK_LEDGERS"])
BODY = os.urandom(15_000).hex()
COUNTDOWNS = (0, 0, 1, 5, 20)
FAR_SECONDS = 30 * 86_400
FAR_EVERY = 100
BATCH = 8

app = Celery("soak", broker=URLS[0], broker_transport_options={"confirm_publish": True}, task_acks_late=True)


def note(ledger: str, value: object) -> None:
    """Append a line with one write, so that several threads and processes can share the file."""
    with (LEDGERS / ledger).open("a") as file:
        file.write(f"{value}\n")


def paced(per_second: float) -> Iterator[int]:
    """Count at a steady rate until the harness ends the load."""
    began = time.monotonic()
    for number in itertools.count():
        time.sleep(max(0, began + number / per_second - time.monotonic()))
        if (LEDGERS / "stop").exists():
            return
        yield number


def connect(node: int) -> BlockingChannel:
    """Return a channel with confirms."""
    channel = pika.BlockingConnection(pika.URLParameters(URLS[node % len(URLS)])).channel()
    channel.confirm_delivery()
    return channel


def publish(channel: BlockingChannel, queue: str, load: str, number: int) -> None:
    """Publish a message, and wait for its confirmation."""
    properties = pika.BasicProperties(delivery_mode=2, message_id=str(number))
    channel.basic_publish("", queue, BODY, properties, mandatory=True)
    note(f"{load}.sent", number)


@app.task(name="job")
def job(load: str, number: int, _body: str) -> None:
    """Note that a task has run."""
    note(f"{load}.received", number)


def send_tasks() -> None:
    """Send tasks with countdowns. The worker holds the far ones unacked for the whole run, between all the others."""
    for number in paced(12):
        job.apply_async(("celery", number, BODY), countdown=COUNTDOWNS[number % len(COUNTDOWNS)])
        note("celery.sent", number)
        note("bytes", len(BODY))
        if number % FAR_EVERY == 0:
            job.apply_async(("far", number, ""), countdown=FAR_SECONDS)
            note("far.sent", number)


def retry_topology(node: int) -> BlockingChannel:
    """Declare a queue whose rejected messages return after five seconds in another one."""
    channel = connect(node)
    for queue, target, more in (("work", "retry", {}), ("retry", "work", {"x-message-ttl": 5_000})):
        channel.exchange_declare(f"to-{queue}", "fanout", durable=True)
        channel.queue_declare(queue, durable=True, arguments={"x-dead-letter-exchange": f"to-{target}", **more})
        channel.queue_bind(queue, f"to-{queue}")
    return channel


def send_work() -> None:
    """Publish to the retry topology."""
    channel = retry_topology(1)
    for number in paced(10):
        publish(channel, "work", "retry", number)
        note("bytes", len(BODY))


def do_work() -> None:
    """Reject each message up to twice, and then ack it."""
    channel = retry_topology(2)
    channel.basic_qos(prefetch_count=50)
    for method, properties, body in channel.consume("work"):
        deaths = (properties.headers or {}).get("x-death", [])
        if sum(death["count"] for death in deaths if death["queue"] == "work") < int(properties.message_id) % 3:
            channel.basic_reject(method.delivery_tag, requeue=False)
            note("bytes", 2 * len(body))
        else:
            channel.basic_ack(method.delivery_tag)
            note("retry.received", properties.message_id)


def use_short_lived_queues() -> None:
    """Pass a few messages through new queues, which are deleted, expire, or end with their consumer or connection."""
    endings = ({}, {"arguments": {"x-expires": 20_000}}, {"auto_delete": True}, {"exclusive": True})
    for number in paced(1):
        channel, queue, ending = connect(number), f"short-{number}", endings[number % len(endings)]
        is_durable = "exclusive" not in ending
        channel.queue_declare(queue, durable=is_durable, **ending)
        for index in range(BATCH):
            publish(channel, queue, "short-lived", number * BATCH + index)
        note("bytes", BATCH * len(BODY) if is_durable else 0)
        for method, properties, _ in itertools.islice(channel.consume(queue), BATCH):
            channel.basic_ack(method.delivery_tag)
            note("short-lived.received", properties.message_id)
        channel.cancel()
        if not ending:
            channel.queue_delete(queue)
        channel.connection.close()


def fail(failure: threading.ExceptHookArgs) -> None:
    """End all loads, because no request may fail on a healthy cluster with enough space."""
    traceback.print_exception(failure.exc_value)
    os._exit(1)


def load() -> None:
    """Run all loads. The consumer goes on until the process is killed."""
    threading.excepthook = fail
    publishers = [threading.Thread(target=run) for run in (send_tasks, send_work, use_short_lived_queues)]
    for thread in (threading.Thread(target=do_work), *publishers):
        thread.start()
    for thread in publishers:
        thread.join()
    (LEDGERS / "stopped").touch()


def read_far() -> None:
    """Note the tasks that have returned to their queue after the end of the worker."""
    for method, _, body in connect(1).consume("celery", auto_ack=True, inactivity_timeout=5):
        if method is None:
            return
        job(*json.loads(body)[0])


if __name__ == "__main__":
    {"load": load, "read-far": read_far}[sys.argv[1]]()
