"""RabbitMQ clients on clusters of their own: with users and permissions, and with restarts."""

import base64
import hashlib
import json
import urllib.error
import urllib.request
from urllib.parse import quote

import pika
import pytest

from nodes import SECONDS_MAX, until
from sdk import unique
from users import AUDITED, require_logins


@pytest.fixture(scope="module")
def cluster(start):
    return require_logins(start(3))


def manage(cluster, method, path, fields=None, login=None):
    pair = login or f"admin:{cluster.environment['HIGHWATER_PASSWORD']}"
    headers = {"Authorization": "Basic " + base64.b64encode(pair.encode()).decode(), "Content-Type": "application/json"}
    body = None if fields is None else json.dumps(fields).encode()
    try:
        request = urllib.request.Request(f"{cluster.url(2)}/api/{path}", body, headers, method=method)
        response = urllib.request.urlopen(request, timeout=SECONDS_MAX)
    except urllib.error.HTTPError as error:
        response = error
    with response:
        return response.status, json.loads(response.read() or "null")


def connect(cluster, login, node=3):
    return pika.BlockingConnection(pika.URLParameters(f"amqp://{login}@{cluster.address('amqp', node)}"))


def hash_of(password):
    return base64.b64encode(b"salt" + hashlib.sha256(b"salt" + password.encode()).digest()).decode()


def test_an_import_into_an_open_cluster_brings_users_with_all_that_limits_them(start, tmp_path):
    nodes = start(3)
    users = [{"name": it, "password_hash": hash_of(it), "tags": ["administrator"]} for it in ("guest", "boss")]
    users.append({"name": "app", "password_hash": hash_of("app"), "limits": {"max-connections": 1, "max-channels": 1}})
    scope = {"user": "app", "vhost": "/"}
    definitions = {
        "users": users,
        "permissions": [scope | {"configure": "orders.*", "write": r"^amq\.(default|topic)$|orders", "read": ".*"}],
        "topic_permissions": [scope | {"exchange": "amq.topic", "write": r"^{username}\.", "read": "^eu"}],
        "parameters": [{"vhost": "/", "component": "vhost-limits", "name": "limits", "value": {"max-queues": 2}}],
        "queues": [{"vhost": "/", "name": "mail", "durable": True}],
    }
    (tmp_path / "definitions.json").write_text(json.dumps(definitions))
    said = nodes.command(f"amqp import {tmp_path}/definitions.json")
    assert "2 users, 2 permissions and 3 limits" in said
    assert "not imported: user 'guest'" in said
    assert len(manage(nodes, "POST", "definitions", definitions, "boss:boss")[1]["skipped"]) == 1
    assert manage(nodes, "GET", "topic-permissions", login="boss:boss")[1] == definitions["topic_permissions"]

    def confirming():
        channel = connection.channel()
        channel.confirm_delivery()
        return channel

    connection = connect(nodes, "app:app")
    with confirming() as channel:
        channel.queue_declare("my:orders", durable=True)
        channel.queue_bind("my:orders", "amq.topic", "eu.#")
        channel.basic_publish("amq.topic", "app.new", "")
        channel.basic_publish("", "mail", "", mandatory=True)
    copied = pika.BasicProperties(headers={"CC": ["x"]})
    for text, refused in [
        ("configure access", lambda it: it.queue_declare("other")),
        ("queue limit", lambda it: it.queue_declare("orders")),
        ("read access to topic", lambda it: it.queue_bind("my:orders", "amq.topic", "#")),
        ("write access to topic", lambda it: it.basic_publish("amq.topic", "boss.new", "")),
        ("write access to topic", lambda it: it.basic_publish("amq.topic", "app.new", "", copied)),
    ]:
        with pytest.raises(pika.exceptions.ChannelClosedByBroker, match=text):
            refused(confirming())
    with pytest.raises(pika.exceptions.AMQPConnectionError, match="user connection limit"):
        connect(nodes, "app:app", 1)
    for path in ("user-limits/app/max-connections", "topic-permissions/%2F/app"):
        assert manage(nodes, "DELETE", path, login="boss:boss")[0] == 204
    confirming().basic_publish("amq.topic", "boss.new", "")
    with pytest.raises(pika.exceptions.ConnectionClosedByBroker, match="number of channels"):
        connect(nodes, "app:app", 1).channel()
    connection.close()


@pytest.mark.parametrize("is_from_an_earlier_release", [False, True])
def test_tags_decide_about_the_api_and_policies(cluster, is_from_an_earlier_release):
    user = unique()
    assert manage(cluster, "PUT", f"users/{user}", {"password": "secret", "tags": ""}) == (201, None)
    patterns = {"configure": ".*", "write": "", "read": ""}
    if is_from_an_earlier_release:
        for rule in ("describe topic:amq..", "create topic:/*", "delete topic:/*", "alter-configs topic:/*"):
            cluster.command(f"acl allow {user} {rule}")
    else:
        manage(cluster, "PUT", f"permissions/%2F/{user}", patterns)
    policy = {"pattern": user, "definition": {"max-length": 1}}
    for tags, seeing, setting in [("", 401, 401), ("management", 200, 401), ("policymaker", 200, 201)]:
        manage(cluster, "PUT", f"users/{user}", {"tags": tags})
        for path in ("overview", "user-limits", "policies"):
            assert manage(cluster, "GET", path, login=f"{user}:secret")[0] == seeing
        assert manage(cluster, "PUT", f"policies/%2F/{user}", policy, f"{user}:secret")[0] == setting
    assert manage(cluster, "PUT", f"queues/%2F/{user}", {"durable": True}, f"{user}:secret")[0] == 201
    assert manage(cluster, "PUT", f"permissions/%2F/{user}", patterns | {"configure": "^$"})[0] == 204
    assert manage(cluster, "DELETE", f"queues/%2F/{user}", login=f"{user}:secret")[0] == 401
    assert manage(cluster, "GET", f"queues/%2F/{user}", login=f"{user}:secret")[1]["messages"] == 0


def test_a_user_with_a_hash_logs_in_and_may_do_what_its_patterns_say(cluster):
    user, hashed = unique(), hash_of("secret")
    assert manage(cluster, "PUT", f"users/{user}", {"password_hash": hashed, "tags": "management"})[0] == 201
    patterns = {"configure": r"^orders\..*", "write": r"^orders\..*", "read": ""}
    assert manage(cluster, "PUT", f"permissions/%2F/{user}", patterns)[0] == 201
    assert manage(cluster, "GET", f"permissions/%2F/{user}")[1] == patterns | {"user": user, "vhost": "/"}
    assert "^orders" in cluster.command("acl list")
    with connect(cluster, f"{user}:secret") as connection:
        connection.channel().queue_declare("orders.new", durable=True)
        for denied in (lambda it: it.queue_declare("other"), lambda it: it.basic_get("orders.new")):
            with pytest.raises(pika.exceptions.ChannelClosedByBroker, match="403"):
                denied(connection.channel())
    with pytest.raises(pika.exceptions.ProbableAuthenticationError):
        connect(cluster, f"{user}:wrong")
    assert manage(cluster, "DELETE", f"users/{user}")[0] == 204
    assert user not in cluster.command("acl list")


def test_an_expression_that_needs_backtracking_is_refused_by_name(cluster):
    status, error = manage(cluster, "PUT", "permissions/%2F/admin", {"configure": r"(.)\1", "write": "", "read": ""})
    assert status == 400
    assert r"(.)\1" in error["reason"]


def test_an_ordinary_user_cannot_raise_its_own_rights(cluster):
    user = unique()
    manage(cluster, "PUT", f"users/{user}", {"password": "secret", "tags": "monitoring"})
    assert manage(cluster, "GET", "nodes", login=f"{user}:secret")[0] == 200
    for path, fields in [
        (f"users/{user}", {"password": "secret", "tags": "administrator"}),
        (f"permissions/%2F/{user}", {"configure": ".*", "write": ".*", "read": ".*"}),
        ("policies/%2F/leak", {"pattern": "", "definition": {"dead-letter-exchange": "amq.fanout"}}),
        ("operator-policies/%2F/none", {"pattern": "", "definition": {"max-length": 0}}),
    ]:
        assert manage(cluster, "PUT", path, fields, f"{user}:secret")[0] == 401, path


def test_a_routing_key_in_a_policy_needs_the_permission_to_read_what_it_diverts(cluster):
    user, policy = unique(), {"pattern": "^payroll$", "definition": {"dead-letter-routing-key": "mine"}}
    manage(cluster, "PUT", f"users/{user}", {"password": "secret", "tags": "policymaker"})
    for read, status in [("^mine$", 401), (".*", 201)]:
        manage(cluster, "PUT", f"permissions/%2F/{user}", {"configure": ".*", "write": "^mine$", "read": read})
        assert manage(cluster, "PUT", "policies/%2F/divert", policy, f"{user}:secret")[0] == status


def test_no_user_has_the_name_that_stands_for_all(cluster):
    cluster.command("user create *")
    cluster.command("acl deny * all topic:secret")
    everything = {"password": "secret", "configure": ".*", "write": ".*", "read": ".*"}
    for method, path in [("PUT", "users/*"), ("PUT", "permissions/%2F/*"), ("DELETE", "users/*")]:
        assert manage(cluster, method, path, everything)[0] == 400
    assert "secret" in cluster.command("acl list")


def test_a_monitoring_user_sees_all_connections_and_closes_only_its_own(cluster):
    user = unique()
    login = f"{user}:secret"
    for name in (user, f"{user}-other"):
        manage(cluster, "PUT", f"users/{name}", {"password": "secret", "tags": "monitoring"})
    assert "monitoring" in manage(cluster, "GET", "whoami", login=login)[1]["tags"]
    own = connect(cluster, login)
    with connect(cluster, f"{user}-other:secret"):
        names = {it["user"]: quote(it["name"]) for it in manage(cluster, "GET", "connections", login=login)[1]}
        for owner, status in [(f"{user}-other", 401), (user, 204)]:
            assert manage(cluster, "DELETE", f"connections/{names[owner]}", login=login)[0] == status
    with pytest.raises(pika.exceptions.AMQPConnectionError):
        own.sleep(SECONDS_MAX)


def test_every_node_writes_the_audit_of_a_cluster_without_logins(start):
    nodes = start(3, AUDITED)
    for node in nodes.ids:
        with connect(nodes, "guest:guest", node) as connection:
            connection.channel().exchange_declare(f"through-{node}")

    def is_recorded():
        events = nodes.output("consume audit --exit-at-end")
        return all(f"through-{node}" in events for node in nodes.ids)

    until("the audit has the events of all nodes", is_recorded)


def test_closing_connections_fails_while_a_node_does_not_answer(cluster):
    assert manage(cluster, "DELETE", "connections/username/admin")[0] == 204
    cluster.kill(3)
    assert manage(cluster, "DELETE", "connections/username/admin")[0] == 503
    cluster.start()


@pytest.mark.parametrize("stopped_before_the_leader", [0, 1, 2])
def test_after_an_orderly_restart_only_a_delivered_message_is_marked_as_redelivered(start, stopped_before_the_leader):
    nodes = start(3)
    with connect(nodes, "guest:guest") as connection:
        channel = connection.channel()
        channel.confirm_delivery()
        channel.queue_declare("jobs", durable=True)
        for body in "ab":
            channel.basic_publish("", "jobs", body)
        channel.basic_get("jobs")
    leader = nodes.leader("jobs")
    order = [it for it in nodes.ids if it != leader]
    order.insert(stopped_before_the_leader, leader)
    nodes.stop(*order)
    nodes.start()
    with connect(nodes, "guest:guest") as connection:
        channel = connection.channel()
        assert [channel.basic_get("jobs")[0].redelivered for _ in "ab"] == [True, False]
