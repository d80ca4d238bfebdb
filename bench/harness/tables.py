"""Makes the generated blocks of docs/performance.md and of the README from the results of a run."""

from collections.abc import Sequence

from . import plan
from .cells import cell, ratio, rounds, table
from .plan import HIGHWATER, HIGHWATER_UNSYNCED, KAFKA, KAFKA_SYNCED, NATS, NATS_SYNCED, RABBITMQ
from .results import Results

RATE = "records_per_s"
CPU = "server_cpu_s_per_gib"
RATIO = "ratio"
"""In place of a system: the column with Highwater's figure divided by Kafka's."""

# A row is a label, a load, and one figure of that load.
Row = tuple[str, str, str]

MAIN_USE: list[Row] = [
    ("produce", plan.MAIN_USE, f"produce.{RATE}"),
    ("consume in a group", plan.MAIN_USE, f"consume.{RATE}"),
    ("replay", plan.MAIN_USE, f"replay.{RATE}"),
]
THROUGHPUT: list[Row] = [
    ("produce, 1 partition", "produce-1", RATE),
    ("produce, 16 partitions", "produce-16", RATE),
    ("produce, 100 partitions", "produce-100", RATE),
    ("produce, 1,000 partitions", "produce-1000", RATE),
    ("200 waiting producers", "waiting", RATE),
    ("consume, 16 partitions", "consume", RATE),
]
LATENCY: list[Row] = [("p50", "latency", "p50_ms"), ("p99", "latency", "p99_ms")]
REPLICATED: list[Row] = [
    ("produce, 16 partitions", "replicated-16", RATE),
    ("produce, 100 partitions", "replicated-100", RATE),
    ("produce, 1,000 partitions", "replicated-1000", RATE),
]
COST: list[Row] = [
    ("produce, 1 partition", "produce-1", CPU),
    ("produce, 100 partitions", "produce-100", CPU),
    ("consume, 16 partitions", "consume", CPU),
    ("the latency load", "latency", CPU),
]
MEMORY: list[Row] = [
    ("produce, 100 partitions", "produce-100", "anonymous_mib"),
    ("produce, 1,000 partitions", "produce-1000", "anonymous_mib"),
]
SCALE: list[Row] = [
    ("produce, 100 partitions, records/s", plan.SCALE_PRODUCE, RATE),
    ("seconds until ready after `kill -9`", plan.SCALE_RESTART, "ready_s"),
    ("idle, % of a core", plan.SCALE_IDLE, "cpu_percent"),
    ("idle, anonymous MiB", plan.SCALE_IDLE, "anonymous_mib"),
]
QUEUES: list[Row] = [("publish", plan.QUEUE, "published_per_s"), ("receive and acknowledge", plan.QUEUE, RATE)]
START: list[Row] = [
    ("seconds to the first message", plan.START, "first_message_s"),
    ("idle memory, MiB", plan.START, "resident_mib"),
]
HEADLINE: list[Row] = [
    ("3 nodes, Rust client: produce, records/s", plan.MAIN_USE, f"produce.{RATE}"),
    ("3 nodes, Rust client: replay, records/s", plan.MAIN_USE, f"replay.{RATE}"),
    ("produce, 1 partition, records/s", "produce-1", RATE),
    ("produce, 100 partitions, records/s", "produce-100", RATE),
    ("produce, 1,000 partitions, records/s", "produce-1000", RATE),
    ("consume, 16 partitions, records/s", "consume", RATE),
    ("end-to-end latency at 5,000 records/s, p99, ms", "latency", "p99_ms"),
    ("queue, received and acknowledged, messages/s", plan.QUEUE, RATE),
    ("idle memory, MiB", plan.START, "resident_mib"),
]


def page_blocks(results: Results) -> dict[str, str]:
    """Return the blocks of docs/performance.md by the names of their markers."""
    three = [HIGHWATER, KAFKA, RATIO, HIGHWATER_UNSYNCED]
    return {
        "setup": _setup(results),
        "main-use": _table(results, "records/s", MAIN_USE, [HIGHWATER, KAFKA, RATIO, KAFKA_SYNCED]),
        "throughput": _table(results, "records/s", THROUGHPUT, [*three, KAFKA_SYNCED, plan.DISK]),
        "latency": _table(results, "ms", LATENCY, [*three, KAFKA_SYNCED]),
        "three-nodes": _table(results, "records/s", REPLICATED, [HIGHWATER, KAFKA, RATIO]),
        "queues": _table(results, "messages/s", QUEUES, [HIGHWATER, NATS, NATS_SYNCED, RABBITMQ]),
        "cpu": _table(results, "CPU seconds per GiB", COST, three),
        "memory": _table(results, "peak anonymous MiB", MEMORY, [HIGHWATER, KAFKA]),
        "scale": _table(results, "one node", SCALE, [plan.WITHOUT_IDLE, plan.WITH_IDLE]),
        "start": _table(results, "one node", START, [HIGHWATER, KAFKA, NATS, RABBITMQ]),
    }


def readme_blocks(results: Results) -> dict[str, str]:
    """Return the block of the README: each system with its default durability, and Kafka with Highwater's too."""
    systems = [HIGHWATER, KAFKA, KAFKA_SYNCED, NATS, RABBITMQ]
    rows = [
        [label, *(_cell(results, load, system, figure, with_spread=False) for system in systems)]
        for label, load, figure in HEADLINE
    ]
    return {"headline": f"{table(['', *systems], rows)}\n\nMeasured on {results.about['machine']}."}


def _setup(results: Results) -> str:
    lines = [
        f"- **Machine:** {results.about['machine']}.",
        f"- **Versions:** {results.about['versions']}.",
        f"- **Runs:** {results.about['method']}.",
    ]
    lines += [f"- **SKIPPED:** {server}, because {reason}." for server, reason in results.skipped.items()]
    if results.series("warm-up", KAFKA).failures:
        lines.append("- **Failed:** a part of Kafka's warm-up, so its figures may be worse than they should be.")
    return "\n".join(lines)


def _table(results: Results, unit: str, rows: Sequence[Row], systems: Sequence[str]) -> str:
    """Return a table whose corner names the unit, and the number of rounds that the time limit allowed."""
    measured = [series for _, load, _ in rows for series in results.loads.get(load, {}).values()]
    cells = [[label, *(_cell(results, load, system, figure) for system in systems)] for label, load, figure in rows]
    return table([f"{unit}, {rounds(measured)}", *systems], cells)


def _cell(results: Results, load: str, system: str, figure: str, *, with_spread: bool = True) -> str:
    if system == RATIO:
        return ratio(results.series(load, HIGHWATER), results.series(load, KAFKA), figure)
    if system.partition(",")[0] in results.skipped:
        return "SKIPPED"
    return cell(results.series(load, system), figure, with_spread=with_spread)
