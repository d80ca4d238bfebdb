"""The state of consumers moves with a mirror, and the commands look at it before they act."""

import contextlib
import json
import struct
import time
import zlib
from concurrent.futures import ThreadPoolExecutor

import pytest
from confluent_kafka import ShareConsumer, TopicPartition
from confluent_kafka.admin import AlterConfigOpType, ConfigEntry, ConfigResource, NewPartitions

from apache import java
from mirror import Mirror
from nodes import SECONDS_MAX, until
from topics import Topics, results

RESET = "share.auto.offset.reset"


def copy(source, mirror):
    source.create(mirror.name)
    source.write(mirror.name, range(10))
    mirror.create(source.address)
    mirror.reach(10)


def position(mirror, group):
    return [it["offset"] for it in json.loads(mirror.nodes.http(f"/v1/groups/{group}"))["partitions"]]


def begin_at_earliest(cluster, group):
    entry = ConfigEntry(RESET, "earliest", incremental_operation=AlterConfigOpType.SET)
    results(cluster.admin.incremental_alter_configs([ConfigResource("group", group, incremental_configs=[entry])]))


@contextlib.contextmanager
def working(cluster, name, count):
    """Finish jobs in a share group, and stay its member. Yield their offsets and delivery counts."""
    with contextlib.closing(ShareConsumer({"bootstrap.servers": cluster.address, "group.id": name})) as worker:
        worker.subscribe([name])
        jobs = []
        until("the jobs", lambda: jobs.extend(worker.poll(0.2)) or len(jobs) >= count)
        worker.commit_sync()
        yield [(it.offset(), it.delivery_count()) for it in jobs]


def test_a_reset_on_either_side_survives_a_restart(kafka, mirror, name):
    here, there = f"{name}-here", f"{name}-there"
    copy(kafka, mirror)
    for group in (here, there):
        kafka.commit(group, name, 9)
    until("both are copied", lambda: [it["state"] for it in mirror.groups().values()] == ["copied"] * 2)
    mirror.copy.commit(here, name, 1)
    mirror.nodes.kill(1)
    kafka.commit(there, name, 2)
    mirror.nodes.start()
    until("the states are known", lambda: [it["state"] for it in mirror.groups().values()] == ["moved", "copied"])
    mirror.run("promote")
    assert [position(mirror, group) for group in (here, there)] == [[1], [2]]


def test_a_share_group_moves_with_its_waiting_jobs_and_its_settings(kafka, start, name):
    mirror = Mirror(start(3), name)
    begin_at_earliest(kafka, name)
    copy(kafka, mirror)
    with working(kafka, name, 10):
        assert f"members at the source in group '{name}'" in mirror.run("promote", fails=True)
    assert json.loads(mirror.run("update", "--dry-run -o json"))["share_groups"] == [name]

    def waiting():
        return mirror.nodes.output(f"queue stats {name} --group {name} -o json")

    until("a group that has finished all repeats nothing", lambda: '"waiting":0' in waiting())
    kafka.write(name, range(5))
    mirror.reach(15)
    began = time.monotonic()
    for _round in range(2):
        until("it is read", lambda at=began: (time.monotonic() - at) * 1_000 > mirror.status()["groups_age_ms"])
        began = time.monotonic()
    until("only the new jobs wait", lambda: '"waiting":5' in waiting())
    assert "equal positions: 1;" in mirror.run("verify")
    assert results(mirror.copy.admin.describe_configs([ConfigResource("group", name)]))[0][RESET].value == "earliest"
    with working(mirror.copy, name, 5) as jobs:
        assert jobs == [(offset, 2) for offset in range(10, 15)]
    mirror.nodes.restart()
    mirror.run("promote")
    assert '"waiting":0' in waiting()
    mirror.copy.write(name, ["new"])
    with working(mirror.copy, name, 1) as jobs:
        assert jobs == [(15, 1)]


def test_a_share_group_repeats_no_job_that_it_has_finished_behind_an_aborted_one(kafka, mirror, name):
    begin_at_earliest(kafka, name)
    entry = ConfigEntry("share.isolation.level", "read_committed", incremental_operation=AlterConfigOpType.SET)
    results(kafka.admin.incremental_alter_configs([ConfigResource("group", name, incremental_configs=[entry])]))
    kafka.create(name)
    producer = kafka.producer(transactional_id=name)
    for end in (producer.commit_transaction, producer.abort_transaction, producer.commit_transaction):
        producer.begin_transaction()
        kafka.write(name, ["job"], producer)
        end(SECONDS_MAX)
    with working(kafka, name, 2) as jobs:
        assert jobs == [(0, 1), (4, 1)]
    kafka.write(name, ["waiting"])
    mirror.create(kafka.address)
    mirror.reach(7)
    mirror.run("promote")
    with working(mirror.copy, name, 1) as jobs:
        assert jobs == [(6, 2)]


@pytest.mark.parametrize("protocol", ["classic", "consumer"])
def test_a_member_at_the_source_prevents_the_promotion_of_its_topics(kafka, mirror, name, protocol):
    kafka.create(f"{name}-unread")
    copy(kafka, mirror)
    mirror.reach(0, topic=f"{name}-unread")
    with contextlib.closing(kafka.consumer(name, group_protocol=protocol)) as consumer:
        consumer.subscribe([name])
        until("it reads, and has never committed", lambda: consumer.poll(0.2))
        for options in ("--dry-run", ""):
            assert f"group '{name}' (one on 127.0.0.1)" in mirror.run("promote", options, fails=True)
        assert mirror.topic()["state"] == "copying"
        mirror.run("promote", f"{name}-unread")
        consumer.commit(asynchronous=False)
    mirror.run("promote")
    assert mirror.copy.offsets(name) == [1]


def test_a_member_that_joins_during_a_promotion_holds_it_up(kafka, mirror, name):
    copy(kafka, mirror)
    producer = kafka.producer(transactional_id=name)
    producer.begin_transaction()
    kafka.write(name, ["undecided"], producer)
    with ThreadPoolExecutor() as pool:
        promotion = pool.submit(mirror.run, "promote")
        until("it has begun", lambda: mirror.topic()["state"] == "promoting")
        with contextlib.closing(kafka.consumer(name)) as consumer:
            consumer.subscribe([name])
            until("it waits for the member", lambda: "members at the source" in mirror.status()["waits_for"])
            producer.abort_transaction()
        promotion.result()


def test_verify_finds_a_position_and_a_queue_that_differ(start, name):
    nodes, mirror = start(1), Mirror(start(1), name)
    source = Topics(nodes.address("kafka"))
    source.create(name)
    source.write(name, range(3))
    source.commit(name, name, 1)
    nodes.command(f"queue set {name} --group workers")
    mirror.create(source.address, "--standby")
    until("all is equal", lambda: "equal positions: 1; equal queues: 1" in mirror.nodes.output(f"mirror verify {name}"))
    mirror.run("pause")
    until("the pause has begun", lambda: mirror.status()["groups_age_ms"] > 2_000)
    source.commit(name, name, 2)
    nodes.command(f"queue work {name} --group workers --exit-when-empty -- cat")
    differences = mirror.run("verify", fails=True)
    assert "is at offset 1 here, and at 2 at the source" in differences
    assert "queue 'workers' differs" in differences


def test_the_dry_run_lists_groups_old_formats_and_timestamps_ahead(kafka, mirror, name):
    old, other = f"{name}-old", f"other-{name}"
    for topic in (old, other):
        kafka.create(topic)
        kafka.write(topic, ["record"])
    kafka.commit(name, other, 1)
    # Kafka 4 no longer writes old formats, but it serves them. This message of format 1 replaces the batch.
    value = bytes(kafka.segment(old).stat().st_size - 34)
    message = struct.pack(">BBqii", 1, 0, 0, -1, len(value)) + value
    with kafka.segment(old).open("r+b") as segment:
        segment.seek(12)
        segment.write(struct.pack(">I", zlib.crc32(message)) + message)
    kafka.create(name, message_timestamp_after_max_ms=10**9)
    kafka.write(name, ["tomorrow"], timestamp=int(time.time() + 86_400) * 1_000)
    entry = ConfigEntry("message.timestamp.after.max.ms", None, incremental_operation=AlterConfigOpType.DELETE)
    results(kafka.admin.incremental_alter_configs([ConfigResource("topic", name, incremental_configs=[entry])]))

    def reasons():
        plan = json.loads(mirror.create(kafka.address, "--dry-run -o json"))
        return {(it["kind"], it["name"]): it["reason"] for it in plan["omissions"]}

    until("the timestamp is found", lambda: "ahead" in reasons().get(("records", name), ""))
    assert "before Kafka 0.11" in reasons()["records", old]
    assert other in reasons()["group", name]
    assert [name, "consumer"] in [line.split() for line in mirror.create(kafka.address, "--dry-run").splitlines()]
    results(kafka.admin.delete_topics([old]))


def subscribe_without_working(kafka, mirror, name):
    """Let a share group begin at the end of ten records, and then write two jobs for it."""
    copy(kafka, mirror)
    with contextlib.closing(ShareConsumer({"bootstrap.servers": kafka.address, "group.id": name})) as worker:
        worker.subscribe([name])
        until("it is named", lambda: not worker.poll(0.2) and "where it began" in str(mirror.status()["omissions"]))
    kafka.write(name, range(2))
    mirror.reach(12)


def test_a_share_group_without_a_position_prevents_a_promotion(kafka, mirror, name):
    subscribe_without_working(kafka, mirror, name)
    for options in ("--dry-run", ""):
        assert f"--reset-offsets --topic {name}:0" in mirror.run("promote", options, fails=True)
    tool = ["org.apache.kafka.tools.consumer.group.ShareGroupCommand", "--bootstrap-server", kafka.address]
    reset = ["--group", name, "--reset-offsets", "--topic", f"{name}:0", "--to-latest", "--execute"]
    assert java(kafka.folder, "reset.log", *tool, *reset).wait(3 * SECONDS_MAX) == 0
    kafka.write(name, ["job"])
    mirror.run("promote")
    with working(mirror.copy, name, 1) as jobs:
        assert jobs == [(12, 2)]


def test_a_share_group_that_moves_without_a_position_misses_no_job(kafka, mirror, name):
    subscribe_without_working(kafka, mirror, name)
    with working(mirror.copy, name, 12) as jobs:
        assert [offset for offset, _ in jobs] == list(range(12))
        assert jobs[0] == (0, 2)
    results(kafka.admin.create_partitions([NewPartitions(name, 2)]))
    producer = kafka.producer()
    until("the partition exists", lambda: len(producer.list_topics(name, SECONDS_MAX).topics[name].partitions) == 2)
    kafka.write(name, ["in a partition in which the group has not worked"], producer, partition=1)
    until("the job waits", lambda: '"waiting":1' in mirror.nodes.output(f"queue stats {name} --group {name} -o json"))
    mirror.run("promote")
    with working(mirror.copy, name, 1) as jobs:
        assert [offset for offset, _ in jobs] == [0]


def test_a_failover_marks_the_jobs_of_a_share_group_that_the_mirror_has_not_seen(kafka, mirror, name):
    copy(kafka, mirror)
    mirror.run("failover", "--yes")
    mirror.copy.write(name, ["new"])
    begin_at_earliest(mirror.copy, name)
    with working(mirror.copy, name, 11) as jobs:
        assert [deliveries for _, deliveries in jobs] == [2] * 10 + [1]


def test_the_dry_run_accepts_a_log_that_starts_inside_a_batch(kafka, mirror, name):
    kafka.create(name)
    kafka.write(name, range(3), kafka.producer(linger_ms=1_000))
    results(kafka.admin.delete_records([TopicPartition(name, 0, 2)]))
    assert "would stop" not in mirror.create(kafka.address, "--dry-run")
