"""Compare the queues of two binaries of Highwater over every protocol, in interleaved rounds."""

import argparse
import contextlib
import time
from collections.abc import Callable
from dataclasses import dataclass
from functools import partial

from . import cells, groups, install, options, perftest, plan, sqs, systems
from .commands import RunError
from .driver import Driver
from .loads import Generator, highwater_queue, wait_until_ready
from .results import Results
from .rounds import Measure, interleave
from .server import Server
from .tables import RATE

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


def _perftest(target: Target) -> Measure:
    program = perftest.PerfTest(install.java_program("perftest", target.arguments.cache).path, seconds=6)
    return partial(program.run, target.server, "quorum", perftest.LOADS["1,000 in flight"])


def _share(target: Target) -> Measure:
    jars = install.java_program("kafka-tools", target.arguments.cache).path
    driver = target.stack.enter_context(contextlib.closing(Driver(target.server, jars, "Share", 1)))
    size, records, consumers = groups.SHARE_LOADS["1 KiB, 4 consumers"]
    return partial(driver.run, size, target.scaled(records), consumers)


PHASES = {f"{phase}_per_s": label for phase, label in sqs.PHASES.items()}
BACKLOG = {"published_per_s": "publish", RATE: "receive and ack"}
LOADS: dict[str, tuple[Callable[[Target], Measure], dict[str, str]]] = {
    "sqs": (partial(_batches, "sqs"), PHASES),
    "http": (partial(_batches, "http"), PHASES),
    "grpc": (_grpc, BACKLOG),
    "amqp": (_amqp, BACKLOG),
    "perftest": (_perftest, {"received": "publish, receive and ack"}),
    "share": (_share, {"rate": "receive and ack"}),
}
"""How each load is prepared, and the labels of its figures."""


def measure(load: str, arguments: argparse.Namespace, results: Results) -> None:
    """Run all rounds of a load on two new clusters."""
    prepare, cases = LOADS[load][0], {}
    with contextlib.ExitStack() as stack:
        for name, binary in ((OLD, arguments.old), (NEW, arguments.new)):
            server = stack.enter_context(contextlib.closing(Server(options.data_directory(arguments.cache))))
            systems.highwater(server, binary, arguments.nodes, with_amqp=True)
            wait_until_ready(binary, server)
            try:
                cases[name] = prepare(Target(server, stack, arguments))
            except install.SkippedError as reason:
                raise RunError(f"the load '{load}' cannot run, because {reason}; choose others with --only") from None
        deadline = time.monotonic() + 60 * arguments.minutes
        interleave({load: cases}, results, 1 if arguments.smoke else arguments.rounds, deadline)


def comparison(results: Results) -> str:
    """Return a table of medians, with the ratio of the new binary to the old one."""
    rows = [
        (f"{load}: {label}, {cells.rounds(series.values())}", load, figure)
        for load, series in results.loads.items()
        for figure, label in LOADS[load][1].items()
    ]
    return cells.comparison(results, "messages/s", BINARIES, rows)


def main() -> int:
    """Return 1 if a run failed."""
    parser = options.new_parser("compare-queues", __doc__, rounds=30)
    add = parser.add_argument
    add("old", type=options.executable, metavar="OLD", help="the earlier binary, which also makes the load over gRPC")
    add("new", type=options.executable, metavar="NEW", help="the later binary")
    add("--nodes", type=options.positive, default=1, help="nodes of each cluster (default: %(default)s)")
    add("--only", choices=LOADS, nargs="+", default=LOADS, help="measure only these loads")
    add("--minutes", type=options.positive, default=2, help="time limit of each load (default: %(default)s)")
    arguments, results = parser.parse_args(), Results()
    for load in arguments.only:
        measure(load, arguments, results)
    results.save(arguments.cache / "compare-queues.json")
    print(comparison(results))
    return int(results.has_failures())


if __name__ == "__main__":
    options.run_main(main)
