"""What has gone wrong in other mirrors, against a real Kafka."""

import contextlib
import json
import os

import pytest
from confluent_kafka import TopicPartition
from confluent_kafka.admin import AlterConfigOpType, ConfigEntry, ConfigResource, NewPartitions

from nodes import SECONDS_MAX, until
from old_broker import without_topic_ids
from topics import Topics, results


def begin(kafka, mirror, count=3, **settings):
    kafka.create(mirror.name, **settings)
    kafka.write(mirror.name, range(count))
    mirror.create(kafka.address)
    mirror.reach(count)


def compact(kafka, topic, key):
    """Write until compaction has removed all records with a key."""

    def is_gone():
        kafka.write(topic, ["later"], key="other")
        return all(record.key != key for record in kafka.read(topic))

    until("compaction", is_gone)


def test_keys_headers_times_and_codecs_survive_compaction_and_transactions(kafka, mirror, name):
    kafka.create(name, cleanup_policy="compact", segment_ms=100, min_cleanable_dirty_ratio=0, delete_retention_ms=1)
    for codec in ("none", "gzip", "snappy", "lz4", "zstd"):
        producer = kafka.producer(transactional_id=name, compression_type=codec, linger_ms=50)
        for finish in (producer.abort_transaction, producer.commit_transaction):
            producer.begin_transaction()
            producer.produce(name, "replaced", "gone")
            kafka.write(name, [codec * 100], producer, key=codec, headers=[("a", b"1"), ("a", None)], timestamp=1234)
            finish(SECONDS_MAX)
    kafka.write(name, [None], key="gone")
    compact(kafka, name, b"gone")
    mirror.create(kafka.address)
    mirror.reach(kafka.end(name))
    kept = [[record for record in side.read(name) if record.key != b"other"] for side in (kafka, mirror.copy)]
    assert kept[0] == kept[1]
    assert len(kept[0]) == 5
    mirror.run("verify")


def test_a_position_loses_the_leader_epoch_of_the_source(kafka, mirror, name):
    begin(kafka, mirror)
    kafka.commit(name, name, 1, epoch=57)
    assert kafka.positions(name)[0].leader_epoch == 57
    [position] = until("the position is copied", lambda: mirror.copy.positions(name))
    assert (position.offset, position.leader_epoch) == (1, None)


def test_a_new_producer_is_not_taken_for_one_of_the_source(kafka, mirror, name):
    kafka.create(name)
    kafka.write(name, ["old"])
    source_id = int.from_bytes(kafka.segment(name).read_bytes()[43:51])
    mirror.create(kafka.address)
    mirror.reach(1)
    mirror.run("promote")
    # Both clusters count from 0, so one of these has the same id and sequence number as the producer at the source.
    for _ in range(source_id + 1):
        mirror.copy.write(name, ["new"])
    assert mirror.copy.values(name) == ["old"] + ["new"] * (source_id + 1)


def test_an_open_transaction_holds_up_a_promotion_and_no_reader_after_a_failover(kafka, mirror, name):
    begin(kafka, mirror)
    producer = kafka.producer(transactional_id=name)
    producer.begin_transaction()
    kafka.write(name, ["undecided"], producer)
    assert "a transaction is open at the source" in mirror.run("promote", "--timeout 6s", fails=True)
    mirror.run("failover", "--yes")
    mirror.copy.write(name, ["new"])
    assert mirror.copy.values(name) == ["0", "1", "2", "new"]
    producer.abort_transaction(SECONDS_MAX)


def test_a_failover_tells_where_each_partition_of_a_split_transaction_ends(kafka, mirror, name):
    kafka.create(f"{name}-behind")
    begin(kafka, mirror)
    mirror.reach(0, topic=f"{name}-behind")
    mirror.run("pause", f"{name}-behind")
    until("the end is polled", lambda: mirror.topic(f"{name}-behind")["lag_ms"] > 1_000)
    producer = kafka.producer(transactional_id=name)
    producer.begin_transaction()
    for topic in (name, f"{name}-behind"):
        kafka.write(topic, ["half"], producer)
    producer.commit_transaction(SECONDS_MAX)
    mirror.reach(5)
    until("the lag is known", lambda: mirror.topic(f"{name}-behind")["lag_records"] == 2)
    ended = json.loads(mirror.run("failover", "--yes -o json"))
    assert [(it["opens_at"], it["source_end"]) for topic in ended["topics"] for it in topic["partitions"]] == [
        (5, 5),
        (0, 2),
    ]


def test_a_backlog_beside_an_idle_partition_starves_no_other_topic(kafka, mirror, name):
    kafka.create(f"{name}-busy", 2)
    kafka.write(f"{name}-busy", ["x" * 20_000] * 500, kafka.producer(batch_size=1), partition=0)
    kafka.create(name)
    mirror.create(kafka.address, "--rate 64KiB")
    for count in range(1, 4):
        kafka.write(name, ["order"])
        mirror.reach(count)
    assert mirror.topic(f"{name}-busy")["partitions"][0]["copied"] < 500


@pytest.mark.parametrize(("copied", "retention_ms"), [(3, -1), (0, 86_400_000)])
def test_a_deletion_that_overtakes_the_mirror_stops_only_that_topic(kafka, mirror, name, copied, retention_ms):
    kafka.create(f"{name}-other")
    begin(kafka, mirror, copied, retention_ms=retention_ms)
    until("the source has answered", lambda: mirror.topic()["lag_records"] == 0)
    mirror.run("pause")
    until("the pause has begun", lambda: mirror.topic()["lag_ms"] > 1_000)
    kafka.write(name, range(copied, 9))
    results(kafka.admin.delete_records([TopicPartition(name, 0, 6)]))
    mirror.run("resume")
    assert "--accept-loss" in mirror.problem(f"the source has deleted the offsets {copied} to 5")
    until("it is logged", lambda: any("stopped a topic" in it and name in it for it in mirror.nodes.log().splitlines()))
    kafka.write(f"{name}-other", ["goes on"])
    mirror.reach(1, topic=f"{name}-other")
    for options in ("", "--accept-loss"):
        refusal = mirror.run("promote", options, fails=True)
        assert "not a complete copy" in refusal
        assert f"mirror resume {name} {name} --accept-loss" in refusal
    mirror.run("resume", f"{name} --accept-loss")
    mirror.reach(9)
    until("the start follows", lambda: mirror.copy.read(name) == kafka.read(name))


def test_a_topic_that_is_made_again_is_not_appended_to_its_old_copy(kafka, mirror, name):
    begin(kafka, mirror)
    results(kafka.admin.delete_topics([name]))
    kafka.create(name)
    kafka.write(name, range(10, 20))
    assert "delete the topic here" in mirror.problem("has another topic of that name")
    assert mirror.copy.values(name) == ["0", "1", "2"]
    mirror.nodes.command(f"topic delete {name} --yes")
    mirror.reach(10)


def test_a_position_in_a_topic_that_is_made_again_is_not_committed_for_its_old_copy(kafka, mirror, name):
    begin(kafka, mirror, 10)
    kafka.commit(name, name, 2)
    until("the position is copied", lambda: mirror.copy.offsets(name) == [2])
    mirror.run("pause")
    results(kafka.admin.delete_topics([name]))
    kafka.create(name)
    kafka.write(name, range(10))
    kafka.commit(name, name, 8)
    mirror.run("resume")
    mirror.problem("has stopped copying")
    assert mirror.copy.offsets(name) == [2]


def test_a_source_that_has_lost_its_last_records_stops_the_copy(kafka, mirror, name):
    topics = [f"{name}-shorter", f"{name}-replaced"]
    sizes = {}
    for topic in topics:
        kafka.create(topic)
        kafka.write(topic, ["kept"])
        sizes[topic] = kafka.segment(topic).stat().st_size
        kafka.write(topic, ["lost"])
    begin(kafka, mirror)
    for topic in topics:
        mirror.reach(2, topic=topic)
    mirror.run("pause", topics[1])
    kafka.kill()
    assert "check that the source runs" in mirror.problem("cannot follow its source")
    for topic, size in sizes.items():
        os.truncate(kafka.segment(topic), size)
    kafka.start()
    kafka.write(topics[1], ["other", "records"])
    mirror.run("resume", topics[1])
    mirror.problem(f"'{topics[0]}': in partition 0, the source ends at offset 1, and the copy at 2")
    mirror.problem(f"'{topics[1]}': in partition 0, the source differs from the copy at offset 1")
    assert [mirror.copy.values(topic) for topic in topics] == [["kept", "lost"]] * 2
    kafka.write(name, ["goes on"])
    mirror.reach(4)


def test_a_position_lies_within_the_copy_and_does_not_undo_what_was_read_here(kafka, mirror, name):
    begin(kafka, mirror, 10)
    kafka.commit(name, name, 50)
    until("the position is clamped", lambda: mirror.copy.offsets(name) == [10])
    kafka.commit(name, name, 2)
    until("the position follows", lambda: mirror.copy.offsets(name) == [2])
    with contextlib.closing(mirror.copy.consumer(name)) as consumer:
        consumer.subscribe([name])
        assert [consumer.poll(SECONDS_MAX).offset() for _ in range(5)] == [2, 3, 4, 5, 6]
        consumer.commit(asynchronous=False)
    kafka.commit(name, name, 4)
    mirror.run("promote")
    assert mirror.copy.offsets(name) == [7]


def test_a_group_that_the_source_has_deleted_holds_up_no_promotion(kafka, mirror, name):
    begin(kafka, mirror)
    kafka.commit(name, name, 1)
    until("the group is copied", mirror.groups)
    results(kafka.admin.delete_consumer_groups([name]))
    until("the group is forgotten", lambda: not mirror.groups())
    mirror.run("promote")
    assert mirror.copy.offsets(name) == [1]


def test_health_reports_a_forgotten_producer(kafka, mirror, name):
    begin(kafka, mirror)
    mirror.run("promote")
    kafka.write(name, ["forgotten"])
    assert "move the producers here" in mirror.problem("1 record beyond the copy")
    assert "a producer still writes there" in mirror.nodes.output("cluster health")


def test_missed_tombstones_are_reported_and_need_a_flag(kafka, mirror, name):
    kafka.create(name, cleanup_policy="compact", segment_ms=100, min_cleanable_dirty_ratio=0, delete_retention_ms=500)
    kafka.write(name, ["private"], key="deleted")
    mirror.create(kafka.address)
    mirror.reach(1)
    mirror.run("pause")
    until("the pause has begun", lambda: mirror.topic()["lag_ms"] > 1_000)
    kafka.write(name, [None], key="deleted")
    compact(kafka, name, b"deleted")
    mirror.run("resume")
    mirror.problem("the copy may have keys that the source has deleted")
    assert "--accept-loss" in mirror.run("promote", fails=True)
    mirror.run("promote", "--accept-loss")


def test_settings_that_cannot_be_taken_are_listed_and_the_others_follow(kafka, mirror, name):
    kafka.create(name, unclean_leader_election_enable="true", retention_ms=86_400_000)
    plan = json.loads(mirror.create(kafka.address, "--dry-run -o json"))
    assert [it["name"] for it in plan["omissions"] if it["kind"] == "setting"] == [
        f"{name}: unclean.leader.election.enable=true"
    ]
    assert name not in mirror.nodes.command("mirror status") + mirror.nodes.command("topic list")
    mirror.create(kafka.address)
    mirror.reach(0)
    entry = ConfigEntry("retention.ms", "3600000", incremental_operation=AlterConfigOpType.SET)
    results(kafka.admin.incremental_alter_configs([ConfigResource("topic", name, incremental_configs=[entry])]))
    results(kafka.admin.create_partitions([NewPartitions(name, 2)]))
    mirror.reach(0, 0)

    def retention():
        return results(mirror.copy.admin.describe_configs([ConfigResource("topic", name)]))[0]["retention.ms"].value

    until("the setting follows", lambda: retention() == "3600000")


def test_an_empty_copy_notices_a_deletion_while_its_node_was_down(kafka, mirror, name):
    begin(kafka, mirror, 0)
    mirror.nodes.kill(1)
    kafka.write(name, range(9))
    results(kafka.admin.delete_records([TopicPartition(name, 0, 6)]))
    mirror.nodes.start()
    assert "--accept-loss" in mirror.problem("the source has deleted the offsets 0 to 5")


def test_a_short_topic_that_is_created_again_without_ids_is_not_spliced(start, mirror, name):
    with without_topic_ids() as proxy:
        address = f"127.0.0.1:{proxy.server_address[1]}"
        nodes = start(1, {"kafka.advertised": address})
        proxy.broker = nodes.address("kafka")
        source = Topics(address)
        # This backlog leaves half a second between two fetches.
        source.create(f"{name}-busy")
        source.write(f"{name}-busy", ["x" * 32_000] * 200, source.producer(batch_size=1))
        source.create(name)
        mirror.create(address, "--rate 64KiB")
        for end in (1, 2):
            nodes.command(f"produce {name} old")
            mirror.reach(end)
        for command in ("topic delete {} --yes", "topic create {} -p 1", *["produce {} new"] * 3):
            nodes.command(command.format(name))
        until("the topic stops", lambda: mirror.topic()["state"] == "failed")
        mirror.reach(2)
        warned = mirror.nodes.output(f"mirror failover {name} --dry-run")
        assert f"the copy of '{name}' has stopped" in warned


def test_a_topic_with_many_partitions_gets_no_more_of_the_rate(start, mirror, name):
    source = Topics(start(1).address("kafka"))
    for topic, partitions in ((name, 1), (f"{name}-wide", 8)):
        source.create(topic, partitions)
        for partition in range(partitions):
            source.write(topic, ["x" * 20_000] * 20, source.producer(batch_size=1), partition=partition)
    mirror.create(source.address, "--rate 128KiB")
    mirror.reach(20)
    assert sum(it["copied"] for it in mirror.topic(f"{name}-wide")["partitions"]) < 100


def test_the_lag_counts_the_records_that_no_fetch_has_told_of(kafka, mirror, name):
    kafka.create(name)
    # At this rate, the next fetch comes minutes later.
    kafka.write(name, ["x" * 500_000])
    mirror.create(kafka.address, "--rate 1KiB")
    mirror.reach(1)
    kafka.write(name, range(5))
    until("the lag has them", lambda: mirror.topic()["lag_records"] == 5)
