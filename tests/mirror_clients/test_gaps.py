"""Each Kafka client reads over each kind of gap: first at the end of a log, and then with a record behind it."""

import contextlib

import pytest
import redis

from fetches import Fetches
from mirror import Mirror
from nodes import until
from readers import CLIENTS, Readers
from topics import Topics

pytestmark = pytest.mark.usefixtures("topics")

# The offsets of the records in each topic, and a position in a gap.
RECORDS = {
    "mirrored": [0, 2],
    "aborted": [],
    "failed-over": [0, 1],
    "restored": [0, 1],
    "power-loss": [0, 1],
    "erased": [0],
    "thinned": [0],
    # These two keep the last record of a log, so their gaps never end one.
    "compacted": [0, 2, 6],
    "freed": [0, 3],
}
IN_GAP = {
    "mirrored": 4,
    "aborted": 2,
    "failed-over": 3,
    "restored": 1 << 20,
    "power-loss": 9,
    "erased": 2,
    "thinned": 2,
    "compacted": 3,
    "freed": 2,
}


def offsets(topics, topic):
    return [record.offset for record in topics.read(topic)]


def fail_over(source, node):
    there = Topics(source.address("kafka"))
    for topic in ("mirrored", "aborted", "failed-over"):
        there.create(topic)
    there.write("failed-over", "ab")
    producer = there.producer(transactional_id="writer")
    for value in "ab":
        producer.begin_transaction()
        there.write("mirrored", value, producer)
        producer.commit_transaction()
    producer.begin_transaction()
    there.write("mirrored", "xy", producer)
    there.write("aborted", "xyz", producer)
    producer.abort_transaction()
    # The standby learns of these offsets with the queue, but cannot copy the records of an open transaction.
    producer.begin_transaction()
    there.write("failed-over", "xyz", producer)
    source.command("queue set failed-over --group workers")

    mirror = Mirror(node, "main")
    mirror.run("create", f"--standby --from {there.address}")
    for topic, end in {"mirrored": 7, "aborted": 4, "failed-over": 2}.items():
        mirror.reach(end, topic=topic)
    until("the queue is copied", lambda: "workers" in node.command("queue list"))
    source.kill(1)
    mirror.run("failover", "--yes")


def lose_power(node):
    node.command("topic create power-loss -p 1 -c flush.ms=5s")
    node.command("produce power-loss", "a\nb\n")
    # The first write is synced. Only the mark that follows it in the background makes a power loss skip offsets.
    marks = node.folder / "node-1/recovering"
    until("the log has its mark", lambda: any(marks.glob("*.unsynced")))
    node.kill(1)
    # The node no longer recognizes its page cache, as after a new boot.
    cache = marks / "cache"
    content = bytearray(cache.read_bytes())
    content[30] ^= 1
    cache.write_bytes(content)
    node.start()


def restore(node):
    node.command("topic create restored -p 1 -c remote.storage.enable=true")
    node.command("produce restored", "a\nb\n")
    node.command("topic delete restored --yes")
    node.command("topic restore restored")


def erase(node):
    """Leave one record of a compressed batch, with and without an emptied batch behind it."""
    with redis.Redis.from_url(f"redis://{node.address('redis')}") as client:
        for topic, batches in {"erased": 2, "thinned": 1}.items():
            node.command(f"topic create {topic} -p 1 -c stream.name={topic}")
            for _ in range(batches):
                node.command(f"produce {topic} --compression gzip", f"{'x' * 200}\n" * 4)
            client.xdel(topic, *[entry for entry, _ in client.xrange(topic)[1:]])


def compact(node, topics):
    topics.create("compacted", cleanup_policy="compact", max_compaction_lag_ms=1000)
    node.command("produce compacted -K : --compression gzip", "".join(f"{key}:{key * 200}\n" for key in "axbxx"))
    for value in (4, 5):
        node.command(f"produce compacted --key x {value}")


def free(node, topics):
    topics.create("freed", retention_queues="ack:workers")
    node.command("queue set freed --group workers")
    node.command("produce freed", "stays\n" + f"{'x' * 100_000}\n" * 2 + "stays\n")
    for offset in (1, 2):
        node.command(f"queue cancel freed --group workers --partition 0 --offset {offset}")


@pytest.fixture(scope="module")
def fetches():
    with contextlib.closing(Fetches()) as relay:
        yield relay


@pytest.fixture(scope="module")
def topics(start, fetches, tmp_path_factory):
    node = start(1, {"kafka.advertised": fetches.address, "bucket.url": tmp_path_factory.mktemp("bucket").as_uri()})
    fetches.onward = node.address("kafka")
    fail_over(start(1), node)
    lose_power(node)
    topics = Topics(fetches.address)
    compact(node, topics)
    free(node, topics)
    erase(node)
    restore(node)
    for topic, records in RECORDS.items():
        until(f"{topic} has its gaps", lambda topic=topic, records=records: offsets(topics, topic) == records)
        assert topics.end(topic) > IN_GAP[topic], topic
    return topics


@contextlib.contextmanager
def reading(fetches, folder):
    positions = [dict.fromkeys(RECORDS, 0), IN_GAP]
    with contextlib.ExitStack() as stack:
        yield {it: stack.enter_context(contextlib.closing(Readers(it, fetches, positions, folder))) for it in CLIENTS}


@pytest.fixture(scope="module")
def early(fetches, tmp_path_factory):
    with reading(fetches, tmp_path_factory.mktemp("early")) as readers:
        yield readers


@pytest.fixture(scope="module")
def continued(topics):
    records = {topic: [*before, topics.end(topic)] for topic, before in RECORDS.items()}
    producer = topics.producer()
    for topic in RECORDS:
        topics.write(topic, ["last"], producer, key="last")
    return records


@pytest.fixture(scope="module")
def late(fetches, tmp_path_factory):
    with reading(fetches, tmp_path_factory.mktemp("late")) as readers:
        yield readers


@pytest.mark.parametrize("client", CLIENTS)
def test_a_client_waits_behind_a_gap_at_the_end(early, client):
    early[client].expect(RECORDS)


@pytest.mark.parametrize("client", CLIENTS)
def test_it_continues_there_and_a_new_one_reads_over_the_gap(early, continued, late, client):
    until("the next record is read", lambda: early[client].have_read(continued))
    late[client].expect(continued)
