"""Queues, their attributes, tags and policies, and their topics."""

import json
import time
from concurrent.futures import ThreadPoolExecutor

import pytest

from sdk import Queue, bodies, refused, unique

NO_QUEUE = "AWS.SimpleQueueService.NonExistentQueue"
INVALID = "InvalidParameterValue"


@pytest.fixture(scope="module")
def plain(sqs):
    return Queue.create(sqs)


def test_a_new_queue_has_amazons_defaults_at_every_node(plain, there, query):
    found = plain.via(there).attributes()
    assert plain.via(query).attributes() == found
    assert found.pop("LastModifiedTimestamp") == found["CreatedTimestamp"]
    assert abs(int(found.pop("CreatedTimestamp")) - time.time()) < 600
    assert found == {
        "QueueArn": f"arn:aws:sqs:us-east-1:123456789012:{plain.name}",
        "VisibilityTimeout": "30",
        "DelaySeconds": "0",
        "ReceiveMessageWaitTimeSeconds": "0",
        "MessageRetentionPeriod": "345600",
        "MaximumMessageSize": "1048576",
        "SqsManagedSseEnabled": "true",
        "ApproximateNumberOfMessages": "0",
        "ApproximateNumberOfMessagesNotVisible": "0",
        "ApproximateNumberOfMessagesDelayed": "0",
    }
    assert plain.attributes("Policy", "RedrivePolicy") == {}
    with refused("InvalidAttributeName", "Unknown Attribute Colour."):
        plain.attributes("All", "Colour")
    with refused(NO_QUEUE):
        there.get_queue_url(QueueName=plain.name, QueueOwnerAWSAccountId="999999999999")


def test_a_queue_is_created_once_and_only_with_the_same_attributes(sqs, there, query):
    name = unique(".fifo")
    given = {
        "FifoQueue": "true",
        "DelaySeconds": "900",
        "DeduplicationScope": "messageGroup",
        "FifoThroughputLimit": "perMessageGroupId",
        "KmsMasterKeyId": "alias/a",
        "Policy": '{"Id": "<&>"}',
    }
    with ThreadPoolExecutor() as pool:
        made = list(
            pool.map(
                lambda it: it.create_queue(QueueName=name, Attributes=given, tags={"a": "1"}), [sqs, there, query] * 2
            )
        )
    queue = Queue(query, made[0]["QueueUrl"])
    for same in ({}, {"Policy": '{"Id":"<&>"}', "VisibilityTimeout": "30", "KmsDataKeyReusePeriodSeconds": "300"}):
        there.create_queue(QueueName=name, Attributes=same)
    assert queue.attributes(*given) == given
    with refused("QueueAlreadyExists", "a different value for attribute DelaySeconds"):
        there.create_queue(QueueName=name, Attributes=given | {"DelaySeconds": "1"})
    with refused("QueueAlreadyExists", "different tags"):
        query.create_queue(QueueName=name, tags={"a": "2"})
    with refused("InvalidAttributeValue", "FifoThroughputLimit"):
        queue.set_queue_attributes(Attributes={"DeduplicationScope": "queue"})
    queue.delete_queue()
    with refused(NO_QUEUE):
        queue.via(there).delete_queue()
    sqs.create_queue(QueueName=name, Attributes={"FifoQueue": "true"})
    assert queue.attributes("DelaySeconds", "Policy") == {"DelaySeconds": "0"}


def test_invalid_names_are_refused(sqs):
    for name in ("a b", "a.b", "é", "a" * 81, "a.fifo"):
        with refused(INVALID, "Can only include alphanumeric"):
            sqs.create_queue(QueueName=name)
    for name in ("a", ".fifo", "a" * 76 + ".fifo"):
        with refused(INVALID, "must end with .fifo"):
            sqs.create_queue(QueueName=name, Attributes={"FifoQueue": "true"})
    with refused(INVALID, "reserved"):
        sqs.create_queue(QueueName="__groups")


def test_an_invalid_attribute_changes_nothing(plain):
    before = plain.attributes()
    cases = {
        "InvalidAttributeName": [
            ("Colour", "red"),
            ("QueueArn", "a"),
            ("ContentBasedDeduplication", "true"),
            ("FifoQueue", "true"),
            ("FifoQueue", "false"),
            ("DeduplicationScope", "queue"),
        ],
        "InvalidAttributeValue": [
            ("VisibilityTimeout", "43201"),
            ("VisibilityTimeout", "-1"),
            ("DelaySeconds", "soon"),
            ("MaximumMessageSize", "1023"),
            ("MessageRetentionPeriod", "59"),
            ("ReceiveMessageWaitTimeSeconds", "21"),
            ("SqsManagedSseEnabled", "yes"),
            ("Policy", "[]"),
            ("Policy", json.dumps({"Id": "a" * 21_000})),
        ],
        INVALID: [("RedrivePolicy", "{"), ("RedriveAllowPolicy", '{"redrivePermission": "byQueue"}')],
    }
    for code, attributes in cases.items():
        for name, value in attributes:
            with refused(code, name):
                plain.set_queue_attributes(Attributes={"DelaySeconds": "7", name: value})
    with refused("MissingParameter"):
        plain.set_queue_attributes(Attributes={})
    assert plain.attributes() == before


def test_lists_come_in_pages(sqs, query):
    prefix = unique()
    for suffix in "cab":
        sqs.create_queue(QueueName=prefix + suffix)
    for it in (sqs, query):
        pages = it.get_paginator("list_queues").paginate(QueueNamePrefix=prefix, PaginationConfig={"PageSize": 2})
        assert [[url[-1] for url in page["QueueUrls"]] for page in pages] == [["a", "b"], ["c"]]
        assert "NextToken" not in it.list_queues(QueueNamePrefix=prefix, MaxResults=3)
        assert "QueueUrls" not in it.list_queues(QueueNamePrefix=unique())
    for name, value in (("MaxResults", 0), ("MaxResults", 1001), ("NextToken", "?")):
        with refused(INVALID, name):
            sqs.list_queues(**{name: value})


def test_tags_that_are_set_at_the_same_time_are_all_kept(plain, sqs, there, query):
    tags = {f"<{number}>": "é&" * number for number in range(12)}
    with ThreadPoolExecutor(12) as pool:
        list(pool.map(lambda it, key: plain.via(it).tag_queue(Tags={key: tags[key]}), [sqs, there, query] * 4, tags))
    for invalid in ({"a" * 129: ""}, {"a": "a" * 257}, {"a": "\0"}, {str(it): "" for it in range(39)}):
        with refused(INVALID):
            plain.tag_queue(Tags=invalid)
    assert plain.list_queue_tags()["Tags"] == plain.via(query).list_queue_tags()["Tags"] == tags
    plain.via(query).untag_queue(TagKeys=[*tags, "unknown"])
    assert "Tags" not in plain.list_queue_tags()


def test_permissions_are_statements_of_the_policy(create, query):
    queue = create(Policy='{"Statement": {"Sid": "first"}}')
    permission = {"Label": "second", "AWSAccountIds": ["1" * 12], "Actions": ["SendMessage", "PurgeQueue"]}
    queue.via(query).add_permission(**permission)
    with refused(INVALID, "Already exists"):
        queue.add_permission(**permission)
    with refused("OverLimit"):
        queue.add_permission(**permission | {"Actions": ["*"] * 8})
    queue.remove_permission(Label="first")
    assert json.loads(queue.attributes()["Policy"])["Statement"] == [
        {
            "Sid": "second",
            "Effect": "Allow",
            "Principal": {"AWS": "arn:aws:iam::111111111111:root"},
            "Action": ["SQS:SendMessage", "SQS:PurgeQueue"],
            "Resource": queue.arn,
        }
    ]
    with refused(INVALID, "can't find label"):
        queue.remove_permission(Label="first")
    queue.remove_permission(Label="second")
    assert "Policy" not in queue.attributes()


def test_a_redrive_policy_needs_a_target_that_accepts_it(create, plain, query):
    queue, dead = create(), create(RedriveAllowPolicy='{"redrivePermission": "denyAll", "sourceQueueArns": null}')

    def redrive(source, arn, **more):
        source.set_queue_attributes(Attributes={"RedrivePolicy": json.dumps({"deadLetterTargetArn": arn, **more})})

    faults = {
        dead.arn + "x": "does not exist",
        create(fifo=True).arn: "same type",
        dead.arn: "does not allow",
    }
    for arn, text in faults.items():
        with refused(INVALID, text):
            redrive(queue, arn, maxReceiveCount=1)
    allowed = json.dumps({"redrivePermission": "byQueue", "sourceQueueArns": [queue.arn]})
    dead.set_queue_attributes(Attributes={"RedriveAllowPolicy": allowed})
    with refused(INVALID, "does not allow"):
        redrive(plain, dead.arn, maxReceiveCount=1)
    with refused(INVALID, "mandatory attribute: maxReceiveCount"):
        redrive(queue, dead.arn)
    with refused(INVALID, "from 1 to 1000"):
        redrive(queue, dead.arn, maxReceiveCount=0)
    with refused(INVALID, "Only following attributes"):
        redrive(queue, dead.arn, maxRecieveCount=3)
    redrive(queue, dead.arn, maxReceiveCount="3")
    assert json.loads(queue.attributes()["RedrivePolicy"]) == {"deadLetterTargetArn": dead.arn, "maxReceiveCount": 3}
    [source] = dead.via(query).list_dead_letter_source_queues()["queueUrls"]
    assert source.endswith(queue.name)
    queue.via(query).set_queue_attributes(Attributes={"RedrivePolicy": ""})
    assert dead.list_dead_letter_source_queues()["queueUrls"] == []


def test_the_command_line_cannot_contradict_the_attributes(nodes, create):
    queue = create(VisibilityTimeout=5)
    for option in ("--lease 1500ms", "--max-attempts 2", "--order key", "--on-expiry dead"):
        assert "belongs to the SQS queue" in nodes.command(f"queue set {queue.name} --group sqs {option}", fails=True)
    nodes.command(f"queue set {queue.name} --group sqs --lease 9s --look-ahead 50")
    assert queue.get_queue_attributes(AttributeNames=["All"])["Attributes"]["VisibilityTimeout"] == "9"


def test_an_adopted_topic_outlives_its_queue(nodes, sqs):
    name = unique()
    nodes.command(f"topic create {name}")
    nodes.command(f"produce {name}", "earlier\n")
    for _ in range(2):
        queue = Queue(sqs, sqs.create_queue(QueueName=name)["QueueUrl"])
        taken = queue.take(1)
        assert bodies(taken) == ["earlier"]
        queue.delete(*taken)
        queue.delete_queue()


def test_each_kind_of_encryption_key_replaces_the_other(plain):
    names = ["KmsMasterKeyId", "SqsManagedSseEnabled"]
    with refused("InvalidAttributeName", "one type of server-side encryption"):
        plain.set_queue_attributes(Attributes=dict(zip(names, ["key", "true"], strict=True)))
    plain.set_queue_attributes(Attributes={"KmsMasterKeyId": "key"})
    assert plain.attributes(*names) == {"KmsMasterKeyId": "key", "SqsManagedSseEnabled": "false"}
    plain.set_queue_attributes(Attributes={"SqsManagedSseEnabled": "true"})
    assert plain.attributes(*names) == {"SqsManagedSseEnabled": "true"}


def test_a_queue_that_is_its_own_dead_letter_queue_keeps_its_messages(create):
    queue = create()
    queue.set_queue_attributes(Attributes={"RedrivePolicy": queue.as_target(1)})
    [sent] = queue.send("a")
    for _ in range(3):
        [message] = queue.take(1)
        assert message["MessageId"] == sent["MessageId"]
        queue.hide(message, 0)
