"""Queues on any topic and with several partitions, which the workers of SQS and AMQP share."""

import base64
import contextlib
import json
import os
import subprocess
import sys
import urllib.error
import uuid

import botocore.exceptions
import confluent_kafka
import pika
import pytest
import redis

from nodes import SECONDS_MAX, until
from sdk import Queue, bodies, client, entries, handles, refused, unique
from users import AUDITED, Key, require_logins


def connect(nodes, user="guest", password="guest"):
    host, port = nodes.address("amqp", 2).split(":")
    return pika.BlockingConnection(pika.ConnectionParameters(host, port, "/", pika.PlainCredentials(user, password)))


@pytest.fixture
def channel(nodes):
    with connect(nodes) as connection:
        opened = connection.channel()
        opened.confirm_delivery()
        yield opened


def attach(nodes, sqs, topic, options=""):
    name = unique()
    nodes.command(f"queue create {name} --topic {topic} {options}")
    return Queue(sqs, sqs.get_queue_url(QueueName=name)["QueueUrl"])


def new_topic(nodes, partitions=3):
    topic = unique()
    nodes.command(f"topic create {topic} --partitions {partitions}")
    return topic


def fill(nodes, topic):
    for partition in range(3):
        nodes.http(f"/v1/topics/{topic}/messages?partition={partition}", b"%d" % partition)


def get(channel, name):
    return until(f"a message from {name}", lambda: (got := channel.basic_get(name))[0] and got)


def test_each_queue_of_a_topic_gets_every_record_and_its_workers_share_them(nodes, sqs, channel):
    topic = new_topic(nodes)
    billing, shipping = attach(nodes, sqs, topic), attach(nodes, sqs, topic)
    assert "exists already" in nodes.command(f"queue create {billing.name} --topic {topic}")
    for line in f"produce {billing.name} lost", f"consume {billing.name}", f"topic describe {billing.name}":
        assert f"a queue on the topic '{topic}'" in nodes.command(line, fails=True)
    fill(nodes, topic)
    assert channel.queue_declare(billing.name, durable=True).method.message_count == 3
    method, _, body = get(channel, billing.name)
    assert method.message_count == 2
    rest = billing.take(2)
    assert sorted([body.decode(), *bodies(rest)]) == ["0", "1", "2"]
    assert billing.counts() == (0, 3, 0)

    all_three = shipping.take(3)
    assert len({it["MessageId"] for it in all_three}) == 3
    with refused("ReceiptHandleIsInvalid"):
        shipping.delete(rest[0])
    assert len(shipping.delete_message_batch(Entries=handles(all_three))["Successful"]) == 3
    assert (shipping.counts(), billing.counts()) == ((0, 0, 0), (0, 3, 0))

    [listed] = [it for it in nodes.rows(f"queue list {topic}")[0] if it["group"] == billing.name]
    assert listed["kind"] == "attached"
    assert "attached to" in nodes.http(f"/console/queue?topic={topic}&group={billing.name}")
    nodes.command(f"queue delete {billing.name} --yes")
    assert [it["group"] for it in nodes.rows(f"queue list {topic}")[0]] == [shipping.name]
    assert len(nodes.rows(f"consume {topic} --exit-at-end")) == 3


def test_the_workers_of_amqp_share_a_queue_of_sqs_and_its_redrive_policy(create, channel):
    dead = create()
    queue = create(RedrivePolicy=dead.as_target(2), InitialPartitions=2)
    with pytest.raises(pika.exceptions.ChannelClosedByBroker, match="remove 'x-message-ttl'"):
        channel.connection.channel().queue_declare(queue.name, durable=True, arguments={"x-message-ttl": 1})
    channel.queue_declare(queue.name, durable=True)
    channel.basic_publish("", queue.name, b"one", pika.BasicProperties(headers={"shop": "eu"}))
    [message] = queue.take(1)
    assert (message["Body"], message["MessageAttributes"]["shop"]["StringValue"]) == ("one", "eu")
    queue.hide(message, 0)
    channel.basic_nack(get(channel, queue.name)[0].delivery_tag)
    assert bodies(dead.take(1)) == ["one"]
    channel.queue_delete(queue.name)
    with refused("AWS.SimpleQueueService.NonExistentQueue"):
        queue.send("late")


def test_the_workers_of_sqs_share_a_queue_of_amqp(nodes, sqs, channel):
    name = unique()
    channel.queue_declare(name, durable=True, arguments={"x-initial-partitions": 3})
    with refused("InvalidAttributeValue", "AMQP's arguments"):
        sqs.create_queue(QueueName=name, Attributes={"MessageRetentionPeriod": "60"})
    queue = Queue(sqs, sqs.create_queue(QueueName=name, Attributes={"VisibilityTimeout": "600"})["QueueUrl"])
    for body in "abc":
        channel.basic_publish("", name, body)
    assert {it["partition"] for it in nodes.rows(f"consume {name} --exit-at-end")} == {0, 1, 2}
    messages = queue.take(3)
    assert sorted(bodies(messages)) == ["a", "b", "c"]
    queue.delete(*messages)
    queue.send("d", MessageAttributes={"shop": {"DataType": "String", "StringValue": "eu"}})
    _, properties, body = get(channel, name)
    assert (body, properties.headers["shop"]) == (b"d", "eu")
    queue.delete_queue()
    assert name not in nodes.command("topic list")


def test_dead_letters_stay_in_an_attached_queue_or_return_to_it_from_another_one(nodes, sqs, channel):
    topic = new_topic(nodes)
    dead = attach(nodes, sqs, new_topic(nodes))
    target = f"--argument x-dead-letter-exchange= --argument x-dead-letter-routing-key={dead.name}"
    keeping, moving = attach(nodes, sqs, topic), attach(nodes, sqs, topic, target)
    fill(nodes, topic)
    for queue in keeping, moving:
        for _ in range(3):
            channel.basic_reject(get(channel, queue.name)[0].delivery_tag, requeue=False)
    until("they have moved", lambda: dead.counts() == (3, 0, 0) and moving.counts() == (0, 0, 0))
    for queue in keeping, moving:
        until("they are listed", lambda name=queue.name: len(nodes.rows(f"dlq list {name}")) == 3)
        nodes.command(f"dlq redrive {queue.name} --yes")
    assert sorted(bodies(moving.take(3))) == sorted(bodies(keeping.take(3))) == ["0", "1", "2"]
    assert keeping.receive() == dead.receive() == []


def test_a_queue_of_sqs_holds_the_dead_letters_of_both_protocols_and_returns_them(nodes, create, channel):
    def origins(queue):
        return sorted(row["died_in"] for row in nodes.rows(f"dlq list {queue}"))

    dead = create()
    channel.queue_declare(dead.name, durable=True)
    of_sqs, of_amqp, delaying = create(RedrivePolicy=dead.as_target(1)), unique(), unique()
    target = {"x-dead-letter-exchange": "", "x-dead-letter-routing-key": dead.name}
    channel.queue_declare(of_amqp, durable=True, arguments=target)
    channel.queue_declare(delaying, durable=True, arguments=target | {"x-message-ttl": 0})
    channel.basic_publish("", delaying, b"delayed job")
    until("the job is the oldest message", lambda: dead.counts() == (1, 0, 0))
    of_sqs.send("of sqs")
    of_sqs.hide(*of_sqs.take(1), 0)
    channel.basic_publish("", of_amqp, b"of amqp")
    channel.basic_reject(get(channel, of_amqp)[0].delivery_tag, requeue=False)
    until("they have moved", lambda: dead.counts() == (3, 0, 0))
    assert origins(f"{of_sqs.name} --group sqs") == [of_sqs.name]
    assert origins(f"{of_amqp} --group amqp") == [of_amqp]
    assert origins(f"{dead.name} --group sqs") == sorted([of_sqs.name, of_amqp])
    nodes.command(f"dlq redrive {dead.name} --yes")
    assert get(channel, of_amqp)[2] == b"of amqp"
    assert bodies(of_sqs.take(1)) == ["of sqs"]
    assert bodies(dead.take(1)) == ["delayed job"]


def test_dead_letters_of_sqs_move_from_and_to_every_partition(nodes, create):
    dead = create(InitialPartitions=2)
    queue = create(RedrivePolicy=dead.as_target(1), InitialPartitions=3)
    fill(nodes, queue.name)
    first = queue.take(3)
    assert len(queue.change_message_visibility_batch(Entries=handles(first, VisibilityTimeout=0))["Successful"]) == 3
    moved = dead.take(3)
    assert {it["MessageId"]: it["Body"] for it in moved} == {it["MessageId"]: it["Body"] for it in first}
    with refused("InvalidParameterValue", "needs exactly one partition"):
        dead.sqs.start_message_move_task(SourceArn=dead.arn)


def test_fifo_groups_keep_their_order_and_their_deduplication_across_partitions(nodes, create):
    with refused("InvalidParameterValue", "DeduplicationScope"):
        create(fifo=True, InitialPartitions=3)
    queue = create(fifo=True, InitialPartitions=3, DeduplicationScope="messageGroup", ContentBasedDeduplication="true")
    sequences = set()
    for group in "abcdefabcdef":
        batch = entries([f"{group}{number}" for number in range(3)], MessageGroupId=group)
        sequences |= {it["SequenceNumber"] for it in queue.send_message_batch(Entries=batch)["Successful"]}
    assert len(sequences) == 18
    assert len({it["partition"] for it in nodes.rows(f"consume {queue.name} --exit-at-end")}) > 1
    first = queue.receive(ReceiveRequestAttemptId="one", WaitTimeSeconds=5)
    assert sorted(bodies(queue.receive(ReceiveRequestAttemptId="one"))) == sorted(bodies(first))
    seen, messages = [], first
    while messages:
        seen += bodies(messages)
        queue.delete(*messages)
        messages = queue.take(1) if len(seen) < 18 else []
    for group in "abcdef":
        assert [it for it in seen if it[0] == group] == [f"{group}{number}" for number in range(3)]
    assert queue.counts() == (0, 0, 0)


def test_a_fifo_queue_with_partitions_is_not_subscribed_to_a_topic_that_deduplicates_across_groups(sqs, sns, create):
    def fifo_topic(scope):
        attributes = {"FifoTopic": "true", "FifoThroughputScope": scope}
        return sns.create_topic(Name=unique(".fifo"), Attributes=attributes)["TopicArn"]

    queue = create(fifo=True, InitialPartitions=3, DeduplicationScope="messageGroup")
    across_groups, by_group = fifo_topic("Topic"), fifo_topic("MessageGroup")
    with refused("InvalidParameter", "FifoThroughputScope"):
        sns.subscribe(TopicArn=across_groups, Protocol="sqs", Endpoint=queue.arn)
    sns.subscribe(TopicArn=by_group, Protocol="sqs", Endpoint=queue.arn)
    with refused("InvalidParameter", queue.name):
        sns.set_topic_attributes(TopicArn=by_group, AttributeName="FifoThroughputScope", AttributeValue="Topic")

    later = unique(".fifo")
    sns.subscribe(TopicArn=across_groups, Protocol="sqs", Endpoint=queue.arn.replace(queue.name, later))
    attributes = {"FifoQueue": "true", "InitialPartitions": "3", "DeduplicationScope": "messageGroup"}
    with refused("InvalidParameterValue", "FifoThroughputScope"):
        sqs.create_queue(QueueName=later, Attributes=attributes)

    standard = create(InitialPartitions=3)
    sns.subscribe(TopicArn=across_groups, Protocol="sqs", Endpoint=standard.arn)
    for group in "abcdef":
        sns.publish(TopicArn=across_groups, Message="once", MessageGroupId=group, MessageDeduplicationId="same")
    assert standard.counts() == (1, 0, 0)


@pytest.fixture
def streams(nodes):
    host, port = nodes.address("redis").split(":")
    with redis.Redis(host, int(port), protocol=2) as connection:
        yield connection


def test_clients_of_redis_can_look_at_the_group_of_a_queue_but_not_change_it(nodes, sqs, streams):
    key = unique()
    streams.xadd(key, {"value": "job"})
    queue = attach(nodes, sqs, key)
    assert queue.counts() == (1, 0, 0)
    for command in "XGROUP DESTROY {0} {1}", "XGROUP SETID {0} {1} $", "XREADGROUP GROUP {1} me STREAMS {0} >":
        with pytest.raises(redis.ResponseError, match="belongs to a queue"):
            streams.execute_command(*command.format(key, queue.name).split())
    assert streams.xinfo_consumers(key, queue.name) == []
    assert bodies(queue.take(1)) == ["job"]


def test_a_queue_does_not_take_over_a_group_with_consumers_of_redis(nodes, streams):
    topic = new_topic(nodes)
    fill(nodes, topic)
    key = f"highwater:{topic}:2"
    name = unique()
    streams.xgroup_create(key, name, "0")
    streams.xreadgroup(name, "me", {key: ">"})
    assert "read it as a stream" in nodes.command(f"queue create {name} --topic {topic}", fails=True)
    assert streams.xack(key, name, "1-0") == 1
    streams.xgroup_delconsumer(key, name, "me")
    nodes.command(f"queue create {name} --topic {topic}")


def test_a_receipt_handle_does_not_outlive_its_queue(nodes, sqs):
    topic = new_topic(nodes)
    queue = attach(nodes, sqs, topic)
    fill(nodes, topic)
    [message] = queue.take(1)
    queue.delete_queue()
    nodes.command(f"queue create {queue.name} --topic {topic}")
    until("the node knows the new queue", lambda: queue.name in str(sqs.list_queues(QueueNamePrefix=queue.name)))
    with refused("ReceiptHandleIsInvalid"):
        queue.delete(message)
    assert sorted(bodies(queue.take(3))) == ["0", "1", "2"]


def receive_over_http(nodes, name, headers=None):
    headers = {"content-type": "application/json"} | (headers or {})
    return json.loads(nodes.http(f"/v1/queues/{name}/receive", b'{"wait":"5s"}', headers))["messages"]


def test_a_worker_of_http_goes_on_while_a_partition_has_no_leader(start):
    nodes = start(3)
    topic = unique()
    nodes.command(f"topic create {topic} --partitions 3 --replicas 1")
    name = attach(nodes, client("sqs", nodes.url(1)), topic).name
    fill(nodes, topic)
    nodes.kill(3)
    assert len(receive_over_http(nodes, f"{topic}/{name}") + receive_over_http(nodes, f"{topic}/{name}")) == 2


def test_the_denial_of_an_attached_queue_holds_for_those_who_name_its_group(start):
    nodes = require_logins(start(1, AUDITED))
    topic = new_topic(nodes)
    name = attach(nodes, Key(nodes).client(), topic).name
    nodes.command(f"produce {topic} first second")
    [user] = nodes.rows("user create app")
    login = {"authorization": "Basic " + base64.b64encode(f"app:{user['password']}".encode()).decode()}
    nodes.command(f"acl allow app read topic:{topic} group:{name}")
    assert len(receive_over_http(nodes, f"{topic}/{name}", login)) == 1
    nodes.command(f"acl deny app read topic:{name}")
    with pytest.raises(urllib.error.HTTPError, match="403") as caught:
        receive_over_http(nodes, f"{topic}/{name}", login)
    assert f"'read' for topic '{name}'" in caught.value.read().decode()


def test_an_attached_queue_gives_no_more_than_the_rules_of_its_topic(start):
    nodes = require_logins(start(1, AUDITED))
    topic = new_topic(nodes)
    name = attach(nodes, Key(nodes).client(), topic).name
    [user] = nodes.rows("user create app")
    nodes.command(f"acl allow app all topic:{name}*")
    sqs = Key(nodes, "app").client()
    queue = Queue(sqs, sqs.get_queue_url(QueueName=name)["QueueUrl"])

    def check_refused(action, text):
        with connect(nodes, "app", user["password"]) as connection:
            channel = connection.channel()
            channel.confirm_delivery()
            with pytest.raises(pika.exceptions.ChannelClosedByBroker, match="ACCESS_REFUSED") as caught:
                action(channel)
        assert text in caught.value.reply_text

    with refused("AccessDenied", topic):
        queue.receive()
    check_refused(lambda channel: channel.basic_get(name), "read")
    nodes.command(f"acl allow app read topic:{topic}")
    assert queue.receive() == []
    with refused("AccessDenied", topic):
        queue.send("no")
    check_refused(lambda channel: channel.basic_publish("", name, b"no"), "write")
    arguments = {"x-highwater-topic": topic}
    check_refused(lambda channel: channel.queue_declare(f"{name}-2", durable=True, arguments=arguments), topic)
    nodes.command(f"acl allow app write topic:{topic}")
    queue.send("yes")
    assert bodies(queue.take(1)) == ["yes"]


@contextlib.contextmanager
def celery_worker(nodes, queue, results):
    words = ["-m", "celery", "-A", "sharing_worker", "--quiet", "worker", "-P", "solo", "-Q", queue, "--without-mingle"]
    brokers = ";".join(f"amqp://{nodes.address('amqp', node)}" for node in nodes.ids)
    environment = os.environ | {"AMQP_URL": brokers, "RESULTS": str(results)}
    with subprocess.Popen([sys.executable, *words], env=environment, stdin=subprocess.DEVNULL) as worker:
        try:
            yield
        finally:
            worker.kill()


def test_celery_boto3_and_a_kafka_group_each_get_all_records_through_the_death_of_a_node(start, tmp_path):
    nodes = start(3)
    topic = new_topic(nodes, 12)
    sqs = client("sqs", nodes.url(2))
    tasks, polled = attach(nodes, sqs, topic), attach(nodes, sqs, topic)
    polled.set_queue_attributes(Attributes={"VisibilityTimeout": "5"})
    servers = {"bootstrap.servers": ",".join(nodes.address("kafka", node) for node in nodes.ids)}
    producer = confluent_kafka.Producer(servers | {"enable.idempotence": True})
    group = confluent_kafka.Consumer(servers | {"group.id": "audit", "auto.offset.reset": "earliest"})
    group.subscribe([topic])
    results = tmp_path / "results"
    results.touch()
    of_sqs, of_kafka = set(), set()

    def produce(numbers):
        for number in numbers:
            headers = {"content-type": "application/json", "task": "note", "id": str(uuid.uuid4())}
            producer.produce(topic, json.dumps([[number], {}, {}]), partition=number % 12, headers=headers)
        assert producer.flush(SECONDS_MAX) == 0

    def have_all(count):
        of_kafka.update(json.loads(it.value())[0][0] for it in group.consume(100, 0.05) if not it.error())
        # A call fails while a partition has no leader, and its messages then come again.
        with contextlib.suppress(botocore.exceptions.ClientError):
            while messages := polled.receive():
                of_sqs.update(json.loads(body)[0][0] for body in bodies(messages))
                polled.delete_message_batch(Entries=handles(messages))
        of_celery = set(map(int, results.read_text().split()))
        return of_celery == of_sqs == of_kafka == set(range(count))

    with celery_worker(nodes, tasks.name, results), contextlib.closing(group):
        produce(range(60))
        until("all have the first records", lambda: have_all(60), 3 * SECONDS_MAX)
        produce(range(60, 180))
        nodes.kill(1)
        produce(range(180, 240))
        until("all have every record", lambda: have_all(240), 3 * SECONDS_MAX)
        until("all are acked", lambda: have_all(240) and tasks.counts() == polled.counts() == (0, 0, 0))
    assert len(nodes.rows(f"consume {topic} --exit-at-end")) == 240
