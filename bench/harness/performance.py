"""Measure Highwater beside Kafka, NATS and RabbitMQ, and write the tables of docs/performance.md and the README."""

import argparse
import subprocess
import time
from pathlib import Path

from . import install, machine, options, plan, tables
from .commands import REPOSITORY, RunError, log, run
from .loads import Generator
from .pages import write_pages
from .parts import Parts
from .results import Results, read_results

JVM_WARM_UP_SECONDS = 15
# Each part in the order in which they run, with the share of the time limit by which it has to end.
PARTS = {
    "start": (Parts.start, 0.03),
    "queues": (Parts.queues, 0.10),
    "scale": (Parts.scale, 0.17),
    "main-use": (Parts.main_use, 0.35),
    "three-nodes": (Parts.three_nodes, 0.47),
    "one-node": (Parts.one_node, 0.55),
    "sustained": (Parts.sustained, 0.98),
}


def parse_arguments() -> argparse.Namespace:
    """Parse the command line."""
    parser = options.new_parser("performance", __doc__, rounds=5)
    add = parser.add_argument
    add("--binary", type=options.executable, help="Highwater's binary (default: that of `cargo build --release`)")
    add("--seconds", type=options.positive, default=3, help="measured time of a short run (default: %(default)s)")
    add("--sustained", type=options.positive, default=30, help="seconds of a long run (default: %(default)s)")
    add("--minutes", type=options.positive, default=90, help="time limit, which drops rounds (default: %(default)s)")
    add("--only", choices=PARTS, action="append", help="measure and write only this part; may be repeated")
    instead = parser.add_mutually_exclusive_group().add_argument
    instead("--install", action="store_true", help="install the load generator and the other servers, and exit")
    instead("--results", type=Path, metavar="FILE", help="write the pages from the results.json of an earlier run")
    return parser.parse_args()


def build_release() -> Path:
    """Build the binary as the README does."""
    if subprocess.run(["cargo", "build", "--locked", "--release"], cwd=REPOSITORY, check=False).returncode != 0:
        raise RunError("the release build failed")
    return options.TARGET / "release" / "highwater"


def prepare(arguments: argparse.Namespace) -> Parts:
    """Install and build what is missing, and choose the size of the runs."""
    data = options.data_directory(arguments.cache)
    program = install.load_generator(arguments.cache)
    peers, skipped = install.peers(arguments.cache)
    binary = arguments.binary or build_release()
    results = Results(skipped=skipped)
    if arguments.smoke:
        return Parts(binary, peers, Generator(program, 0.5, 1, 2000), data, 1, 3, results, 3, 110, 1, 2000)
    generator = Generator(program, warm_up_seconds=1, seconds=arguments.seconds, count=100_000 * arguments.seconds)
    return Parts(binary, peers, generator, data, arguments.rounds, JVM_WARM_UP_SECONDS, results, arguments.sustained)


def describe(parts: Parts) -> dict[str, str]:
    """Describe the machine, the versions and the method of a run."""
    highwater = f"Highwater {run([parts.binary, '--version'], 10).split()[1]}"
    peers = [f"{name} {installed.version}" for name, installed in parts.peers.items()]
    generator = parts.generator
    one, three = (parts.jvm_warm_up_seconds * len(loads) for loads in (plan.ONE_NODE_WARM_UP, plan.THREE_NODES_WARM_UP))
    return {
        "machine": machine.describe(parts.data),
        "versions": ", ".join([highwater, *peers, f"franz-go {install.client_version()}"]),
        "method": f"long ones take {parts.sustained_seconds:g} s, or a third of that with `flush.messages=1`. Others "
        f"take {generator.seconds:g} s or {generator.count:,} messages. To warm up its JVM, Kafka first runs "
        f"under load for {one:g} s, and for {three:g} s on three nodes",
    }


def main() -> int:
    """Return 1 if a run failed, after all other runs were measured and written."""
    arguments = parse_arguments()
    if arguments.results:
        write_pages(REPOSITORY, read_results(arguments.results))
        return 0
    if arguments.install:
        options.data_directory(arguments.cache)
        install.load_generator(arguments.cache)
        install.peers(arguments.cache)
        return 0
    parts = prepare(arguments)
    results, began = parts.results, time.monotonic()
    results.about = describe(parts)
    file = arguments.cache / ("trial.json" if arguments.smoke else "results.json")
    for name, (measure, share) in PARTS.items():
        if name in (arguments.only or PARTS):
            measure(parts, began + 60 * arguments.minutes * (1 if arguments.only else share))
            results.save(file)
            log(f"{name} ended after {time.monotonic() - began:.0f} s; all rounds are in {file}")
    print("\n\n".join(tables.page_blocks(results).values()))
    if not arguments.smoke:
        write_pages(REPOSITORY, results)
    return int(results.has_failures())


if __name__ == "__main__":
    options.run_main(main)
