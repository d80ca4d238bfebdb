"""Measure tiered storage with MinIO beside the node, and write docs/performance.md."""

import argparse
import time
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from contextlib import AbstractContextManager
from functools import partial

from . import cells, install, machine, options, pages
from .bucket import Pair, pair, use_dummy_key, wait_until
from .commands import run
from .performance import build_release
from .results import Figures, Results
from .rounds import Cases, interleave

GIB = 2**20
"""In records, which have 1 KiB."""
OBJECT = GIB // 16
TIERED = "--config remote.storage.enable=true"
IDLE_PARTITIONS = 100

FULL, FIXED = "at full speed", "at 100 MB/s"
ON, OFF = "with uploads", "without"
READ, FROM_BUCKET, DOWNLOAD, FROM_DISK = "replay", "from the bucket", "plain download", "from the disk"
TAIL, ALONE = "end of the log, beside a replay", "no replay"
START, LONG, SHORT = "start", "2 GiB of history", "a tenth of it"
IDLE = f"{IDLE_PARTITIONS} idle partitions"

NODE_CPU, MINIO_CPU = {"node_s": "node, CPU seconds per GiB"}, {"minio_s": "MinIO, CPU seconds per GiB"}
MEMORY = {"anonymous_mib": "node, MiB without mapped files"}
WRITES = {"mb_per_s": "MB/s", "p99_ms": "p99 of acknowledgements, ms", **NODE_CPU, **MEMORY}
BUCKET_COSTS = {**MINIO_CPU, **{kind: f"{kind.upper()} requests per GiB" for kind in ("put", "get", "list")}}
TABLES = {
    "full": (FULL, [ON, OFF], {**WRITES, "settled_mb_per_s": "MB/s until the uploads have caught up"}),
    "fixed": (FIXED, [ON, OFF], WRITES),
    "read": (READ, [FROM_BUCKET, DOWNLOAD, FROM_DISK], {"mb_per_s": "MB/s", **NODE_CPU, **MINIO_CPU, **MEMORY}),
    "tail": (TAIL, [FROM_BUCKET, ALONE, FROM_DISK, DOWNLOAD], {"p50_ms": "p50, ms", "p99_ms": "p99, ms"}),
    "start": (START, [LONG, SHORT], {"ms": "ms until it serves", **MEMORY}),
}

NewPair = Callable[..., AbstractContextManager[Pair]]


def report(results: Results) -> pages.Report:
    """Format the results."""
    made = {}
    for name, (load, systems, figures) in TABLES.items():
        title = f"{load}, {cells.rounds([results.series(load, systems[0])])}"
        made[name] = cells.comparison(results, title, systems, [(label, load, it) for it, label in figures.items()])
    uses = [results.series(FULL, ON), results.series(READ, FROM_BUCKET)]
    rows = [[label, *(cells.cell(use, figure) for use in uses)] for figure, label in BUCKET_COSTS.items()]
    made["costs"] = cells.table(["", "upload", "replay"], rows)
    made["idle"] = cells.table(
        [IDLE, "requests"], [["in 15 intervals", cells.cell(results.series(IDLE, ON), "requests")]]
    )
    shown = [cells.excerpt(made["full"], "MB/s", "p99 of acknowledgements, ms"), cells.excerpt(made["read"], "MB/s")]
    return pages.Report([pages.with_setup(results, *made.values())], {"tiered": pages.with_setup(results, *shown)})


def produce(new_pair: NewPair, count: int, rate: int | None, *, is_tiered: bool) -> Figures:
    """Write to a new node. The costs include the uploads that remain when the producer is done."""
    with new_pair() as servers:

        def backlog() -> int:
            return servers.remote("t", "waiting_records") if is_tiered else 0

        servers.command(f"topic create t --partitions 1 {TIERED if is_tiered else ''}")
        before, head_start = servers.counters(), 0 if rate else 3 * OBJECT
        if head_start:
            # A short run could otherwise end before the node next looks for records to upload.
            servers.bench(f"produce --topic t --count {head_start}")
            wait_until("uploads have begun", lambda: backlog() < head_start)
        began, records = time.monotonic(), count + backlog()
        figures = servers.bench(f"produce --topic t --count {count} {f'--rate {rate}' if rate else ''}")
        figures["anonymous_mib"] = servers.node.anonymous_mib()
        wait_until("uploads have caught up", lambda: backlog() < OBJECT)
        figures["settled_mb_per_s"] = (records - backlog()) * 1024 / 1e6 / (time.monotonic() - began)
        return figures | servers.since(before, (head_start + count) / GIB)


def fill(servers: Pair, count: int) -> None:
    """Write a topic whose records are only in the bucket."""
    servers.command(
        f"topic create old --partitions 1 {TIERED} --config local.retention.bytes=0 --config segment.ms=1000"
    )
    servers.bench(f"produce --topic old --count {count}")
    wait_until("the records have left the disk", lambda: servers.remote("old", "local_start") == count)


def replay(servers: Pair, source: str) -> float:
    """Read the history once, and return the MB/s."""
    if source == DOWNLOAD:
        began = time.monotonic()
        return servers.download() / 1e6 / (time.monotonic() - began)
    return servers.bench(f"consume --topic {'old' if source == FROM_BUCKET else 'local'}")["mb_per_s"]


def read(servers: Pair, source: str, count: int) -> Figures:
    """Measure a replay."""
    before = servers.counters()
    figures = {"mb_per_s": replay(servers, source), "anonymous_mib": servers.node.anonymous_mib()}
    return figures | servers.since(before, count / GIB)


def tail(servers: Pair, source: str) -> Figures:
    """Measure the latency from a producer to its reader, while the history is read again and again."""
    with ThreadPoolExecutor(1) as thread:
        latency = thread.submit(servers.bench, "latency --rate 1000 --seconds 3")
        while source != ALONE and not latency.done():
            replay(servers, source)
        return latency.result()


def start(servers: Pair) -> Figures:
    """Kill the node, and measure its start."""
    servers.node.kill_and_restart()
    began = time.monotonic()
    servers.node.wait_for(*servers.node.addresses["grpc"])
    servers.command("topic describe old")
    return {"ms": (time.monotonic() - began) * 1000, "anonymous_mib": servers.node.anonymous_mib()}


def idle(servers: Pair) -> Figures:
    """Count the requests for partitions whose records are uploaded."""
    servers.command(f"topic create idle --partitions {IDLE_PARTITIONS} {TIERED}")
    servers.bench("produce --topic idle --count 10000 --batch-bytes 4096")
    wait_until("the records are uploaded", lambda: servers.remote("idle", "waiting_records") == 0)
    # The manifests follow the records, at the latest in the next round of the node.
    time.sleep(7)
    before = servers.counters()
    time.sleep(15)
    return servers.since(before)


def measure_history(new_pair: NewPair, results: Results, rounds: int, count: int) -> None:
    """Measure everything that needs records in the bucket."""
    with new_pair() as long, new_pair('interval = "1s"') as short:
        fill(short, count // 10)
        fill(long, count)
        interleave({START: {LONG: partial(start, long), SHORT: partial(start, short)}}, results, rounds)
        long.command("topic create local --partitions 1")
        long.bench(f"produce --topic local --count {count}")
        sources = [FROM_BUCKET, DOWNLOAD, FROM_DISK]
        cases: Cases = {
            READ: {source: partial(read, long, source, count) for source in sources},
            TAIL: {source: partial(tail, long, source) for source in (ALONE, *sources)},
        }
        interleave(cases, results, rounds)
        interleave({IDLE: {ON: partial(idle, short)}}, results, 1)


def measure(arguments: argparse.Namespace) -> Results:
    """Install MinIO, and run the loads."""
    minio = install.minio(arguments.cache)
    data, binary = options.data_directory(arguments.cache), arguments.binary or build_release()
    versions = f"Highwater {run([binary, '--version'], 10).split()[1]}, MinIO {minio.version}"
    results = Results({"Machine": machine.describe(data), "Versions": versions})
    use_dummy_key()
    new_pair = partial(pair, data, binary, minio.path)
    rounds, unit = (1, GIB // 64) if arguments.smoke else (arguments.rounds, GIB)
    cases = {
        load: {system: partial(produce, new_pair, count, rate, is_tiered=system == ON) for system in (ON, OFF)}
        for load, count, rate in [(FULL, 3 * unit, None), (FIXED, unit * 7 // 8, 10**8 // 1024)]
    }
    interleave(cases, results, rounds)
    measure_history(new_pair, results, rounds, 2 * unit)
    return results


def main() -> int:
    """Return 1 if a run failed, after all other runs were measured and written."""
    parser = options.new_parser("tiered", __doc__, rounds=3)
    parser.add_argument("--binary", type=options.executable, help="Highwater's binary (default: a release build)")
    arguments = parser.parse_args()
    results = measure(arguments)
    return pages.conclude(results, arguments.cache / "tiered.json", report, is_smoke=arguments.smoke)


if __name__ == "__main__":
    options.run_main(main)
