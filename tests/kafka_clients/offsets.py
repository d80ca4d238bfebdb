"""Prints the offsets that librdkafka or kafka-python reads; tests/mirror_clients/readers.py has the arguments."""

import json
import os
import sys
import threading
from collections.abc import Iterator
from typing import Any

import confluent_kafka
import kafka

from decoder_lock import lock_decoders


def with_librdkafka(settings: dict[str, Any], starts: dict[str, int]) -> Iterator[tuple[str, int]]:
    """Yield the topic and the offset of each record."""
    own = {"group.id": "unused", "fetch.wait.max.ms": 1000, "check.crcs": True, "auto.offset.reset": "error"}
    consumer = confluent_kafka.Consumer({name.replace("_", "."): value for name, value in settings.items()} | own)
    consumer.assign([confluent_kafka.TopicPartition(topic, 0, start) for topic, start in starts.items()])
    while True:
        message = consumer.poll()
        assert not message.error(), message.error()
        yield message.topic(), message.offset()


def with_kafka_python(settings: dict[str, Any], starts: dict[str, int]) -> Iterator[tuple[str, int]]:
    """Do the same with the other client."""
    consumer = kafka.KafkaConsumer(**settings, fetch_max_wait_ms=1000, auto_offset_reset="none")
    consumer.assign([kafka.TopicPartition(topic, 0) for topic in starts])
    for topic, start in starts.items():
        consumer.seek(kafka.TopicPartition(topic, 0), start)
    for message in consumer:
        yield message.topic, message.offset


def read(job: dict[str, Any]) -> None:
    """Run one consumer for ever."""
    settings = {
        "bootstrap_servers": sys.argv[2],
        "client_id": job["name"],
        "isolation_level": "read_committed" if job["committed"] else "read_uncommitted",
        "max_partition_fetch_bytes": job["bytes"],
        "enable_auto_commit": False,
    }
    client = {"librdkafka": with_librdkafka, "kafka-python": with_kafka_python}[sys.argv[1]]
    for topic, offset in client(settings, job["starts"]):
        # One write keeps the lines of the threads apart.
        os.write(sys.stdout.fileno(), f"{job['name']} {topic} {offset}\n".encode())


lock_decoders()
for one in json.loads(sys.argv[3]):
    threading.Thread(target=read, args=[one], daemon=True).start()
threading.Event().wait()
