"""Rules, quotas and the audit, on three nodes."""

import time
from concurrent.futures import ThreadPoolExecutor

import pytest

from nodes import until
from sdk import Queue, bodies, refused, unique
from users import AUDITED, Key, audited, require_logins

SNS_ACTIONS = """CreateTopic DeleteTopic GetTopicAttributes SetTopicAttributes Subscribe Unsubscribe Publish
    ListSubscriptionsByTopic GetSubscriptionAttributes SetSubscriptionAttributes TagResource UntagResource
    ListTagsForResource PublishBatch"""


@pytest.fixture(scope="module")
def cluster(start):
    return require_logins(start(3, AUDITED))


@pytest.fixture(scope="module")
def admin(cluster):
    return Key(cluster)


@pytest.fixture(scope="module")
def stranger(cluster):
    return Key.of_new_user(cluster)


@pytest.fixture
def queue(admin):
    return Queue.create(admin.client())


def fitting(shape, values):
    """Return those of the values that an action takes."""
    found = {name: values[name] for name in shape.members if name in values}
    batches = [name for name in shape.members if name.endswith("Entries")]
    return found | {name: [fitting(shape.members[name].member, values)] for name in batches}


def all_refused(sdk, code, actions, values):
    methods = {action: method for method, action in sdk.meta.method_to_api_mapping.items()}
    for action in actions:
        with refused(code, "has no permission"):
            getattr(sdk, methods[action])(**fitting(sdk.meta.service_model.operation_model(action).input_shape, values))


def test_a_user_without_rules_can_do_nothing_to_a_queue_and_cannot_tell_that_it_exists(cluster, stranger, queue):
    Queue.create(queue.sqs, RedrivePolicy=queue.as_target(1))
    queue.send("kept")
    values = {
        "ReceiptHandle": queue.take(1, VisibilityTimeout=600)[0]["ReceiptHandle"],
        "TaskHandle": queue.sqs.start_message_move_task(SourceArn=queue.arn)["TaskHandle"],
        "Attributes": {"DelaySeconds": "1"},
        "AWSAccountIds": ["123456789012"],
        "Actions": ["SendMessage"],
        "VisibilityTimeout": 0,
        "Tags": {"a": "b"},
        "TagKeys": ["a"],
    } | dict.fromkeys(["Id", "Label", "MessageBody"], "a")
    sqs = stranger.client(node=cluster.leader(queue.name) + 1)
    actions = [it for it in sqs.meta.service_model.operation_names if it != "ListQueues"]
    for suffix in ("", "-missing"):
        names = {"QueueName": queue.name + suffix, "QueueUrl": queue.url + suffix, "SourceArn": queue.arn + suffix}
        all_refused(sqs, "AccessDenied", actions, values | names)
    assert not sqs.list_queues().get("QueueUrls")
    assert sum(queue.counts()) == 1
    audited(cluster, user=stranger.user, action="send_message", resource=f"topic:{queue.name}", outcome="denied")
    audited(cluster, user="admin", action="create_sqs_queue", resource=f"topic:{queue.name}", outcome="ok")


def test_a_user_without_rules_can_do_nothing_to_a_topic_and_cannot_tell_that_it_exists(admin, stranger, queue):
    owner, sns, name = admin.client("sns"), stranger.client("sns", 2), unique()
    topic, target = owner.create_topic(Name=name)["TopicArn"], {"Protocol": "sqs", "Endpoint": queue.arn}
    subscription = owner.subscribe(TopicArn=topic, **target)["SubscriptionArn"]
    names = {"Name": name, "TopicArn": topic, "ResourceArn": topic, "SubscriptionArn": subscription}
    values = target | {"Tags": [{"Key": "a", "Value": "b"}], "TagKeys": ["a"]}
    values |= dict.fromkeys(["Id", "Message", "AttributeName", "AttributeValue"], "a")
    for asked in (name, "missing"):
        values |= {field: text.replace(name, asked) for field, text in names.items()}
        all_refused(sns, "AuthorizationError", SNS_ACTIONS.split(), values)
    assert sns.list_topics()["Topics"] == sns.list_subscriptions()["Subscriptions"] == []


def test_one_rule_is_enough_to_send_or_to_receive_on_every_node(cluster, queue):
    writer, reader = (Key.of_new_user(cluster, f"{it} topic:{queue.name}") for it in ("write", "read"))
    for node in cluster.ids:
        written, read = queue.via(writer.client(node=node)), queue.via(reader.client(node=node))
        written.send(f"via {node}")
        taken = read.take(1)
        assert bodies(taken) == [f"via {node}"]
        read.delete(*taken)
    for forbidden in (written.receive, read.purge_queue, lambda: read.send("no")):
        with refused("AccessDenied"):
            forbidden()


def test_no_detour_leads_into_a_queue_or_out_of_a_topic_of_others(cluster, queue):
    cluster.command("topic create others --partitions 1")
    key = Key.of_new_user(cluster, "all topic:own* topic:amq.sns.own*", "create topic:others", "read topic:others")
    sqs, sns = key.client(), key.client("sns")
    own, dead = (Queue(sqs, sqs.create_queue(QueueName=it)["QueueUrl"]) for it in ("own", "own-dead"))
    own.set_queue_attributes(Attributes={"RedrivePolicy": dead.as_target(1)})
    topic, missing_rule = sns.create_topic(Name="own")["TopicArn"], f"'write' for topic '{queue.name}'"
    with refused("AccessDenied", missing_rule):
        own.set_queue_attributes(Attributes={"RedrivePolicy": queue.as_target(1)})
    with refused("AccessDenied", missing_rule):
        sqs.start_message_move_task(SourceArn=dead.arn, DestinationArn=queue.arn)
    with refused("AuthorizationError", missing_rule):
        sns.subscribe(TopicArn=topic, Protocol="sqs", Endpoint=queue.arn)
    with refused("AccessDenied", "'alter' for topic 'others'"):
        sqs.create_queue(QueueName="others")


def test_a_publisher_needs_no_rule_for_the_subscribed_queues_and_pays_for_its_bytes(cluster, admin, queue):
    owner = admin.client("sns")
    topic = owner.create_topic(Name="news")["TopicArn"]
    owner.subscribe(TopicArn=topic, Protocol="sqs", Endpoint=queue.arn, Attributes={"RawMessageDelivery": "true"})
    key = Key.of_new_user(cluster, "write topic:amq.sns.news:exchange", quota="producer_byte_rate=10000")
    sns, began = key.client("sns", cluster.leader(queue.name) + 1), time.monotonic()
    sns.publish(TopicArn=topic, Message="x" * 14_000)
    assert time.monotonic() - began >= 0.39
    assert bodies(queue.take(1)) == ["x" * 14_000]


@pytest.mark.parametrize("quota", ["producer_byte_rate=10000", "consumer_byte_rate=10000", "request_rate=2"])
def test_a_quota_delays_what_exceeds_the_share_of_one_second(cluster, queue, quota):
    key = Key.of_new_user(cluster, f"all topic:{queue.name}", quota=quota)
    limited, began = queue.via(key.client(node=cluster.leader(queue.name) + 1)), time.monotonic()
    limited.send("x" * 14_000)
    limited.delete(*limited.take(1))
    assert time.monotonic() - began >= 0.39


@pytest.mark.parametrize("distance", [0, 1], ids=["leader", "follower"])
def test_a_withdrawn_key_ends_a_waiting_poll(cluster, queue, distance):
    def ends_while_waiting():
        key = Key(cluster)
        polled = queue.via(key.client(node=cluster.leader(queue.name) + distance))
        with ThreadPoolExecutor() as pool:
            poll = pool.submit(polled.receive, WaitTimeSeconds=20)
            key.delete()
            with refused("InvalidClientTokenId"):
                poll.result()
        # A poll that arrives after the withdrawal gets another text.
        return "no longer valid" in str(poll.exception())

    until("a poll has begun before the withdrawal", ends_while_waiting)
