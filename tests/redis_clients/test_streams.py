"""What a transcript cannot show: several connections, several nodes, and time."""

import itertools
from concurrent.futures import ThreadPoolExecutor

import pytest
from redis import ResponseError

from clients import connect, entries_of, fill, take
from nodes import SECONDS_MAX, until


def as_pair(entry_id):
    return tuple(map(int, entry_id.split("-")))


def test_a_blocked_read_waits_for_a_stream_that_does_not_exist_yet(here, there, key):
    assert not there.xread({key: "$"}, block=50)
    assert not here.exists(key)
    with ThreadPoolExecutor() as threads:
        read = threads.submit(there.xread, {key + "-other": "0", key: "0"}, block=0)
        added = here.xadd(key, {"a": "1"})
        assert read.result(SECONDS_MAX) == [[key, [(added, {"a": "1"})]]]


def at_once(client, commands):
    with ThreadPoolExecutor(4) as threads:
        list(threads.map(lambda command: client.execute_command(*command.split()), commands))


def test_concurrent_trims_leave_the_length_that_each_asks_for(here, key):
    fill(here, key, 10)
    for _ in range(40):
        take(here, key, noack=True)
        at_once(here, [f"XADD {key} MAXLEN 10 ACKED * a 1"] * 9)
        assert here.xlen(key) == 10


def test_acks_beside_a_rewind_do_not_hide_their_entries(here, key):
    ids = fill(here, key, 12)
    for _ in range(20):
        assert [it for it, _ in take(here, key)] == ids
        at_once(here, [f"XGROUP SETID {key} g 0", *(f"XACK {key} g {it}" for it in ids)])


def test_a_read_with_claims_passes_over_deleted_entries_and_returns_all_that_it_takes(nodes, key):
    here = connect(nodes)
    ids = fill(here, key, 4)
    take(here, key, "first")
    here.xdel(key, ids[0])
    here.set_response_callback("XREADGROUP", lambda answer, **_: str(answer))
    read = here.execute_command(*f"XREADGROUP GROUP g second COUNT 2 MAXSIZE 1 CLAIM 0 STREAMS {key} >".split())
    assert [it for it in ids if it in read] == ids[1:3]
    pending = here.xpending_range(key, "g", "-", "+", 9)
    assert [it["consumer"] for it in pending] == ["first", "second", "second", "first"]


def test_a_repeated_entry_is_known_by_its_fields_in_any_order(here, key):
    def add(fields):
        return here.execute_command(*f"XADD {key} IDMPAUTO p * {fields}".split())

    assert add("a 1 b 2") == add("b 2 a 1") != add('value {"a":"1","b":"2"}')


def test_blocked_consumers_share_the_entries(nodes, here, key):
    fill(here, key, 0)
    with ThreadPoolExecutor(6) as threads:
        reads = [threads.submit(take, connect(nodes, it), key, f"c{it}", count=1, block=0) for it in range(6)]
        until("all consumers wait", lambda: len(here.xinfo_consumers(key, "g")) == 6)
        added = [here.xadd(key, {"n": it}) for it in range(6)]
        assert sorted((it.result(SECONDS_MAX)[0][0] for it in reads), key=as_pair) == added
    assert [it["pending"] for it in here.xpending(key, "g")["consumers"]] == [1] * 6


@pytest.mark.parametrize("command", ["DEL {}", "XGROUP DESTROY {} g"])
def test_a_blocked_consumer_learns_that_its_group_is_gone(here, there, key, command):
    fill(here, key, 0)
    with ThreadPoolExecutor() as threads:
        read = threads.submit(take, there, key, block=0)
        until("the consumer waits", lambda: here.xinfo_consumers(key, "g"))
        here.execute_command(*command.format(key).split())
        assert "NOGROUP" in str(read.exception(SECONDS_MAX))


def test_ids_ascend_for_clients_of_all_nodes(nodes, here, key):
    def add(node):
        client = connect(nodes, node)
        return [client.xadd(key, {"node": node, "n": it}) for it in range(50)]

    with ThreadPoolExecutor(6) as threads:
        added = list(threads.map(add, range(6)))
    assert all(ids == sorted(ids, key=as_pair) for ids in added)
    assert [it for it, _ in here.xrange(key)] == sorted(itertools.chain(*added), key=as_pair)


def test_one_of_the_clients_that_choose_the_same_id_gets_it(nodes, here, key):
    def add(node):
        pipeline = connect(nodes, node).pipeline(transaction=False)
        for number in range(1, 101):
            pipeline.xadd(key, {"node": node}, id=f"{number}-0")
        return [(it, {"node": str(node)}) for it in pipeline.execute(raise_on_error=False) if isinstance(it, str)]

    with ThreadPoolExecutor(3) as threads:
        added = sorted(itertools.chain(*threads.map(add, range(3))), key=lambda it: as_pair(it[0]))
    assert here.xrange(key) == added


def test_pending_entries_outlast_their_connection_and_can_be_claimed(here, there, key):
    ids = fill(here, key, 3)
    take(here, key, "gone")
    here.close()
    assert take(there, key, "other") == []
    until("they are idle", lambda: len(there.xpending_range(key, "g", "-", "+", 9, idle=100)) == 3)
    assert [it for it, _ in there.xautoclaim(key, "g", "other", 100)[1]] == ids
    assert there.xack(key, "g", *ids) == 3


def test_long_ranges_are_whole_in_both_directions(here, there, key):
    pipeline = here.pipeline(transaction=False)
    for number in range(3_000):
        pipeline.xadd(key, {"n": number, "text": "x" * 1_000})
    ids = pipeline.execute()
    assert here.xdel(key, *ids[10:2_000:3]) == len(ids[10:2_000:3])
    del ids[10:2_000:3]
    assert [it for it, _ in there.xrange(key)] == ids
    assert [it for it, _ in there.xrevrange(key)] == ids[::-1]
    assert there.xtrim(key, maxlen=1_500, approximate=False) == len(ids) - 1_500
    assert entries_of(here.xread({key: "0"}, count=1))[0][0] == ids[-1_500]


def test_an_approximate_limit_trims_in_the_background(here, key):
    pipeline = here.pipeline(transaction=False)
    for number in range(1_000):
        pipeline.xadd(key, {"n": number}, maxlen=100)
    pipeline.execute()
    until("the stream is short", lambda: 100 <= here.xlen(key) < 200)


def test_keys_fields_and_names_may_have_any_bytes(nodes, key):
    client, odd = connect(nodes, decode_responses=False), b"{a b}/\xff\0%"
    name = key.encode() + odd
    added = client.xadd(name, {odd: odd, b"": b""})
    client.xgroup_create(name, odd, "0")
    assert entries_of(client.xreadgroup(odd, odd, {name: ">"})) == [(added, {odd: odd, b"": b""})]
    assert client.xinfo_consumers(name, odd)[0]["name"] == odd
    assert list(client.scan_iter(f"{key}*")) == [name]


def test_an_expired_stream_is_deleted_without_a_client(nodes, here, key):
    fill(here, key, 1)
    assert here.pexpire(key, 200)
    until("its topic is gone", lambda: key not in nodes.command("topic list"))


def test_a_lock_of_redis_py_has_one_holder(here, there, key):
    first, second = here.lock(key, timeout=60), there.lock(key, timeout=60)
    assert [first.acquire(blocking=False), second.acquire(blocking=False)] == [True, False]
    first.release()
    assert second.acquire(blocking=False)


def test_other_commands_say_what_this_server_has(here):
    for command in ["INCR k", "SET k v", "LPUSH k v", "HSET k f v", "EVAL return 0", "WATCH k"]:
        with pytest.raises(ResponseError, match="streams and channels only"):
            here.execute_command(*command.split())


def test_channels_reach_the_subscribers_of_all_nodes_in_order(nodes, here, there, key):
    named, matching = there.pubsub(), connect(nodes, 3).pubsub()
    named.subscribe(key)
    matching.psubscribe(key[:-1] + "?")
    assert [it.get_message(timeout=SECONDS_MAX)["data"] for it in (named, matching)] == [1, 1]
    assert here.pubsub_numsub(key) == [(key, 1)]
    pipeline = here.pipeline(transaction=False)
    for number in range(100):
        pipeline.publish(key, number)
    assert pipeline.execute() == [2] * 100
    for subscriber in (named, matching):
        assert [int(subscriber.get_message(timeout=SECONDS_MAX)["data"]) for _ in range(100)] == list(range(100))
        subscriber.close()
    until("nobody subscribes", lambda: here.publish(key, "") == 0)
