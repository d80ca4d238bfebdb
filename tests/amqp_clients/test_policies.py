"""Policies, and the routes of the management API that act on running clients."""

import json
import os
import re
import subprocess
from pathlib import Path

import pika
import pytest

from cluster import SECONDS_MAX, command, manage, rows, until
from peer import texts, unique


@pytest.fixture
def policy():
    """Set policies for one name, which are deleted after the test."""
    paths = []

    def put(name, definition, section="policies", **more):
        paths.append(f"{section}/%2F/{unique()}")
        assert manage("PUT", paths[-1], {"pattern": f"^{name}$", "definition": definition} | more) == (201, None)
        return paths[-1]

    yield put
    for path in paths:
        manage("DELETE", path)


def test_a_policy_gives_a_running_queue_a_dead_letter_exchange_and_takes_it_away(here, there, declare, policy):
    queue, dead = declare(), here.queue()
    here.send(queue, "a", "b")
    first, second = there.take(queue, 2)
    path = policy(queue, {"dead-letter-exchange": "", "dead-letter-routing-key": dead})
    there.channel.basic_reject(first.method.delivery_tag, requeue=False)
    [letter] = here.take(dead, 1)
    assert (letter.body, letter.properties.headers["x-death"][0]["queue"]) == (b"a", queue)
    assert manage("DELETE", path)[0] == 204
    there.channel.basic_reject(second.method.delivery_tag, requeue=False)
    assert (there.ready(queue), here.ready(dead)) == (0, 0)


def test_the_highest_priority_applies_and_the_lowest_limit_wins(here, declare, policy):
    queue = declare(max_length=4)
    here.send(queue, *"abcd")
    policy(queue, {"max-length": 9}, priority=2)
    policy(queue, {"max-length": 1}, priority=1)
    here.send(queue, "e")
    assert here.ready(queue) == 4
    policy(queue, {"max-length": 2}, section="operator-policies")
    until("the queue is shortened", lambda: here.ready(queue) == 2)
    assert manage("GET", f"queues/%2F/{queue}")[1]["effective_policy_definition"] == {"max-length": 2}
    assert texts(here.drain(queue)) == ["d", "e"]


def test_a_time_to_live_spares_the_messages_from_before_its_policy(here, declare, policy):
    queue, dead = declare(), here.queue()
    here.send(queue, "old")
    policy(queue, {"message-ttl": 50, "dead-letter-exchange": "", "dead-letter-routing-key": dead})
    here.send(queue, "new")
    assert texts(here.take(dead, 1)) == ["new"]
    assert texts(here.drain(queue)) == ["old"]


def test_a_policy_governs_later_queues_and_exchanges_of_its_kind(here, there, policy):
    name, spare = unique(), here.exchange("fanout")
    unrouted = here.bound(spare)
    policy(name, {"alternate-exchange": spare}, **{"apply-to": "exchanges"})
    policy(name, {"expires": 200}, **{"apply-to": "queues"})
    there.channel.exchange_declare(name, "direct")
    there.send("nowhere", "a", exchange=name)
    assert texts(here.take(unrouted, 1)) == ["a"]
    there.queue(name)
    until("the queue expires", lambda: manage("GET", f"queues/%2F/{name}")[0] == 404)


@pytest.mark.parametrize(
    ("fields", "text"),
    [
        ({"definition": {"ha-mode": "all"}}, "ha-mode"),
        ({"definition": {"message-ttl": -1}}, "message-ttl"),
        ({"definition": {}}, "no policy provided"),
        ({"pattern": "("}, "pattern"),
        ({"apply-to": "topics"}, "topics"),
    ],
)
def test_an_invalid_policy_is_refused_by_name(fields, text):
    status, error = manage("PUT", "policies/%2F/invalid", {"pattern": "^x$", "definition": {"max-length": 1}} | fields)
    assert status == 400
    assert text in error["reason"]


def test_policies_and_the_default_type_move_with_definitions(connect):
    vhost = unique()
    limit = {"vhost": vhost, "name": "limit", "pattern": "", "apply-to": "queues", "priority": 3}
    limit["definition"] = {"max-length": 1}
    definitions = {"vhosts": [{"name": vhost, "metadata": {"default_queue_type": "quorum"}}], "policies": [limit]}
    command("amqp import -", json.dumps(definitions).encode())
    peer = connect(2, vhost)
    peer.send(peer.queue("jobs"), "a", "b")
    assert texts(peer.drain("jobs")) == ["b"]
    assert manage("GET", f"queues/{vhost}/jobs")[1]["type"] == "quorum"
    assert limit in manage("GET", "definitions")[1]["policies"]
    assert manage("DELETE", f"vhosts/{vhost}")[0] == 204


def test_the_commands_of_the_manual_set_and_delete_a_policy():
    page = (Path(__file__).parents[2] / "docs/protocols/rabbitmq.md").read_text().partition("\n## Policies")[2]
    script = "".join(re.findall("```sh\n(.*?)```", page, re.DOTALL))
    script = script.replace("highwater ", f"'{os.environ['HIGHWATER_BINARY']}' ")
    assert b"dead-letter-exchange" in subprocess.check_output(["bash", "-ec", script], timeout=SECONDS_MAX)
    assert all(it["name"] != "orders" for it in rows("policy list")[0])


def test_tools_find_the_version_of_the_handshake_and_the_feature_flags(here):
    overview, server = manage("GET", "overview")[1], here.connection._impl.server_properties
    assert overview["rabbitmq_version"] == server["version"]
    assert overview["product_version"] == server["highwater_version"]
    assert server["version"].startswith("4.3.")
    assert server["product"] == overview["product_name"] == "Highwater"
    flags = {it["name"]: it["state"] for it in manage("GET", "feature-flags")[1]}
    assert flags["stream_queue"] == flags["quorum_queue"] == "enabled"
    assert all(node["running"] for node in manage("GET", "nodes")[1])


def test_a_message_is_published_looked_at_and_taken_over_http(here, declare):
    queue = declare()
    message = {"properties": {"headers": {"n": 1}}, "payload": "/w==", "payload_encoding": "base64"}
    for key, routed in [(queue, True), (unique(), False)]:
        assert (
            manage("POST", "exchanges/%2F/amq.default/publish", message | {"routing_key": key})[1]["routed"] is routed
        )
    for mode, redelivered in [("ack_requeue_true", False), ("ack_requeue_false", True)]:
        [got] = manage("POST", f"queues/%2F/{queue}/get", {"count": 5, "ackmode": mode, "encoding": "auto"})[1]
        assert (got["payload"], got["payload_encoding"], got["redelivered"]) == ("/w==", "base64", redelivered)
        assert got["properties"]["headers"] == {"n": 1}
    assert here.ready(queue) == 0


def test_a_channel_is_listed_and_its_connection_is_closed(here, there):
    queue = here.queue()
    here.send(queue, "a")
    there.take(queue, 1, prefetch=4711)
    [channel] = [it for it in manage("GET", "channels")[1] if it["prefetch_count"] == 4711]
    assert (channel["messages_unacknowledged"], channel["consumer_count"], channel["confirm"]) == (1, 1, True)
    name = channel["connection_details"]["name"].replace(" ", "%20").replace(">", "%3E")
    assert manage("DELETE", f"connections/{name}")[0] == 204
    with pytest.raises(pika.exceptions.ConnectionClosedByBroker) as closed:
        there.wait("the connection is closed", lambda: False)
    assert closed.value.reply_code == 320
    assert here.take(queue, 1)[0].method.redelivered
