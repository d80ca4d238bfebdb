"""A user that fills many budgets at once cannot stop a node, although their sum is larger than its memory."""

import contextlib
import os
import re
from concurrent.futures import ThreadPoolExecutor
from queue import SimpleQueue

import pytest
from pika.exceptions import AMQPConnectionError
from redis import ResponseError

import over_grpc
from clusters import running
from nodes import SECONDS_MAX, until
from over_amqp import leak_channels, leave_frame_incomplete
from scene import APP, MEMORY_BYTES, PASSWORD, SETTINGS, STREAM, Scene, authorization, until_done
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
    def is_short_when_full():
        fill_queues_in_memory(channel)
        return f"node 1 {SHORT}" in scene.nodes.output("cluster health")

    with scene.resident_within(MEMORY_BYTES):
        for number in range(12):
            channel.queue_declare(f"app-memory{number}", exclusive=True)
        fill_sets(scene.redis(APP))
        produce(scene, STREAM, 20_000)
        fill_pending_entries(scene.redis(APP))
        with pytest.raises(AssertionError, match=SHORT):
            declare(scene, 1_500, {"a": [{"": None}] * 600})
        until("health names the node", is_short_when_full)
        check_queue_of_other(scene)
        assert scene.redis("other").zadd("other-set", {"a": 1}) == 1
        scene.ask("PUT", "/api/exchanges/%2F/other-exchange", {"type": "direct"}, "other")

        scene.redis(APP).delete(SETS[0], SETS[1])
        until("the node has memory again", lambda: SHORT not in scene.nodes.output("cluster health"))
        scene.ask("PUT", "/api/exchanges/%2F/app-later", {"type": "direct"})
        fill_sets(scene.redis(APP))
        # These copies can take the node to the mark at which it disconnects their publisher.
        with contextlib.suppress(AMQPConnectionError):
            channel.basic_publish(FANOUT, "", LARGE)
            check_copies(channel, [LARGE])
    scene.restart()


def check_disconnected(within, listener, count, misuse, limit=MEMORY_BYTES):
    """Let the restricted user misuse many connections. Another user has a large pool of idle ones, and keeps it."""
    with within.resident_within(limit), contextlib.ExitStack() as stack:
        pool = [stack.enter_context(within.redis("other")) for _ in range(100)]
        ids = [other.client_id() for other in pool]
        for _ in range(count):
            with contextlib.suppress(ConnectionError, EOFError):
                misuse(stack.enter_context(within.connect(listener)), APP)
        until("the log names the user", lambda: re.search(f"has disconnected the user.*{APP}", within.nodes.log()))
        assert [other.client_id() for other in pool] == ids
    assert "panicked" not in within.nodes.log()


def test_a_user_whose_connections_fill_the_memory_is_disconnected(start):
    nodes = start(1, SETTINGS | {"limits.process_bytes": "128MiB"})
    check_disconnected(Scene(nodes, 0, 1), "amqp", 850, leave_frame_incomplete, 128 << 20)


def test_a_user_that_leaks_channels_and_connects_again_is_disconnected(scene):  # noqa: F811
    fill_sets(scene.redis(APP))
    check_disconnected(scene, "amqp", 100, leak_channels)


def test_a_user_that_reads_none_of_its_long_lists_is_disconnected(scene):  # noqa: F811
    def list_pending(link, user):
        link.sendall(f"AUTH {user} {PASSWORD}\r\nXPENDING {STREAM} {APP} - + 100000\r\n".encode())

    produce(scene, STREAM, 50_000)
    while scene.redis(APP).xreadgroup(APP, "c" * 240, {STREAM: ">"}, 10_000):
        pass
    # A slow node must reach its limit before it closes the first connections for not reading, which takes 30 s.
    fill_sets(scene.redis(APP))
    assert scene.withstands("XPENDING", lambda: check_disconnected(scene, "redis", 150, list_pending)) is None


@pytest.mark.parametrize(
    ("method", "fields", "connections"),
    [
        ("QueueService/DescribeMessage", {"topic=1": APP, "group=2": APP, "wait_ms_max=5": 30_000}, 40),
        ("GroupService/CommitOffsets", {"group=1": APP, "offsets=2": [{"topic=1": APP}] * 30_000}, 8),
    ],
    ids=["waits", "large"],
)
def test_the_open_calls_of_grpc_count_against_their_user(method, fields, connections):
    request = over_grpc.encode(fields)
    login = list(authorization(APP).items())
    with contextlib.ExitStack() as stack:
        small = Scene(stack.enter_context(running(1, SETTINGS | {"limits.process_bytes": "128MiB"})), 0, 1)
        stack.enter_context(small.resident_within(MEMORY_BYTES))
        # These count as more than the other connections would without their calls.
        pool = [stack.enter_context(small.redis("other")) for _ in range(800)]
        ids = [other.client_id() for other in pool]
        calls = []
        for _ in range(connections):
            call = stack.enter_context(over_grpc.connect(small)).unary_unary(f"/highwater.v1.{method}")
            calls += [call.future(request, SECONDS_MAX, login) for _ in range(250)]
        named = until("a user is named", lambda: re.search("has disconnected the user.*", small.nodes.log()))
        assert APP in named[0]
        assert [other.client_id() for other in pool] == ids


def test_many_readers_of_many_streams_get_all_entries(scene):  # noqa: F811
    streams = [b"app-large%d" % number for number in range(20)]
    for stream in streams:
        scene.redis(APP).xadd(stream, {"value": "x" * 900_000})

    received = SimpleQueue()

    def read(redis):
        unread = dict.fromkeys(streams, 0)
        while unread:
            for stream, _ in redis.xread(unread):
                del unread[stream]
                received.put(stream)

    readers = [scene.redis(APP, timeout=None) for _ in range(50)]
    assert all(redis.ping() for redis in readers)
    pool = ThreadPoolExecutor(len(readers))
    readings = [pool.submit(read, redis) for redis in readers]
    # Readers that hang end with the node.
    pool.shutdown(wait=False)
    until_done(readings, received)
    for reading in readings:
        reading.result()
    scene.check_writes()


def test_many_readers_of_a_large_member_and_a_large_token_get_them(scene):  # noqa: F811
    large = b"x" * 900_000
    scene.redis(APP).zadd(SETS[0], {large: 1})
    scene.redis(APP).set(SETS[0], large, nx=True)

    def read(redis):
        return [*redis.zrange(SETS[0], 0, -1), redis.get(SETS[0])] == [large, large]

    readers = [scene.redis(APP) for _ in range(100)]
    assert all(redis.ping() for redis in readers)
    with ThreadPoolExecutor(len(readers)) as pool:
        assert all(pool.map(read, readers))
    scene.check_writes()


def connect_with_long_names(within, stack):
    """Return connections that make the list of clients about 2 MB long."""
    name = "n" * 1_000
    introduction = f"CLIENT SETNAME {name}\r\nCLIENT SETINFO LIB-NAME {name}\r\nCLIENT SETINFO LIB-VER {name}\r\n"
    links = [stack.enter_context(within.connect("redis")) for _ in range(700)]
    for link in links:
        link.sendall(f"AUTH {APP} {PASSWORD}\r\n{introduction}".encode())
    for link in links:
        with link.makefile("rb") as answers:
            assert answers.read(20) == b"+OK\r\n" * 4
    return links


def test_unread_lists_of_clients_wait_for_their_memory(scene):  # noqa: F811
    def ask_without_reading(links):
        for link in links:
            link.sendall(b"CLIENT LIST\r\n" * 5)
        # The requests of a user take turns, so this short list comes after those.
        assert scene.redis(APP).client_list("pubsub") == []

    with scene.resident_within(MEMORY_BYTES // 2), contextlib.ExitStack() as stack:
        links = connect_with_long_names(scene, stack)
        assert scene.withstands("CLIENT LIST", lambda: ask_without_reading(links[:200])) is None
    assert "has disconnected the user" not in scene.nodes.log()
    until("the list is short again", lambda: len(scene.redis(APP).client_list()) < 100)
    scene.check_writes()


def test_a_transaction_whose_client_has_gone_keeps_no_answers(scene):  # noqa: F811
    with scene.resident_within(MEMORY_BYTES // 2), contextlib.ExitStack() as stack:
        links = connect_with_long_names(scene, stack)
        for link in links[:200]:
            link.sendall(b"MULTI\r\n" + b"CLIENT LIST\r\n" * 3 + b"EXEC\r\n")
            link.close()
        until("the transactions have ended", lambda: scene.redis(APP).info("clients")["connected_clients"] < 510)
    assert "has disconnected the user" not in scene.nodes.log()
    scene.check_writes()
