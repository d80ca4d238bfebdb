"""Measure streams beside Redis, and write the tables of docs/performance.md."""

import argparse
import contextlib
from collections.abc import Iterator
from dataclasses import replace
from functools import partial
from pathlib import Path

from . import cells, install, machine, options, pages, systems
from .loads import Generator, wait_until_ready
from .performance import build_release
from .results import Figures, Results
from .rounds import interleave
from .server import HOST, Server, free_addresses, port_of

HIGHWATER, SYNCED, DEFAULT = SYSTEMS = "Highwater", "Redis, `appendfsync always`", "Redis, default"
PHASES = {
    "add": "`XADD`",
    "pipeline": "`XADD` in pipelines of 16",
    "work": "read one entry and ack it",
    "batch": "read 16 entries and ack them",
}
RATES, MEMORY = "rates", "memory"
ENTRY_BYTES = 1_000
ENTRIES_MAX = 10_000_000
LOAD = "-clients 50 -size 100"


def report(results: Results) -> pages.Report:
    """Format the results."""
    measured, memory = [results.series(RATES, system) for system in SYSTEMS], results.series(MEMORY, HIGHWATER)
    rows = []
    for phase, label in PHASES.items():
        name = f"{phase}_per_s"
        ratios = [cells.ratio(measured[0], other, name) for other in measured[1:]]
        rows.append([label, *(cells.cell(series, name) for series in measured), *ratios])
    heads = [f"entries/s, {cells.rounds(measured)}", *SYSTEMS, "ratio to `always`", "ratio to default"]
    sizes = f"{cells.cell(memory, 'small_mib')} MiB at 1 GB, and {cells.cell(memory, 'large_mib')} MiB at 10 GB"
    notes = f"Measured on {results.about['machine']}. With one stream that a group has read, the node holds {sizes}."
    block = f"{cells.table(heads, rows)}\n\n{notes}"
    return pages.Report([block], {"streams": block})


@contextlib.contextmanager
def node(data: Path, binary: Path) -> Iterator[Server]:
    """Run a node, with Redis's protocol for the load generator."""
    with contextlib.closing(Server(data)) as server:
        systems.highwater(server, binary, fronts=["amqp", "redis"])
        wait_until_ready(binary, server)
        server.addresses = {"redis": server.addresses["redis"]}
        yield server


@contextlib.contextmanager
def redis(data: Path, programs: Path, *settings: str) -> Iterator[Server]:
    """Run Redis."""
    [address] = free_addresses(1)
    with contextlib.closing(Server(data)) as server:
        server.spawn([programs / "redis-server", "--bind", HOST, "--port", str(port_of(address)), *settings])
        server.wait_for(address)
        server.addresses = {"redis": [address]}
        yield server


def memory_by_size(program: Path, data: Path, binary: Path, count: int) -> Figures:
    """Measure the memory without mapped files when a stream has so many entries, and ten times as many."""
    load = f"-clients 8 -size {ENTRY_BYTES}"
    with node(data, binary) as server:
        Generator(program, 0, 3_600, count).run(server, "fill", load)
        small = server.anonymous_mib()
        Generator(program, 0, 3_600, 9 * count).run(server, "fill", f"{load} -keep")
        return {"small_mib": small, "large_mib": server.anonymous_mib()}


def measure(arguments: argparse.Namespace) -> Results:
    """Install Redis, and run the loads."""
    data, results = options.data_directory(arguments.cache), Results()
    programs = install.redis(arguments.cache).path
    binary, program = arguments.binary or build_release(), install.load_generator(arguments.cache)
    results.about = {"machine": machine.describe(data)}
    rounds = 1 if arguments.smoke else arguments.rounds
    count = 1_000 if arguments.smoke else 10**9 // ENTRY_BYTES
    seconds = 1 if arguments.smoke else arguments.seconds
    generator = Generator(program, 0, seconds, ENTRIES_MAX)
    with (
        node(data, binary) as ours,
        redis(data, programs, "--save", "", "--appendonly", "yes", "--appendfsync", "always") as synced,
        redis(data, programs) as default,
    ):
        # Redis gets short runs where it does not use the disk.
        in_memory = replace(generator, seconds=seconds / 10)
        cases = {
            HIGHWATER: partial(generator.run, ours, "streams", LOAD),
            SYNCED: partial(generator.run, synced, "streams", LOAD),
            DEFAULT: partial(in_memory.run, default, "streams", LOAD),
        }
        interleave({RATES: cases}, results, rounds)
    interleave({MEMORY: {HIGHWATER: partial(memory_by_size, program, data, binary, count)}}, results, 1)
    return results


def main() -> int:
    """Return 1 if a run failed, after all other runs were measured and written."""
    parser = options.new_parser("redis", __doc__, rounds=5)
    parser.add_argument("--binary", type=options.executable, help="Highwater's binary (default: a release build)")
    parser.add_argument("--seconds", type=options.positive, default=30, help="time of each phase with single commands")
    arguments = parser.parse_args()
    results = measure(arguments)
    return pages.conclude(results, arguments.cache / "redis.json", report, is_smoke=arguments.smoke)


if __name__ == "__main__":
    options.run_main(main)
