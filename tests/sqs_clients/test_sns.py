"""SNS: topics, subscriptions, and the copies that queues get."""

import functools
import json
import re
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest

from endpoint import is_authentic
from sdk import Queue, bodies, client, refused, unique

INVALID = "InvalidParameter"
RAW = {"RawMessageDelivery": "true"}


@pytest.fixture
def topic(sns):
    return sns.create_topic(Name=unique())["TopicArn"]


def fifo_topic(sns, **attributes):
    return sns.create_topic(Name=unique(".fifo"), Attributes={"FifoTopic": "true"} | attributes)["TopicArn"]


def subscribe(sns, topic, queue, **attributes):
    return sns.subscribe(TopicArn=topic, Protocol="sqs", Endpoint=queue.arn, Attributes=attributes)["SubscriptionArn"]


def change(sns, subscription, name, value):
    sns.set_subscription_attributes(SubscriptionArn=subscription, AttributeName=name, AttributeValue=value)


def typed(kind, value):
    return {"DataType": kind, "BinaryValue" if kind == "Binary" else "StringValue": value}


def holds(queue, expected):
    taken = queue.take(len(expected), VisibilityTimeout=600)
    assert bodies(taken) == list(expected)
    queue.delete(*taken)
    assert queue.receive() == []


def test_a_message_arrives_in_the_envelope_and_raw(sns, topic, create):
    wrapped, raw, text = create(), create(), '<a b="ü">&\r\n'
    subscription = subscribe(sns, topic, wrapped)
    subscribe(sns, topic, raw, **RAW)
    attributes = {"n": typed("Number", "1.5"), "b": typed("Binary", b"\xff")}
    sent = sns.publish(TargetArn=topic, Message=text, Subject="s", MessageAttributes=attributes)
    [envelope], [plain] = map(json.loads, bodies(wrapped.take(1))), raw.take(1)
    assert is_authentic(envelope)
    del envelope["Signature"], envelope["SigningCertURL"]
    assert envelope.pop("UnsubscribeURL").endswith(f"/?Action=Unsubscribe&SubscriptionArn={subscription}")
    assert re.fullmatch(r"[\d-]{10}T[\d:]{8}\.\d{3}Z", envelope.pop("Timestamp"))
    assert envelope == {
        "Type": "Notification",
        "MessageId": sent["MessageId"],
        "TopicArn": topic,
        "Subject": "s",
        "SignatureVersion": "1",
        "Message": text,
        "MessageAttributes": {"n": {"Type": "Number", "Value": "1.5"}, "b": {"Type": "Binary", "Value": "/w=="}},
    }
    assert (plain["Body"], plain["MessageAttributes"]) == (text, attributes)


def test_the_largest_envelope_fits_a_queue(sns, topic, create):
    subscribe(sns, topic, queue := create())
    sns.set_topic_attributes(TopicArn=topic, AttributeName="MaximumMessageSize", AttributeValue=str(2**20))
    sns.publish(TopicArn=topic, Message=(text := "\x01" * (2**20 - 3) + "\uffff"))
    assert json.loads(queue.take(1)[0]["Body"])["Message"] == text


def test_a_batch_is_valid_as_a_whole_and_selects_the_text_for_queues(sns, topic, create):
    subscribe(sns, topic, queue := create(), **RAW)
    texts = [{"default": "a", "email": "x"}, {"sqs": "x"}, {"default": "x", "sqs": "b"}]
    batch = [{"Id": str(n), "Message": json.dumps(it), "MessageStructure": "json"} for n, it in enumerate(texts)]
    publish = functools.partial(sns.publish_batch, TopicArn=topic)
    for wrong, code, text in [
        (batch, INVALID, "No default entry"),
        (batch[:1] * 2, "BatchEntryIdsNotDistinct", "have the same Id"),
        ([batch[0] | {"Id": "a.b"}], "InvalidBatchEntryId", "impermissible character: a.b"),
        (
            [batch[0], batch[2] | {"MessageAttributes": {"k": {"StringValue": "v"}}}],
            "ValidationError",
            "Entries.2.member",
        ),
    ]:
        with refused(code, text):
            publish(PublishBatchRequestEntries=wrong)
    assert [it["Id"] for it in publish(PublishBatchRequestEntries=batch[::2])["Successful"]] == ["0", "2"]
    with refused("BatchRequestTooLong"):
        sns.publish_batch(
            TopicArn=topic, PublishBatchRequestEntries=[{"Id": it, "Message": it * 140_000} for it in "ab"]
        )
    holds(queue, "ab")


def test_a_policy_compares_attributes_by_their_types(sns, topic, create):
    subscribe(sns, topic, queue := create(), FilterPolicy='{"k": ["x", 5]}', **RAW)
    values = [("String", "5"), ("Binary", b"x"), ("String", '["x"]'), ("Number", "+5.0"), ("String.Array", '[1, "x"]')]
    for number, value in enumerate(values):
        sns.publish(TopicArn=topic, Message=str(number), MessageAttributes={"k": typed(*value)})
    holds(queue, "34")


def test_a_changed_policy_applies_at_once_on_another_node(nodes, sns, topic, create):
    queue, other, texts = create(), client("sns", nodes.url(1)), ['{"a": {"b": 1}}', '{"a": {"b": 2}}', "text"]
    subscription = subscribe(sns, topic, queue, FilterPolicyScope="MessageBody", **RAW)
    for policy, expected in [
        ('{"a": {"b": [1]}}', texts[:1]),
        ("", texts),
        ('{"a": {"b": [2]}}'.ljust(2**18), texts[1:2]),
    ]:
        change(other, subscription, "FilterPolicy", policy)
        for text in texts:
            sns.publish(TopicArn=topic, Message=text)
        holds(queue, expected)
    with refused(INVALID, "does not support nested"):
        change(sns, subscription, "FilterPolicyScope", "MessageAttributes")


@pytest.mark.parametrize(("scope", "expected"), [("Topic", "ad"), ("MessageGroup", "acd")])
def test_a_fifo_topic_deduplicates_for_each_kind_of_queue(sns, create, scope, expected):
    topic, numbers = fifo_topic(sns, FifoThroughputScope=scope), []
    queues = {
        create(): expected,
        create(fifo=True, DeduplicationScope="messageGroup"): expected,
        create(fifo=True): "ad",
    }
    for queue in queues:
        subscribe(sns, topic, queue, **RAW)
    for text, group, key in ("ag1", "bg1", "ch1", "di2"):
        sent = sns.publish(TopicArn=topic, Message=text, MessageGroupId=group, MessageDeduplicationId=key)
        numbers.append(sent["SequenceNumber"])
    # A duplicate has the number of its original, even though one queue takes a new message for a duplicate too.
    assert [sorted(set(numbers)).index(it) for it in numbers] == {"ad": [0, 0, 0, 1], "acd": [0, 0, 1, 2]}[expected]
    for queue, texts in queues.items():
        assert sorted(bodies(queue.take(len(texts), VisibilityTimeout=600))) == list(texts)
        assert sum(queue.counts()) == len(texts)


def test_deduplication_by_content_reads_the_message_and_not_its_envelope(sns, create):
    subscribe(sns, topic := fifo_topic(sns), queue := create(fifo=True))
    with refused(INVALID, "MessageGroupId parameter is required"):
        sns.publish(TopicArn=topic, Message="a")
    with refused(INVALID, "ContentBasedDeduplication"):
        sns.publish(TopicArn=topic, Message="a", MessageGroupId="g")
    sns.set_topic_attributes(TopicArn=topic, AttributeName="ContentBasedDeduplication", AttributeValue="true")
    numbers = [sns.publish(TopicArn=topic, Message=it, MessageGroupId="g")["SequenceNumber"] for it in "aab"]
    assert [json.loads(it)["SequenceNumber"] for it in bodies(queue.take(2))] == numbers[::2]


def test_a_retry_completes_a_publish_that_one_queue_has_refused(start):
    node = start()
    sns, sqs = client("sns", node.url()), client("sqs", node.url())
    topic, small, other = fifo_topic(sns), Queue.create(sqs, fifo=True), Queue.create(sqs)
    subscribe(sns, topic, small, **RAW)
    subscribe(sns, topic, other, **RAW)
    message = {"TopicArn": topic, "Message": "a" * 9_000, "MessageGroupId": "g", "MessageDeduplicationId": "1"}
    node.command(f"topic alter {small.name} -c max.message.bytes=4096")
    with refused(INVALID, f"queue {small.name} has not confirmed"):
        sns.publish(**message)
    holds(other, [message["Message"]])
    node.command(f"topic alter {small.name} -c max.message.bytes=65536")
    sns.publish(**message)
    holds(small, [message["Message"]])
    assert other.receive() == []


def test_the_example_of_the_manual_runs_and_the_command_line_lists_its_topic(start, capsys):
    node, page = start(), (Path(__file__).parents[2] / "docs/protocols/sqs.md").read_text()
    page = page.partition("\n## SNS")[2]
    example, replaced = re.subn(r"http://127\.0\.0\.1:7480", node.url(), page.split("```")[1].removeprefix("python"))
    assert replaced == 1
    exec(example, {})
    assert json.loads(capsys.readouterr().out)["Message"] == "hello"
    assert "x-sns" in node.command("exchange list --vhost sns")


def test_programs_that_start_together_share_a_topic_and_a_subscription(nodes, sns, create):
    name, queue, clients = unique(), create(), [client("sns", nodes.url(node)) for node in range(1, 7)]

    def set_up(number):
        topic = clients[number].create_topic(Name=name)["TopicArn"]
        clients[number].tag_resource(ResourceArn=topic, Tags=[{"Key": str(number), "Value": ""}])
        return topic, subscribe(clients[number], topic, queue, FilterPolicy='{"a":[1]}')

    with ThreadPoolExecutor(6) as pool:
        [(topic, subscription)] = set(pool.map(set_up, range(6)))
    assert len(sns.list_tags_for_resource(ResourceArn=topic)["Tags"]) == 6
    assert subscribe(sns, topic, queue) == subscription
    assert subscribe(sns, topic, queue, FilterPolicy='{ "a": [1] }', RawMessageDelivery="False") == subscription
    with refused(INVALID, "Subscription already exists with different attributes"):
        subscribe(sns, topic, queue, **RAW)
    with refused(INVALID, "Topic already exists with different attributes"):
        sns.create_topic(Name=name, Attributes={"DisplayName": "other"})


def test_a_subscription_ends_on_request_or_with_its_topic(sns, topic, create):
    queues = [create() for _ in range(2)]
    first, last = (subscribe(sns, topic, queue, **RAW) for queue in queues)
    sns.unsubscribe(SubscriptionArn=first)
    sns.publish(TopicArn=topic, Message="a")
    assert [it["SubscriptionArn"] for it in sns.list_subscriptions_by_topic(TopicArn=topic)["Subscriptions"]] == [last]
    for _ in range(2):
        sns.delete_topic(TopicArn=topic)
        sns.unsubscribe(SubscriptionArn=first)
    holds(queues[1], "a")
    assert queues[0].receive() == []
    with refused("NotFound", "Subscription does not exist"):
        sns.get_subscription_attributes(SubscriptionArn=last)
    with refused("NotFound", "Topic does not exist"):
        sns.publish(TopicArn=topic, Message="a")
    with refused("ResourceNotFound"):
        sns.list_tags_for_resource(ResourceArn=topic)


def test_invalid_definitions_are_refused(sns, topic, create):
    for name in ("a.b", "a:b", "a.fifo", "a" * 257):
        with refused(INVALID):
            sns.create_topic(Name=name)
    for name in ("FifoTopic", "ContentBasedDeduplication", "Policy", "MaximumMessageSize", "ArchivePolicy", "tag:a"):
        with refused(INVALID, name if name in {"Policy", "MaximumMessageSize", "ArchivePolicy"} else "AttributeName"):
            sns.set_topic_attributes(TopicArn=topic, AttributeName=name, AttributeValue="true")
    with refused("TagLimitExceeded"):
        sns.tag_resource(ResourceArn=topic, Tags=[{"Key": str(it), "Value": "v"} for it in range(51)])
    valid = {"TopicArn": topic, "Protocol": "sqs", "Endpoint": create().arn}
    for wrong, text in [
        ({"Protocol": "email"}, "use sqs"),
        ({"Protocol": "pigeon"}, "does not support this protocol string"),
        ({"TopicArn": "a:b"}, "at least 6 elements, not 2"),
        ({"Attributes": {"RedrivePolicy": '{"deadLetterTargetArn": "a"}'}}, "is an invalid arn"),
        ({"Endpoint": topic}, "SQS endpoint ARN"),
        ({"Endpoint": valid["Endpoint"] + ".x"}, "does not exist"),
        ({"Endpoint": create(fifo=True).arn}, "standard SNS topics"),
        ({"Attributes": {"FilterPolicy": '{"a": 1}'}}, "must be an object or an array"),
        ({"Attributes": {"RawMessageDelivery": "yes"}}, "true or false"),
    ]:
        with refused(INVALID, text):
            sns.subscribe(**valid | wrong)


def test_invalid_messages_are_refused(sns, topic):
    wrong = [("Message", ""), ("Message", "a" * (2**18 + 1)), ("Subject", "a\nb"), ("MessageGroupId", "a b")]
    wrong += [(name, "json") for name in ("MessageStructure", "MessageDeduplicationId", "PhoneNumber", "TopicArn")]
    for name, value in wrong:
        with refused(INVALID):
            sns.publish(**{"TopicArn": topic, "Message": "a", name: value})
    for name, attribute, text in [
        ("k", typed("Number", "x"), "to a number"),
        ("k", typed("String.Array", "x"), "a JSON array"),
        ("k", typed("Other", "x"), "invalid message attribute type"),
        ("k", typed("String.", "x"), "invalid message attribute type"),
        ("k", typed("String", ""), "non-empty"),
        ("k", {"DataType": "Binary", "StringValue": "x"}, "must use field 'Binary'"),
        ("a^", typed("String", "x"), "#x5E"),
        ("a..b", typed("String", "x"), "successive"),
    ]:
        with refused("ParameterValueInvalid", text):
            sns.publish(TopicArn=topic, Message="a", MessageAttributes={name: attribute})


def test_a_topic_has_amazons_policies_and_takes_permissions(sns, create):
    tags = [{"Key": key, "Value": "1"} for key in "ab"]
    policy = json.dumps({"http": {"disableSubscriptionOverrides": True}})
    given = {"Name": unique(), "Attributes": {"FifoTopic": "false", "DeliveryPolicy": policy}}
    topic = sns.create_topic(**given, Tags=tags)["TopicArn"]
    assert sns.create_topic(**given, Tags=tags[:1])["TopicArn"] == topic
    with refused(INVALID, "Duplicated keys"):
        sns.tag_resource(ResourceArn=topic, Tags=tags * 2)
    permission = {"TopicArn": topic, "AWSAccountId": ["1" * 12], "ActionName": ["Publish"]}
    for label in "ab":
        sns.add_permission(**permission, Label=label)
    with refused(INVALID, "Statement already exists"):
        sns.add_permission(**permission, Label="a")
    sns.remove_permission(TopicArn=topic, Label="a")
    found = sns.get_topic_attributes(TopicArn=topic)["Attributes"]
    assert [it["Sid"] for it in json.loads(found["Policy"])["Statement"]] == ["__default_statement_ID", "b"]
    effective = json.loads(found["EffectiveDeliveryPolicy"])["http"]
    assert (effective["disableSubscriptionOverrides"], effective["defaultHealthyRetryPolicy"]["numRetries"]) == (
        True,
        3,
    )
    assert "FifoTopic" not in found
    subscription = subscribe(sns, topic, create(), FilterPolicyScope="MessageBody")
    found = sns.get_subscription_attributes(SubscriptionArn=subscription)["Attributes"]
    assert found["SubscriptionPrincipal"] == "arn:aws:iam::123456789012:user/anonymous"
    assert "FilterPolicyScope" not in found


def test_definitions_and_copies_survive_a_kill_and_are_listed_in_pages(start):
    node = start()
    sns, queue = client("sns", node.url()), Queue.create(client("sqs", node.url()))
    tags = [{"Key": key, "Value": "<&>"} for key in "ab"]
    topics = sorted(sns.create_topic(Name=f"t{number}", Tags=tags)["TopicArn"] for number in range(101))
    subscriptions = [subscribe(sns, it, queue, FilterPolicyScope="MessageBody", **RAW) for it in topics]
    change(sns, subscriptions[0], "FilterPolicy", '{"a": [1]}')
    sns.untag_resource(ResourceArn=topics[0], TagKeys=["a", "missing"])
    sns.publish(TopicArn=topics[1], Message="before")
    node.restart()

    sns = client("sns", node.url())
    for kind, expected in [("Topic", topics), ("Subscription", subscriptions)]:
        pages = sns.get_paginator(f"list_{kind.lower()}s").paginate()
        assert [[it[f"{kind}Arn"] for it in page[f"{kind}s"]] for page in pages] == [expected[:100], expected[100:]]
    assert sns.list_tags_for_resource(ResourceArn=topics[0])["Tags"] == tags[1:]
    assert sns.get_topic_attributes(TopicArn=topics[0])["Attributes"]["SubscriptionsConfirmed"] == "1"
    assert (
        sns.get_subscription_attributes(SubscriptionArn=subscriptions[0])["Attributes"]["FilterPolicy"] == '{"a": [1]}'
    )
    for text in ('{"a": 2}', '{"a": 1}'):
        sns.publish(TopicArn=topics[0], Message=text)
    holds(queue, ["before", '{"a": 1}'])


def test_a_queue_that_is_created_again_keeps_its_subscription(sqs, sns, topic, create):
    queue = create()
    arn = subscribe(sns, topic, queue, **RAW)
    queue.delete_queue()
    sns.publish(TopicArn=topic, Message="undeliverable")
    sqs.create_queue(QueueName=queue.name)
    sns.publish(TopicArn=topic, Message="delivered")
    holds(queue, ["delivered"])
    assert subscribe(sns, topic, queue) == arn


def test_a_subscription_with_a_dead_letter_queue_outlives_its_queue(sqs, sns, topic, create):
    queue, dead = create(), create()
    arn = subscribe(sns, topic, queue, **RAW)
    change(sns, arn, "RedrivePolicy", json.dumps({"deadLetterTargetArn": dead.arn}))
    queue.delete_queue()
    sns.publish(TopicArn=topic, Message="undeliverable")
    sqs.create_queue(QueueName=queue.name)
    sns.publish(TopicArn=topic, Message="delivered")
    holds(dead, ["undeliverable"])
    holds(queue, ["delivered"])
    assert subscribe(sns, topic, queue) == arn


def test_a_queue_can_be_subscribed_before_it_exists(sqs, sns, topic):
    name = unique()
    endpoint = f"arn:aws:sqs:us-east-1:123456789012:{name}"
    arn = sns.subscribe(TopicArn=topic, Protocol="sqs", Endpoint=endpoint, Attributes=RAW)["SubscriptionArn"]
    queue = Queue(sqs, sqs.create_queue(QueueName=name)["QueueUrl"])
    sns.publish(TopicArn=topic, Message="a")
    holds(queue, ["a"])
    assert sns.get_subscription_attributes(SubscriptionArn=arn)["Attributes"]["Endpoint"] == endpoint


def test_a_duplicate_is_answered_like_its_original_and_a_standard_queue_shows_no_group(nodes, sns, create):
    topic, queue = fifo_topic(sns), create()
    subscribe(sns, topic, queue)
    message = {"TopicArn": topic, "Message": "a", "MessageGroupId": "g", "MessageDeduplicationId": "d"}
    first, again = sns.publish(**message), client("sns", nodes.url(1)).publish(**message)
    assert (again["MessageId"], again["SequenceNumber"]) == (first["MessageId"], first["SequenceNumber"])
    [copy] = queue.take(1)
    assert not {"MessageGroupId", "MessageDeduplicationId"} & set(copy["Attributes"])
    assert "Signature" not in json.loads(copy["Body"])


def test_envelopes_for_queues_need_not_be_signed(start):
    url = start(1, {"sqs.sign_envelopes": False}).url()
    sns, queue = client("sns", url), Queue.create(client("sqs", url))
    topic = sns.create_topic(Name="a" * 256)["TopicArn"]
    subscribe(sns, topic, queue)
    sns.publish(TopicArn=topic, Message="a")
    assert "Signature" not in json.loads(queue.take(1)[0]["Body"])


def test_the_fault_in_a_filter_policy_has_its_place(sns, topic, create):
    arn = subscribe(sns, topic, create())
    for policy, text in [('{"a": "b"}', '"{"a":"b"}"; line: 1, column: 7]'), ("{a}", "('a' (code 97))")]:
        with refused(INVALID, text):
            change(sns, arn, "FilterPolicy", policy)
