"""Real nodes on loopback, which a test can kill and start again."""

import contextlib
import json
import os
import shutil
import socket
import subprocess
import time
import urllib.request
from collections.abc import Callable
from pathlib import Path
from typing import Any

BINARY = os.environ["HIGHWATER_BINARY"]
# The timeout of every wait; long, because the machine may be busy.
SECONDS_MAX = 40
LISTENERS = ("grpc", "cluster", "http", "kafka", "amqp", "redis")
# Below the ports of the tests in Rust, and below those of outgoing connections, which could take a killed node's port.
PORT_BLOCKS = range(14_000, 15_600, 20)


def until(what: str, condition: Callable[[], Any], seconds: float = SECONDS_MAX) -> Any:
    """Wait until a function returns a true value, and return that."""
    deadline = time.monotonic() + seconds
    pause = 0.02
    while not (value := condition()):
        assert time.monotonic() < deadline, f"not within {seconds} s: {what}"
        time.sleep(pause)
        # Most conditions start a process. Without a back-off, they take the CPU from what they wait for.
        pause = min(1.5 * pause, 0.25)
    return value


def reserve_ports() -> socket.socket:
    """Find a block of free ports. Other tests leave it alone while its first port, which is returned, stays open."""
    for first in PORT_BLOCKS:
        with contextlib.suppress(OSError), socket.create_server(("127.0.0.1", first)) as guard:
            for port in range(first + 1, first + PORT_BLOCKS.step):
                socket.create_server(("127.0.0.1", port)).close()
            return guard.dup()
    message = f"no free ports in {PORT_BLOCKS}"
    raise OSError(message)


class Nodes:
    """A cluster of one node or three. Node numbers wrap around, so a test for three nodes also runs on one."""

    def __init__(self, folder: Path, count: int, settings: dict[str, object]) -> None:
        self.folder, self.ids, self.settings = folder, range(1, count + 1), settings
        # More variables for `command`, such as HIGHWATER_USER.
        self.environment: dict[str, str] = {}
        self._ports = reserve_ports()
        self._running: dict[int, subprocess.Popen[bytes]] = {}

    def address(self, listener: str, node: int = 1) -> str:
        """Return the address of one of the LISTENERS."""
        place = (node - 1) % len(self.ids) * len(LISTENERS) + LISTENERS.index(listener)
        return f"127.0.0.1:{self._ports.getsockname()[1] + 1 + place}"

    def url(self, node: int = 1) -> str:
        """Return the endpoint for Amazon's SDKs."""
        return f"http://{self.address('http', node)}"

    def start(self) -> None:
        """Start the nodes that do not run, and wait until they serve."""
        self.spawn()
        until("the nodes serve", lambda: all(map(self._serves, self.ids)))

    def spawn(self) -> None:
        """Start the nodes that do not run."""
        for node in set(self.ids) - set(self._running):
            settings: dict[str, object] = {f"{it}.listen": self.address(it, node) for it in LISTENERS}
            settings["data.dir"] = str(self.folder / f"node-{node}")
            if len(self.ids) > 1:
                settings["cluster.first_voters"] = [self.address("cluster", it) for it in self.ids]
            config = self.folder / f"node-{node}.toml"
            config.write_text("".join(f"{key} = {json.dumps(it)}\n" for key, it in (settings | self.settings).items()))
            with config.with_suffix(".log").open("ab") as log:
                self._running[node] = subprocess.Popen([BINARY, "server", "--config", config], stdout=log, stderr=log)

    def pid(self, node: int = 1) -> int:
        """Return the id of a node's process."""
        return self._running[node].pid

    def cpu_seconds(self, node: int = 1) -> float:
        """Return the CPU time that a node has used."""
        fields = Path(f"/proc/{self.pid(node)}/stat").read_text().rsplit(")")[-1].split()
        return sum(map(int, fields[11:13])) / os.sysconf("SC_CLK_TCK")

    def _serves(self, node: int) -> bool:
        assert self._running[node].poll() is None, self.log(node)
        try:
            self.http("/readyz", node=node)
        except OSError:
            return False
        return True

    def kill(self, *nodes: int) -> None:
        """End nodes with SIGKILL."""
        for node in nodes:
            with self._running.pop(node) as process:
                process.kill()

    def stop(self, *nodes: int) -> None:
        """Stop nodes in order, one after the other."""
        for node in nodes:
            with self._running.pop(node) as process:
                process.terminate()

    def restart(self) -> None:
        """Kill all nodes, and start them again."""
        self.kill(*self._running)
        self.start()

    def restore(self) -> None:
        """Replace the data of the only node, which must not run, by what its bucket has."""
        shutil.rmtree(self.folder / "node-1")
        self.command(f"restore --from-bucket --config {self.folder / 'node-1.toml'} --yes")

    def close(self) -> None:
        """End all nodes for good."""
        self.kill(*self._running)
        self._ports.close()

    def log(self, node: int = 1) -> str:
        """Return all that a node has printed."""
        return (self.folder / f"node-{node}.log").read_text()

    def command(self, line: str, stdin: str = "", *, fails: bool = False) -> str:
        """Run `highwater` with the words of a line. Return its output, or its error if it is expected to fail."""
        ran = self._run(line, stdin)
        assert bool(ran.returncode) == fails, f"{line}: {ran.stdout}{ran.stderr}"
        return ran.stderr if fails else ran.stdout

    def output(self, line: str) -> str:
        """Return all that a command prints, whether it fails or not."""
        ran = self._run(line, "")
        return ran.stdout + ran.stderr

    def _run(self, line: str, stdin: str) -> subprocess.CompletedProcess[str]:
        servers = ",".join(self.address("grpc", node) for node in self._running)
        env = os.environ | {"HIGHWATER_SERVER": servers} | self.environment
        words = [BINARY, *line.split()]
        return subprocess.run(
            words, input=stdin, env=env, capture_output=True, text=True, timeout=SECONDS_MAX, check=False
        )

    def rows(self, line: str) -> list[Any]:
        """Run a command that prints JSON lines."""
        return [json.loads(row) for row in self.command(f"{line} -o json").splitlines()]

    def leader(self, topic: str) -> int:
        """Return the node that leads a queue."""
        return until("a leader", lambda: self.rows(f"topic describe {topic}")[0]["partitions"][0]["leader"])

    def http(self, path: str, body: bytes | None = None, headers: dict[str, str] | None = None, node: int = 1) -> str:
        """Send a request to the HTTP port. An error status raises `urllib.error.HTTPError`."""
        request = urllib.request.Request(self.url(node) + path, body, headers or {})
        with urllib.request.urlopen(request, timeout=SECONDS_MAX) as response:
            return response.read().decode()
