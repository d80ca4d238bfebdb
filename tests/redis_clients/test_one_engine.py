"""A stream is a topic, and its group a queue, for every other protocol and for the operator."""

import json
import re
import shlex
from pathlib import Path
from urllib.parse import quote

import pytest
from confluent_kafka import Consumer, Producer, TopicPartition
from confluent_kafka.admin import AdminClient
from redis import ResponseError

from clients import fill, take
from nodes import SECONDS_MAX, until


def values(nodes, topic):
    return nodes.command(f"consume {topic} --exit-at-end").splitlines()


def test_kafka_reads_entries_without_the_deleted_ones_and_adds_its_own(nodes, here, key):
    ids = [here.xadd(key, fields) for fields in ({"a": "1"}, {"secret": "2"}, {"value": "plain"})]
    here.xdel(key, ids[1])
    settings = {"bootstrap.servers": nodes.address("kafka")}
    producer = Producer(settings)
    producer.produce(key, b"foreign", timestamp=1_000)
    assert producer.flush(SECONDS_MAX) == 0
    consumer = Consumer(settings | {"group.id": key})
    consumer.assign([TopicPartition(key, 0, 0)])
    assert [consumer.poll(SECONDS_MAX).value() for _ in range(3)] == [b'{"a":"1"}', b"plain", b"foreign"]
    consumer.close()
    assert [fields for _, fields in here.xrange(key, f"({ids[2]}")] == [{"value": "foreign"}]


def test_the_last_id_outlasts_a_deletion_by_offset(nodes, here, key):
    here.xadd(key, {"a": "1"}, id="5-0")
    admin = AdminClient({"bootstrap.servers": nodes.address("kafka")})
    for deletion in admin.delete_records([TopicPartition(key, 0, 1)]).values():
        deletion.result(SECONDS_MAX)
    stream = here.xinfo_stream(key)
    assert (stream["length"], stream["last-generated-id"]) == (0, "5-0")


def test_an_entry_behind_an_open_transaction_does_not_look_missing(nodes, here, key):
    fill(here, key, 1)
    producer = Producer({"bootstrap.servers": nodes.address("kafka"), "transactional.id": key})
    producer.init_transactions(SECONDS_MAX)
    producer.begin_transaction()
    producer.produce(key, b"foreign")
    producer.flush(SECONDS_MAX)
    hidden = here.xadd(key, {"a": "1"})
    with pytest.raises(ResponseError, match="open transaction"):
        here.xdel(key, hidden)
    producer.commit_transaction(SECONDS_MAX)
    until("all entries are visible", lambda: here.xlen(key) == 3)
    assert here.xdel(key, hidden) == 1


def test_the_operator_sees_and_replays_a_group(nodes, here, key):
    ids = fill(here, key, 3)
    here.xack(key, "g", take(here, key, count=2)[0][0])
    state = json.loads(nodes.http(f"/v1/queues/{key}/g"))
    assert (state["waiting"], state["leased"]) == (1, 1)
    assert key in nodes.http(f"/console/messages?topic={key}")
    assert "until it is acked or claimed" in nodes.http(f"/console/queue?topic={key}&group=g")
    nodes.command(f"queue replay {key} --group g --from start")
    until("the acked entry comes again", lambda: ids[0] in dict(take(here, key)))


def test_the_operator_names_a_stream_by_its_key(nodes, here, key):
    name = f"{key}:small images"
    shown = f"{key}:small%20images"
    fill(here, name, 1)
    [queue] = nodes.rows(f"queue list {shown}")[0]
    assert (queue["name"], queue["kind"], queue["stream"]) == ("g", "redis", shown)
    for command in ("queue list", "topic list"):
        assert shown in nodes.command(command)
    topic = queue["topic"]
    for page in (
        f"queues?search={key}",
        f"topics?search={key}",
        f"queue?topic={topic}&group=g",
        f"topic?topic={topic}",
        f"topic?topic={quote(shown)}",
        f"queue?topic={quote(shown)}&group=g",
    ):
        assert shown in nodes.http(f"/console/{page}")
    nodes.command(f"produce {shown} tea")
    assert values(nodes, shown) == ['{"n":"0"}', "tea"]
    for command in ("queue stats {}", "queue stats {} --group g", "dlq list {}", "dlq list {} --group g"):
        nodes.command(command.format(shown))
    assert "no Redis stream has the key" in nodes.command(f"topic delete {key}:other --yes", fails=True)
    nodes.command(f"topic delete {shown} --yes")
    until("the stream is gone", lambda: not here.exists(name))


def test_a_limit_of_attempts_makes_dead_letters(nodes, here, key):
    [poison] = fill(here, key, 1)
    nodes.command(f"queue set {key} --group g --max-attempts 2")
    take(here, key)
    assert [len(here.xclaim(key, "g", "c", 0, [poison])) for _ in range(2)] == [1, 0]
    assert here.xpending(key, "g")["pending"] == 0
    [dead] = nodes.rows(f"dlq list {key} --group g")
    assert dead["attempts"][-1]["number"] == 2
    nodes.command(f"dlq redrive {key} --group g --yes")
    assert take(here, key, block=0) == [(poison, {"n": "0"})]


def test_the_partitions_of_another_topic_are_read_by_offsets(nodes, here, key):
    nodes.command(f"topic create {key} --partitions 3")
    producer = Producer({"bootstrap.servers": nodes.address("kafka"), "transactional.id": key})
    producer.init_transactions(SECONDS_MAX)
    for value, timestamp in (("a", 9_000), ("aborted", 5_000), ("b", 1_000)):
        producer.begin_transaction()
        producer.produce(key, value, partition=2, timestamp=timestamp)
        producer.flush(SECONDS_MAX)
        (producer.abort_transaction if value == "aborted" else producer.commit_transaction)(SECONDS_MAX)
    entries, partition = [("1-0", {"value": "a"}), ("1-4", {"value": "b"})], f"highwater:{key}:2"
    until("all is committed", lambda: here.xrange(partition) == entries)
    assert (here.xrange(partition, "(1-0"), here.xrevrange(partition, "1-3")) == (entries[1:], entries[:1])
    assert nodes.command(f"message where {key} --partition 2 --id 1-4").startswith(f"{key}-2 4,")
    assert (here.xlen(partition), here.exists(f"highwater:{key}:3")) == (2, 0)
    here.xgroup_create(partition, "g", "1-0")
    assert take(here, partition) == entries[1:]
    assert here.xack(partition, "g", "1-4") == 1
    nodes.command(f"queue delete {key} --group g --yes")
    assert here.xinfo_groups(partition) == []
    with pytest.raises(ResponseError, match=f"as 'highwater:{key}:0'"):
        here.xrange(key)
    for change in ("XDEL {} 1-0", "XTRIM {} MAXLEN 0", "EXPIRE {} 1", "XSETID {} 9-9", "DEL {}"):
        with pytest.raises(ResponseError, match="WRONGTYPE"):
            here.execute_command(*change.format(partition).split())


def test_an_entry_is_found_by_its_id(nodes, here, key):
    chosen, generated = here.xadd(key, {"value": "a"}, id="5-1"), here.xadd(key, {"value": "b"})
    for offset, entry in enumerate((chosen, generated)):
        assert nodes.command(f"message where {key} --id {entry}").startswith(f"{key}-0 {offset},")


def test_a_tombstone_has_no_value_and_headers_replace_no_field(nodes, here, key):
    nodes.command(f"topic create {key}")
    nodes.command(f"produce {key} --key anna --tombstone -H key=other")
    assert here.xrange(f"highwater:{key}:0") == [("1-0", {"key": "anna", "header.key": "other"})]


def test_a_refused_key_fails_a_command_before_the_others_are_read_or_deleted(nodes, here, key):
    fill(here, key, 1)
    nodes.command(f"topic create {key}-topic --partitions 2")
    for command in (f"XREAD STREAMS {key} {key}-topic 0 0", f"DEL {key} {key}-topic"):
        with pytest.raises(ResponseError, match="WRONGTYPE"):
            here.execute_command(*command.split())
    assert here.xlen(key) == 1


def test_a_topic_can_be_made_for_a_stream(nodes, here, key):
    assert "'app_jobs-" in nodes.command("topic create other --config stream.name=app:jobs", fails=True)
    nodes.command(f"topic create {key}-2 --partitions 1 --config stream.name={key}-2")
    until("the node knows it", lambda: here.exists(f"{key}-2"))
    here.xadd(f"{key}-2", {"value": "x"})
    assert values(nodes, f"{key}-2") == ["x"]


def test_the_first_message_of_the_manual_arrives(nodes, here):
    page = (Path(__file__).parents[2] / "docs/protocols/redis.md").read_text()
    lines = re.findall(r"^\$ redis-cli (.*)", page, re.MULTILINE)
    answers = [here.execute_command(*shlex.split(line)) for line in lines]
    assert "ada" in str(answers[2])
    assert values(nodes, "jobs") == ['{"to":"ada"}']


def test_the_uptime_is_that_of_the_node(here):
    machine = float(Path("/proc/uptime").read_text().split()[0])
    assert here.info("server")["uptime_in_seconds"] < machine - 1
