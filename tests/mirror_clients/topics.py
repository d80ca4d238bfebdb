"""What the tests do with Kafka's clients, at the source and at the copy alike."""

import contextlib
from collections.abc import Iterable, Mapping
from concurrent.futures import Future
from typing import Any, NamedTuple

from confluent_kafka import (
    OFFSET_BEGINNING,
    Consumer,
    KafkaError,
    KafkaException,
    Producer,
    TopicPartition,
)
from confluent_kafka.admin import AdminClient, NewTopic, OffsetSpec

from nodes import SECONDS_MAX, until


class Record(NamedTuple):
    """All that a copy has to keep."""

    partition: int
    offset: int
    key: bytes | None
    value: bytes | None
    headers: list[tuple[str, bytes]] | None
    timestamp: tuple[int, int]


def results(futures: Mapping[Any, Future[Any]]) -> list[Any]:
    """Wait for the answers of an admin client."""
    return [future.result(SECONDS_MAX) for future in futures.values()]


def try_commit(consumer: Consumer, **what: Any) -> bool:
    """Commit once, and return whether that has succeeded."""
    with contextlib.suppress(KafkaException):
        return not any(position.error for position in consumer.commit(asynchronous=False, **what))
    return False


class Topics:
    """The topics and groups of one cluster."""

    def __init__(self, address: str) -> None:
        self.address = address
        self.admin = AdminClient(self.settings())

    def settings(self, **more: object) -> dict[str, Any]:
        """Return the settings of a client; underscores stand for dots."""
        # A client that outlives its test would create its topics in the next cluster that gets these ports.
        common = {"bootstrap_servers": self.address, "reconnect_backoff_max_ms": 200, "allow_auto_create_topics": False}
        return {name.replace("_", "."): value for name, value in (common | more).items()}

    def create(self, topic: str, partitions: int = 1, **settings: object) -> None:
        """Create a topic; underscores in the names of settings stand for dots."""
        config = {name.replace("_", "."): str(value) for name, value in settings.items()}
        results(self.admin.create_topics([NewTopic(topic, partitions, config=config)]))

    def producer(self, **more: object) -> Producer:
        """Return an idempotent producer, which is ready for a transaction if it has a `transactional_id`."""
        fast = {"enable_idempotence": True, "retry_backoff_ms": 20, "topic_metadata_refresh_interval_ms": 500}
        producer = Producer(self.settings(**fast | more))
        if "transactional_id" in more:
            producer.init_transactions(SECONDS_MAX)
        return producer

    def consumer(self, group: str, **more: object) -> Consumer:
        """Return a consumer of committed records that commits only when it is told to."""
        return Consumer(self.settings(group_id=group, enable_auto_commit=False, auto_offset_reset="earliest", **more))

    def write(self, topic: str, values: Iterable[object], producer: Producer | None = None, **more: Any) -> None:
        """Write values, and wait until they are acknowledged."""
        producer, errors = self.producer() if producer is None else producer, []
        for value in values:
            text = None if value is None else str(value)
            producer.produce(topic, text, on_delivery=lambda error, _: errors.append(error), **more)
        assert producer.flush(SECONDS_MAX) == 0
        assert not any(errors), errors

    def read(self, topic: str) -> list[Record]:
        """Return the committed records of a topic."""
        left, found = set(self.admin.list_topics(topic, SECONDS_MAX).topics[topic].partitions), []
        with contextlib.closing(self.consumer("reader", enable_partition_eof=True, fetch_wait_max_ms=10)) as consumer:
            # With a start, it does not depend on a coordinator that Kafka may still be loading.
            consumer.assign([TopicPartition(topic, number, OFFSET_BEGINNING) for number in left])

            def has_all() -> bool:
                for it in consumer.consume(10_000, 0.02):
                    if not it.error():
                        found.append(
                            Record(it.partition(), it.offset(), it.key(), it.value(), it.headers(), it.timestamp())
                        )
                    else:
                        assert it.error().code() == KafkaError._PARTITION_EOF, it.error()
                        left.discard(it.partition())
                return not left

            until(f"{topic} is read", has_all)
        return sorted(found)

    def values(self, topic: str) -> list[str]:
        """Return the values of the committed records."""
        return [record.value.decode() for record in self.read(topic) if record.value is not None]

    def commit(self, group: str, topic: str, offset: int, epoch: int = -1) -> None:
        """Set the position of a group in the first partition."""
        position = TopicPartition(topic, 0, offset, leader_epoch=epoch)
        # Unlike the admin client, a consumer waits for a coordinator that Kafka is still loading.
        with contextlib.closing(self.consumer(group)) as consumer:
            until("a commit", lambda: try_commit(consumer, offsets=[position]))

    def positions(self, name: str) -> list[TopicPartition]:
        """Return the position of a group in the first partition of the topic of the same name, if it has one."""
        with contextlib.closing(self.consumer(name)) as consumer:
            return [it for it in consumer.committed([TopicPartition(name, 0)], SECONDS_MAX) if it.offset >= 0]

    def offsets(self, name: str) -> list[int]:
        """Return the offset of that position."""
        return [position.offset for position in self.positions(name)]

    def start(self, topic: str) -> int:
        """Return the first offset of the first partition."""
        return results(self.admin.list_offsets({TopicPartition(topic, 0): OffsetSpec.earliest()}))[0].offset

    def end(self, topic: str) -> int:
        """Return the end of the first partition."""
        return results(self.admin.list_offsets({TopicPartition(topic, 0): OffsetSpec.latest()}))[0].offset
