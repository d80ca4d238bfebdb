"""Redis's clients read and add to topics that are not streams."""

import json
from concurrent.futures import ThreadPoolExecutor

import pika
import pytest
from confluent_kafka import Consumer, Producer, TopicPartition
from redis import ResponseError

from clients import connect, entries_of, take
from nodes import SECONDS_MAX, until


def create(nodes, client, topic, options="--partitions 1"):
    nodes.command(f"topic create {topic} {options}")
    until("the node knows the topic", lambda: client.exists(f"highwater:{topic}:0"))


def records(nodes, topic):
    return [json.loads(line) for line in nodes.command(f"consume {topic} --exit-at-end -o json").splitlines()]


def test_a_topic_with_one_partition_goes_by_its_name(nodes, here, there, key):
    create(nodes, there, key)
    nodes.command(f"produce {key} tea")
    assert there.xadd(key, {"to": "ada"}) == "1-1"
    entries = [("1-0", {"value": "tea"}), ("1-1", {"to": "ada"})]
    assert (here.xrange(key), here.type(key), here.xlen(key)) == (entries, "stream", 2)
    there.xgroup_create(key, "g", "0", mkstream=True)
    assert take(there, key) == entries
    assert here.xack(key, "g", "1-0", "1-1") == 2
    assert [it["value"] for it in records(nodes, key)] == ["tea", '{"to":"ada"}']


def test_readers_by_name_are_told_of_new_partitions(nodes, here, key):
    create(nodes, here, key)
    here.xgroup_create(key, "g", "0")
    reader = connect(nodes, client_name=key)
    with ThreadPoolExecutor() as pool:
        reads = [pool.submit(reader.xread, {key: "0"}, block=0), pool.submit(take, reader, key, block=0)]
        until("both wait", lambda: [it["flags"] for it in here.client_list() if it["name"] == key] == ["b", "b"])
        nodes.command(f"topic alter {key} --partitions 2")
        for read in reads:
            assert f"has 2 partitions; read them as 'highwater:{key}:0'" in str(read.exception(SECONDS_MAX))


def test_both_keys_of_a_partition_keep_the_order_of_a_transaction(nodes, here, key):
    create(nodes, here, key)
    transaction = here.pipeline()
    for name in (key, f"highwater:{key}:0", key):
        transaction.xadd(name, {"a": "1"})
    assert transaction.execute() == ["1-0", "1-1", "1-2"]


def test_a_lock_may_have_the_name_of_a_topic(nodes, here, key):
    create(nodes, here, key)
    here.xadd(key, {"value": "kept"})
    assert here.set(key, "mine", nx=True, ex=1_000)
    assert (here.type(key), here.ttl(key) > 900) == ("string", True)
    assert here.delete(key) == 1
    assert (here.get(key), here.type(key), here.xlen(key)) == (None, "stream", 1)


def test_kafka_gets_the_value_the_key_and_the_headers_in_its_own_partition(nodes, here, key):
    create(nodes, here, key, "--partitions 5")
    settings = {"bootstrap.servers": nodes.address("kafka")}
    producer, reports = Producer(settings | {"partitioner": "murmur2"}), []
    producer.produce(key, b"first", b"anna", on_delivery=lambda _, message: reports.append(message.partition()))
    assert producer.flush(SECONDS_MAX) == 0
    fields = {"key": "anna", "trace": "t1", "value": "paid"}
    assert here.xadd(key, fields) == "1-1"
    consumer = Consumer(settings | {"group.id": key})
    consumer.assign([TopicPartition(key, reports[0], 1)])
    message = consumer.poll(SECONDS_MAX)
    consumer.close()
    assert (message.key(), message.value(), message.headers()) == (b"anna", b"paid", [("trace", b"t1")])
    assert here.xrange(f"highwater:{key}:{reports[0]}", "1-1") == [("1-1", fields)]


def test_a_pipeline_keeps_its_order_around_refused_entries(nodes, there, key):
    create(nodes, there, key, "--partitions 3")
    partition = f"highwater:{key}:2"
    pipeline = there.pipeline(transaction=False)
    for words in (
        "* value a",
        "5-5 value refused",
        "IDMP me 1 * value b",
        "* value refused value too",
        "IDMP me 1 * value b",
        "MAXLEN 1 * value refused",
        "NOMKSTREAM * value c",
    ):
        pipeline.execute_command("XADD", partition, *words.split())
    answers = ["error" if isinstance(it, ResponseError) else it for it in pipeline.execute(raise_on_error=False)]
    assert answers == ["1-0", "error", "1-1", "error", "1-1", "error", "1-2"]
    assert [fields["value"] for _, fields in there.xrange(partition)] == ["a", "b", "c"]
    with pytest.raises(ResponseError, match="partition 3"):
        there.xadd(f"highwater:{key}:3", {"value": "lost"})
    assert len(records(nodes, key)) == 3


def test_nothing_of_another_topic_can_be_deleted(nodes, here, key):
    create(nodes, here, key)
    here.xadd(key, {"value": "kept"})
    for change in ("XDEL {} 1-0", "XTRIM {} MAXLEN 0", "EXPIRE {} 1", "XSETID {} 9-9", "DEL {}"):
        with pytest.raises(ResponseError, match="WRONGTYPE"):
            here.execute_command(*change.format(key).split())
    assert here.xlen(key) == 1


def test_redis_and_amqp_read_each_other_as_text(nodes, here, key):
    host, port = nodes.address("amqp").split(":")
    with pika.BlockingConnection(pika.ConnectionParameters(host, int(port))) as connection:
        channel = connection.channel()
        channel.confirm_delivery()
        channel.queue_declare(key, durable=True)
        properties = pika.BasicProperties(content_type="text/plain", headers={"count": 200}, delivery_mode=2)
        channel.basic_publish("", key, "tea", properties)
        [(_, fields)] = entries_of(here.xread({key: "0"}))
        assert [fields["value"], fields["content-type"], fields["count"]] == ["tea", "text/plain", "200"]
        here.xadd(key, {"value": "cake", "content-type": "text/html"})
        deliveries = channel.consume(key, auto_ack=True, inactivity_timeout=SECONDS_MAX)
        next(deliveries)
        _, properties, body = next(deliveries)
        assert (body, properties.content_type) == (b"cake", "text/html")
