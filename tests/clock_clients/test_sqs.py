"""The times of SQS."""

import json

import pytest

from api import DAY, HOUR
from sdk import client


@pytest.fixture
def sqs(highwater_node):
    return client("sqs", highwater_node.http_url)


def create(sqs, name, **attributes):
    return sqs.create_queue(QueueName=name, Attributes=attributes)["QueueUrl"]


def receive(sqs, url):
    return sqs.receive_message(QueueUrl=url, MaxNumberOfMessages=10, AttributeNames=["All"]).get("Messages", [])


def test_a_delay_a_visibility_timeout_and_the_retention_period(node, sqs):
    url = create(sqs, "orders", DelaySeconds="900", VisibilityTimeout="900")
    sqs.send_message(QueueUrl=url, MessageBody="order")
    for _ in range(2):
        node.advance(600)
        assert receive(sqs, url) == []
        node.advance(300)
        assert len(receive(sqs, url)) == 1
    node.advance(4 * DAY)
    assert receive(sqs, url) == []


def test_a_dead_letter_arrives_with_its_first_timestamp(highwater_node, sqs):
    dead = create(sqs, "dead")
    arn = sqs.get_queue_attributes(QueueUrl=dead, AttributeNames=["QueueArn"])["Attributes"]["QueueArn"]
    url = create(sqs, "orders", RedrivePolicy=json.dumps({"deadLetterTargetArn": arn, "maxReceiveCount": 1}))
    sqs.send_message(QueueUrl=url, MessageBody="order")
    [original] = receive(sqs, url)
    highwater_node.advance(HOUR)
    [letter] = receive(sqs, dead)
    assert letter["Attributes"]["SentTimestamp"] == original["Attributes"]["SentTimestamp"]


def test_deduplication_ends_after_five_minutes(node, sqs):
    url = create(sqs, "orders.fifo", FifoQueue="true", ContentBasedDeduplication="true")
    for _ in range(3):
        sqs.send_message(QueueUrl=url, MessageBody="order", MessageGroupId="anna")
        node.advance(160)
    assert len(receive(sqs, url)) == 2
