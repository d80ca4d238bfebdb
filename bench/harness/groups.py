"""Measure share groups and the new consumer groups beside Kafka, and write docs/performance.md."""

import argparse
import contextlib
import time
from dataclasses import dataclass
from functools import partial
from pathlib import Path

from . import cells, install, machine, options, pages, systems
from .commands import log, run
from .driver import Driver
from .performance import build_release
from .plan import HIGHWATER, KAFKA
from .results import Results
from .rounds import interleave
from .server import Server

JOIN = "a member joins"
JOIN_FIGURES = {
    "join_ms": "ms until it has its partition",
    "unowned_ms": "ms in which that partition has no reader",
    "revoked": "partitions that the others give up",
    "pause_ms": "ms for the slowest record of the others",
    "server_s": "server, CPU seconds meanwhile",
}
# The bytes of a record, the number of records, and the number of consumers.
SHARE_LOADS = {
    "100 bytes, 1 consumer": (100, 1_500_000, 1),
    "100 bytes, 4 consumers": (100, 1_500_000, 4),
    "1 KiB, 1 consumer": (1024, 500_000, 1),
    "1 KiB, 4 consumers": (1024, 500_000, 4),
}


@dataclass(frozen=True)
class Part:
    """A program of bench/java with its arguments, and the arguments of each load."""

    program: str
    arguments: tuple[int, ...]
    loads: dict[str, tuple[int, ...]]


def parts(arguments: argparse.Namespace) -> list[Part]:
    """Return the parts that were asked for, the shorter one first."""
    divisor = 50 if arguments.smoke else 1
    share: dict[str, tuple[int, ...]] = {
        name: (size, records // divisor, consumers) for name, (size, records, consumers) in SHARE_LOADS.items()
    }
    both = [Part("Join", (200 // divisor, 250 // divisor), {JOIN: ()}), Part("Share", (arguments.partitions,), share)]
    return [part for part in both if arguments.only in {None, part.program.lower()}]


def table(results: Results, title: str, rows: list[tuple[str, str, str]]) -> str:
    """Format rows, given as label, load and figure."""
    rounds = cells.rounds(results.series(load, HIGHWATER) for _, load, _ in rows)
    return cells.comparison(results, f"{title}, {rounds}", [HIGHWATER, KAFKA], rows)


def report(results: Results) -> pages.Report:
    """Format the results."""
    titles = {"rate": "records/s", "server_s": "server, CPU seconds"}
    share = [table(results, title, [(load, load, name) for load in SHARE_LOADS]) for name, title in titles.items()]
    join = table(results, JOIN, [(label, JOIN, name) for name, label in JOIN_FIGURES.items()])
    shown = cells.excerpt(share[0], "1 KiB, 1 consumer", "1 KiB, 4 consumers")
    return pages.Report([pages.with_setup(results, *share, join)], {"share": pages.with_setup(results, shown)})


def start(stack: contextlib.ExitStack, data: Path, binary: Path, jars: Path) -> dict[str, Server]:
    """Start both servers, which end with the stack."""
    ours, theirs = (stack.enter_context(contextlib.closing(Server(data))) for _ in range(2))
    systems.highwater(ours, binary, fronts=["amqp"])
    systems.kafka(theirs, jars)
    return {HIGHWATER: ours, KAFKA: theirs}


def measure(arguments: argparse.Namespace) -> Results:
    """Install Kafka, and run each part on new servers."""
    data, results = options.data_directory(arguments.cache), Results()
    kafka, tools = (install.java_program(name, arguments.cache) for name in ("kafka", "kafka-tools"))
    binary = arguments.binary or build_release()
    results.about = {
        "Machine": machine.describe(data),
        "Versions": f"Highwater {run([binary, '--version'], 10).split()[1]}, Kafka {kafka.version}",
    }
    deadline = time.monotonic() + 60 * arguments.minutes
    for part in parts(arguments):
        with contextlib.ExitStack() as stack:
            drivers = {
                system: stack.enter_context(
                    contextlib.closing(Driver(server, tools.path, part.program, *part.arguments))
                )
                for system, server in start(stack, data, binary, kafka.path).items()
            }
            cases = {
                name: {system: partial(driver.run, *load) for system, driver in drivers.items()}
                for name, load in part.loads.items()
            }
            if not arguments.smoke:
                log("the first round warms up the servers and the clients, and does not count")
                interleave(cases, Results(), 1)
            interleave(cases, results, 1 if arguments.smoke else arguments.rounds, deadline)
    return results


def main() -> int:
    """Return 1 if a run failed, after all other runs were measured and written."""
    parser = options.new_parser("groups", __doc__, rounds=5)
    add = parser.add_argument
    add("--binary", type=options.executable, help="Highwater's binary (default: that of `cargo build --release`)")
    add("--only", choices=["join", "share"], help="measure only this part")
    add("--partitions", type=options.positive, default=1, help="partitions of a share group (default: %(default)s)")
    add("--minutes", type=options.positive, default=10, help="time limit for all rounds (default: %(default)s)")
    arguments = parser.parse_args()
    is_trial = arguments.smoke or arguments.only == "join" or arguments.partitions > 1
    return pages.conclude(measure(arguments), arguments.cache / "groups.json", report, is_smoke=is_trial)


if __name__ == "__main__":
    options.run_main(main)
