"""Compare the rates and the CPU time of two binaries of Highwater over every protocol, in interleaved rounds."""

import argparse
import contextlib
import statistics
import time
from collections.abc import Callable
from dataclasses import dataclass
from functools import partial
from typing import NamedTuple

from . import cells, groups, install, options, perftest, plan, redis, sqs, systems
from .commands import RunError
from .driver import Driver
from .loads import Generator, highwater_bench, highwater_command, highwater_queue, wait_until_ready
from .results import Figures, Results
from .rounds import Measure, interleave, together
from .server import Server
from .tables import CPU, RATE

NEW, OLD = BINARIES = "new", "old"
MESSAGES = 100_000


@dataclass(frozen=True)
class Target:
    """A running cluster. Clients that stay for all rounds end with the stack."""

    server: Server
    stack: contextlib.ExitStack
    arguments: argparse.Namespace

    def scaled(self, count: int) -> int:
        """Return a number of messages, which a smoke run reduces."""
        return count // 50 if self.arguments.smoke else count

    def generated(self, verb: str, protocol: str, listener: str, load: str) -> Measure:
        """Return a load of bench/load on the first node, which leads a part of the queues."""
        generator = Generator(install.load_generator(self.arguments.cache), 0, 1, self.scaled(MESSAGES))
        address = self.server.addresses[listener][0]
        return partial(generator.run, self.server, verb, f"-protocol {protocol} -servers {address} {load}")


def _batches(protocol: str, target: Target) -> Measure:
    return target.generated("batches", protocol, "http", "-clients 32 -size 1024")


def _amqp(target: Target) -> Measure:
    load = f"-clients {plan.QUEUE_WORKERS} -in-flight {plan.QUEUE_IN_FLIGHT}"
    return target.generated("queue", "amqp", "amqp", load)


def _grpc(target: Target) -> Measure:
    return partial(highwater_queue, target.arguments.old, target.server, target.scaled(MESSAGES))


def _grpc_log(target: Target) -> Measure:
    client = target.arguments.old

    def produce_and_consume() -> Figures:
        highwater_command(client, target.server, "topic create log")
        produced = highwater_bench(client, target.server, f"produce --topic log --count {target.scaled(5 * MESSAGES)}")
        consumed = highwater_bench(client, target.server, "consume --topic log")
        highwater_command(client, target.server, "topic delete log --yes")
        steps = {"produce": produced, "consume": consumed}
        return {f"{step}.{name}": figures[name] for step, figures in steps.items() for name in (RATE, CPU)}

    return produce_and_consume


def _perftest(target: Target) -> Measure:
    program = perftest.PerfTest(install.java_program("perftest", target.arguments.cache).path, seconds=6)
    return partial(program.run, target.server, "quorum", perftest.LOADS["1,000 in flight"])


def _share(target: Target) -> Measure:
    jars = install.java_program("kafka-tools", target.arguments.cache).path
    driver = target.stack.enter_context(contextlib.closing(Driver(target.server, jars, "Share", 1)))
    size, records, consumers = groups.SHARE_LOADS["1 KiB, 4 consumers"]
    return partial(driver.run, size, target.scaled(records), consumers)


def _kafka(verb: str, target: Target) -> Measure:
    return target.generated(verb, "kafka", "kafka", f"-partitions 16 -replicas {target.arguments.nodes}")


def _redis(target: Target) -> Measure:
    return target.generated("streams", "redis", "redis", redis.LOAD)


class Row(NamedTuple):
    """A step of a load, and the names of its figures. Not every load reports the server's CPU time."""

    label: str
    rate: str
    cpu: str | None = None


def _phases(labels: dict[str, str]) -> list[Row]:
    return [Row(label, f"{phase}_per_s", f"{phase}_server_s") for phase, label in labels.items()]


BACKLOG = [Row("publish", "published_per_s"), Row("receive and ack", RATE, CPU)]
LOADS: dict[str, tuple[Callable[[Target], Measure], list[Row]]] = {
    "sqs": (partial(_batches, "sqs"), _phases(sqs.PHASES)),
    "http": (partial(_batches, "http"), _phases(sqs.PHASES)),
    "grpc": (_grpc, BACKLOG),
    "grpc-log": (_grpc_log, [Row(step, f"{step}.{RATE}", f"{step}.{CPU}") for step in ("produce", "consume")]),
    "amqp": (_amqp, BACKLOG),
    "redis": (_redis, _phases(redis.PHASES)),
    "kafka-produce": (partial(_kafka, "produce"), [Row("16 partitions", RATE, CPU)]),
    "kafka-consume": (partial(_kafka, "consume"), [Row("16 partitions", RATE, CPU)]),
    "perftest": (_perftest, [Row("publish, receive and ack", "received")]),
    "share": (_share, [Row("receive and ack", "rate")]),
}
"""How each load is prepared, and its rows."""


def measure(load: str, arguments: argparse.Namespace, results: Results) -> None:
    """Run all rounds of a load on two new clusters."""
    prepare, cases = LOADS[load][0], {}
    fronts = ["amqp", "redis"] if load == "redis" else ["amqp"]
    with contextlib.ExitStack() as stack:
        for name, binary in ((OLD, arguments.old), (NEW, arguments.new)):
            server = stack.enter_context(contextlib.closing(Server(options.data_directory(arguments.cache))))
            systems.highwater(server, binary, arguments.nodes, fronts=fronts)
            wait_until_ready(binary, server)
            try:
                cases[name] = prepare(Target(server, stack, arguments))
            except install.SkippedError as reason:
                raise RunError(f"the load '{load}' cannot run, because {reason}; choose others with --only") from None
        deadline = time.monotonic() + 60 * arguments.minutes
        rounds = 1 if arguments.smoke else arguments.rounds
        if arguments.together:
            together(load, cases, results, rounds, deadline)
        else:
            interleave({load: cases}, results, rounds, deadline)


def comparison(results: Results) -> str:
    """Return tables of the medians of rates and of CPU time, with the ratio of the new binary to the old one."""
    rates, costs = [], []
    for load, series in results.loads.items():
        for row in LOADS[load][1]:
            label = f"{load}: {row.label}, {cells.rounds(series.values())}"
            rates.append((label, load, row.rate))
            if row.cpu:
                unit = "GiB" if row.cpu.endswith(CPU) else "million messages"
                costs.append((f"{label}, per {unit}", load, row.cpu))
    tables = {"messages/s": rates, "server CPU s": costs}
    return "\n\n".join(cells.comparison(results, title, BINARIES, rows) for title, rows in tables.items() if rows)


def paired_comparison(results: Results) -> str:
    """Return a table of the median over the rounds of the ratio of CPU time, for rounds that ran together."""
    rows = []
    for load, series in results.loads.items():
        if any(one.failures for one in series.values()):
            continue
        pairs = list(zip(series[NEW].rounds, series[OLD].rounds, strict=True))
        for row in LOADS[load][1]:
            if row.cpu and all(old[row.cpu] for _, old in pairs):
                ratio = statistics.median(new[row.cpu] / old[row.cpu] for new, old in pairs)
                rows.append([f"{load}: {row.label}, {cells.rounds(series.values())}", f"{ratio:.2f}"])
    return cells.table(["server CPU s", "new / old"], rows)


def main() -> int:
    """Return 1 if a run failed."""
    parser = options.new_parser("compare-queues", __doc__, rounds=30)
    add = parser.add_argument
    add("old", type=options.executable, metavar="OLD", help="the earlier binary, which also makes the load over gRPC")
    add("new", type=options.executable, metavar="NEW", help="the later binary")
    add("--nodes", type=options.positive, default=1, help="nodes of each cluster (default: %(default)s)")
    add("--only", choices=LOADS, nargs="+", default=LOADS, help="measure only these loads")
    add("--minutes", type=options.positive, default=2, help="time limit of each load (default: %(default)s)")
    add("--together", action="store_true", help="load both at the same time, and compare only their CPU time")
    arguments, results = parser.parse_args(), Results()
    for load in arguments.only:
        measure(load, arguments, results)
    results.save(arguments.cache / "compare-queues.json")
    print(paired_comparison(results) if arguments.together else comparison(results))
    return int(results.has_failures())


if __name__ == "__main__":
    options.run_main(main)
