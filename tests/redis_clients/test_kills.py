"""What a stream keeps when its leader is killed or stopped."""

import contextlib
import os
import signal

import pytest
from redis import ResponseError

from clients import connect, eventually, fill, take
from transcript import Wire, shown


@pytest.fixture(scope="module")
def cluster(start):
    return start(3)


def test_entries_acks_deletions_and_the_last_id_survive_a_kill_of_all_nodes(cluster, key):
    client = connect(cluster)
    ids = fill(client, key, 6)
    take(client, key, count=4)
    client.xack(key, "g", ids[2])
    client.xtrim(key, maxlen=5, approximate=False)
    client.xdel(key, ids[3], client.xadd(key, {"a": "1"}, id="9999999999999-5"))
    client.expire(key, 1_000)
    cluster.restart()
    client = connect(cluster, 2)
    assert [it for it, _ in eventually(lambda: client.xrange(key))] == [ids[1], ids[2], ids[4], ids[5]]
    assert 0 < client.ttl(key) <= 1_000
    with pytest.raises(ResponseError, match="equal or smaller"):
        client.xadd(key, {"a": "1"}, id="9999999999999-5")
    assert [it for it, _ in take(client, key)] == [ids[1], ids[4], ids[5]]


def test_a_node_that_was_frozen_knows_the_keys_of_that_time(cluster, key):
    commands = [f"XLEN {key}", f"ZREM {key} job", f"DEL {key}-other", f"KEYS {key}"]
    wires = [Wire(cluster.address("redis", 3)) for _ in commands]
    assert {wire.ask("PING") for wire in wires} == {"+PONG"}
    client = connect(cluster)
    os.kill(cluster.pid(3), signal.SIGSTOP)
    try:
        for name in (key, f"{key}-other"):
            eventually(lambda name=name: client.execute_command("XADD", name, "IDMP", "me", "1", "*", "a", "1"))
        eventually(lambda: client.zadd(key, {"job": 1}) or client.zcard(key))
        for wire, command in zip(wires, commands, strict=True):
            wire.send(*command.split())
    finally:
        os.kill(cluster.pid(3), signal.SIGCONT)
    for wire, wanted in zip(wires, [":1", ":1", ":1", f"*['{key}']"], strict=True):
        # The node may also have noticed that it was cut off, and closed the connection.
        with contextlib.closing(wire), contextlib.suppress(ConnectionResetError):
            answer = shown(wire.read())
            assert answer in (wanted, "") or answer.startswith(("-TRYAGAIN", "-UNKNOWN"))
    cluster.start()


def test_an_ack_counts_after_the_leader_that_delivered_the_entry_is_killed(cluster, key):
    ids = fill(connect(cluster), key, 2)
    leader = cluster.leader(key)
    client = connect(cluster, leader + 1)
    take(client, key)
    cluster.kill(leader)
    eventually(lambda: client.xlen(key))
    assert client.xack(key, "g", ids[0]) == 1
    assert [it for it, _ in take(client, key)] == [ids[1]]
    cluster.start()


def test_pending_entries_keep_their_consumers_when_the_leader_is_stopped(cluster, key):
    ids = fill(connect(cluster), key, 3)
    leader = cluster.leader(key)
    client = connect(cluster, leader + 1)
    take(client, key, "first", count=2)
    cluster.stop(leader)
    pending = eventually(lambda: client.xpending_range(key, "g", "-", "+", 9))
    assert [(it["message_id"], it["consumer"]) for it in pending] == [(ids[0], "first"), (ids[1], "first")]
    assert [it for it, _ in take(client, key, "second")] == [ids[2]]
    cluster.start()
