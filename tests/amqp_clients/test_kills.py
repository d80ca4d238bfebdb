"""Nodes of a cluster of three that end with SIGKILL, or lose a link."""

import threading
from concurrent.futures import ThreadPoolExecutor

import pytest

from cluster import command, cut, kill, leader, start_killed, until
from peer import texts

NUMBERS = [str(number) for number in range(40)]


@pytest.fixture(autouse=True)
def _all_nodes_run_afterwards():
    yield
    start_killed()


def test_the_messages_and_the_consumers_of_a_queue_outlive_its_leader(here, connect):
    queue = here.queue()
    node = leader(queue)
    doomed, survivor = connect(node), connect(node + 1)
    in_memory = doomed.bound("amq.fanout")
    doomed.send(queue, "acked")
    survivor.channel.basic_ack(survivor.channel.basic_get(queue)[0].delivery_tag)
    survivor.connection.close()
    doomed.send(queue, *NUMBERS)
    lost = texts(doomed.take(queue, 5, prefetch=5))
    survivor = connect(node + 1)
    inbox = survivor.take(queue, 5, prefetch=5)

    kill(node)

    survivor.send(queue, "afterwards")
    survivor.channel.basic_qos(prefetch_count=1000)
    survivor.wait("all arrive", lambda: set(texts(inbox)) >= {*NUMBERS, "afterwards"})
    assert "acked" not in texts(inbox)
    assert all(it.method.redelivered for it in inbox if it.body.decode() in lost)
    survivor.channel.basic_ack(0, multiple=True)
    survivor.connection.close()
    other = connect(node + 2)
    assert other.drain(queue) == []
    until("the queue in memory is gone", lambda: other.ready(in_memory) is None)


def test_dead_letters_on_their_way_survive_the_loss_of_every_node(here, connect):
    dead = here.queue()
    # Few tries are needed, because leaders are spread over the nodes.
    sources = (here.queue(dead_letter_exchange="", dead_letter_routing_key=dead) for _ in range(30))
    target = leader(dead)
    queue = next(it for it in sources if leader(it) != target)
    peer = connect(leader(queue))
    peer.send(queue, *NUMBERS)
    peer.take(queue, len(NUMBERS))
    peer.channel.basic_nack(20, multiple=True, requeue=False)
    kill(target)
    peer.channel.basic_nack(40, multiple=True, requeue=False)
    # The nack is stored before this is confirmed, while the dead letters wait for the election.
    peer.send(queue, "expires without a consumer", expiration="1000")

    kill(*{1, 2, 3} - {target})
    start_killed()

    peer = connect(1)
    inbox = peer.consume(dead)
    peer.wait("all arrive", lambda: set(texts(inbox)) == {*NUMBERS, "expires without a consumer"})


def test_messages_and_dead_letters_in_flight_are_stored_once(here, connect):
    dead = here.queue()
    queue = here.queue(message_ttl=0, dead_letter_exchange="", dead_letter_routing_key=dead)
    first = leader(queue)
    second = first % 3 + 1
    reader, stop = connect(second + 1), threading.Event()
    inbox = reader.consume(dead, prefetch=0)

    def publish(number, peer):
        sent = []
        while not stop.is_set():
            sent.append(f"{number}-{len(sent)}")
            peer.send(queue, sent[-1])
        return sent

    with ThreadPoolExecutor(8) as pool:
        publishers = [pool.submit(publish, number, connect(second + 1)) for number in range(8)]
        try:
            reader.fill(inbox, 50)
            command(f"cluster transfer {queue} --partition 0 --to {second}")
            reader.wait("the leader has changed", lambda: leader(queue) == second)
            reader.fill(inbox, len(inbox) + 50)
            kill(second)
        finally:
            stop.set()
    sent = [body for publisher in publishers for body in publisher.result()]

    reader.send(queue, "last")
    reader.wait("all arrive", lambda: set(texts(inbox)) == {*sent, "last"})
    stored = command(f"consume {dead} --offset start --exit-at-end").splitlines()
    assert len(stored) == len(sent) + 1


def test_a_broken_link_takes_nothing_from_a_consumer(connect):
    # A queue in memory cannot avoid the link by moving.
    home, away = connect(1), connect(2)
    queue = home.channel.queue_declare("", auto_delete=True).method.queue
    inbox = []
    away.channel.basic_consume(queue, lambda *delivery: inbox.append(delivery[-1]), exclusive=True)
    home.send(queue, "before")
    away.fill(inbox, 1)

    cut(1, 2)

    home.send(queue, "afterwards")
    assert away.fill(inbox, 2) == [b"before", b"afterwards"]
