"""Measure Highwater beside RabbitMQ with RabbitMQ's PerfTest, and write the tables of docs/performance.md."""

import argparse
import contextlib
import csv
import os
import statistics
import time
from dataclasses import dataclass
from functools import partial
from pathlib import Path

from . import cells, install, machine, options, pages, systems
from .commands import RunError, run
from .performance import build_release
from .plan import HIGHWATER
from .results import Figures, Results
from .rounds import interleave
from .server import Server

QUORUM = "RabbitMQ, quorum"
CLASSIC = "RabbitMQ, classic"
STEADY = "1,000 messages/s"
LOADS = {
    "1 confirm in flight": "--confirm 1 --queue {queue}",
    "100 in flight": "--confirm 100 --queue {queue}",
    "1,000 in flight": "--confirm 1000 --queue {queue}",
    "1,000 in flight, into 3 queues": "--confirm 1000 --type fanout --exchange {queue} --consumers 3 "
    "--queue-pattern {queue}-%d --queue-pattern-from 1 --queue-pattern-to 3",
    STEADY: "--confirm 1000 --rate 1000 --queue {queue}",
}
SHOWN = ("1 confirm in flight", "1,000 in flight")
EVERY_LOAD = "--size 1024 --flag persistent --qos 1000 --multi-ack-every 100 --auto-delete false"
COLUMNS = {"confirmed": "confirmed", "received": "received", "p50_us": "median consumer", "p99_us": "99th p. consumer"}
EXPIRY_MS = 1000


@dataclass(frozen=True)
class PerfTest:
    """PerfTest's jars, and the length of a run. The first third of a run warms up its JVM."""

    jars: Path
    seconds: int

    def run(self, server: Server, queue_type: str, load: str) -> Figures:
        """Put a load on new queues, which expire afterwards."""
        output = server.directory / "perftest.csv"
        output.unlink(missing_ok=True)
        queues = f"--queue-args x-queue-type={queue_type},x-expires={EXPIRY_MS} {load.format(queue=time.time_ns())}"
        arguments = f"--uri amqp://{server.addresses['amqp'][0]} --time {self.seconds} {EVERY_LOAD} {queues}"
        java = ["java", "-Xmx512m", "-cp", f"{self.jars}/*", "com.rabbitmq.perf.PerfTest"]
        server_before, client_before = server.cpu_seconds(), _children_cpu_seconds()
        run([*java, *arguments.split(), "--output-file", str(output)], self.seconds + 120)
        server_cpu, client_cpu = server.cpu_seconds() - server_before, _children_cpu_seconds() - client_before
        time.sleep(EXPIRY_MS / 1000)
        return self._figures(output, server_cpu, client_cpu)

    def _figures(self, output: Path, server_cpu: float, client_cpu: float) -> Figures:
        rows = list(csv.DictReader(output.read_text(encoding="utf-8").splitlines()))
        each_second = {
            figure: [float(value or 0) for row in rows for name, value in row.items() if name.startswith(column)]
            for figure, column in COLUMNS.items()
        }
        messages = sum(each_second["confirmed"])
        if not messages or len(rows) <= self.seconds // 3:
            raise RunError("PerfTest has reported no confirmed messages")
        medians = {figure: statistics.median(values[self.seconds // 3 :]) for figure, values in each_second.items()}
        return {**medians, "server_us": server_cpu * 1e6 / messages, "client_us": client_cpu * 1e6 / messages}


def _children_cpu_seconds() -> float:
    times = os.times()
    return times.children_user + times.children_system


def table(results: Results, title: str, rows: list[tuple[str, str, str]]) -> str:
    """Format rows, given as label, load and figure, with the ratio to quorum queues."""
    return cells.comparison(results, title, [HIGHWATER, QUORUM, CLASSIC], rows)


def report(results: Results) -> pages.Report:
    """Format the results."""
    unpaced = [load for load in LOADS if load != STEADY]
    titles = {
        "confirmed": "confirmed messages/s",
        "received": "received messages/s",
        "server_us": "server, µs for each published message",
        "client_us": "PerfTest, µs for each published message",
    }
    made = {name: table(results, title, [(load, load, name) for load in unpaced]) for name, title in titles.items()}
    latency = table(results, f"µs at {STEADY}", [("p50", STEADY, "p50_us"), ("p99", STEADY, "p99_us")])
    shown = cells.excerpt(made["confirmed"], *SHOWN)
    printed = [pages.with_setup(results, *made.values(), latency), results.about["Runs"]]
    return pages.Report(printed, {"rabbitmq": pages.with_setup(results, shown, latency)})


def measure(arguments: argparse.Namespace) -> Results:
    """Install both programs, start both servers, and run all rounds."""
    data = options.data_directory(arguments.cache)
    rabbitmq, jars = install.rabbitmq(arguments.cache), install.java_program("perftest", arguments.cache)
    binary = arguments.binary or build_release()
    rounds, seconds = (1, 3) if arguments.smoke else (arguments.rounds, arguments.seconds)
    version = run([binary, "--version"], 10).split()[1]
    results, perftest = Results(), PerfTest(jars.path, seconds)
    results.about = {
        "Machine": machine.describe(data),
        "Versions": f"Highwater {version}, RabbitMQ {rabbitmq.version}, PerfTest {jars.version}",
        "Runs": f"{rounds} interleaved rounds of {seconds} s; the first {seconds // 3} s count only as CPU time",
    }
    with contextlib.closing(Server(data)) as ours, contextlib.closing(Server(data)) as theirs:
        systems.highwater(ours, binary, fronts=["amqp"])
        systems.rabbitmq(theirs, rabbitmq.path)
        targets = {HIGHWATER: (ours, "quorum"), QUORUM: (theirs, "quorum"), CLASSIC: (theirs, "classic")}
        cases = {
            name: {system: partial(perftest.run, *target, load) for system, target in targets.items()}
            for name, load in LOADS.items()
            if name in (*SHOWN, STEADY) or not arguments.page_only
        }
        interleave(cases, results, rounds)
    return results


def main() -> int:
    """Return 1 if a run failed, after all other runs were measured and written."""
    parser = options.new_parser("perftest", __doc__, rounds=5)
    add = parser.add_argument
    add("--binary", type=options.executable, help="Highwater's binary (default: that of `cargo build --release`)")
    add("--seconds", type=options.positive, default=15, help="length of each run (default: %(default)s)")
    options.add_page_only(parser)
    arguments = parser.parse_args()
    return pages.conclude(measure(arguments), arguments.cache / "perftest.json", report, is_smoke=arguments.smoke)


if __name__ == "__main__":
    options.run_main(main)
