"""Users, rules, the audit and TLS are those of the cluster."""

import subprocess

import pytest
import redis

from clients import connect, fill, take
from nodes import BINARY, SECONDS_MAX, until
from transcript import Wire
from users import AUDITED, audited, require_logins


@pytest.fixture(scope="module")
def node(start):
    return require_logins(start(1, AUDITED))


def user_with(node, name, *rules):
    [user] = node.rows(f"user create {name}")
    for rule in rules:
        node.command(f"acl allow {name} {rule}")
    return connect(node, username=name, password=user["password"])


def admin_of(node):
    return connect(node, username="admin", password=node.environment["HIGHWATER_PASSWORD"])


def test_a_stranger_can_only_log_in(node):
    wire = Wire(node.address("redis"))
    assert wire.ask("XLEN", "k").startswith("-NOAUTH")
    assert wire.ask("AUTH", "admin", "wrong").startswith("-WRONGPASS")
    wire.socket.sendall(b"*2\r\n$4\r\nAUTH\r\n$20000\r\n")
    assert wire.read()[0].startswith("-ERR Protocol error")
    wire.close()


def test_a_token_needs_no_name_while_anonymous_clients_are_allowed(start):
    node = require_logins(start(1, {"auth.allow_anonymous": True}))
    [created] = node.rows("token create ci admin")
    wire = Wire(node.address("redis"))
    assert wire.ask("AUTH", created["secret"] + "x").startswith("-WRONGPASS")
    assert wire.ask("AUTH", created["secret"]) == "+OK"
    wire.close()


def test_a_user_without_rules_sees_and_changes_nothing(node, key):
    [entry] = fill(admin_of(node), key, 1)
    client = user_with(node, key)
    commands = (
        "XADD @ * a 1|XLEN @|XRANGE @ - +|XREAD STREAMS @ 0|XREADGROUP GROUP g c STREAMS @ >|XACK @ g #|XDEL @ #|DEL @"
        "|XTRIM @ MAXLEN 0|XGROUP CREATE @ h 0|XGROUP DESTROY @ g|XGROUP SETID @ g $|XPENDING @ g|XINFO STREAM @"
        "|XCLAIM @ g c 0 #|EXPIRE @ 1|PUBLISH @ x|SUBSCRIBE @|PSUBSCRIBE *|SET @ x NX|ZADD @ 1 x|XADD new * a 1"
        "|GET @|ZCARD @|ZRANGE @ 0 -1|ZRANGEBYSCORE @ 0 1 LIMIT 0 0|ZSCORE @ x|ZREM @ x|MEMORY USAGE @"
    )
    for command in commands.replace("@", key).replace("#", entry).split("|"):
        with pytest.raises(redis.exceptions.NoPermissionError):
            client.execute_command(*command.split())
    assert client.keys() == []
    assert client.info("keyspace") == {}
    client.flushall()
    assert admin_of(node).xlen(key) == 1
    audited(node, user=key)


def test_a_flush_deletes_all_keys_that_a_user_sees_or_none(node, key):
    admin = admin_of(node)
    for name in ("hidden", "own:a", "shared"):
        fill(admin, f"{key}-{name}", 1)
    client = user_with(node, key, f"all topic:{key}-own:*")
    client.zadd(f"{key}-own:later", {"job": 1})
    client.flushdb()
    assert sorted(admin.keys(f"{key}*")) == [f"{key}-hidden", f"{key}-shared"]
    assert client.zcard(f"{key}-own:later") == 0
    client.xadd(f"{key}-own:a", {"a": "1"})
    node.command(f"acl allow {key} read topic:{key}-shared")
    with pytest.raises(redis.exceptions.NoPermissionError, match="shared"):
        client.flushdb()
    assert len(admin.keys(f"{key}*")) == 3


def test_adding_to_another_topic_takes_the_permission_to_write(node, key):
    node.command(f"topic create {key} --partitions 1")
    client = user_with(node, key, f"read topic:{key}")
    for name in (key, f"highwater:{key}:0"):
        with pytest.raises(redis.exceptions.NoPermissionError):
            client.xadd(name, {"value": "x"})
    node.command(f"acl allow {key} write topic:{key}")
    assert client.xadd(key, {"value": "x"}) == "1-0"


def test_a_user_sees_and_unblocks_only_its_own_connections(node, key):
    admin, client = admin_of(node), user_with(node, key)
    number = admin.client_id()
    assert {it["user"] for it in client.client_list()} == {key}
    assert {key, "admin"} <= {it["user"] for it in admin.client_list()}
    with pytest.raises(redis.exceptions.NoPermissionError):
        client.client_unblock(number)
    assert admin.client_unblock(client.client_id()) is False


def test_a_worker_needs_no_more_than_read_and_cannot_delete(node, key):
    [entry] = fill(admin_of(node), key, 1)
    client = user_with(node, key, f"read topic:{key}", f"write topic:{key}", "read group:g")
    assert client.xack(key, "g", take(client, key)[0][0]) == 1
    client.xadd(key, {"a": "1"})
    for delete in (lambda: client.xdel(key, entry), lambda: client.xadd(key, {"a": "1"}, maxlen=0)):
        with pytest.raises(redis.exceptions.NoPermissionError):
            delete()


def test_rules_name_keys_and_channels_as_their_clients_do(node, key):
    client = user_with(node, key, f"all topic:{key}:*")
    commands = [("XADD", f"{key}:a b", "*", "n", 1), ("ZADD", f"{key}:later", 1, "x"), ("PUBLISH", f"{key}:ops", "x")]
    for command in commands:
        client.execute_command(*command)
    assert len(client.keys()) == 1
    topics = [it["topic"] for it in node.rows("topic list")[0] if it["topic"].startswith(key)]
    assert len(topics) == 2
    node.command(f"acl allow {key} all topic:*")
    node.command(f"acl deny {key} all topic:{key}:a%20b topic:{key}:later topic:{key}:ops:channel")
    for command in commands + [("XLEN", f"highwater:{it}:0") for it in topics] + [("PSUBSCRIBE", f"{key}:*")]:
        with pytest.raises(redis.exceptions.NoPermissionError):
            client.execute_command(*command)


def test_a_subscriber_whose_user_is_deleted_is_disconnected(node, key):
    subscriber = user_with(node, key, f"read topic:{key}*").pubsub()
    subscriber.subscribe(key)
    assert subscriber.get_message(timeout=SECONDS_MAX)["type"] == "subscribe"
    node.command(f"user delete {key} --yes")
    admin = admin_of(node)
    until("nobody subscribes", lambda: admin.publish(key, "x") == 0)


def test_the_port_has_the_certificate_of_the_node(start, tmp_path, key):
    subprocess.run([BINARY, "cert", "create", "node,127.0.0.1"], cwd=tmp_path, check=True, capture_output=True)
    files = {"certificate": "node.crt", "key": "node.key", "authority": "authority.crt"}
    settings = {f"tls.{name}": str(tmp_path / "certs" / file) for name, file in files.items()}
    node = start(1, settings | {"tls.also_plain": ["http"], "tls.node_names": ["highwater-node"]})
    assert connect(node, ssl=True, ssl_ca_certs=settings["tls.authority"]).xadd(key, {"a": "1"})
    with pytest.raises(redis.RedisError):
        connect(node).ping()
