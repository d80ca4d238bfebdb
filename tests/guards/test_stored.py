"""What a restricted user has stored cannot stop a node or hold up another user, also after a restart."""

import contextlib
import json
import os
from concurrent.futures import ThreadPoolExecutor
from functools import partial
from urllib.parse import quote

from redis import ResponseError

import over_grpc
from growth import dense_json
from over_amqp import sized
from over_http import with_body
from over_sqs import FORM, subscribe
from scene import APP, MEMORY_BYTES, QUEUE, STREAM

RECORD_BYTES = 15_000_000
CONDITION = ".a.a=0"


def succeeds(scene, route, body=None):
    text = b"" if body is None else json.dumps(body).encode()
    status, answer = scene.withstands(route, partial(with_body, scene, route, {}, APP, text))
    assert status < 300, answer
    return answer


def store(scene, topic, value, headers):
    """Write a record over gRPC, which allows any header."""
    scene.nodes.command(f"topic alter {topic} -c max.message.bytes=17000000")
    record = {"value=4": value, "headers=5": [{"name=1": name, "value=2": it} for name, it in headers.items()]}
    request = over_grpc.encode({"topic=2": topic, "records=6": {"records=1": [record]}})
    with over_grpc.connect(scene) as channel:
        answer = over_grpc.call(channel, "/highwater.v1.ProduceService/Produce", APP, request)
    assert isinstance(answer, bytes), answer


def test_conditions_find_a_field_in_a_record_whose_tree_would_not_fit(scene):
    store(scene, APP, dense_json(RECORD_BYTES // 8), {"content-type": "application/json"})
    queue = f"/v1/queues/{APP}/{APP}"
    for _ in range(2):
        [message] = scene.ask("POST", f"{queue}/receive", {"max": 1})["messages"]
        scene.ask("POST", f"{queue}/settle", {"reject": [message["lease"]]})
    assert b'"unfinished":2' in succeeds(scene, f"POST {queue}/replay", {"from": "start", "where": [CONDITION]})
    succeeds(scene, f"GET {queue}/dead?where={quote(CONDITION)}")
    for page in ("messages?", "export?format=csv&", f"dead-letters/export?format=csv&group={APP}&"):
        succeeds(scene, f"GET /console/{page}topic={APP}&search={quote(CONDITION)}")
    scene.restart()


def test_a_call_in_json_returns_records_whose_headers_would_not_fit_into_a_tree(scene):
    record = {"value=4": "a", "headers=5": [{"name=1": "a", "value=2": "a"}] * 1_000}
    request = over_grpc.encode({"topic=2": APP, "records=6": {"records=1": [record] * 60}})
    with over_grpc.connect(scene) as channel:
        for _ in range(10):
            assert isinstance(over_grpc.call(channel, "/highwater.v1.ProduceService/Produce", APP, request), bytes)
    peek = {"topic": APP, "group": APP, "with_records": True, "messages_max": 600}
    succeeds(scene, "POST /v1/calls/PeekQueue", peek)
    scene.restart()


def test_a_record_cannot_pose_as_a_huge_table_of_another_protocol(scene):
    table = sized(b"\1aA" + sized(b"V" * RECORD_BYTES))
    store(scene, QUEUE, "a", {"amqp.exchange": "a", "amqp.routing-key": "a", "amqp.properties": b"\x20\0" + table})
    get = {"count": 1, "ackmode": "ack_requeue_true", "encoding": "auto"}
    assert b'"payload":"a"' in succeeds(scene, f"POST /api/queues/%2F/{QUEUE}/get", get)
    store(scene, STREAM, "{" + '"":"",' * (RECORD_BYTES // 6) + '"":""}', {"redis.fields": "json"})
    with scene.redis(APP) as redis:
        assert scene.withstands("XREVRANGE", lambda: b"value" in redis.xrevrange(STREAM, count=1)[0][1])
    scene.restart()


def test_a_filter_policy_reads_the_densest_body(scene):
    attributes = {"FilterPolicyScope": "MessageBody", "FilterPolicy": '{"a":{"a":[1]}}'}
    entry = "&Attributes.entry.{0}.key={1}&Attributes.entry.{0}.value={2}"
    arns = subscribe(scene, "".join(entry.format(at, it, quote(attributes[it])) for at, it in enumerate(attributes, 1)))
    action = f"/?Version=2010-03-31&TopicArn={arns['TopicArn'].decode()}&Action="
    scene.ask("GET", f"{action}SetTopicAttributes&AttributeName=MaximumMessageSize&AttributeValue=1048576")
    publish = partial(with_body, scene, f"POST {action}Publish", FORM, APP, f"Message={dense_json(130_000)}".encode())
    assert scene.withstands("Publish", publish)[0] == 200


def test_sorted_sets_are_refused_before_they_fill_the_memory(scene):
    def fill():
        with scene.redis(APP) as redis, contextlib.suppress(ResponseError):
            for count in range(MEMORY_BYTES // 1_000_000):
                redis.zadd(f"app-set{count // 30}", {os.urandom(1_000_000): count})

    scene.withstands("ZADD", fill)
    scene.restart()
    assert scene.redis(APP).zcount("app-set0", 0, 0) == 1
    assert scene.redis("other").zadd("other-set", {"a": 1}) == 1


def test_the_patterns_of_a_subscriber_hold_up_nobody(scene):
    with scene.redis(APP) as redis, redis.pubsub() as subscriber:
        subscriber.psubscribe(*(f"app*{'a' * 240}b{number}" for number in range(1_000)))
        assert next(message for message in subscriber.listen() if message["data"] == 1_000)

        def publish():
            commands = redis.pipeline(transaction=False)
            for _ in range(5):
                commands.publish("app" + "a" * 1_000, "x")
            return commands.execute()

        assert scene.withstands("PUBLISH", publish) == [0] * 5


def test_changes_of_a_costly_policy_hold_up_nobody(scene):
    scene.ask("PUT", "/api/vhosts/app", user="admin")
    scene.ask("PUT", f"/api/permissions/app/{APP}", {"configure": ".*", "write": ".*", "read": ".*"}, "admin")
    # The matching is optimized in every build. The four changes together take about three seconds of CPU time.
    scene.seconds_max = 1
    for number in range(60):
        scene.ask("PUT", f"/api/exchanges/app/{number:x<250}", {"type": "direct"})

    def change(letter):
        scene.ask("PUT", "/api/policies/app/slow", {"pattern": "(.?){240}" + letter, "definition": {"max-length": 1}})

    with ThreadPoolExecutor() as pool:
        scene.withstands("policies", lambda: list(pool.map(change, "abcd")))
    scene.restart()
