"""librdkafka finds its coordinators again after nodes were killed, although it soon stops asking."""

import struct
import threading

from confluent_kafka import Consumer, Producer, TopicPartition

from common import (
    BOOTSTRAP,
    equal,
    find_coordinator,
    highwater,
    kill_all_nodes,
    kill_leader,
    start_nodes,
    step,
    wait_for,
)

GROUPS = [f"group-{number}" for number in range(40)]


def errors(address):
    """Returns the error codes of a node's answers to FindCoordinator; none if the node is down."""
    try:
        return sorted({find_coordinator(address, group)[0] for group in GROUPS})
    except (ConnectionError, struct.error):
        return []


highwater("topic", "create", "any")
wait_for("coordinators", lambda: all(errors(address) == [0] for address in BOOTSTRAP.split(",")))

with step("one of librdkafka's three attempts succeeds during an election"):
    kill_leader("any", 0)
    for _ in range(3):
        answered = sorted(errors(address) for address in BOOTSTRAP.split(","))
    equal(answered, [[], [0], [0]], "the error codes of the nodes")
    start_nodes()

producer = Producer({"bootstrap.servers": BOOTSTRAP, "transactional.id": "any", "log_level": 0})
group = Consumer({"group.id": "any", "log_level": 0}).consumer_group_metadata()
committed = []


def commit(offset):
    producer.begin_transaction()
    producer.produce("any", b"v", partition=0)
    # A connection that is made after the next call has begun would end its wait.
    producer.flush()
    producer.send_offsets_to_transaction([TopicPartition("any", 0, offset)], group)
    producer.commit_transaction()
    committed.append(offset)


with step("a producer sends offsets after all nodes were down"):
    producer.init_transactions()
    commit(1)
    kill_all_nodes()
    start_nodes()
    # In a thread, because the call that hangs ignores its timeout.
    threading.Thread(target=commit, args=[2], daemon=True).start()
    wait_for("the second commit", lambda: committed == [1, 2])
