"""What each protocol gets from the copy of a topic. The source is a node."""

import json
import subprocess
import time

import pytest
from confluent_kafka import KafkaException, TopicPartition
from redis import ResponseError

from clients import connect, take
from jobs import Amqp, Sqs, send_for_a_reason
from mirror import Mirror
from nodes import BINARY, SECONDS_MAX, until
from topics import Topics, results


@pytest.fixture(scope="module")
def source(start):
    return Topics(start(1).address("kafka"))


def copy(source, mirror, topic):
    source.create(topic)
    source.write(topic, ["job"])
    mirror.create(source.address)
    mirror.reach(1, topic=topic)


def test_a_copy_is_read_as_a_log_and_as_a_queue_and_refuses_writes(source, mirror, name):
    copy(source, mirror, name)
    assert mirror.copy.values(name) == ["job"]
    assert mirror.nodes.command(f"consume {name} --exit-at-end") == "job\n"
    assert mirror.nodes.command(f"queue work {name} --group workers --exit-when-empty -- cat") == "job"
    assert "job" in mirror.nodes.http(f"/v1/topics/{name}/0/messages?from=start")
    assert "read-only copy" in mirror.nodes.command(f"produce {name} more", fails=True)
    with pytest.raises(AssertionError, match="INVALID"):
        mirror.copy.write(name, ["more"])


@pytest.mark.parametrize(("kind", "ending"), [(Amqp, "amqp"), (Sqs, "sqs")])
def test_a_queue_adopts_a_copy(source, mirror, name, kind, ending):
    copy(source, mirror, f"{name}-{ending}")
    queue = kind(mirror.nodes, name)
    queue.declare()
    job, lease = until("the job", queue.take)
    queue.finish(lease)
    assert job == "job"
    with pytest.raises(Exception, match="read-only copy"):
        send_for_a_reason(queue)


def test_a_worker_of_redis_waits_for_a_copy_and_leaves_no_stream_in_its_place(source, mirror, name):
    redis, key = connect(mirror.nodes, 1), f"highwater:{name}:0"
    with pytest.raises(ResponseError, match="there is no topic"):
        redis.xgroup_create(key, "g", "0", mkstream=True)
    copy(source, mirror, name)
    redis.xgroup_create(key, "g", "0", mkstream=True)
    assert take(redis, key) == [("1-0", {"value": "job"})]
    with pytest.raises(ResponseError, match="read-only copy"):
        redis.xadd(key, {"value": "more"})


def test_a_full_disk_is_a_problem_of_the_mirror(source, start, name):
    mirror = Mirror(start(1), name)
    source.create(name)
    # Each fetch has one batch, so the first after a failure only compares the end of the copy.
    source.write(name, ["x" * 10_000])
    mirror.create(source.address, "--rate 20KiB")
    mirror.reach(1)
    mirror.nodes.settings = {"data.free_bytes_min": "1000TiB"}
    mirror.nodes.restart()
    source.write(name, ["y" * 10_000])
    mirror.problem("disk")


def test_a_copy_that_was_restored_from_a_bucket_names_that_cause(source, start, name, tmp_path):
    settings = {"bucket.url": str(tmp_path), "bucket.interval": "1s", "topic.default_remote_storage": True}
    mirror = Mirror(start(1, settings), name)
    copy(source, mirror, name)
    until("it is uploaded", lambda: list(tmp_path.glob("topics/*/0/manifests/*")))
    mirror.nodes.stop(1)
    mirror.nodes.restore()
    source.write(name, ["later"])
    mirror.nodes.start()
    assert "copy it again" in mirror.problem("a restore or a recovery of this cluster")
    until("the lag is known", lambda: mirror.topic()["lag_records"] == 1)
    mirror.nodes.command(f"topic delete {name} --yes")
    mirror.reach(2)


def test_health_names_a_route_into_a_copy(source, mirror, name):
    copy(source, mirror, f"{name}-amqp")
    Amqp(mirror.nodes, name).declare()
    assert f"exchange '{name}-amqp' leads there" in " ".join(mirror.nodes.output("cluster health").split())


def test_the_dry_run_of_a_promotion_needs_the_source(start, mirror, name):
    source = start(1)
    copy(Topics(source.address("kafka")), mirror, name)
    mirror.run("promote", "--dry-run")
    source.kill(1)
    assert "cannot read from the source" in mirror.run("promote", "--dry-run", fails=True)


def test_the_dry_run_of_a_promotion_names_a_topic_that_is_still_written(source, mirror, name):
    copy(source, mirror, name)
    command = [BINARY, "mirror", "promote", name, "--dry-run", "--server", mirror.nodes.address("grpc")]
    assert "still write" not in subprocess.run(command, capture_output=True, text=True, check=True).stderr
    with subprocess.Popen(command, stdout=subprocess.DEVNULL, stderr=subprocess.PIPE, text=True) as dry_run:
        producer = source.producer()
        until("the dry run has ended", lambda: source.write(name, ["more"], producer) or dry_run.poll() == 0)
        assert f"producers still write to topic '{name}'" in dry_run.stderr.read()


def test_a_mirror_is_not_promoted_without_a_topic_that_it_selects(source, mirror, name):
    mirror.create(source.address)
    assert "waiting for a first topic" in mirror.run("promote", "--timeout 5s", fails=True)
    for cluster, topic in ((source, name), (mirror.copy, f"{name}-here"), (source, f"{name}-here")):
        cluster.create(topic)
    mirror.reach(0)
    assert f"wait for topic '{name}-here'" in mirror.run("promote", "--dry-run", fails=True)
    assert f"waiting for topic '{name}-here'" in mirror.run("promote", "--timeout 5s", fails=True)
    mirror.run("update", f"--topic {name}* --topic mistyped --exclude-topic {name}-here")
    assert "waiting for topic 'mistyped'" in mirror.run("promote", "--timeout 5s", fails=True)
    source.create(f"other-{name}")
    plan = json.loads(mirror.run("update", "--exclude-topic mistyped -o json"))
    assert [it["name"] for it in plan["topics"]] == [name], "the earlier patterns stay"
    mirror.run("promote")


def test_a_failover_shows_the_last_known_end_of_a_lost_source(start, mirror, name):
    source = start(1)
    copy(Topics(source.address("kafka")), mirror, name)
    source.kill(1)
    assert json.loads(mirror.run("failover", "--yes -o json"))["topics"][0]["partitions"][0]["source_end"] == 1


def test_a_refused_transaction_leaves_no_marker_in_a_copy(source, mirror, name):
    copy(source, mirror, name)
    producer = mirror.copy.producer(transactional_id=name)
    producer.begin_transaction()
    producer.produce(name, "refused")
    with pytest.raises(KafkaException):
        producer.commit_transaction(SECONDS_MAX)
    # This returns when the transaction has ended in all its partitions.
    mirror.copy.producer(transactional_id=name)
    assert mirror.copy.end(name) == 1
    source.write(name, ["next"])
    until("the copy goes on", lambda: mirror.copy.values(name) == ["job", "next"])


def test_a_deletion_at_the_source_waits_for_the_queues_here(source, mirror, name):
    copy(source, mirror, name)
    mirror.nodes.command(f"queue set {name} --group workers")
    results(source.admin.delete_records([TopicPartition(name, 0, 1)]))
    source.write(name, ["-next"])
    mirror.reach(2)
    assert mirror.nodes.command(f"queue work {name} --group workers --exit-when-empty -- cat") == "job-next"
    until("the deletion follows", lambda: mirror.copy.values(name) == ["-next"])


def test_a_promotion_waits_for_a_group_that_reads_at_the_source(source, mirror, name):
    copy(source, mirror, name)
    for offset in (0, 1):
        source.commit(name, name, offset)
        until("the position follows", lambda offset=offset: mirror.copy.offsets(name) == [offset])
    assert f"group '{name}', which still reads" in mirror.run("promote", "--timeout 3s", fails=True)
    mirror.run("promote")


def test_verify_names_a_topic_that_the_source_has_deleted_and_compares_the_others(source, mirror, name):
    source.create(f"{name}-deleted")
    copy(source, mirror, name)
    mirror.reach(0, topic=f"{name}-deleted")
    results(source.admin.delete_topics([f"{name}-deleted"]))
    mirror.problem("the source has deleted it")
    assert f"topic '{name}-deleted' is no longer copied" in mirror.run("verify", fails=True)
    assert "equal records: 1;" in mirror.nodes.output(f"mirror verify {name}")


def test_a_deleted_queue_holds_up_a_promotion_only_if_it_is_there_again(source, mirror, name):
    queue = f"{name}-queue"
    source.create(queue, retention_queues="interest")
    copy(source, mirror, name)
    mirror.reach(0, topic=queue)
    results(source.admin.delete_topics([queue]))
    mirror.problem("the source has deleted it")
    source.create(queue)
    assert "created it again" in mirror.run("promote", fails=True)
    results(source.admin.delete_topics([queue]))
    mirror.run("promote")


def test_an_interrupted_promotion_is_cancelled(source, mirror, name):
    copy(source, mirror, name)
    producer = source.producer(transactional_id=name)
    producer.begin_transaction()
    source.write(name, ["undecided"], producer)
    with subprocess.Popen([BINARY, "mirror", "promote", name, "--server", mirror.nodes.address("grpc")]) as promotion:
        until("the promotion waits", lambda: mirror.topic()["state"] == "promoting")
        promotion.terminate()
    assert mirror.topic()["state"] == "copying"


def test_a_copy_goes_on_while_its_only_replica_is_moved(source, start, name):
    mirror = Mirror(start(3, {"topic.default_replicas": 1}), name)
    copy(source, mirror, name)
    for _ in mirror.nodes.ids:
        node = mirror.nodes.leader(name) % 3 + 1
        mirror.nodes.command(f"cluster move {name} --to {node}")

        def has_moved(node=node):
            source.write(name, range(10))
            partition = mirror.nodes.rows(f"topic describe {name}")[0]["partitions"][0]
            return partition["leader"] == node and partition["replicas"] == [node]

        until("the partition has moved", has_moved)
    mirror.run("promote")
    assert mirror.copy.read(name) == source.read(name)


def test_the_copy_and_its_comparison_keep_to_the_rate(source, mirror, name):
    source.create(name)
    source.write(name, ["x" * 10_000] * 40, source.producer(batch_num_messages=1))
    began = time.monotonic()
    mirror.create(source.address, "--rate 100KiB")
    mirror.reach(40)
    copied = time.monotonic()
    mirror.run("verify")
    assert min(copied - began, time.monotonic() - copied) > 3
