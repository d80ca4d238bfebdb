"""The processes, ports and data directory of one server or cluster under test."""

import contextlib
import os
import shutil
import signal
import socket
import subprocess
import tempfile
import time
from collections.abc import Mapping
from pathlib import Path

from .commands import Command, RunError

HOST = "127.0.0.1"
START_TIMEOUT_SECONDS = 60
POLL_SECONDS = 0.005


def free_addresses(count: int) -> list[str]:
    """Return different loopback addresses, as HOST:PORT, on which nothing listens."""
    with contextlib.ExitStack() as stack:
        sockets = [stack.enter_context(socket.create_server((HOST, 0))) for _ in range(count)]
        return [f"{HOST}:{held.getsockname()[1]}" for held in sockets]


def port_of(address: str) -> int:
    """Return the port of HOST:PORT."""
    return int(address.rpartition(":")[2])


class Server:
    """Owns processes and a new data directory. `close` ends the former and deletes the latter."""

    def __init__(self, parent: Path) -> None:
        """Create the data directory below `parent`."""
        self.directory = Path(tempfile.mkdtemp(dir=parent))
        self.addresses: dict[str, list[str]] = {}
        """The client address of each node, by protocol: kafka, grpc, http, sqs, nats or amqp."""
        self._output = self.directory / "output.log"
        self._processes: list[subprocess.Popen[bytes]] = []
        self._commands: list[tuple[Command, Mapping[str, str] | None]] = []

    def spawn(self, command: Command, env: Mapping[str, str] | None = None) -> None:
        """Start a process in a process group of its own, so that `close` also ends its children."""
        with self._output.open("ab") as output:
            try:
                process = subprocess.Popen(
                    command,
                    stdin=subprocess.DEVNULL,
                    stdout=output,
                    stderr=output,
                    cwd=self.directory,
                    env=env,
                    start_new_session=True,
                )
            except OSError as error:
                raise RunError(f"{command[0]} could not be started: {error}") from None
        self._processes.append(process)
        self._commands.append((command, env))

    def kill_and_restart(self) -> None:
        """End the processes with SIGKILL, and start them again on their data."""
        self._kill()
        commands, self._commands = self._commands, []
        for command, env in commands:
            self.spawn(command, env)

    def wait_for(self, *addresses: str) -> None:
        """Wait until each address accepts connections."""
        deadline = time.monotonic() + START_TIMEOUT_SECONDS
        for address in addresses:
            while not _accepts(address):
                self.check_running()
                if time.monotonic() > deadline:
                    raise RunError(f"nothing listens on {address} after {START_TIMEOUT_SECONDS} s")
                time.sleep(POLL_SECONDS)

    def check_running(self) -> None:
        """Fail with the end of the server's output if one of its processes has ended."""
        if any(process.poll() is not None for process in self._processes):
            raise RunError(f"a process has ended: {self._output.read_text(errors='replace')[-600:]}")

    def pids(self) -> list[int]:
        """Return the processes that were started, and all their descendants."""
        parents = {}
        for entry in Path("/proc").glob("[0-9]*"):
            with contextlib.suppress(OSError):
                parents[int(entry.name)] = int(_stat(int(entry.name))[1])
        found = [process.pid for process in self._processes]
        for pid in found:
            found.extend(child for child, parent in parents.items() if parent == pid)
        return found

    def resident_mib(self) -> float:
        """Return the resident memory of all processes."""
        pages = 0
        for pid in self.pids():
            with contextlib.suppress(OSError):
                pages += int(_stat(pid)[21])
        return pages * os.sysconf("SC_PAGE_SIZE") / 2**20

    def anonymous_mib(self) -> float:
        """Return the resident memory of all processes without mapped files."""
        return sum(map(anonymous_mib_of, self.pids()))

    def cpu_seconds(self) -> float:
        """Return the user and system time of all processes so far."""
        return sum(int(ticks) for pid in self.pids() for ticks in _stat(pid)[11:13]) / os.sysconf("SC_CLK_TCK")

    def close(self) -> None:
        """Kill the processes, whose data nobody needs, and delete the directory."""
        self._kill()
        shutil.rmtree(self.directory, ignore_errors=True)

    def _kill(self) -> None:
        for process in self._processes:
            with contextlib.suppress(ProcessLookupError):
                os.killpg(process.pid, signal.SIGKILL)
            process.wait()
        self._processes.clear()


def anonymous_mib_of(pid: int) -> float:
    """Return the resident memory of one process without mapped files."""
    fields = Path(f"/proc/{pid}/status").read_text().partition("RssAnon:")[2].split()
    return int(fields[0]) / 2**10 if fields else 0


def _accepts(address: str) -> bool:
    with socket.socket() as probe:
        return probe.connect_ex((HOST, port_of(address))) == 0


def _stat(pid: int) -> list[str]:
    """Return the fields of /proc/PID/stat that follow the name of the program."""
    return Path(f"/proc/{pid}/stat").read_text().rpartition(") ")[2].split()
