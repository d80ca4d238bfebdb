"""Many requests of one user that arrive together take turns, so they fill neither the memory nor the thread."""

import contextlib
import os
import resource
import selectors
import signal
from pathlib import Path

import grpc
import pytest
from redis import ResponseError

import over_grpc
import over_kafka
from clusters import running
from nodes import SECONDS_MAX
from scene import APP, MEMORY_BYTES, SETTINGS, STREAM, Scene, authorization, until_done
from test_together import fill_sets

FETCH = 1
OFFSET_FETCH = 9
CONNECTIONS = 1_500


def call_group(link, method, fields):
    request = over_grpc.encode({"group=1": "app-large"} | fields)
    return over_grpc.call(link, f"/highwater.v1.GroupService/{method}", APP, request)


@pytest.fixture
def large_group():
    """Return a node with little free memory, and a group whose offsets have almost a megabyte."""
    with running(1, SETTINGS | {"limits.replicas": 300}) as nodes:
        scene = Scene(nodes, 0, 1)
        scene.ask("POST", "/v1/topics", {"name": "app-wide", "partitions": 200})
        with over_grpc.connect(scene) as link:
            for partition in range(200):
                offset = {"topic=1": "app-wide", "partition=2": partition, "metadata=5": "m" * 4_000}
                assert call_group(link, "CommitOffsets", {"offsets=2": [offset]}) == b""
        fill_sets(scene.redis(APP))
        yield scene


@contextlib.contextmanager
def sent_together(scene, request):
    """Send a request of Kafka on each of many connections while the node is frozen. Return the connections."""
    _, files_max = resource.getrlimit(resource.RLIMIT_NOFILE)
    if files_max < 4 * CONNECTIONS:
        pytest.skip(f"SKIPPED: a process may open only {files_max} files")
    resource.setrlimit(resource.RLIMIT_NOFILE, (files_max, files_max))
    with contextlib.ExitStack() as stack:
        links = []
        for _ in range(CONNECTIONS):
            links.append(stack.enter_context(scene.connect("kafka")))
            over_kafka.log_in(links[-1], APP)
        os.kill(scene.nodes.pid(), signal.SIGSTOP)
        for link in links:
            link.sendall(request)
        os.kill(scene.nodes.pid(), signal.SIGCONT)
        yield links


def sizes_of_answers(links, count):
    """Return the sizes of the first answers that begin, and close their connections."""
    sizes = []
    with selectors.DefaultSelector() as selector:
        for link in links:
            selector.register(link, selectors.EVENT_READ)
        while len(sizes) < count:
            ready = selector.select(SECONDS_MAX)
            assert ready
            for key, _ in ready:
                selector.unregister(key.fileobj)
                sizes.append(int.from_bytes(key.fileobj.recv(4), "big"))
                key.fileobj.close()
    return sizes


def was_read_too_late(call):
    """Return whether the node has dropped an answer that stood still for two seconds, as it can on a busy machine."""
    return call.code() == grpc.StatusCode.UNAVAILABLE and "did not read its responses" in call.details()


def test_descriptions_of_a_large_group(large_group):
    request = over_grpc.encode({"group=1": "app-large"})
    login = list(authorization(APP).items())
    left = 250
    with over_grpc.connect(large_group) as link:
        describe = link.unary_unary("/highwater.v1.GroupService/DescribeGroup")
        while left > 0:
            calls = [describe.future(request, metadata=login) for _ in range(left)]
            until_done(calls)
            answers = [call.result() for call in calls if not was_read_too_late(call)]
            assert len(answers) > left // 2
            assert all(b"mmmm" in answer[:200] for answer in answers)
            left -= len(answers)


def test_fetches_of_the_offsets_of_a_large_group(large_group):
    request = over_kafka.frame(OFFSET_FETCH, "2 sapp-large i-1")
    with large_group.resident_within(MEMORY_BYTES), sent_together(large_group, request) as links:
        assert min(sizes_of_answers(links, 200)) > 800_000
    large_group.check_writes()


def test_large_fetches_hold_up_nobody(scene):
    # The checksums are optimized in every build, and take several CPU seconds for all fetches.
    scene.seconds_max = 1
    for _ in range(9):
        scene.ask("POST", f"/v1/topics/{APP}/messages", "x" * 900_000)
    request = over_kafka.frame(FETCH, "4 i-1 i0 i0 i9000000 b0 [ s [ i0 q0 i9000000 ] ]")
    with sent_together(scene, request) as links:
        assert scene.withstands("fetches", lambda: min(sizes_of_answers(links, 200))) > 7_000_000


def call_together(scene, connections, path, request):
    """Let 250 calls on each of some connections arrive at once, and check that all of them are answered."""

    def call(methods):
        os.kill(scene.nodes.pid(), signal.SIGSTOP)
        try:
            calls = [method.future(request, metadata=login) for method in methods for _ in range(250)]
        finally:
            os.kill(scene.nodes.pid(), signal.SIGCONT)
        return all(b"app-wide" in call.result() for call in calls)

    login = list(authorization(APP).items())
    with contextlib.ExitStack() as stack:
        methods = [stack.enter_context(over_grpc.connect(scene)).unary_unary(path) for _ in range(connections)]
        assert all(method(request, metadata=login) for method in methods)
        assert scene.withstands(path, lambda: call(methods)) is True


def test_thousands_of_lists_hold_up_nobody(large_group):
    large_group.seconds_max = 1
    call_together(large_group, 8, "/highwater.v1.AdminService/ListTopics", b"")


def test_thousands_of_descriptions_of_a_queue_take_little_memory(scene):
    scene.ask("POST", "/v1/topics", {"name": "app-wide", "partitions": 16})
    scene.ask("PUT", f"/v1/queues/app-wide/{APP}", {})
    request = over_grpc.encode({"topic=1": "app-wide", "group=2": APP})
    with scene.resident_within(100 << 20):
        call_together(scene, 12, "/highwater.v1.OperatorService/DescribeQueueSetup", request)


@pytest.mark.parametrize("command", ["PUBLISH {} a", "SUBSCRIBE {}", "PSUBSCRIBE {}", "PUBSUB NUMSUB {}"])
def test_the_name_of_a_channel_is_measured_before_it_is_escaped(scene, command):
    words = [b"\xff" * 16_000_000 if word == "{}" else word for word in command.split()]
    with scene.resident_within(80 << 20), scene.redis("nobody") as redis, contextlib.suppress(ResponseError):
        redis.execute_command(*words, NEVER_DECODE=True)
    scene.check_writes()


@pytest.mark.parametrize("after", ["0", "9-9"])
def test_a_read_of_many_streams_occupies_few_threads(scene, after):
    def threads():
        return len(list(Path(f"/proc/{scene.nodes.pid()}/task").iterdir()))

    with scene.redis(APP) as redis:
        redis.xadd(STREAM, {"a": "b" * 500_000}, id="2-2")
        before = threads()
        redis.execute_command("XREAD", "COUNT", 1, "BLOCK", 500, "STREAMS", *[STREAM] * 1_000, *[after] * 1_000)
    # Eight searches run at once, and a thread for each stream would make hundreds.
    assert threads() - before <= 16
