"""Measures a node with thousands of idle partitions, beside one without them."""

import time
from dataclasses import dataclass
from functools import partial
from pathlib import Path

from . import plan
from .loads import Generator, highwater_command
from .results import Figures
from .rounds import Cases
from .server import Server

TOPICS = 11


@dataclass(frozen=True)
class Scale:
    """Two nodes that get the same load on 100 partitions."""

    binary: Path
    generator: Generator
    servers: dict[str, Server]
    idle_partitions: int
    idle_seconds: float
    """The time that a node gets to become idle, after which it is measured for twice as long."""

    def prepare(self) -> None:
        """Create the idle partitions, with a record in each."""
        for number in range(TOPICS):
            options = f"-keep -topic idle-{number} -partitions {self.idle_partitions // TOPICS}"
            self.generator.run(self.servers[plan.WITH_IDLE], "first", options)

    def loads(self) -> Cases:
        """Return the runs that measure throughput."""
        run = partial(self.generator.run, verb="produce", options="-partitions 100")
        return {plan.SCALE_PRODUCE: {name: partial(run, server) for name, server in self.servers.items()}}

    def restarts(self) -> Cases:
        """Return the runs that kill a node, and wait until it serves again."""
        return {plan.SCALE_RESTART: {name: partial(self._restart, server) for name, server in self.servers.items()}}

    def idle(self) -> dict[str, Figures]:
        """Measure both nodes at the same time, while nothing uses them."""
        time.sleep(self.idle_seconds)
        before = {name: server.cpu_seconds() for name, server in self.servers.items()}
        time.sleep(2 * self.idle_seconds)
        return {
            name: {
                "cpu_percent": 100 * (server.cpu_seconds() - before[name]) / (2 * self.idle_seconds),
                "anonymous_mib": server.anonymous_mib(),
            }
            for name, server in self.servers.items()
        }

    def _restart(self, server: Server) -> Figures:
        began = time.monotonic()
        server.kill_and_restart()
        server.wait_for(*server.addresses["grpc"])
        highwater_command(self.binary, server, "health --wait 50s")
        return {"ready_s": time.monotonic() - began}
