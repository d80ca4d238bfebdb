"""Four clients read, process and write exactly once, while leaders, coordinators and they themselves are killed."""

import collections
import json
import sys

from common import BOOTSTRAP, equal, highwater, kill_leader, start_nodes, step, wait_for
from confluent_kafka import Consumer, Producer, TopicPartition
from programs import HERE, RUNNING, Program, java, supervise_until

NAMES = ["confluent", "kafka-python", "aiokafka", "java"]
ROUND = 150

for topic in ["input", *NAMES]:
    highwater("topic", "create", topic, "--partitions", "3")
for name in NAMES[:3]:
    Program(sys.executable, "-B", HERE / "copier.py", BOOTSTRAP, name)
java("Copier", "Copier", BOOTSTRAP)

source = Producer({"bootstrap.servers": BOOTSTRAP, "transactional.id": "source", "log_level": 0})
source.init_transactions()
reader = Consumer({"bootstrap.servers": BOOTSTRAP, "group.id": "check", "enable.auto.commit": False, "log_level": 0})
reader.assign([TopicPartition(name, partition, 0) for name in NAMES for partition in range(3)])
sent, copied = [], collections.defaultdict(list)


def send(values):
    source.begin_transaction()
    for value in values:
        source.produce("input", value, value)
    source.flush()


def send_round():
    send(f"aborted {number}" for number in range(10))
    source.abort_transaction()
    sent.extend([str(len(sent) + number) for number in range(ROUND)])
    send(sent[-ROUND:])
    source.commit_transaction()


def progress():
    for record in reader.consume(10_000, 0):
        if not record.error():
            copied[record.topic()].append(record.value().decode())
    return [len(set(copied[name])) for name in NAMES]


for partition in [None, 0, 1, "clients"]:
    with step(f"a round; killed: {partition}"):
        send_round()
        if partition is not None:
            wait_for("one is at work", lambda: max(progress()) > len(sent) - ROUND, pause=0.005)
        if partition == "clients":
            for program in RUNNING:
                program.kill()
        elif partition is not None:
            kill_leader("input", partition)
            start_nodes()
        for index, name in enumerate(NAMES):
            supervise_until(f"{name} copies everything", lambda: progress()[index] >= len(sent))

with step("Kafka's reader and ours see each value once"):
    for name in NAMES:
        equal(sorted(copied[name]), sorted(sent), name)
        equal(sorted(highwater("consume", name, "--exit-at-end")), sorted(sent), name)
    equal(len(highwater("consume", "input", "--group", "ours", "--exit-at-end")), len(sent), "a group gets to the end")

with step("an operator aborts a transaction that hangs"):
    send(["hangs"])
    listed = json.loads(highwater("transaction", "list", "-o", "json")[0])
    assert ("source", "Ongoing") in [(one["transactional_id"], one["state"]) for one in listed], listed
    assert "input" in highwater("transaction", "describe", "source")[-1]
    highwater("transaction", "abort", "source", "--yes")
    equal(sorted(highwater("consume", "input", "--latest-by-key")), sorted(sent), "the input")
