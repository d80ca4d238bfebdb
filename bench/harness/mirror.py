"""Measure a mirror of Kafka beside MirrorMaker 2, and write the table of docs/performance.md."""

import argparse
import contextlib
import json
import time
import urllib.error
import urllib.request
from collections.abc import Iterator
from dataclasses import dataclass
from functools import partial
from pathlib import Path

from . import cells, install, machine, options, pages, systems
from .commands import RunError
from .loads import Generator, highwater_command, wait_until_ready
from .performance import build_release
from .results import Figures, Results
from .rounds import interleave
from .server import Server

MIRROR, MIRROR_MAKER = SYSTEMS = "mirror", "MirrorMaker 2"
LARGE, SMALL, SHORT, LAG, LIMITED = "large", "small", "short", "lag", "limited"
PARTITIONS = 10
# The size of the records in each backlog, and their number.
BACKLOGS = {LARGE: (1_024, 2_000_000), SMALL: (100, 4_000_000), SHORT: (1_024, 200_000)}
RATE_MIB = 20
POLL_SECONDS = 0.05
TIMEOUT_SECONDS = 300
MIRROR_MAKER_SETTINGS = {
    "clusters": "old, new",
    "old->new.enabled": "true",
    "new->old.enabled": "false",
    "replication.policy.class": "org.apache.kafka.connect.mirror.IdentityReplicationPolicy",
    # It must not write to the source, whose next round would differ.
    "emit.heartbeats.enabled": "false",
    "offset-syncs.topic.location": "target",
    # Its defaults, one task and batches of 16 KiB, would be an easy opponent.
    "tasks.max": 2,
    "new.producer.batch.size": 512 << 10,
    "new.producer.linger.ms": 20,
    "old.consumer.max.poll.records": 10_000,
    "replication.factor": 1,
    **{f"{name}.replication.factor": 1 for name in ("config.storage", "offset.storage", "status.storage")},
    **{f"{name}.topic.replication.factor": 1 for name in ("checkpoints", "heartbeats", "offset-syncs")},
}


def report(results: Results) -> pages.Report:
    """Format the results."""
    rows = [
        (f"{size}: {label}", load, figure)
        for load, size in ((LARGE, "1 KiB"), (SMALL, "100 bytes"))
        for figure, label in (("records_per_s", "records/s"), ("cpu_s_per_million", "CPU seconds for a million"))
    ]
    table = cells.comparison(results, cells.rounds([results.series(LARGE, MIRROR)]), SYSTEMS, rows)

    def figure(load: str, name: str) -> str:
        return cells.cell(results.series(load, MIRROR), name)

    notes = (
        f"At 5,000 records/s over 100 partitions, a record is read from the copy {figure(LAG, 'p99_ms')} ms after it "
        f"was sent to Kafka (p99), and {figure(LAG, 'max_ms')} ms at most. With `--rate {RATE_MIB}MiB`, it copies "
        f"{figure(LIMITED, 'mib_per_s')} MiB/s. The node needs {figure(SHORT, 'peak_mib')} MiB for a backlog of "
        f"0.2 GB, and {figure(LARGE, 'peak_mib')} MiB for 2 GB. Measured with {results.about['versions']}, on "
        f"{results.about['machine']}."
    )
    return pages.Report([table, notes], {"mirror": f"{table}\n\n{notes}"})


@dataclass(frozen=True)
class Bench:
    """A Kafka with backlogs, and the programs that copy them into a new node."""

    source: Server
    data: Path
    binary: Path
    mirror_maker: Path
    scale: float

    def count(self, backlog: str) -> int:
        """Return the number of records in a backlog."""
        return int(BACKLOGS[backlog][1] * self.scale)

    @contextlib.contextmanager
    def _node(self) -> Iterator[Server]:
        with contextlib.closing(Server(self.data)) as node:
            systems.highwater(node, self.binary)
            wait_until_ready(self.binary, node)
            yield node

    def _create(self, node: Server, more: str) -> None:
        highwater_command(self.binary, node, f"mirror create old --from {self.source.addresses['kafka'][0]} {more}")

    def by_mirror(self, backlog: str, more: str = "") -> Figures:
        """Copy a backlog with a mirror."""
        with self._node() as node:
            self._create(node, f"--topic {backlog}-* {more}")
            return self._watch(node, node, backlog)

    def by_mirror_maker(self, backlog: str) -> Figures:
        """Copy a backlog with MirrorMaker. The CPU time of the node that stores its records is not counted."""
        with self._node() as node, contextlib.closing(Server(self.data)) as copier:
            settings = MIRROR_MAKER_SETTINGS | {
                "old.bootstrap.servers": self.source.addresses["kafka"][0],
                "new.bootstrap.servers": node.addresses["kafka"][0],
                "old->new.topics": f"{backlog}-.*",
            }
            file = copier.directory / "mm2.properties"
            file.write_text("".join(f"{name}={value}\n" for name, value in settings.items()))
            java = ["java", "-Dorg.slf4j.simpleLogger.defaultLogLevel=warn", "-cp", f"{self.mirror_maker}/*"]
            main_class = ["org.apache.kafka.connect.mirror.MirrorMaker", str(file), "--clusters", "new"]
            copier.spawn([*java, *systems.KAFKA_JVM_OPTIONS, *main_class])
            return self._watch(node, copier, backlog)

    def _watch(self, node: Server, copier: Server, backlog: str) -> Figures:
        """Measure from the first tenth of a backlog to its end, so that the start of a JVM does not count."""
        total, deadline = self.count(backlog) + PARTITIONS, time.monotonic() + TIMEOUT_SECONDS
        first: tuple[int, float, float] | None = None
        peak = 0.0
        while (copied := _stored(node, f"{backlog}-{PARTITIONS}-")) < total:
            copier.check_running()
            if time.monotonic() > deadline:
                raise RunError(f"{copied} of {total} records were copied in {TIMEOUT_SECONDS} s")
            if first is None and copied >= total // 10:
                first = (copied, time.monotonic(), copier.cpu_seconds())
            peak = max(peak, node.anonymous_mib())
            time.sleep(POLL_SECONDS)
        if first is None:
            raise RunError("the backlog was copied between two samples")
        records, seconds, cpu = total - first[0], time.monotonic() - first[1], copier.cpu_seconds() - first[2]
        return {
            "peak_mib": peak,
            "records_per_s": records / seconds,
            "mib_per_s": records * BACKLOGS[backlog][0] / seconds / 2**20,
            "cpu_s_per_million": cpu / records * 1e6,
        }

    def lag(self, generator: Generator) -> Figures:
        """Write to Kafka at a steady rate, and read from the mirror."""
        with self._node() as node:
            self._create(node, "--topic load-*")
            load = f"-partitions 100 -rate 5000 -read-from {node.addresses['kafka'][0]}"
            return generator.run(self.source, "produce", load)


def _stored(node: Server, topic: str) -> int:
    """Return the number of records in a topic; 0 while it cannot be described."""
    opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))
    try:
        with opener.open(f"http://{node.addresses['http'][0]}/v1/topics/{topic}", timeout=10) as response:
            return sum(partition["high_watermark"] or 0 for partition in json.load(response)["partitions"])
    except urllib.error.HTTPError:
        return 0


def measure(arguments: argparse.Namespace) -> Results:
    """Install Kafka and MirrorMaker, write the backlogs, and copy them."""
    data, results = options.data_directory(arguments.cache), Results()
    kafka, mirror_maker = (install.java_program(name, arguments.cache) for name in ("kafka", "mirror-maker"))
    binary, program = arguments.binary or build_release(), install.load_generator(arguments.cache)
    versions = f"Kafka {kafka.version.split()[0]} and MirrorMaker {mirror_maker.version}"
    results.about = {"machine": machine.describe(data), "versions": versions}
    rounds, scale, seconds = (1, 0.5, 1) if arguments.smoke else (arguments.rounds, 1, 15)
    with contextlib.closing(Server(data)) as source:
        systems.kafka(source, kafka.path)
        bench = Bench(source, data, binary, mirror_maker.path, scale)
        for backlog, (size, _) in BACKLOGS.items():
            fill = f"-keep -topic {backlog} -partitions {PARTITIONS} -size {size}"
            Generator(program, 0, 0, bench.count(backlog)).run(source, "fill", fill)
        cases = {
            backlog: {MIRROR: partial(bench.by_mirror, backlog), MIRROR_MAKER: partial(bench.by_mirror_maker, backlog)}
            for backlog in (LARGE, SMALL)
        }
        cases[SHORT] = {MIRROR: partial(bench.by_mirror, SHORT)}
        cases[LIMITED] = {MIRROR: partial(bench.by_mirror, SHORT, f"--rate {RATE_MIB}MiB")}
        cases[LAG] = {MIRROR: partial(bench.lag, Generator(program, 5, seconds, 0))}
        interleave(cases, results, rounds)
    return results


def main() -> int:
    """Return 1 if a run failed, after all other runs were measured and written."""
    parser = options.new_parser("mirror", __doc__, rounds=5)
    parser.add_argument("--binary", type=options.executable, help="Highwater's binary (default: a release build)")
    arguments = parser.parse_args()
    results = measure(arguments)
    return pages.conclude(results, arguments.cache / "mirror.json", report, is_smoke=arguments.smoke)


if __name__ == "__main__":
    options.run_main(main)
