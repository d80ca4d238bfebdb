"""RabbitMQ's users and permissions are the users and rules of the cluster, for every protocol and on every node."""

import base64
import hashlib
import json
import urllib.error
import urllib.request

import pika
import pytest

from nodes import SECONDS_MAX
from sdk import unique
from users import require_logins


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


def connect(cluster, login):
    return pika.BlockingConnection(pika.URLParameters(f"amqp://{login}@{cluster.address('amqp', 3)}"))


def test_a_user_with_a_hash_logs_in_and_may_do_what_its_patterns_say(cluster):
    user, hashed = unique(), base64.b64encode(b"salt" + hashlib.sha256(b"saltsecret").digest()).decode()
    assert manage(cluster, "PUT", f"users/{user}", {"password_hash": hashed, "tags": "management"})[0] == 201
    patterns = {"configure": r"^orders\..*", "write": r"^orders\..*", "read": ""}
    assert manage(cluster, "PUT", f"permissions/%2F/{user}", patterns)[0] == 201
    assert manage(cluster, "GET", f"permissions/%2F/{user}")[1] == patterns | {"user": user, "vhost": "/"}
    assert "orders." in cluster.command("acl list")
    with connect(cluster, f"{user}:secret") as connection:
        connection.channel().queue_declare("orders.new", durable=True)
        for denied in (lambda it: it.queue_declare("other"), lambda it: it.basic_get("orders.new")):
            with pytest.raises(pika.exceptions.ChannelClosedByBroker, match="403"):
                denied(connection.channel())
    with pytest.raises(pika.exceptions.ProbableAuthenticationError):
        connect(cluster, f"{user}:wrong")
    assert manage(cluster, "DELETE", f"users/{user}")[0] == 204
    assert user not in cluster.command("acl list")


def test_an_expression_that_is_no_list_of_names_and_prefixes_is_refused_by_name(cluster):
    status, error = manage(cluster, "PUT", "permissions/%2F/admin", {"configure": r".*\.dead$", "write": "", "read": ""})
    assert status == 400
    assert r".*\.dead$" in error["reason"]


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
