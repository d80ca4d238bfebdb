"""What a stream keeps when its leader is killed or stopped."""

import pytest
from redis import ResponseError

from clients import connect, eventually, fill, take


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
