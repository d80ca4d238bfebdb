"""Runs the drivers of several clients through one scenario at the same time."""

import contextlib
import os
import subprocess
import threading
import traceback
from collections.abc import Callable
from dataclasses import dataclass, field
from pathlib import Path

from nodes import Nodes, until

# Longer than a consumer's session and a client's own timeouts, so that the client's error is what a failure shows.
SECONDS_MAX = 90
GROUP = "workers"


class Driver:
    """A process of a driver."""

    def __init__(self, command: list[str], environment: dict[str, str], files: Path) -> None:
        self._output = files.with_suffix(".out")
        self._errors = files.with_suffix(".err")
        with self._output.open("w") as output, self._errors.open("w") as errors:
            self.process = subprocess.Popen(
                command, env=environment, stdin=subprocess.PIPE, stdout=output, stderr=errors, bufsize=0
            )

    def lines(self) -> list[str]:
        """Return the events so far."""
        return self._output.read_text().splitlines()

    def errors(self) -> str:
        """Return what the driver has written to standard error."""
        return self._errors.read_text()

    def send(self, line: str) -> None:
        """Write a line to standard input, unless the driver has ended, which the next expectation shows."""
        with contextlib.suppress(BrokenPipeError):
            self.process.stdin.write(f"{line}\n".encode())

    def expect(self, line: str) -> None:
        """Wait for an event."""
        until(line, lambda: self.process.poll() is not None or line in self.lines(), SECONDS_MAX)
        assert line in self.lines(), f"the driver has ended without '{line}'"

    def status(self) -> int:
        """Wait until the driver has ended, and return its exit status."""
        return self.process.wait(SECONDS_MAX)


@dataclass
class Client:
    """The part of one client in a scenario."""

    name: str
    command: list[str]
    nodes: Nodes
    barrier: threading.Barrier
    drivers: list[Driver] = field(default_factory=list)

    def start(self, *arguments: str, **variables: str) -> Driver:
        """Start a driver that knows all nodes, node 1 first."""
        servers = ",".join(self.nodes.address("grpc", node) for node in self.nodes.ids)
        environment = os.environ | {"HIGHWATER_SERVER": servers} | self.nodes.environment | variables
        files = self.nodes.folder / f"{self.name}-{len(self.drivers)}"
        self.drivers.append(Driver([*self.command, *arguments], environment, files))
        return self.drivers[-1]

    def topic(self, name: str) -> str:
        """Create a topic for this client, with one partition that node 1 leads."""
        topic = f"{self.name}-{name}"
        self.nodes.command(f"topic create {topic} --partitions 1 --replicas {len(self.nodes.ids)}")

        def is_led_by_node_1() -> bool:
            self.nodes.output(f"cluster transfer {topic} --to 1")
            return self.nodes.leader(topic) == 1

        if len(self.nodes.ids) > 1:
            until(f"node 1 leads {topic}", is_led_by_node_1)
        return topic

    def queue(self, lease: str = "30s") -> str:
        """Create a topic with the queue group GROUP."""
        topic = self.topic("jobs")
        self.nodes.command(f"queue set {topic} --group {GROUP} --lease {lease} --backoff none --max-attempts 100")
        return topic

    def worker(self, topic: str, *, is_held: bool = False, **variables: str) -> Driver:
        """Start a worker. If it is held, its handlers do not finish before `let_finish`."""
        gate = self._gate() if is_held else self.nodes.folder
        return self.start("work", topic, GROUP, str(gate), **variables)

    def let_finish(self) -> None:
        """Let the handlers of the held workers finish."""
        self._gate().touch()

    def _gate(self) -> Path:
        return self.nodes.folder / f"{self.name}-gate"

    def wait_for_fault(self) -> None:
        """Wait until all clients have come this far, and the scenario's fault has happened."""
        self.barrier.wait()

    def play(self, steps: Callable[["Client"], None]) -> str:
        """Run the steps of a scenario, and end all drivers. Return a report if the steps have failed."""
        try:
            steps(self)
        except threading.BrokenBarrierError:
            return f"{self.name} did not finish, because another client failed before the fault\n"
        except Exception:
            self.barrier.abort()
            outputs = [f"{it.process.args}: {it.lines()}\n{it.errors()[-1500:]}" for it in self.drivers]
            return f"{self.name} failed: {traceback.format_exc()}{''.join(outputs)}"
        finally:
            for driver in self.drivers:
                with driver.process as process:
                    process.kill()
        return ""
