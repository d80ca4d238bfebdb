"""confluent-kafka as a member of a consumer group or of a share group. `java/Members.java` does the same in Java."""

import contextlib
import sys
import time
from collections.abc import Callable
from dataclasses import dataclass

from confluent_kafka import (
    AcknowledgeType,
    Consumer,
    KafkaError,
    KafkaException,
    Message,
    ShareConsumer,
    TopicPartition,
)

# After these errors, a commit is not tried again.
FINAL = {
    KafkaError._NO_OFFSET,
    KafkaError._ASSIGNMENT_LOST,
    KafkaError._DESTROY,
    KafkaError.UNKNOWN_MEMBER_ID,
    KafkaError.ILLEGAL_GENERATION,
}


@dataclass(frozen=True)
class Member:
    """A member that runs while `stays` is true. It reports each event with its partition, and a record's offset."""

    bootstrap: str
    group: str
    topic: str
    report: Callable[..., None]
    stays: Callable[[], bool]

    def read(self, protocol: str) -> None:
        """Be in a consumer group. It reports that it has given up a partition before the coordinator hears of it."""
        is_closing, never_read = False, set()

        def reporting(event: str) -> Callable[[Consumer, list[TopicPartition]], None]:
            def callback(consumer: Consumer, partitions: list[TopicPartition]) -> None:
                if event == "gave_up":
                    _commit(consumer)
                # librdkafka may drop an assignment that it delivers within `close`, without a revocation.
                if event == "took" and is_closing:
                    never_read.update(one.partition for one in partitions)
                for one in partitions:
                    if one.partition not in never_read:
                        self.report(event, one.partition)

            return callback

        # An automatic commit that waits for a coordinator can arrive after a newer one, and set the offset back.
        settings = {"group.protocol": protocol, "auto.offset.reset": "earliest", "enable.auto.commit": False}
        if protocol == "classic":
            settings["heartbeat.interval.ms"] = 300
        with contextlib.closing(Consumer(self._settings() | settings)) as consumer:
            consumer.subscribe([self.topic], reporting("took"), reporting("gave_up"), reporting("lost"))
            while self.stays():
                record = consumer.poll(0.1)
                if record is not None and _is_record(record):
                    self.report("read", record.partition(), record.offset())
            is_closing = True

    def work(self) -> None:
        """Be in a share group. A record's value says how its first delivery is settled; a released one is accepted."""
        with ShareConsumer(self._settings() | {"share.acknowledgement.mode": "explicit"}) as consumer:
            consumer.subscribe([self.topic])
            while self.stays():
                outcomes = [(record, _outcome(record)) for record in consumer.poll(0.1) if _is_record(record)]
                for record, outcome in outcomes:
                    consumer.acknowledge(record, AcknowledgeType[outcome.upper()])
                results = consumer.commit_sync() if outcomes else {}
                confirmed = {one.partition for one, error in results.items() if error is None}
                for record, outcome in outcomes:
                    event = outcome if record.partition() in confirmed else "unconfirmed"
                    self.report(event, record.partition(), record.offset())

    def _settings(self) -> dict[str, object]:
        return {"bootstrap.servers": self.bootstrap, "group.id": self.group, "reconnect.backoff.max.ms": 1000}


def _outcome(record: Message) -> str:
    wanted = record.value().decode()
    return "accept" if wanted == "release" and record.delivery_count() > 1 else wanted


def _is_record(message: Message) -> bool:
    if message.error():
        print(f"reading: {message.error()}", file=sys.stderr, flush=True)
    return not message.error()


def _commit(consumer: Consumer) -> None:
    """Commit through the election of a coordinator, so that the next reader repeats nothing."""
    while True:
        try:
            errors = [one.error for one in consumer.commit(asynchronous=False) if one.error]
        except KafkaException as exception:
            errors = [exception.args[0]]
        if all(error.code() in FINAL for error in errors):
            return
        print(f"committing: {errors}", file=sys.stderr, flush=True)
        time.sleep(0.2)
