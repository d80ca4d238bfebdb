"""Run Celery, retries and short-lived queues on three nodes with small disks. Fail at any loss or growth."""

import argparse
import contextlib
import os
import shutil
import statistics
import sys
import time
from collections.abc import Sequence
from dataclasses import dataclass
from pathlib import Path

from . import cells, install, options, systems
from .commands import BENCH, RunError, log, run
from .loads import wait_until_ready
from .machine import MIB
from .server import Server, anonymous_mib_of

NODES = 3
SAMPLE_SECONDS = 2
REFERENCE_SECONDS, WINDOW_SECONDS = 300, 120
TOLERANCE, TOLERANCE_MIB = 0.2, 8
"""Use may grow by this share and this size together, because it rises and falls with each segment."""
DRAIN_SECONDS = 90
COMMAND_SECONDS = 60
FIGURES = [f"{what} of node {node + 1}" for what in ("disk", "memory") for node in range(NODES)]
LOADS = ("celery", "retry", "short-lived", "far")


@dataclass(frozen=True)
class Sample:
    """The FIGURES at one moment, in MiB."""

    seconds: float
    mib: Sequence[float]


def medians(samples: Sequence[Sample], start: float, end: float) -> list[float]:
    """Return the median of each figure in a span of time."""
    within = (sample.mib for sample in samples if start <= sample.seconds < end)
    return [statistics.median(values) for values in zip(*within, strict=True)]


def growth(samples: Sequence[Sample], seconds: int) -> tuple[dict[str, list[float]], list[str]]:
    """Compare the end with the time around five minutes, or the middle of a short run. Return rows and failures."""
    middle, window = min(REFERENCE_SECONDS, seconds // 2), min(WINDOW_SECONDS, seconds // 3)
    spans = (middle - window // 2, middle + window // 2), (seconds - window, seconds)
    rows = {f"{start} to {end} s": medians(samples, start, end) for start, end in spans}
    failures = [
        f"the {figure} has grown from {early:.0f} to {late:.0f} MiB"
        for figure, early, late in zip(FIGURES, *rows.values(), strict=True)
        if late > early * (1 + TOLERANCE) + TOLERANCE_MIB
    ]
    return rows, failures


def ledger(directory: Path, name: str) -> list[str]:
    """Return the lines that the clients have noted under a name."""
    return (directory / name).read_text().split() if (directory / name).exists() else []


def missing(directory: Path, load: str) -> set[str]:
    """Return the messages of a load that were confirmed and have not arrived."""
    return set(ledger(directory, f"{load}.sent")) - set(ledger(directory, f"{load}.received"))


def losses(directory: Path) -> tuple[str, list[str]]:
    """Return a table of the messages of each load, and the failures."""
    rows, failures = [], []
    for load in LOADS:
        sent, received = (ledger(directory, f"{load}.{end}") for end in ("sent", "received"))
        lost = len(missing(directory, load))
        rows.append([load, f"{len(sent):,}", f"{lost:,}", f"{len(received) - len(set(received)):,}"])
        if lost or not sent:
            failures.append(f"{lost} of the {len(sent)} confirmed messages of the load '{load}' have not arrived")
    return cells.table(["messages", "confirmed", "missing", "repeated"], rows), failures


class Soak:
    """The cluster and its clients, which end with the stack."""

    def __init__(self, arguments: argparse.Namespace, python: Path, stack: contextlib.ExitStack) -> None:
        """Mount the disks and start all processes."""
        self.cluster, self.clients, self.worker = (
            stack.enter_context(contextlib.closing(Server(options.data_directory(arguments.cache)))) for _ in range(3)
        )
        self.samples: list[Sample] = []
        self.disks = [self.cluster.directory / f"node-{node}" for node in range(NODES)]
        for disk in self.disks:
            disk.mkdir()
            run(["mount", "-t", "tmpfs", "-o", f"size={arguments.disk_mib}m,mode=700", "tmpfs", disk], COMMAND_SECONDS)
            stack.callback(run, ["umount", "--lazy", disk], COMMAND_SECONDS)
        settings = '[data]\nfree_bytes_min = "32MiB"\n'
        systems.highwater(self.cluster, arguments.binary, NODES, fronts=["amqp"], settings=settings)
        wait_until_ready(arguments.binary, self.cluster)
        self.module = [str(python), "-B", "-m"]
        self.env = {
            "PYTHONPATH": str(BENCH),
            "SOAK_SERVERS": ",".join(self.cluster.addresses["amqp"]),
            "SOAK_LEDGERS": str(self.clients.directory),
        }
        self.worker.spawn([*self.module, "celery", "--app", "soak_clients", "worker", "--pool", "solo"], self.env)
        self.clients.spawn([*self.module, "soak_clients", "load"], self.env)

    def watch(self, seconds: int) -> None:
        """Take samples while the load runs."""
        began, pids = time.monotonic(), self.cluster.pids()
        for minute in range(1, seconds // 60 + 1):
            while (now := time.monotonic() - began) < minute * 60:
                for processes in (self.cluster, self.clients, self.worker):
                    processes.check_running()
                disks = [shutil.disk_usage(disk).used / MIB for disk in self.disks]
                self.samples.append(Sample(now, [*disks, *map(anonymous_mib_of, pids)]))
                time.sleep(SAMPLE_SECONDS)
            log(f"minute {minute}: MiB of the disks and the memory: {[round(mib) for mib in self.samples[-1].mib]}")
        cpu_seconds = sum(processes.cpu_seconds() for processes in (self.cluster, self.clients, self.worker))
        log(f"nodes and clients have used {cpu_seconds / seconds:.0%} of a core")

    def drain(self) -> None:
        """Stop the publishers, wait for what is due, and read the other tasks back from their queue."""
        ledgers, deadline = self.clients.directory, time.monotonic() + DRAIN_SECONDS
        (ledgers / "stop").touch()
        while not (ledgers / "stopped").exists() or any(missing(ledgers, load) for load in LOADS if load != "far"):
            self.clients.check_running()
            if time.monotonic() > deadline:
                raise RunError(f"the clients have not finished {DRAIN_SECONDS} s after the end of the load")
            time.sleep(1)
        self.worker.close()
        run([*self.module, "soak_clients", "read-far"], COMMAND_SECONDS, env=self.env)


def report(soak: Soak, arguments: argparse.Namespace) -> list[str]:
    """Run the soak, print its tables, and return the failures."""
    seconds = arguments.minutes * 60
    failures: list[str] = []
    compared: dict[str, list[float]] = {}
    try:
        soak.watch(seconds)
        compared, failures = growth(soak.samples, seconds)
        soak.drain()
    except RunError as error:
        failures.append(str(error))
    minutes = {f"minute {at // 60 + 1}": medians(soak.samples, at, at + 60) for at in range(0, seconds, 60)}
    rows = [[label, *map(cells.number, mib)] for label, mib in (minutes | compared).items() if mib]
    messages, lost = losses(soak.clients.directory)
    written = sum(map(int, ledger(soak.clients.directory, "bytes"))) / MIB
    print(f"{cells.table(['median, MiB', *FIGURES], rows)}\n\n{messages}\n")
    print(f"Each node has stored {written:,.0f} MiB of messages, {written / arguments.disk_mib:.1f} times its disk.")
    print(f"The tolerance for growth is {TOLERANCE:.0%} plus {TOLERANCE_MIB} MiB.")
    return failures + lost


def main() -> int:
    """Return 1 if a check failed."""
    parser = options.cache_parser("soak", __doc__)
    add = parser.add_argument
    add("binary", type=options.executable, metavar="BINARY", help="the binary of Highwater")
    add("--minutes", type=options.positive, default=30, help="duration of the load (default: %(default)s)")
    add("--disk-mib", type=options.positive, default=512, help="size of each node's disk (default: %(default)s)")
    add("--in-namespace", action="store_true", help=argparse.SUPPRESS)
    arguments = parser.parse_args()
    python = install.amqp_clients(arguments.cache)
    if not arguments.in_namespace:
        # The mounts end with the namespace, however this process ends.
        unshare = ["unshare", "--mount", "--net", *(["--map-root-user"] if os.geteuid() else [])]
        os.execvp("unshare", [*unshare, str(BENCH / "soak"), "--in-namespace", *sys.argv[1:]])  # noqa: S606
    run(["ip", "link", "set", "lo", "up"], COMMAND_SECONDS)
    with contextlib.ExitStack() as stack:
        failures = report(Soak(arguments, python, stack), arguments)
    print("\n".join(f"FAILED: {failure}" for failure in failures) or "passed")
    return int(bool(failures))


if __name__ == "__main__":
    options.run_main(main)
