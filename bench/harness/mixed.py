"""Measure busy neighbours, compression and a network volume beside Kafka, and write docs/performance.md."""

import argparse
import contextlib
import re
from collections.abc import Callable, Mapping
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass, replace
from functools import partial
from pathlib import Path

from . import cells, install, machine, options, pages, plan, syncs, systems, volume
from .commands import RunError, log, run
from .loads import Generator
from .performance import JVM_WARM_UP_SECONDS, build_release
from .plan import HIGHWATER, KAFKA
from .results import Figures, Results
from .rounds import interleave
from .server import Server

BASELINE = "baseline"
# The blocks of the page, each with the table and the rows that it shows.
SHOWN = {
    "local": ("local", ["200 records/s beside 100 MB/s: p50, ms", "200 records/s beside 100 MB/s: p99, ms"]),
    "volume-rate": ("volume", ["full speed, 100 partitions: records/s"]),
    "volume": (
        "volume",
        ["200 records/s alone: p99, ms", "200 records/s beside 60 MB/s: p99, ms", "40 MB/s, 100 partitions: p99, ms"],
    ),
}
SHOWN_TABLES = list(dict.fromkeys(table for table, _ in SHOWN.values()))
DISKS = "disks"
NEIGHBOUR_LEAD_SECONDS = 1
"""A neighbour runs this much longer at both ends than the load that is measured beside it."""

FIGURES = {
    "records_per_s": "records/s",
    "server_cpu_s_per_gib": "CPU seconds per GiB",
    "p50_ms": "p50, ms",
    "p99_ms": "p99, ms",
    "disk_bytes_per_byte": "bytes written per byte",
    "neighbour_per_s": "its neighbour, records/s",
}
RATE, LATENCY = ("records_per_s",), ("p50_ms", "p99_ms")
BESIDE, STEADY = (*LATENCY, "neighbour_per_s"), (*LATENCY, "disk_bytes_per_byte")
SMALL, ACKS = "-rate 200 -linger 0", "-protocol http -rate 200"


@dataclass(frozen=True)
class Load:
    """A run of bench/load, and the figures of it that are shown."""

    options: str
    figures: tuple[str, ...]
    neighbour: str = ""
    """The options of producers that write to another topic meanwhile."""
    verb: str = "produce"


def _small_loads(megabytes_per_s: int, linger: str) -> dict[str, Load]:
    neighbour = f"-partitions 16 -rate {megabytes_per_s * 1000} -linger {linger} -unread"
    return {
        "200 records/s alone": Load(SMALL, LATENCY),
        f"200 records/s beside {megabytes_per_s} MB/s": Load(SMALL, BESIDE, neighbour),
        "acks alone": Load(ACKS, LATENCY, verb="acks"),
        f"acks beside {megabytes_per_s} MB/s": Load(ACKS, BESIDE, neighbour, "acks"),
    }


def _full_speed(partitions: int, options: str = "") -> dict[str, Load]:
    return {f"full speed, {partitions:,} partitions": Load(f"-partitions {partitions} {options}", RATE)}


ON_LOCAL = {
    **_small_loads(100, "1ms"),
    "5 MB/s, 100 partitions": Load("-partitions 100 -clients 4 -rate 5000", STEADY),
    "lz4, 16 partitions": Load("-partitions 16 -codec lz4", (*RATE, "server_cpu_s_per_gib")),
    "eight producers, 48 partitions": Load("-partitions 48 -clients 8 -in-flight 5000 -linger 5ms", RATE),
    "200 waiting producers": Load("-partitions 12 -clients 200 -in-flight 1 -linger 0", RATE),
    "100 bytes, 16 partitions": Load("-partitions 16 -size 100", RATE),
    **_full_speed(16),
    **_full_speed(100),
    **_full_speed(1000),
}
ON_VOLUME = {
    **_small_loads(60, "5ms"),
    "40 MB/s, 100 partitions": Load("-partitions 100 -clients 4 -rate 40000 -linger 5ms", STEADY),
    **_full_speed(100),
}


@dataclass(frozen=True)
class Table:
    """The loads that share their servers, and where these run."""

    loads: Mapping[str, Load]
    mount: Callable[[Path], contextlib.AbstractContextManager[Path]] = contextlib.nullcontext
    nodes: int = 1


TABLES = {
    "local": Table(ON_LOCAL),
    "local-xfs": Table(ON_LOCAL, partial(volume.local, filesystem="xfs")),
    "volume": Table(ON_VOLUME, partial(volume.network, filesystem="ext4")),
    "volume-xfs": Table(ON_VOLUME, partial(volume.network, filesystem="xfs")),
    "three-nodes": Table({**_full_speed(16, "-replicas 3"), **_full_speed(100, "-replicas 3")}, nodes=3),
}


def measure_load(generator: Generator, server: Server, load: Load) -> Figures:
    """Run a load, and its neighbour if it has one."""
    target = f"-servers {server.addresses['http'][0]}" if load.verb == "acks" else ""
    disk = f"-disk-of {server.directory}" if "disk_bytes_per_byte" in load.figures else ""
    own = f"{load.options} {target} {disk}"
    if not load.neighbour:
        return generator.run(server, load.verb, own)
    lead = generator.warm_up_seconds + NEIGHBOUR_LEAD_SECONDS
    longer = replace(generator, seconds=generator.seconds + 2 * NEIGHBOUR_LEAD_SECONDS)
    with ThreadPoolExecutor() as threads:
        neighbour = threads.submit(longer.run, server, "produce", load.neighbour)
        figures = replace(generator, warm_up_seconds=lead).run(server, load.verb, own)
        return {**figures, "neighbour_per_s": neighbour.result()["records_per_s"]}


@dataclass(frozen=True)
class Run:
    """What is compared, and how."""

    binaries: Mapping[str, Path]
    kafka: install.Installed
    generator: Generator
    rounds: int
    jvm_warm_up_seconds: float

    def measure(self, data: Path, table: Table) -> Results:
        """Start all servers on the disk of `data`, and give them the loads in turns."""
        results = Results({"Machine": machine.describe(data)})
        with contextlib.ExitStack() as stack:
            servers = {name: stack.enter_context(contextlib.closing(Server(data))) for name in (*self.binaries, KAFKA)}
            for name, binary in self.binaries.items():
                systems.highwater(servers[name], binary, table.nodes)
            systems.kafka(servers[KAFKA], self.kafka.path, table.nodes)
            log("warming up Kafka")
            for verb, warm_up in plan.ONE_NODE_WARM_UP if table.nodes == 1 else plan.THREE_NODES_WARM_UP:
                replace(self.generator, seconds=self.jvm_warm_up_seconds).run(servers[KAFKA], verb, warm_up)
            cases = {
                label: {
                    name: partial(measure_load, self.generator, server, load)
                    for name, server in servers.items()
                    if name != KAFKA or load.verb == "produce"
                }
                for label, load in table.loads.items()
            }
            interleave(cases, results, self.rounds)
        return results

    def block(self, results: Results, loads: Mapping[str, Load]) -> str:
        """Format the setup and the table of one disk."""
        versions = (
            f"Highwater {run([self.binaries[HIGHWATER], '--version'], 10).split()[1]}, Kafka {self.kafka.version}"
        )
        rounds = cells.rounds(results.series(label, HIGHWATER) for label in loads)
        rows = [(f"{label}: {FIGURES[name]}", label, name) for label, load in loads.items() for name in load.figures]
        columns = [HIGHWATER, KAFKA, *(name for name in self.binaries if name != HIGHWATER)]
        table = cells.comparison(results, f"{rounds} of {self.generator.seconds:g} s", columns, rows)
        return f"{table}\n\n{versions}; {results.about['Machine']}."


def parse_arguments() -> argparse.Namespace:
    """Parse the command line."""
    parser = options.new_parser("mixed", __doc__, rounds=5)
    add = parser.add_argument
    add("--binary", type=options.executable, help="Highwater's binary (default: that of `cargo build --release`)")
    add("--baseline", type=options.executable, help="another binary, which gets a column; writes no page")
    add("--seconds", type=options.positive, default=30, help="measured time of each run (default: %(default)s)")
    add("--table", choices=[*TABLES, DISKS], action="append", help="measure only this one; may be repeated")
    add("--only", type=re.compile, default="", metavar="REGEX", help="measure only the loads that match")
    options.add_page_only(parser)
    return parser.parse_args()


def chosen_loads(arguments: argparse.Namespace, name: str) -> dict[str, Load]:
    """Return the loads of a table that are to be measured."""
    on_page = {_load_of(row) for table, rows in SHOWN.values() if table == name for row in rows}
    return {
        label: load
        for label, load in TABLES[name].loads.items()
        if arguments.only.search(label) and (label in on_page or not arguments.page_only)
    }


def shown(name: str, loads: Mapping[str, Load], printed: str) -> dict[str, str]:
    """Return the blocks of the page for which a table has all rows."""
    setup = printed.rpartition("\n\n")[2]
    return {
        block: f"{cells.excerpt(printed, *rows)}\n\n{setup}"
        for block, (table, rows) in SHOWN.items()
        if table == name and all(_load_of(row) in loads for row in rows)
    }


def _load_of(row: str) -> str:
    return row.rpartition(": ")[0]


def compare(arguments: argparse.Namespace, tables: Mapping[str, Table]) -> bool:
    """Measure and write these tables. Return whether a run failed."""
    kafka = install.java_program("kafka", arguments.cache)
    binaries = {HIGHWATER: arguments.binary or build_release()}
    binaries |= {BASELINE: arguments.baseline} if arguments.baseline else {}
    generator = Generator(install.load_generator(arguments.cache), 1, arguments.seconds, 0)
    planned = Run(binaries, kafka, generator, arguments.rounds, 1 if arguments.smoke else JVM_WARM_UP_SECONDS)
    is_trial = bool(arguments.smoke or arguments.baseline)
    has_failures = False
    for name, table in tables.items():
        with table.mount(options.data_directory(arguments.cache)) as directory:
            results = planned.measure(directory, table)
        results.save(arguments.cache / f"mixed-{name}.json")
        block = planned.block(results, table.loads)
        pages.publish(pages.Report([block], shown(name, table.loads, block)), is_smoke=is_trial)
        has_failures |= results.has_failures()
    return has_failures


def measure_disks(arguments: argparse.Namespace) -> bool:
    """Measure and print the table without servers. Return whether a run failed."""
    data = options.data_directory(arguments.cache)
    with volume.network(data, "ext4") as network:
        places = {"local, 16 files": (data, 16), "local, 100 files": (data, 100), "volume, 100 files": (network, 100)}
        results = syncs.measure(arguments.cache, places, arguments.rounds, arguments.seconds)
    print(syncs.block(results, list(places), arguments.seconds))
    return results.has_failures()


def main() -> int:
    """Return 1 if a run failed, after all other runs were measured and written."""
    arguments = parse_arguments()
    if arguments.smoke:
        arguments.rounds = arguments.seconds = 1
    names = arguments.table or (SHOWN_TABLES if arguments.page_only else [*TABLES, DISKS])
    if arguments.page_only and not set(names) <= set(SHOWN_TABLES):
        raise RunError(f"the page shows only the tables {' and '.join(SHOWN_TABLES)}; leave out --page-only")
    tables = {
        name: replace(table, loads=loads)
        for name, table in TABLES.items()
        if name in names and (loads := chosen_loads(arguments, name))
    }
    if arguments.only.pattern and not tables:
        raise RunError(f"no load matches --only {arguments.only.pattern}; the printed tables have their names")
    has_failures = bool(tables) and compare(arguments, tables)
    if DISKS in names and not arguments.only.pattern:
        has_failures |= measure_disks(arguments)
    return int(has_failures)


if __name__ == "__main__":
    options.run_main(main)
