"""Compare the throughput and CPU time of several binaries of Highwater on one node, in interleaved rounds."""

import contextlib
import time
from functools import partial
from pathlib import Path

from . import options, systems
from .cells import cell, ratio, rounds, table
from .loads import highwater_bench, highwater_command, wait_until_ready
from .results import Figures, Results
from .rounds import interleave
from .server import Server
from .tables import CPU, RATE

RECORDS = 1_000_000
LOADS = ("produce", "consume", "queue")
CONSUME_PASSES = 3


def measure(binary: Path, client: Path, data: Path, records: int) -> Figures:
    """Write a topic on a new node, read it, and work through it as a queue. Return the figures as LOAD.FIGURE."""
    with contextlib.closing(Server(data)) as server:
        systems.highwater(server, binary)
        wait_until_ready(client, server)
        highwater_command(client, server, "topic create compare")
        bench = partial(highwater_bench, client, server)
        produced = bench(f"produce --topic compare --count {records}")
        # Reading is so fast that a single pass is mostly noise.
        passes = [bench("consume --topic compare") for _ in range(CONSUME_PASSES)]
        consumed = sorted(passes, key=lambda figures: figures[RATE])[CONSUME_PASSES // 2]
        worked = bench("queue --topic compare")
    by_load = zip(LOADS, (produced, consumed, worked), strict=True)
    return {f"{load}.{figure}": figures[figure] for load, figures in by_load for figure in (RATE, CPU)}


def comparison(results: Results, names: list[str]) -> str:
    """Return a table of medians, with the ratio of each later binary to the first."""
    first, *others = (results.series("compare", name) for name in names)
    header = [rounds([first]), names[0]]
    for name in names[1:]:
        header += [name, f"{name} / {names[0]}"]
    rows = []
    for figure, unit in ((RATE, "records/s"), (CPU, "server CPU s/GiB")):
        for load in LOADS:
            key = f"{load}.{figure}"
            rows.append([f"{load}, {unit}", cell(first, key)])
            for other in others:
                rows[-1] += [cell(other, key), ratio(other, first, key)]
    return table(header, rows)


def main() -> int:
    """Return 1 if a run failed."""
    parser = options.new_parser("compare", __doc__, rounds=15)
    add = parser.add_argument
    add("old", type=options.executable, metavar="OLD", help="the binary to which the others are compared")
    add("new", type=options.executable, metavar="NEW", nargs="+", help="one or more other binaries")
    add("--client", type=options.executable, help="the binary that makes all loads (default: each makes its own)")
    add("--minutes", type=options.positive, default=3, help="time limit, which drops rounds (default: %(default)s)")
    arguments = parser.parse_args()
    binaries = {chr(ord("A") + index): binary for index, binary in enumerate([arguments.old, *arguments.new])}
    repeats, records = (1, 5000) if arguments.smoke else (arguments.rounds, RECORDS)
    data, results = options.data_directory(arguments.cache), Results()
    cases = {
        name: partial(measure, binary, arguments.client or binary, data, records) for name, binary in binaries.items()
    }
    interleave({"compare": cases}, results, repeats, time.monotonic() + 60 * arguments.minutes)
    for name, binary in binaries.items():
        print(f"{name}: {binary}")
    print(f"\n{comparison(results, list(binaries))}")
    return int(results.has_failures())


if __name__ == "__main__":
    options.run_main(main)
