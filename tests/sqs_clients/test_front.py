"""The two protocols as they are on the wire, and their place on the HTTP port."""

import contextlib
import hashlib
import http.client
import json
import re
import socket
from pathlib import Path
from urllib.parse import urlencode
from xml.etree import ElementTree as ET

import pytest

from nodes import SECONDS_MAX
from sdk import Queue, bodies, client, refused
from users import Key, require_logins

FORM = {"Content-Type": "application/x-www-form-urlencoded"}


def ask(nodes, path="/", body=None, headers=None):
    with contextlib.closing(http.client.HTTPConnection(nodes.address("http"), timeout=SECONDS_MAX)) as connection:
        connection.request("GET" if body is None else "POST", path, body, FORM | (headers or {}))
        response = connection.getresponse()
        return response, response.read()


def element(answer, name):
    return ET.fromstring(answer[1]).findtext(f".//{{*}}{name}")


def target(action):
    return {"X-Amz-Target": f"AmazonSQS.{action}", "Content-Type": "application/x-amz-json-1.0"}


@pytest.fixture(scope="module")
def custom(start):
    account = {"sqs.account": "000000000000", "sqs.region": "eu-west-1"}
    return start(1, account | {"http.path_prefix": "/hw", "auth.trusted_proxies": ["127.0.0.1"]})


def test_the_example_of_the_manual_prints_its_message(custom, capsys):
    page = (Path(__file__).parents[2] / "docs/protocols/sqs.md").read_text()
    example = re.search(r"```python\n(.*?)```", page, re.DOTALL)[1]
    example, replaced = re.subn("http://localhost:7480", custom.url(), example)
    assert replaced == 1
    exec(example, {})
    assert capsys.readouterr().out == "hello\n"


def test_addresses_follow_the_request_and_the_settings(custom):
    queue = Queue.create(client("sqs", custom.url() + "/hw", region_name="ap-south-1"))
    path = f"/000000000000/{queue.name}"
    proxy = {"X-Forwarded-For": "127.0.0.2", "X-Forwarded-Proto": "https", "X-Forwarded-Host": "edge"}
    for headers, base in [
        ({"Host": "highwater:7480"}, "http://highwater:7480/hw"),
        (proxy | {"X-Forwarded-Prefix": "/q"}, "https://edge/q"),
    ]:
        assert (
            element(ask(custom, "/", f"Action=GetQueueUrl&QueueName={queue.name}", headers), "QueueUrl") == base + path
        )
    assert queue.arn == f"arn:aws:sqs:ap-south-1:000000000000:{queue.name}"
    unsigned = ask(custom, f"/hw{path}?Action=GetQueueAttributes&AttributeName=QueueArn")
    assert element(unsigned, "Value") == f"arn:aws:sqs:eu-west-1:000000000000:{queue.name}"
    assert client("sts", custom.url()).get_caller_identity()["Arn"] == "arn:aws:iam::000000000000:root"
    with refused("AWS.SimpleQueueService.NonExistentQueue", "sqs.account is 000000000000"):
        Queue(queue.sqs, f"{custom.url()}/123456789012/{queue.name}").send("lost")


def test_pages_of_other_sites_can_do_nothing(nodes, create):
    queue = create()
    form = urlencode({"Action": "SendMessage", "QueueUrl": queue.url, "MessageBody": "hello"})
    pages = [{"Origin": "http://other.example"}, {"Sec-Fetch-Site": "cross-site"}, {"Host": "rebound.example"}]
    answers = [ask(nodes, "/", form, it) for it in pages]
    answers += [ask(nodes, f"/?{form}", None, it) for it in [*pages, {"User-Agent": "Mozilla/5.0"}]]
    assert {(it[0].status, element(it, "Code")) for it in answers} == {(403, "AccessDenied")}
    assert queue.counts() == (0, 0, 0)
    ask(nodes, f"/?{form}")
    assert bodies(queue.take(1)) == ["hello"]


def test_an_error_in_json_has_both_of_its_names(nodes):
    response, body = ask(nodes, "/", '{"QueueName": "absent"}', target("GetQueueUrl"))
    assert (response.status, json.loads(body)["__type"]) == (400, "com.amazonaws.sqs#QueueDoesNotExist")
    assert response.headers["x-amzn-query-error"] == "AWS.SimpleQueueService.NonExistentQueue;Sender"
    assert response.headers["x-amzn-RequestId"]


def test_the_query_protocol_writes_an_empty_result_and_the_detail_of_an_error_as_amazon_does(nodes, query):
    assert b"<ListQueuesResult/>" in ask(nodes, "/", "Action=ListQueues&QueueNamePrefix=absent", {})[1]
    with pytest.raises(query.exceptions.ClientError) as caught:
        query.get_queue_url(QueueName="absent")
    assert "Detail" in caught.value.response["Error"]


@pytest.mark.parametrize(
    ("headers", "body", "code"),
    [
        ({}, "Version=2012-11-05", "MissingAction"),
        ({}, "Action=%3Ca%3E%00", "InvalidAction"),
        ({}, "Action=ListQueues&Version=2010-03-31", "InvalidAction"),
        ({}, "Action=SendMessage&MessageBody=%FF", "MalformedQueryString"),
        ({}, "Action=SendMessage&MessageBody=a", "MissingParameter"),
        ({"Content-Length": str(8 << 20)}, "", "InvalidParameterValue"),
        (target("SendMessage"), "{", "SerializationException"),
        (target("SendMessage"), '{"MessageBody": {}}', "InvalidParameterValueException"),
        (target("SendMessageBatch"), '{"Entries": "a"}', "InvalidParameterValueException"),
        (target("ReceiveMessage"), '{"WaitTimeSeconds": 1.5}', "InvalidParameterValueException"),
        (target("GetQueueUrl"), "{}", "MissingRequiredParameterException"),
    ],
)
def test_a_malformed_request_gets_a_well_formed_error(nodes, headers, body, code):
    answer = ask(nodes, "/", body, headers)
    found = json.loads(answer[1])["__type"].split("#")[1] if "X-Amz-Target" in headers else element(answer, "Code")
    assert (answer[0].status, found) == (400, code)


def test_markup_stays_text(create, sqs, query):
    queue, text = create(), '</Body>&amp;]]>"\\,{\r\n\t+%41 \ufffd\U0001f30a'
    for one, other in [(queue.via(sqs), queue.via(query)), (queue.via(query), queue.via(sqs))]:
        attributes = {"a": {"DataType": "String.<&>", "StringValue": text}}
        one.send(text, MessageAttributes=attributes)
        [message] = other.take(1, VisibilityTimeout=600)
        assert (message["Body"], message["MessageAttributes"]) == (text, attributes)


def test_the_largest_message_fits_with_every_byte_escaped(nodes, create):
    body = json.dumps({"QueueUrl": create().url, "MessageBody": "<" * 2**20}).replace("<", "\\u003c")
    _, answer = ask(nodes, "/", body, target("SendMessage"))
    assert json.loads(answer)["MD5OfMessageBody"] == hashlib.md5(b"<" * 2**20).hexdigest()


def test_a_receiver_gets_the_attributes_that_it_names_and_their_checksum(create, query):
    queue, value = create(VisibilityTimeout=0).via(query), {"DataType": "Binary", "BinaryValue": b"\xff"}
    queue.send("a", MessageAttributes={"x.a": value, "y": value})
    [message] = queue.take(1, MessageAttributeNames=["x.*"], AttributeNames=["SenderId"])
    assert (message["MessageAttributes"], message["Attributes"]) == ({"x.a": value}, {"SenderId": "123456789012"})
    assert message["MD5OfMessageAttributes"] == hashlib.md5(b"\0\0\0\3x.a\0\0\0\6Binary\2\0\0\0\1\xff").hexdigest()
    [bare] = queue.take(1, MessageAttributeNames=[], AttributeNames=[])
    assert set(bare) == {"MessageId", "ReceiptHandle", "MD5OfBody", "Body"}


def test_strangers_who_announce_large_bodies_do_not_hold_up_a_user(start):
    node = require_logins(start(1, {"limits.message_timeout": "10m"}))
    queue = Queue.create(Key(node).client("sqs"))
    head = f"POST /?Action=SendMessage HTTP/1.1\r\nHost: a\r\nExpect: 100-continue\r\nContent-Length: {4 << 20}\r\n\r\n"
    with contextlib.ExitStack() as stack:
        for _ in range(4):
            stranger = stack.enter_context(socket.create_connection(node.address("http").split(":"), SECONDS_MAX))
            stranger.sendall(head.encode())
            # The node asks for a body once it has taken the memory for it from the budget, which four use up.
            assert b"100 Continue" in stranger.recv(100)
        queue.send("a" * 2**20)
    assert queue.counts() == (1, 0, 0)


def test_the_url_of_a_queue_has_only_its_own_actions_and_answers_in_json_on_request(nodes, create):
    queue, wants_json = create(), {"Accept": "application/json"}
    path = f"/123456789012/{queue.name}"
    response, body = ask(nodes, path)
    assert (response.status, body.strip()) == (404, b"<UnknownOperationException/>")
    assert (
        json.loads(ask(nodes, f"{path}?Action=ListQueues", headers=wants_json)[1])["Error"]["Code"] == "InvalidAction"
    )
    _, body = ask(nodes, f"{path}?Action=GetQueueAttributes&AttributeName.1=QueueArn", headers=wants_json)
    result = json.loads(body)["GetQueueAttributesResponse"]["GetQueueAttributesResult"]
    assert result == {"Attributes": [{"Name": "QueueArn", "Value": queue.arn}]}
