"""Runs the two load generators: bench/load, and `highwater bench` for Highwater's own protocol."""

import json
import time
from dataclasses import dataclass
from pathlib import Path

from . import plan
from .commands import run
from .results import Figures
from .server import Server

TIMEOUT_SECONDS = 60
"""The time that a load may take beyond what it was asked to."""
PHASES_MAX = 3
"""The most times that a load takes its measured time."""


@dataclass(frozen=True)
class Generator:
    """The program in bench/load, and the size of each of its runs."""

    program: Path
    warm_up_seconds: float
    seconds: float
    count: int

    def run(self, server: Server, verb: str, options: str = "") -> Figures:
        """Put a load on a server, over the first of its protocols."""
        server.check_running()
        protocol, addresses = next(iter(server.addresses.items()))
        pids = ",".join(map(str, server.pids()))
        target = f"-protocol {protocol} -servers {','.join(addresses)} -pids {pids}"
        size = f"-warm-up {self.warm_up_seconds}s -for {self.seconds}s -count {self.count}"
        command = [str(self.program), *f"{target} {size} {options} {verb}".split()]
        return _figures(run(command, self.warm_up_seconds + PHASES_MAX * self.seconds + TIMEOUT_SECONDS))


def wait_until_ready(binary: Path, server: Server) -> None:
    """Wait until each node of Highwater serves clients."""
    for address in server.addresses["grpc"]:
        run([binary, "health", "--wait", "30s", "--server", address], TIMEOUT_SECONDS)


def highwater_command(binary: Path, server: Server, arguments: str) -> str:
    """Run a command of `highwater` against a server, and return its JSON."""
    server.check_running()
    target = ["--server", ",".join(server.addresses["grpc"]), "--output", "json"]
    return run([binary, *arguments.split(), *target], TIMEOUT_SECONDS)


def highwater_bench(binary: Path, server: Server, arguments: str) -> Figures:
    """Run `highwater bench` with these arguments."""
    return _figures(highwater_command(binary, server, f"bench {arguments}"))


def highwater_queue(binary: Path, server: Server, count: int) -> Figures:
    """Publish to a new topic over gRPC, and have workers empty it."""
    topic = f"queue-{time.time_ns()}"
    messages = f"--topic {topic} --count {count}"
    workers = f"--workers {plan.QUEUE_WORKERS} --parallel {plan.QUEUE_IN_FLIGHT}"
    highwater_command(binary, server, f"topic create {topic}")
    published = highwater_bench(binary, server, f"produce {messages} --in-flight {plan.QUEUE_IN_FLIGHT}")
    worked = highwater_bench(binary, server, f"queue {messages} {workers}")
    highwater_command(binary, server, f"topic delete {topic} --yes")
    return {**worked, "published_per_s": published["records_per_s"]}


def highwater_main_use(binary: Path, server: Server, count: int) -> Figures:
    """Write a replicated topic with the Rust client, read it in a group, and replay it. Name figures as STEP.FIGURE."""
    topic = f"main-use-{time.time_ns()}"
    steps = {
        "produce": f"produce --in-flight {plan.MAIN_USE_IN_FLIGHT}",
        "consume": "consume --in-group",
        "replay": "consume",
    }
    highwater_command(binary, server, f"topic create {topic} --partitions {plan.MAIN_USE_PARTITIONS} --replicas 3")
    figures: Figures = {}
    for step, arguments in steps.items():
        measured = highwater_bench(binary, server, f"{arguments} --topic {topic} --count {count}")
        figures |= {f"{step}.{name}": value for name, value in measured.items()}
    highwater_command(binary, server, f"topic delete {topic} --yes")
    return figures


def _figures(printed: str) -> Figures:
    return {name: float(value) for name, value in json.loads(printed).items() if value is not None}
