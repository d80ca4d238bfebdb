"""The commands that programs use beside streams: for locks, delayed jobs, tests, their shutdown and monitoring."""

from concurrent.futures import ThreadPoolExecutor

import pytest
from redis import ResponseError
from redis.exceptions import LockNotOwnedError

from clients import connect, fill, take
from nodes import SECONDS_MAX, until


def test_only_the_holder_of_a_lock_extends_it(here, there, key):
    mine, other = here.lock(key, timeout=1_000), there.lock(key, timeout=1_000)
    assert mine.acquire(blocking=False)
    assert (mine.owned(), other.owned(), other.locked()) == (True, False, True)
    mine.extend(2_000)
    assert 2_900 < there.ttl(key) <= 3_000
    mine.reacquire()
    assert 900 < there.ttl(key) <= 1_000
    other.local.token = b"another"
    for change in (lambda: other.extend(5), other.reacquire):
        with pytest.raises(LockNotOwnedError):
            change()
    with pytest.raises(ResponseError, match="must be positive"):
        mine.extend(0, replace_ttl=True)
    mine.extend(0.001, replace_ttl=True)
    until("the lock has ended", lambda: not other.locked())
    with pytest.raises(LockNotOwnedError):
        mine.extend(5)


def test_each_delayed_job_is_removed_by_one_worker(nodes, here, key):
    jobs = [f"job-{number}" for number in range(30)]
    here.zadd(key, {job: number for number, job in enumerate(jobs)})

    def work(node):
        client, won = connect(nodes, node), []
        while due := client.zrangebyscore(key, 0, 99, start=0, num=3):
            won += [job for job in due if client.zrem(key, job)]
        return won

    with ThreadPoolExecutor() as pool:
        assert sorted(job for won in pool.map(work, (1, 2, 3)) for job in won) == sorted(jobs)


def test_a_range_that_is_too_large_is_refused_and_not_cut(here, key):
    for number in range(3):
        here.zadd(key, {str(number) * 400_000: number})
    with pytest.raises(ResponseError, match="ask for fewer"):
        here.zrange(key, 0, -1)
    assert [member[0] for member in here.zrange(key, 0, 1, desc=True)] == ["2", "1"]
    assert here.memory_usage(key) > 1_200_000


def test_a_flush_leaves_other_databases_and_other_topics(nodes, key):
    mine, other = connect(nodes, 1, db=7), connect(nodes, 2, db=8)
    nodes.command(f"topic create db7.{key} --partitions 1")
    until("the node knows the topic", lambda: mine.exists(key))
    mine.xadd(key, {"value": "kept"})
    assert mine.lock(key).acquire(blocking=False)
    for client in (mine, other):
        fill(client, f"{key}:a b", 1)
    assert mine.info("keyspace")["db7"] == {"keys": 1}
    connect(nodes, 3, db=7).flushdb()
    assert (mine.keys(), mine.get(key), mine.xlen(key), other.xlen(f"{key}:a b")) == ([], None, 1, 1)
    assert "db7" not in mine.info("keyspace")


@pytest.mark.parametrize("with_error", [False, True])
def test_a_blocked_worker_is_listed_and_unblocked(nodes, here, key, with_error):
    fill(here, key, 0)
    worker = connect(nodes, client_name=key, single_connection_client=True)
    number = worker.client_id()

    def listed():
        return [(it["name"], it["flags"]) for it in here.client_list(client_id=[str(number)])]

    assert (listed(), here.client_unblock(number)) == ([(key, "N")], False)
    with ThreadPoolExecutor() as pool:
        read = pool.submit(take, worker, key, block=0)
        until("it is blocked", lambda: listed() == [(key, "b")])
        assert here.info("clients")["blocked_clients"] >= 1
        assert here.client_unblock(number, error=with_error)
        if with_error:
            assert "UNBLOCKED" in str(read.exception(SECONDS_MAX))
        else:
            assert read.result(SECONDS_MAX) == []
    entry = here.xadd(key, {"a": "1"})
    assert take(worker, key, block=0) == [(entry, {"a": "1"})]
    assert listed() == [(key, "N")]
    worker.connection.disconnect()
    until("it is gone", lambda: listed() == [])


def test_subscribers_are_told_from_other_clients(nodes, here, key):
    subscriber = connect(nodes, client_name=key).pubsub()
    subscriber.subscribe(key)
    assert subscriber.get_message(timeout=SECONDS_MAX)
    assert [it["sub"] for it in here.client_list("pubsub") if it["name"] == key] == ["1"]
    assert key not in [it["name"] for it in here.client_list("normal")]
    info = here.info()
    assert info["connected_clients"] > info["pubsub_clients"] >= 1
    assert 1 << 20 < info["used_memory"] < 1 << 32


def test_wait_counts_the_followers_of_the_least_replicated_write(nodes, key):
    client = connect(nodes, single_connection_client=True)
    client.xadd(key, {"value": "x" * 10_000})
    [topic] = nodes.rows(f"topic describe {key}")
    assert client.wait(2, 100) == topic["replicas"] // 2
    assert client.memory_usage(key) > 10_000
    with pytest.raises(ResponseError, match="majority"):
        client.wait(2, 0)
    nodes.command(f"topic create {key}-alone --partitions 1 --replicas 1")
    until("the node knows the topic", lambda: client.exists(f"{key}-alone"))
    client.xadd(f"{key}-alone", {"a": "1"})
    assert client.wait(1, 100) == 0
