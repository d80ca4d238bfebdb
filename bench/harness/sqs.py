"""Measure SQS beside ElasticMQ and beside Highwater's own HTTP API, and write docs/performance.md."""

import argparse
import contextlib
from collections.abc import Iterator
from functools import partial
from pathlib import Path

from . import cells, install, machine, options, pages, systems
from .commands import log, run
from .loads import Generator, highwater_command
from .performance import build_release
from .results import Figures, Results
from .rounds import interleave
from .server import Server

SQS, ELASTICMQ, HTTP = SYSTEMS = "Highwater, SQS", "ElasticMQ", "Highwater, HTTP API"
SIZES = {"100 bytes": 100, "1 KiB": 1024}
PHASES = {"cycle": "send, receive and delete", "send": "send", "work": "receive and delete"}
TITLES = {
    "per_s": "messages/s",
    "server_s": "server, CPU seconds for a million",
    "generator_s": "load generator, CPU seconds for a million",
}
POLLS = "5,000 long polls"
POLL_FIGURES = {
    "before_mb": "MB before them",
    "waiting_mb": "MB while they wait",
    "served_s": "seconds to send and deliver a message for each",
}
WARM_UP_ROUNDS = 8


def table(results: Results, figure: str) -> str:
    """Format one figure of every phase and size."""
    rows = []
    for size in SIZES:
        measured = [results.series(size, system) for system in SYSTEMS]
        for phase, label in PHASES.items():
            name = f"{phase}_{figure}"
            ratios = [cells.ratio(measured[0], other, name) for other in measured[1:]]
            rows.append([f"{size}: {label}", *(cells.cell(series, name) for series in measured), *ratios])
    rounds = cells.rounds(results.series(size, SQS) for size in SIZES)
    return cells.table([f"{TITLES[figure]}, {rounds}", *SYSTEMS, "ratio to ElasticMQ", "ratio to HTTP"], rows)


def report(results: Results) -> pages.Report:
    """Format the results."""
    polls = results.series(POLLS, SQS)
    rows = [[label, cells.cell(polls, name)] for name, label in POLL_FIGURES.items()]
    tables = [table(results, figure) for figure in TITLES]
    tables.append(cells.table([f"{POLLS}, {cells.rounds([polls])}", "Highwater"], rows))
    shown = cells.excerpt(tables[0], *(f"{size}: send, receive and delete" for size in SIZES))
    return pages.Report([pages.with_setup(results, *tables)], {"sqs": pages.with_setup(results, shown)})


@contextlib.contextmanager
def node(data: Path, binary: Path, settings: str = "") -> Iterator[Server]:
    """Run a node, with SQS as the protocol for the load generator."""
    with contextlib.closing(Server(data)) as server:
        systems.highwater(server, binary, fronts=["amqp"], settings=settings)
        # Unlike the load generator, a command waits until the node serves.
        highwater_command(binary, server, "topic list")
        server.addresses = {"sqs": server.addresses["http"]}
        yield server


def long_polls(generator: Generator, data: Path, binary: Path) -> Figures:
    """Measure on a new node, which has no freed memory to use again."""
    # Replicas and connections share the limit of open files.
    with node(data, binary, "limits.replicas = 1000") as server:
        return generator.run(server, "polls", "-clients 5000 -size 100 -for 2s")


def measure(arguments: argparse.Namespace) -> Results:
    """Install ElasticMQ, and run the loads."""
    data, results = options.data_directory(arguments.cache), Results()
    elasticmq = install.java_program("elasticmq", arguments.cache)
    binary = arguments.binary or build_release()
    results.about = {
        "Machine": machine.describe(data),
        "Versions": f"Highwater {run([binary, '--version'], 10).split()[1]}, ElasticMQ {elasticmq.version}",
    }
    rounds, seconds = (1, 0.2) if arguments.smoke else (arguments.rounds, arguments.seconds)
    generator = Generator(install.load_generator(arguments.cache), 0, seconds, 300_000)
    with node(data, binary) as ours, contextlib.closing(Server(data)) as theirs:
        systems.elasticmq(theirs, elasticmq.path)
        targets = {SQS: (ours, "sqs"), ELASTICMQ: (theirs, "sqs"), HTTP: (ours, "http")}
        cases = {
            name: {
                system: partial(generator.run, server, "batches", f"-protocol {protocol} -clients 32 -size {size}")
                for system, (server, protocol) in targets.items()
            }
            for name, size in SIZES.items()
        }
        if not arguments.smoke:
            log("the first rounds warm up ElasticMQ's JVM, and do not count")
            interleave({name: {ELASTICMQ: it[ELASTICMQ]} for name, it in cases.items()}, Results(), WARM_UP_ROUNDS)
        interleave(cases, results, rounds)
    interleave({POLLS: {SQS: partial(long_polls, generator, data, binary)}}, results, min(rounds, 3))
    return results


def main() -> int:
    """Return 1 if a run failed, after all other runs were measured and written."""
    parser = options.new_parser("sqs", __doc__, rounds=5)
    add = parser.add_argument
    add("--binary", type=options.executable, help="Highwater's binary (default: that of `cargo build --release`)")
    add("--seconds", type=options.positive, default=1, help="time of each phase of a run (default: %(default)s)")
    arguments = parser.parse_args()
    results = measure(arguments)
    return pages.conclude(results, arguments.cache / "sqs.json", report, is_smoke=arguments.smoke)


if __name__ == "__main__":
    options.run_main(main)
