"""The queue groups of a restricted user cannot fill the memory of a node, and they deliver again once some are gone."""

import pytest
from redis import ResponseError

import over_grpc
from nodes import until
from scene import APP, MEMORY_BYTES, STREAM, authorization

BATCH = 250
GROUPS = [f"app{number}" for number in range(250)]


def produce(scene, topic, count):
    request = over_grpc.encode({"topic=2": topic, "records=6": {"records=1": [{"value=4": "a"}] * BATCH}})
    with over_grpc.connect(scene) as channel:
        for _ in range(count // BATCH):
            assert isinstance(over_grpc.call(channel, "/highwater.v1.ProduceService/Produce", APP, request), bytes)


def check_queue_of_other(scene):
    with scene.redis("other") as redis:
        for _ in range(50):
            redis.xadd("other", {"a": "b"})
        redis.xgroup_create("other", "other", 0)
        assert len(redis.xreadgroup("other", "other", {"other": ">"}, 50)[0][1]) == 50
        redis.xgroup_destroy("other", "other")


def test_groups_read_ahead_only_as_far_as_the_memory_allows(scene):
    scene.ask("POST", "/v1/topics", {"name": "app-wide", "partitions": 4})
    queues = [f"/v1/queues/app-wide/{group}" for group in GROUPS]
    for queue in queues:
        scene.ask("PUT", queue, {})

    def receive():
        # New records wake all groups of their partitions at once.
        produce(scene, "app-wide", 40_000)
        return all(scene.ask("POST", f"{queue}/receive", {"wait": "20s"})["messages"] for queue in queues)

    assert scene.withstands("receive", receive) is True
    scene.restart()
    assert scene.withstands("receive after a restart", receive) is True
    check_queue_of_other(scene)


def test_pending_entries_are_refused_before_they_fill_the_memory(scene):
    redis = scene.redis(APP)
    produce(scene, STREAM, 20_000)
    for group in GROUPS:
        redis.xgroup_create(STREAM, group, 0)

    def fill():
        for group in GROUPS:
            while redis.xreadgroup(group, APP, {STREAM: ">"}, 10_000):
                pass

    with pytest.raises(ResponseError, match="share of memory"):
        scene.withstands("XREADGROUP", fill)
    check_queue_of_other(scene)
    scene.nodes.command(f"topic alter {APP} --partitions 2")
    assert scene.http("PUT", f"/v1/queues/{APP}/app-new", b"{}", authorization(APP))[0] == 409
    redis.xgroup_destroy(STREAM, GROUPS[0])
    assert len(redis.xreadgroup(GROUPS[-1], APP, {STREAM: ">"}, 100)[0][1]) == 100
    scene.restart()


def test_dead_letters_stop_their_queue_before_they_fill_the_memory(scene):
    queue = f"/v1/queues/{APP}/{APP}"
    scene.nodes.command(f"queue set {APP} --group {APP} --max-dead 1000000 --breaker off")

    def receive():
        return scene.ask("POST", f"{queue}/receive", {"max": BATCH, "wait": "5s", "worker": "w" * 200})["messages"]

    def fill():
        for _ in range(MEMORY_BYTES // (BATCH * 512)):
            produce(scene, APP, BATCH)
            rejected = [{"lease": message["lease"], "reason": "x" * 512} for message in receive()]
            if not rejected:
                return True
            scene.ask("POST", f"{queue}/settle", {"reject": rejected})
        return False

    assert scene.withstands("reject", fill) is True
    until("health names the cause", lambda: not receive() and "share of memory" in scene.nodes.output("cluster health"))
    scene.restart()
    check_queue_of_other(scene)
    scene.nodes.command(f"dlq drop {APP} --group {APP} --yes")
    until("the queue delivers again", receive)
