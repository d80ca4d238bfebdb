"""Past a limit comes a quick error, and other clients go on."""

import contextlib

import pytest
from redis import ResponseError

from nodes import until
from transcript import Wire, encoded

MIB = 1 << 20


@pytest.mark.parametrize(
    "sent", [b"*2000000\r\n", b"*1\r\n$999999999999\r\n", b"*1\r\n" * 1_000, b"x" * 20_000, b"GET / HTTP/1.1\r\n"]
)
def test_what_cannot_be_a_command_ends_its_connection(nodes, here, sent):
    with contextlib.closing(Wire(nodes.address("redis"))) as wire:
        wire.socket.sendall(sent)
        assert wire.read()[0].startswith("-ERR Protocol error")
        assert wire.read()[0] == ""
    assert here.ping()


def test_a_large_entry_is_stored_and_a_long_key_refused(here, there, key):
    added = here.xadd(key, {"a": "x" * 7 * MIB})
    assert there.xrange(key) == [(added, {"a": "x" * 7 * MIB})]
    with pytest.raises(ResponseError, match="1024"):
        here.xadd("k" * 1_025, {"a": "1"})


def test_a_pipeline_may_be_sent_before_any_answer_is_read(nodes, here, key):
    with contextlib.closing(Wire(nodes.address("redis", 2))) as wire:
        wire.socket.sendall(encoded("XADD", key, "*", "a", "1") * 100_000)
        assert len({wire.read()[1] for _ in range(100_000)}) == 100_000
    assert here.xlen(key) == 100_000


def test_a_message_arrives_before_the_end_of_its_subscription(nodes, key):
    with contextlib.closing(Wire(nodes.address("redis"))) as wire:
        wire.ask("HELLO", "3")
        wire.socket.sendall(encoded("SUBSCRIBE", key) + encoded("PUBLISH", key, "x") + encoded("UNSUBSCRIBE"))
        pushed = [content[0][1] for _, content in (wire.read() for _ in range(4)) if content]
        assert pushed == [b"subscribe", b"message", b"unsubscribe"]


def test_a_client_that_leaves_while_it_is_blocked_takes_nothing(nodes, here, key):
    here.xgroup_create(key, "g", mkstream=True)

    def connections():
        return [it["address"] for it in nodes.rows("connection list")[0]]

    with contextlib.closing(Wire(nodes.address("redis", 2))) as wire:
        wire.send("XREADGROUP", "GROUP", "g", "gone", "BLOCK", "0", "STREAMS", key, ">")
        until("it waits", lambda: here.xinfo_consumers(key, "g"))
        address = "{}:{}".format(*wire.socket.getsockname())
        assert address in connections()
    until("its connection has ended", lambda: address not in connections())
    here.xadd(key, {"a": "1"})
    assert here.xreadgroup("g", "other", {key: ">"})


def test_subscribers_that_do_not_read_are_dropped_and_others_miss_nothing(nodes, here, key):
    with contextlib.ExitStack() as stack:
        wires = [stack.enter_context(contextlib.closing(Wire(nodes.address("redis")))) for _ in range(8)]
        for number, wire in enumerate(wires):
            wire.ask("SUBSCRIBE", f"{key}{number}")
        for _ in range(50):
            counts = [here.publish(f"{key}{number}", "x" * MIB) for number in range(8)]
            assert len(wires[0].read()[1][2][1]) == MIB
        assert counts == [1] + [0] * 7


def test_costly_patterns_at_another_node_keep_the_order_of_messages(nodes, here, key):
    with contextlib.closing(Wire(nodes.address("redis", 2))) as wire:
        for number in range(100):
            wire.ask("PSUBSCRIBE", f"{key}*{'a' * 200}b{number}.*")
        pipeline = here.pipeline(transaction=False)
        for number in range(10):
            pipeline.publish(f"{key}{'a' * 900}b{99 - number}.", number)
        pipeline.execute()
        assert [int(wire.read()[1][3][1]) for _ in range(10)] == list(range(10))
