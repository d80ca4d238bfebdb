"""One server of bench/space: its loads, its use of the disk, and its restart."""

import contextlib
import json
import os
import subprocess
import time
from dataclasses import dataclass
from http import HTTPStatus
from http.client import HTTPConnection
from pathlib import Path

from . import options, systems
from .commands import Command, RunError, run
from .loads import highwater_command, wait_until_ready
from .results import Figures
from .server import Server

TIMEOUT_SECONDS = 600
RETRY_SECONDS = 0.1


@dataclass(frozen=True)
class System:
    """A column of the table: a binary of Highwater or the programs of RabbitMQ, with the load generator."""

    name: str
    path: Path
    generator: Path
    is_highwater: bool = True


def used_bytes(directory: Path) -> int:
    """Return what `du` counts. Unlike `du`, this does not fail when a file is removed meanwhile."""
    blocks = 0
    for parent, _, files in os.walk(directory):
        for name in (".", *files):
            with contextlib.suppress(FileNotFoundError):
                blocks += Path(parent, name).lstat().st_blocks
    return blocks * 512


class Node:
    """Owns a server and the clients that stay connected to it."""

    def __init__(self, system: System, cache: Path) -> None:
        """Create the data directory."""
        self.system, self.server = system, Server(options.data_directory(cache))
        self._data = self.server.directory / ("node-0" if system.is_highwater else "bench@localhost")
        self._clients = contextlib.ExitStack()
        self._own_logs: set[Path] = set()
        self._empty_store_bytes = 0

    def start(self) -> None:
        """Start the server, and note what it stores without any queue."""
        if self.system.is_highwater:
            systems.highwater(self.server, self.system.path, fronts=["amqp"])
            wait_until_ready(self.system.path, self.server)
            self._own_logs = set((self._data / "logs").iterdir())
        else:
            systems.rabbitmq(self.server, self.system.path)
            self._empty_store_bytes = used_bytes(self._data / "msg_stores")

    def _command(self, load: str) -> Command:
        defaults = f"-protocol amqp -servers {self.server.addresses['amqp'][0]} -topic queue -for {TIMEOUT_SECONDS}s"
        return [self.system.generator, *defaults.split(), *load.split()]

    def load(self, load: str) -> Figures:
        """Run a load of bench/load to its end."""
        return dict(json.loads(run(self._command(load), TIMEOUT_SECONDS)))

    def load_and_stay(self, load: str) -> subprocess.Popen[str]:
        """Run a load whose client then stays connected, and keeps its unacked messages."""
        client = subprocess.Popen(
            self._command(f"-stay {load}"), stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True
        )
        self._clients.enter_context(client)
        self._clients.callback(client.kill)
        if not (client.stdout and client.stdout.readline()):
            raise RunError(f"the load '{load}' has failed")
        return client

    def restart(self, probe: str) -> float | None:
        """Kill the server. Return the seconds until it is ready and has delivered a new message, if it does."""
        self.server.kill_and_restart()
        began = time.monotonic()
        while True:
            self.server.check_running()
            try:
                if self.system.is_highwater:
                    wait_until_ready(self.system.path, self.server)
                return time.monotonic() - began if self.load(f"{probe} probe") else None
            except RunError:
                if time.monotonic() > began + TIMEOUT_SECONDS:
                    raise
                time.sleep(RETRY_SECONDS)

    def queue_bytes(self) -> int:
        """Return the disk space of all queues. Those of RabbitMQ share a store for their larger messages."""
        self.server.check_running()
        if self.system.is_highwater:
            return sum(map(used_bytes, set((self._data / "logs").iterdir()) - self._own_logs))
        return max(0, used_bytes(self._data / "msg_stores") - self._empty_store_bytes)

    def data_bytes(self) -> int:
        """Return the disk space of the whole data directory."""
        return used_bytes(self._data)

    def shown_bytes(self) -> int:
        """Return the disk space that `topic list` shows. Earlier releases have only the size of the entries."""
        topics = json.loads(highwater_command(self.system.path, self.server, "topic list"))
        return sum(topic.get("disk_bytes") or topic["size_bytes"] for topic in topics)

    def time_view(self, view: str) -> float:
        """Return the seconds that a command takes, or a page if the view is a path."""
        began = time.monotonic()
        if not view.startswith("/"):
            highwater_command(self.system.path, self.server, view)
            return time.monotonic() - began
        with contextlib.closing(HTTPConnection(self.server.addresses["http"][0], timeout=TIMEOUT_SECONDS)) as http:
            http.request("GET", view)
            answer = http.getresponse()
            if not answer.read() or answer.status != HTTPStatus.OK:
                raise RunError(f"{view} has answered with the status {answer.status}")
        return time.monotonic() - began

    def close(self) -> None:
        """End the clients and the server, and delete the data."""
        self._clients.close()
        self.server.close()
