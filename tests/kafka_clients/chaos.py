"""librdkafka as a client in a chaos run: chaos.py BOOTSTRAP produce|transact|consume|rebalance TOPIC.

The harness records the history and judges it. So it chooses every record, and sends its commands to standard input, one
JSON object per line; the results go to standard output in the same form. The script ends with its standard input, or
after a fatal error. Timeouts and back-offs are librdkafka's defaults, as in most programs.
"""

import itertools
import json
import os
import random
import sys
import threading
import time
import traceback
from collections.abc import Callable, Iterator
from typing import Any

from confluent_kafka import Consumer, KafkaError, KafkaException, Message, Producer, TopicPartition

from members import Member

BOOTSTRAP, ROLE, TOPIC = sys.argv[1:]
# The transactional id, and the name of the consumer group.
NAME = "librdkafka"


def say(**result: object) -> None:
    """Send a result to the harness."""
    print(json.dumps(result), flush=True)


def commands() -> Iterator[dict[str, Any]]:
    """Return the commands of the harness."""
    return (json.loads(line) for line in sys.stdin)


def in_background(step: Callable[[], object]) -> None:
    """Repeat a step in a thread. An exception ends the script."""

    def repeat() -> None:
        try:
            while True:
                step()
        finally:
            traceback.print_exc()
            os._exit(1)

    threading.Thread(target=repeat, daemon=True).start()


def produce() -> None:
    """Send the records of the commands, and report the fate of each."""
    producer = Producer({"bootstrap.servers": BOOTSTRAP, "enable.idempotence": True})
    in_background(lambda: producer.poll(1))
    for command in commands():

        def report(error: KafkaError | None, record: Message, number: int = command["number"]) -> None:
            say(number=number, offset=record.offset(), error=error and str(error))

        producer.produce(TOPIC, command["value"], partition=command["partition"], on_delivery=report)


def transact() -> None:
    """Begin and end transactions as the commands say."""
    producer = Producer({"bootstrap.servers": BOOTSTRAP, "transactional.id": NAME})
    producer.init_transactions()
    say(state="ready")
    for command in commands():
        say(state=(begin if "values" in command else end)(producer, **command))


def begin(producer: Producer, values: list[str]) -> str:
    """Begin a transaction, and write one value to each partition."""
    producer.begin_transaction()
    try:
        for partition, value in enumerate(values):
            producer.produce(TOPIC, value, partition=partition)
    except KafkaException:
        # The transaction has failed already; ending it tells how.
        traceback.print_exc()
    producer.flush()
    return "open"


def end(producer: Producer, *, commits: bool) -> str:
    """End the transaction, and handle errors as librdkafka's manual prescribes."""
    while True:
        try:
            if commits:
                producer.commit_transaction()
            else:
                producer.abort_transaction()
        except KafkaException as exception:
            error = exception.args[0]
            print(f"ending the transaction: {error}", file=sys.stderr, flush=True)
            if error.txn_requires_abort():
                commits = False
            elif not error.retriable():
                raise
        else:
            return "committed" if commits else "aborted"


def consume() -> None:
    """Read committed records as the only member of a classic group."""

    def committed(error: KafkaError | None, offsets: list[TopicPartition]) -> None:
        if not error and not all(offset.error for offset in offsets):
            say(committed=True)

    consumer = Consumer(
        {
            "bootstrap.servers": BOOTSTRAP,
            "group.id": NAME,
            "isolation.level": "read_committed",
            "auto.offset.reset": "earliest",
            "auto.commit.interval.ms": 500,
            "on_commit": committed,
        }
    )
    consumer.subscribe([TOPIC])

    def poll() -> None:
        record = consumer.poll(1)
        if record is None:
            return
        if record.error():
            print(f"reading: {record.error()}", file=sys.stderr, flush=True)
        else:
            say(partition=record.partition(), offset=record.offset(), value=record.value().decode(errors="replace"))

    in_background(poll)
    sys.stdin.read()


def rebalance() -> None:
    """Keep three members with `group.protocol=consumer` in a group. Each is replaced after a few heartbeats."""
    numbers, output = itertools.count(), threading.Lock()

    def live() -> None:
        number, end = next(numbers), time.monotonic() + random.uniform(6, 16)

        def report(event: str, partition: int | None = None, offset: int | None = None) -> None:
            with output:
                say(member={event: {"member": number, "partition": partition, "offset": offset}})

        report("started")
        Member(BOOTSTRAP, "rebalancing", TOPIC, report, lambda: time.monotonic() < end).read("consumer")

    for _ in range(3):
        in_background(live)
    sys.stdin.read()


try:
    {"produce": produce, "transact": transact, "consume": consume, "rebalance": rebalance}[ROLE]()
except KafkaException:
    traceback.print_exc()
    os._exit(1)
# An ordinary exit would wait for librdkafka's threads.
os._exit(0)
