"""A program of bench/java, which stays for all runs against one server, so that its JVM is warm.

A line on its standard input starts a run. It prints `BEGUN` when its clock starts, and then `ENDED NAME=VALUE ...` or
`FAILED REASON`. Other lines are those of Kafka's tools.
"""

import contextlib
import subprocess
import threading
from pathlib import Path

from .commands import BENCH, RunError
from .results import Figures
from .server import Server

TIMEOUT_SECONDS = 120


class Driver:
    """Owns the process, which `close` ends."""

    def __init__(self, server: Server, jars: Path, name: str, *arguments: int) -> None:
        """Start bench/java/NAME.java with the server's address and the arguments."""
        java = ["java", "-Xms1g", "-Xmx1g", "-XX:+UseSerialGC", "-Dorg.slf4j.simpleLogger.defaultLogLevel=error"]
        program = [str(BENCH / "java" / f"{name}.java"), server.addresses["kafka"][0], *map(str, arguments)]
        self._server, self._name = server, name
        self._process = subprocess.Popen(
            [*java, "-cp", f"{jars}/*", *program], stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True
        )

    def run(self, *arguments: int) -> Figures:
        """Return the figures of one run, and the server's CPU time during its measured part."""
        watchdog = threading.Timer(TIMEOUT_SECONDS, self._process.kill)
        watchdog.start()
        try:
            with contextlib.suppress(BrokenPipeError):
                print(*arguments, file=self._process.stdin, flush=True)
            self._until("BEGUN")
            before = self._server.cpu_seconds()
            pairs = (pair.split("=") for pair in self._until("ENDED").split())
            return {name: float(value) for name, value in pairs} | {"server_s": self._server.cpu_seconds() - before}
        finally:
            watchdog.cancel()

    def _until(self, wanted: str) -> str:
        for line in self._process.stdout or ():
            word, _, rest = line.strip().partition(" ")
            if word == wanted:
                return rest
            if word == "FAILED":
                raise RunError(rest)
        self._server.check_running()
        raise RunError(f"{self._name}.java has failed, or a run took more than {TIMEOUT_SECONDS} s")

    def close(self) -> None:
        """Kill the process."""
        self._process.kill()
        self._process.wait()
