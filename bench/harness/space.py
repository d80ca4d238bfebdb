"""Measure what queues cost in disk space, memory and time, for binaries of Highwater and RabbitMQ's classic queues."""

import argparse
import contextlib
import statistics
import subprocess
import threading
import time
from collections.abc import Callable, Iterator
from dataclasses import dataclass, field
from functools import partial

from . import cells, install, machine, options
from .commands import RunError, log
from .machine import MIB
from .space_node import TIMEOUT_SECONDS, Node, System

KIB = 2**10
MESSAGE_BYTES = 10_000
SMALL_QUEUES = 100
ACKED_EVERY = 4
FAILED = "failed"
VIEW_ROUNDS = 7
VIEWS = (
    *("queue list", "queue stats queue-7", "dlq list"),
    *(f"/console{page}" for page in ("", "/queues", "/queue?name=queue-7", "/dead", "/connections", "/find?id=none")),
)


@dataclass
class Run:
    """The table of one run, and the measurements that wait for their time. Servers end with the stack."""

    arguments: argparse.Namespace
    systems: list[System]
    stack: contextlib.ExitStack
    table: dict[str, dict[str, str]] = field(default_factory=dict)
    timers: list[threading.Timer] = field(default_factory=list)

    def scaled(self, count: int) -> int:
        """Return a number of messages, queues or seconds, which a smoke run reduces."""
        return max(1, count // 100) if self.arguments.smoke else count

    def start(self, system: System) -> Node:
        """Start a new server."""
        node = self.stack.enter_context(contextlib.closing(Node(system, self.arguments.cache)))
        node.start()
        return node

    def note(self, row: str, system: System, cell: str) -> None:
        """Fill a cell."""
        self.table.setdefault(row, {})[system.name] = cell
        log(f"{row}: {system.name}: {cell}")

    @contextlib.contextmanager
    def attempt(self, row: str, system: System) -> Iterator[None]:
        """Mark a cell as failed if its measurement fails, so that the others go on."""
        self.table.setdefault(row, {})
        try:
            yield
        except (RunError, OSError) as error:
            log(str(error))
            self.note(row, system, FAILED)

    def later(self, row: str, node: Node, measure: Callable[[], str]) -> None:
        """Fill a cell two minutes from now, while other loads run, and end its server."""

        def finish() -> None:
            with self.attempt(row, node.system), contextlib.closing(node):
                self.note(row, node.system, measure())

        self.timers.append(threading.Timer(self.scaled(120), finish))
        self.stack.callback(self.timers[-1].cancel)
        self.timers[-1].start()

    def wait(self) -> None:
        """Wait for those cells."""
        for timer in self.timers:
            timer.join()


def size(count: float) -> str:
    """Format a number of bytes."""
    return f"{cells.number(count / MIB)} MiB" if count >= MIB else f"{cells.number(count / KIB)} KiB"


def _seconds(seconds: float | None, limit: int) -> str:
    return f"none in {limit} s" if seconds is None else f"{cells.number(seconds)} s"


def _pass(run: Run, row: str, megabytes: int, pin: str = "") -> None:
    def measure(node: Node, client: subprocess.Popen[str]) -> str:
        if client.poll() is not None:
            raise RunError("the consumer has ended before the measurement")
        return f"{size(node.queue_bytes())} ({size(node.data_bytes())})"

    count = run.scaled(megabytes * 10**6 // MESSAGE_BYTES)
    row = row.format(f"{count * MESSAGE_BYTES / 10**6:,g} MB") + ": its space (the whole node's)"
    for system in run.systems:
        if system.is_highwater or pin != "delayed":
            with run.attempt(row, system):
                node = run.start(system)
                client = node.load_and_stay(f"-count {count} -size {MESSAGE_BYTES} -in-flight 200 -pin={pin} pass")
                run.later(row, node, partial(measure, node, client))


def empty(run: Run) -> None:
    """Measure a queue whose messages are all acked."""
    for megabytes in (10, 100):
        _pass(run, "an empty queue that has passed {}", megabytes)


def small(run: Run) -> None:
    """Measure the average of many queues with one message each."""

    def measure(node: Node) -> str:
        shown = f", shown as {size(node.shown_bytes() / SMALL_QUEUES)}" if node.system.is_highwater else ""
        return size(node.queue_bytes() / SMALL_QUEUES) + shown

    row = "a queue with one message of 100 bytes"
    for system in run.systems:
        with run.attempt(row, system):
            node = run.start(system)
            node.load(f"-count {SMALL_QUEUES} -size 100 declare")
            run.later(row, node, partial(measure, node))


def pinned(run: Run) -> None:
    """Measure a queue whose first message is not finished."""
    for megabytes in (150, 1500):
        for pin in ("unacked", "delayed", "failing"):
            _pass(run, f"{{}} acked behind one {pin} message", megabytes, pin)


def _delay(run: Run, system: System, count: int, acked_every: int, limit: int) -> bool:
    """Return whether the new message has arrived."""

    def cell(seconds: float | None) -> str:
        return f"{_seconds(seconds, limit)}, {node.server.anonymous_mib():.0f} ({node.server.resident_mib():.0f}) MiB"

    beside = f"beside {count:,} with {'scattered' if acked_every else 'equal'} delays"
    row, seconds = f"a new message {beside}; memory (with mapped files)", None
    with run.attempt(row, system), contextlib.closing(run.start(system)) as node:
        load = f"-kafka {node.server.addresses['kafka'][0]} -count {count} -acked-every {acked_every} -in-flight 5000"
        seconds = node.load(f"{load} -for {limit}s delay").get("seconds")
        run.note(row, system, cell(seconds))
        if seconds is not None:
            with run.attempt(row := f"from `kill -9` to the first message {beside}", system):
                run.note(row, system, cell(node.restart(f"-for {limit}s")))
    return seconds is not None


def delayed(run: Run) -> None:
    """Time a new message directly after many delayed ones. A binary that fails with fewer is not tried with more."""
    for acked_every in (0, ACKED_EVERY):
        systems = [system for system in run.systems if system.is_highwater]
        for count, limit in ((1_010_000, 15), (10_000_000, 60)):
            systems = [system for system in systems if _delay(run, system, run.scaled(count), acked_every, limit)]


def queues(run: Run) -> None:
    """Declare many queues, leave them idle, and kill their server."""
    run.wait()
    count, nodes = run.scaled(10_000), []
    for system in run.systems:
        with run.attempt(row := f"declaring {count:,} durable queues", system):
            node = run.start(system)
            run.note(row, system, _seconds(node.load(f"-count {count} -size 0 declare")["seconds"], TIMEOUT_SECONDS))
            nodes.append(node)
    time.sleep(run.scaled(40))
    began, before = time.monotonic(), [node.server.cpu_seconds() for node in nodes]
    time.sleep(run.scaled(20))
    for node, cpu_seconds in zip(nodes, before, strict=True):
        with run.attempt(row := f"those {count:,} when idle", node.system):
            node.server.check_running()
            share = (node.server.cpu_seconds() - cpu_seconds) / (time.monotonic() - began)
            run.note(row, node.system, f"{share * 100:.1f} % of a core, {node.server.anonymous_mib():.0f} MiB")
    for node in nodes:
        with run.attempt(row := f"those {count:,}: ready after `kill -9`", node.system), contextlib.closing(node):
            run.note(row, node.system, _seconds(node.restart(f"-topic queue-{count - 1}"), TIMEOUT_SECONDS))


def lists(run: Run) -> None:
    """Time what shows the queues of a node that has many, each with a message."""
    run.wait()
    count = run.scaled(5_000)
    for system in (system for system in run.systems if system.is_highwater):
        with (
            run.attempt(row := f"declaring {count:,} queues with a message", system),
            contextlib.closing(run.start(system)) as node,
        ):
            run.note(row, system, _seconds(node.load(f"-count {count} -size 100 declare")["seconds"], TIMEOUT_SECONDS))
            for view in VIEWS:
                with run.attempt(row := f"with those {count:,}: `{view}`", system):
                    times = [node.time_view(view) for _ in range(VIEW_ROUNDS)]
                    run.note(
                        row, system, f"{cells.number(statistics.median(times))} s, at most {cells.number(max(times))}"
                    )


ROWS = {row.__name__: row for row in (empty, small, pinned, delayed, queues, lists)}


def main() -> int:
    """Return 1 if a measurement failed."""
    parser = options.cache_parser("space", __doc__)
    add = parser.add_argument
    add("binaries", type=options.executable, nargs="+", metavar="BINARY", help="a binary of Highwater")
    add("--only", choices=ROWS, nargs="+", default=ROWS, help="measure only these rows")
    add("--no-rabbitmq", action="store_true", help="measure only Highwater")
    add("--smoke", action="store_true", help="use a hundredth of the sizes and waits, to check that everything works")
    arguments = parser.parse_args()
    data, generator = options.data_directory(arguments.cache), install.load_generator(arguments.cache)
    systems = [System(f"{number}: {it.name}", it, generator) for number, it in enumerate(arguments.binaries, 1)]
    if not arguments.no_rabbitmq:
        try:
            rabbitmq = install.rabbitmq(arguments.cache)
        except install.SkippedError as reason:
            raise RunError(f"RabbitMQ cannot run, because {reason}; leave it out with --no-rabbitmq") from None
        systems.append(System(f"RabbitMQ {rabbitmq.version}", rabbitmq.path, generator, is_highwater=False))
    with contextlib.ExitStack() as stack:
        run = Run(arguments, systems, stack)
        for name, measure in ROWS.items():
            if name in arguments.only:
                measure(run)
        run.wait()
    names = [system.name for system in systems]
    rows = [[row, *(found.get(name, cells.NOT_MEASURED) for name in names)] for row, found in run.table.items()]
    print(f"{cells.table(['', *names], rows)}\n\n{machine.describe(data)}")
    return int(any(FAILED in row for row in rows))


if __name__ == "__main__":
    options.run_main(main)
