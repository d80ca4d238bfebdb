"""A user that fills many budgets at once cannot stop a node, although their sum is larger than its memory."""

import contextlib
import os
import re

import pytest
from redis import ResponseError

from clusters import running
from nodes import until
from over_amqp import leave_frame_incomplete
from scene import APP, SETTINGS, STREAM, Scene
from test_queue_groups import GROUPS, check_queue_of_other, produce
from test_stored_fanout import FANOUT, LARGE, channel, check_copies, scene  # noqa: F401
from test_stored_lists import declare

SHORT = "is short of memory"
SETS = [f"app-set{number}" for number in range(5)]


def fill_sets(redis):
    with contextlib.suppress(ResponseError):
        for count in range(150):
            redis.zadd(SETS[count // 30], {os.urandom(1_000_000): count})


def fill_pending_entries(redis):
    with contextlib.suppress(ResponseError):
        for group in GROUPS:
            redis.xgroup_create(STREAM, group, 0)
            while redis.xreadgroup(group, APP, {STREAM: ">"}, 10_000):
                pass


def fill_queues_in_memory(amqp):
    for queue in (f"app-memory{number}" for number in range(12)):
        for _ in range(20):
            amqp.basic_publish("", queue, b"x" * (1 << 20))
        amqp.queue_declare(queue, passive=True)


def test_stored_state_stops_growing_until_there_is_memory_again(scene, channel):  # noqa: F811
    for number in range(12):
        channel.queue_declare(f"app-memory{number}", exclusive=True)
    fill_sets(scene.redis(APP))
    produce(scene, STREAM, 20_000)
    fill_pending_entries(scene.redis(APP))
    with pytest.raises(AssertionError, match=SHORT):
        declare(scene, 1_500, {"a": [{"": None}] * 600})
    channel.basic_publish(FANOUT, "", LARGE)
    check_copies(channel, [LARGE])
    fill_queues_in_memory(channel)
    until("health names the node", lambda: f"node 1 {SHORT}" in scene.nodes.output("cluster health"))
    check_queue_of_other(scene)
    assert scene.redis("other").zadd("other-set", {"a": 1}) == 1
    scene.ask("PUT", "/api/exchanges/%2F/other-exchange", {"type": "direct"}, "other")

    scene.redis(APP).delete(SETS[0], SETS[1])
    until("the node has memory again", lambda: SHORT not in scene.nodes.output("cluster health"))
    scene.ask("PUT", "/api/exchanges/%2F/app-later", {"type": "direct"})
    fill_sets(scene.redis(APP))
    scene.restart()


def test_only_the_user_whose_connections_fill_the_memory_is_disconnected():
    with running(1, SETTINGS | {"limits.process_bytes": "128MiB"}) as nodes, contextlib.ExitStack() as stack:
        small = Scene(nodes, 0, 1)
        other = small.redis("other")
        other_id = other.client_id()
        links = []
        for _ in range(900):
            links.append(stack.enter_context(small.connect("amqp")))
            with contextlib.suppress(ConnectionError, EOFError):
                leave_frame_incomplete(links[-1], APP)
        until("the log names the user", lambda: re.search(f"has disconnected the user.*{APP}", nodes.log()))
        assert links[0].recv(1) == b""
        assert other.client_id() == other_id
        small.check_writes()
