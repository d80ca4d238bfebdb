"""A consumer with `client.rack` reads at the follower in its rack, and at the leader while that follower is down."""

import json

from confluent_kafka import Consumer, Producer, TopicPartition
from confluent_kafka.admin import AdminClient, NewTopic

from common import BOOTSTRAP, equal, kill_node, step, wait_for

CONNECTION = {"bootstrap.servers": BOOTSTRAP, "log_level": 0}
sent, read, sources = [], [], [None]


def note_source(statistics: str) -> None:
    """Note the node from which the consumer reads."""
    topics = json.loads(statistics)["topics"].values()
    sources.extend(topic["partitions"].get("0", {}).get("broker") for topic in topics)


def has_read_all() -> bool:
    """Poll once, and return whether every record has arrived."""
    for message in consumer.consume(100, 0.05):
        assert not message.error(), message.error()
        read.append(message.value())
    return len(read) >= len(sent)


def passes_through(node: int) -> bool:
    """Send one record, wait until it is read, and return whether the consumer reads at this node."""
    sent.append(str(len(sent)).encode())
    producer.produce("near", sent[-1])
    equal(producer.flush(30), 0, "unsent records")
    wait_for("the record is read", has_read_all, pause=0)
    return sources[-1] == node


admin = AdminClient(CONNECTION)
wait_for("three nodes", lambda: len(admin.list_topics(timeout=30).brokers) == 3)
rack = next(node.rack for node in admin.describe_cluster().result().nodes if node.id == 2)
admin.create_topics([NewTopic("near", 1, replica_assignment=[[1, 2, 3]])])["near"].result()

producer = Producer({**CONNECTION, "enable.idempotence": True})
watched = {"statistics.interval.ms": 50, "stats_cb": note_source}
resetting = {"group.id": "near", "enable.auto.commit": False, "auto.offset.reset": "earliest"}
consumer = Consumer({**CONNECTION, **watched, **resetting, "client.rack": rack})
# It begins at offset 1, because the leader keeps a consumer that comes back with the offset that it left with.
producer.produce("near", b"skipped")
equal(producer.flush(30), 0, "unsent records")
consumer.assign([TopicPartition("near", 0, 1)])

with step("the consumer moves to the follower"):
    wait_for("records from node 2", lambda: all(passes_through(2) for _ in range(5)))
    equal(read, sent, "the records")

with step("an offset beyond the end is reset"):
    read.clear()
    sent.insert(0, b"skipped")
    consumer.seek(TopicPartition("near", 0, 1_000_000))
    wait_for("records from node 2", lambda: all(passes_through(2) for _ in range(5)))
    equal(read, sent, "the records")

with step("it returns to the leader when the follower is killed"):
    kill_node(2)
    wait_for("records from the leader", lambda: passes_through(1) or sources[-1] == 3)
    equal(read, sent, "the records")

consumer.close()
