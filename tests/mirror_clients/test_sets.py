"""A standby and a bucket get the state of a sorted set later than the records that have filled it."""

from concurrent.futures import ThreadPoolExecutor

import pytest

from clients import connect
from jobs import Stream
from mirror import Mirror
from nodes import until
from topics import Topics


def members(nodes):
    return connect(nodes, 1).zrange("later", 0, -1, withscores=True)


def topic_of_set(nodes):
    (topic,) = (it["topic"] for it in nodes.rows("topic list")[0] if "later" in it["topic"])
    return topic


def with_bucket(start, tmp_path):
    return start(1, {"bucket.url": str(tmp_path), "bucket.interval": "1s", "topic.default_remote_storage": True})


def hold_positions(nodes):
    """Keep the state of all sets out of the bucket, for as long as the result is kept."""
    topics = Topics(nodes.address("kafka"))
    topics.create("open")
    producer = topics.producer(transactional_id="open")
    producer.begin_transaction()
    topics.write("open", ["undecided"], producer)
    return producer


def restore(nodes):
    nodes.stop(1)
    nodes.restore()
    nodes.start()


def test_a_restore_has_the_additions_and_waits_with_the_removals(start, tmp_path):
    nodes = with_bucket(start, tmp_path)
    client = connect(nodes, 1)
    client.zadd("later", {"done": 1, "old": 2, "moved": 3})
    client.zrem("later", "done")
    restore(nodes)
    assert members(nodes) == [("old", 2), ("moved", 3)]

    _producer = hold_positions(nodes)
    client = connect(nodes, 1)
    client.zadd("later", {"passing": 4, "moved": 5})
    client.zadd("later", {"old": 9, "new": 6}, nx=True)
    client.zrem("later", "passing", "old")
    client.zadd("later", {"old": 3}, nx=True)
    client.zadd("created", {"job": 1})
    restore(nodes)
    assert members(nodes) == [("old", 3), ("passing", 4), ("moved", 5), ("new", 6)]
    client = connect(nodes, 1)
    assert client.zpopmin("created") == [("job", 1)]

    assert client.zrem("later", "passing", "new") == 2
    nodes.restart()
    assert members(nodes) == [("old", 3), ("moved", 5)]
    assert connect(nodes, 1).zcard("created") == 0


def test_additions_that_exceed_the_limit_of_a_restored_set_follow_as_it_drains(start, tmp_path):
    nodes = with_bucket(start, tmp_path)
    _producer = hold_positions(nodes)
    client = connect(nodes, 1)
    for number in range(40):
        client.zadd("later", {f"{number} {'x' * 1_000_000}": number})
        client.zpopmin("later")
    restore(nodes)
    client = connect(nodes, 1)
    assert client.zcard("later") == 33
    assert [client.zpopmin("later")[0][1] for _ in range(40)] == list(range(40))
    assert client.zcard("later") == 0


def test_a_failover_has_a_member_whose_record_is_copied(start):
    source, mirror = start(1), Mirror(start(1), "main")
    jobs = Stream(source, "jobs")
    jobs.declare()
    jobs.redis.zadd("later", {"done": 1, "old": 2})
    jobs.redis.zrem("later", "done")
    mirror.run("create", f"--standby --from {source.address('kafka')}")
    mirror.catch_up()
    mirror.pause(jobs.name)
    jobs.send("holds the state back")
    jobs.redis.zadd("later", {"new": 3})
    mirror.reach(2, topic=topic_of_set(source))
    assert members(mirror.nodes) == [("old", 2)]
    source.kill(1)
    mirror.run("failover", "--yes")
    assert members(mirror.nodes) == [("old", 2), ("new", 3)]


@pytest.mark.parametrize(("options", "expected"), [("--standby", [("old", 2)]), ("--topic *later*", [])])
def test_a_removed_member_does_not_return_with_a_failover(start, options, expected):
    source, mirror = start(1), Mirror(start(1), "main")
    client = connect(source, 1)
    client.zadd("later", {"done": 1, "old": 2})
    client.zrem("later", "done")
    mirror.run("create", f"{options} --from {source.address('kafka')}")
    mirror.catch_up()
    source.kill(1)
    mirror.run("failover", "--yes")
    assert members(mirror.nodes) == expected


def test_a_standby_that_has_missed_deleted_records_saves_the_members(start):
    source, mirror = start(1), Mirror(start(1), "main")
    jobs, there = Stream(source, "jobs"), Topics(source.address("kafka"))
    jobs.declare()
    jobs.redis.zadd("later", {"old": 1, "moved": 2})
    topic = topic_of_set(source)
    mirror.run("create", f"--standby --from {there.address}")
    mirror.catch_up()
    for name in (jobs.name, topic):
        mirror.pause(name)
    jobs.send("holds the state back")
    jobs.redis.zadd("later", {"new": 3, "moved": 4})
    until("the records are deleted", lambda: there.start(topic) == 2, seconds=120)
    assert members(source) == [("old", 1), ("new", 3), ("moved", 4)]
    copy = connect(mirror.nodes, 1)
    size = copy.memory_usage("later")
    mirror.run("resume", topic)
    until("the members are saved", lambda: copy.memory_usage("later") > size)
    assert members(mirror.nodes) == [("old", 1), ("moved", 2)]
    source.kill(1)
    mirror.run("failover", "--yes")
    assert members(mirror.nodes) == [("old", 1), ("new", 3), ("moved", 4)]


def test_a_member_that_was_removed_before_its_record_was_stored_does_not_return(start):
    source, mirror = start(1), Mirror(start(1), "main")
    client = connect(source, 1)
    mirror.run("create", f"--standby --from {source.address('kafka')}")
    mirror.catch_up()
    with ThreadPoolExecutor() as pool:
        for number in range(8):
            key = f"later-{number}"
            client.zadd(key, {"stays": 2})
            adding = pool.submit(connect(source, 1).zadd, key, {"job": 1})
            while not client.zrem(key, "job"):
                assert not adding.done() or adding.result() == 1
            adding.result()
    mirror.catch_up()
    mirror.run("promote")
    assert [connect(mirror.nodes, 1).zrange(f"later-{number}", 0, -1) for number in range(8)] == [["stays"]] * 8
