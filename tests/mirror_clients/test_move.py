"""A live system moves from Kafka to three nodes, which are killed meanwhile."""

import collections
import contextlib
import itertools
import subprocess
import threading
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from apache import java
from mirror import Mirror
from nodes import SECONDS_MAX, until
from topics import try_commit

# The name of the application, with which all its topics begin.
APP = "exactly_once_v2"
LINES, COUNTS, ORDERS, PAYMENTS, TABLE = (f"{APP}-{it}" for it in ("lines", "counts", "orders", "payments", "table"))
WORD_COUNT = Path(__file__).parent.parent / "kafka_clients" / "java" / "WordCount.java"


class System:
    """Programs that can be stopped, and started with another address. They remember what was acknowledged."""

    def __init__(self, folder):
        self.folder, self.numbers = folder, itertools.count()
        self.orders, self.payments, self.billed = [], [], []
        self.table, self.words = {}, collections.Counter()

    @contextlib.contextmanager
    def running(self, cluster):
        with (
            java(self.folder, "streams.log", WORD_COUNT, cluster.address, APP) as streams,
            ThreadPoolExecutor() as pool,
        ):
            self.writers_stop, reader_stop = threading.Event(), threading.Event()
            self.writers = [pool.submit(it, cluster, self.writers_stop) for it in (self.write, self.pay)]
            reader = pool.submit(self.bill, cluster, reader_stop)
            try:
                yield
            finally:
                # The readers stop first, so that they have records left at the next address.
                reader_stop.set()
                streams.terminate()
                with contextlib.suppress(subprocess.TimeoutExpired):
                    streams.wait(SECONDS_MAX)
                streams.kill()
                self.stop_writing()
                reader.result()

    def stop_writing(self):
        self.writers_stop.set()
        for writer in self.writers:
            writer.result()

    def write(self, cluster, stop):
        producer = cluster.producer()
        while not stop.wait(0.02):
            number = next(self.numbers)
            key, value = f"k{number % 7}", None if number % 11 == 0 else str(number)
            cluster.write(ORDERS, [number], producer, key=key)
            cluster.write(TABLE, [value], producer, key=key)
            cluster.write(LINES, [f"{key} all"], producer)
            self.orders.append(str(number))
            self.table[key] = value
            self.words.update([key, "all"])

    def pay(self, cluster, stop):
        producer = cluster.producer(transactional_id=PAYMENTS)
        while not stop.wait(0.05):
            number = next(self.numbers)
            producer.begin_transaction()
            for partition in range(2):
                cluster.write(PAYMENTS, [number], producer, partition=partition)
            if number % 3 == 0:
                producer.abort_transaction(2 * SECONDS_MAX)
            else:
                producer.commit_transaction(2 * SECONDS_MAX)
                self.payments.append(str(number))

    def bill(self, cluster, stop):
        with contextlib.closing(cluster.consumer(f"{APP}-billing")) as consumer:
            consumer.subscribe([ORDERS])
            while not stop.is_set():
                if records := [it for it in consumer.consume(5, 0.1) if not it.error()]:
                    self.billed += [it.value().decode() for it in records]
                    until("a commit", lambda: try_commit(consumer), 2 * SECONDS_MAX)

    def advance(self):
        """Wait until each program has done some more work."""
        lists = (self.orders, self.payments, self.billed)
        goals = [len(it) + 10 for it in lists]
        until("the programs go on", lambda: all(len(it) >= goal for it, goal in zip(lists, goals, strict=True)))


def latest(cluster, topic):
    return {it.key.decode(): it.value and it.value.decode() for it in cluster.read(topic)}


def test_the_programs_get_a_new_address_and_go_on(kafka, start, tmp_path):
    for topic in (LINES, COUNTS, ORDERS, PAYMENTS):
        kafka.create(topic, 2)
    kafka.create(TABLE, cleanup_policy="compact", segment_ms=200, min_cleanable_dirty_ratio=0)
    system, mirror = System(tmp_path), Mirror(start(3), APP)
    with system.running(kafka):
        until("Streams has state", lambda: len(latest(kafka, COUNTS)) == 8, 3 * SECONDS_MAX)
        until("compaction has left gaps", lambda: kafka.read(TABLE)[0].offset > 0)
        mirror.create(kafka.address)
        for node in mirror.nodes.ids:
            system.advance()
            mirror.nodes.kill(node)
            system.advance()
            mirror.nodes.start()
    # Streams does not leave its group when it closes.
    until("the sessions have ended", lambda: "would open" in mirror.nodes.output(f"mirror promote {APP} --dry-run"))
    mirror.run("promote")
    mirror.run("verify")
    assert mirror.copy.read(PAYMENTS) == kafka.read(PAYMENTS)

    (tmp_path / "streams.log").unlink()
    with system.running(mirror.copy):
        system.advance()
        system.stop_writing()
        counts = {word: str(count) for word, count in system.words.items()}
        until("Streams has counted each word once", lambda: latest(mirror.copy, COUNTS) == counts, 3 * SECONDS_MAX)
        until("all orders are billed", lambda: len(system.billed) >= len(system.orders))
    assert "restored" not in (tmp_path / "streams.log").read_text()
    assert sorted(mirror.copy.values(ORDERS)) == sorted(system.billed) == sorted(system.orders)
    assert mirror.copy.values(PAYMENTS) == 2 * system.payments
    assert {it for it in latest(mirror.copy, TABLE).items() if it[1]} == {it for it in system.table.items() if it[1]}
    assert mirror.status()["problems"] == []
