"""Makes the generated blocks of docs/performance.md and of the README from the results of a run."""

from collections.abc import Sequence

from . import plan
from .cells import cell, ratio, rounds, table
from .plan import HIGHWATER, HIGHWATER_DIRECT, HIGHWATER_UNSYNCED, KAFKA, KAFKA_SYNCED, NATS, NATS_SYNCED, RABBITMQ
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
SUSTAINED: list[Row] = [
    ("1 partition: records/s", "produce-1", RATE),
    ("16 partitions: records/s", "produce-16", RATE),
    ("100 partitions: records/s", "produce-100", RATE),
    ("1,000 partitions: records/s", "produce-1000", RATE),
    ("100 partitions: CPU seconds per GiB", "produce-100", CPU),
    ("100 partitions: peak anonymous MiB", "produce-100", "anonymous_mib"),
]
THROUGHPUT: list[Row] = [
    ("200 waiting producers", "waiting", RATE),
    ("consume, 16 partitions", "consume", RATE),
]
LATENCY: list[Row] = [("p50", "latency", "p50_ms"), ("p99", "latency", "p99_ms")]
REPLICATED: list[Row] = [
    ("produce, 16 partitions", "replicated-16", RATE),
    ("produce, 100 partitions", "replicated-100", RATE),
    ("produce, 1,000 partitions", "replicated-1000", RATE),
]
COST: list[Row] = [("consume, 16 partitions", "consume", CPU), ("the latency load", "latency", CPU)]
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
    """Return the blocks of docs/performance.md that the run has figures for, by the names of their markers."""
    defaults = [HIGHWATER, KAFKA, RATIO]
    planned = {
        "main-use": ("records/s", MAIN_USE, [*defaults, KAFKA_SYNCED]),
        "sustained": ("long runs", SUSTAINED, [*defaults, HIGHWATER_DIRECT, KAFKA_SYNCED]),
        "throughput": ("records/s", THROUGHPUT, [*defaults, HIGHWATER_UNSYNCED, KAFKA_SYNCED]),
        "latency": ("ms", LATENCY, [*defaults, HIGHWATER_UNSYNCED, KAFKA_SYNCED]),
        "three-nodes": ("records/s", REPLICATED, defaults),
        "queues": ("messages/s", QUEUES, [HIGHWATER, NATS, NATS_SYNCED, RABBITMQ]),
        "cpu": ("CPU seconds per GiB", COST, [*defaults, HIGHWATER_UNSYNCED]),
        "scale": ("one node", SCALE, [plan.WITHOUT_IDLE, plan.WITH_IDLE]),
        "start": ("one node", START, [HIGHWATER, KAFKA, NATS, RABBITMQ]),
    }
    blocks = {"setup": _setup(results)}
    for name, (unit, rows, systems) in planned.items():
        if any(_is_measured(results, load) for _, load, _ in rows):
            blocks[name] = _table(results, unit, rows, systems)
    return blocks


def readme_blocks(results: Results, readme: str = "") -> dict[str, str]:
    """Return the block of the README: each system with its default durability, and Kafka with Highwater's too.

    A row that the run has no figures for stays as it is in `readme`.
    """
    systems = [HIGHWATER, KAFKA, KAFKA_SYNCED, NATS, RABBITMQ]
    earlier = {cells[0]: cells for line in readme.splitlines() if (cells := line.strip("| ").split(" | "))}
    rows = []
    for label, load, figure in HEADLINE:
        if label in earlier and not _is_measured(results, load):
            rows.append(earlier[label])
        else:
            rows.append([label, *(_cell(results, load, system, figure, with_spread=False) for system in systems)])
    return {"headline": f"{table(['', *systems], rows)}\n\nMeasured on {results.about['machine']}."}


def _is_measured(results: Results, load: str) -> bool:
    return any(series.rounds or series.failures for series in results.loads.get(load, {}).values())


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
