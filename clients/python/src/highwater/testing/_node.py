"""A real node for a test. `supervise.sh` starts and removes it, even if the test's process is killed."""

from __future__ import annotations

import contextlib
import json
import os
import socket
import subprocess
import threading
from collections.abc import Mapping
from datetime import datetime, timedelta, timezone
from http import HTTPStatus
from http.client import HTTPConnection
from pathlib import Path

_SCRIPT = Path(__file__).with_name("supervise.sh")
_LISTENERS = ("gRPC", "Kafka", "AMQP", "Redis", "HTTP")
_START_SECONDS_MAX = 60
_ADVANCE_SECONDS_MAX = 60


class Node(contextlib.AbstractContextManager["Node", None]):
    """An empty node on free ports of 127.0.0.1. It serves when the constructor returns.

    It runs from the program `binary` or from the Docker image `image`. Without either, it runs from HIGHWATER_BINARY,
    HIGHWATER_IMAGE or the `highwater` on the PATH, in that order. `settings` are those that `highwater config` lists.
    """

    def __init__(
        self,
        *,
        binary: str | os.PathLike[str] | None = None,
        image: str | None = None,
        settings: Mapping[str, str] | None = None,
    ) -> None:
        command = ["sh", str(_SCRIPT), *_source(binary, image)]
        for name, value in (settings or {}).items():
            command += ["--set", f"{name}={value}"]
        self._lines: list[str] = []
        self._ready_or_ended = threading.Event()
        # In a session of its own, the script outlasts a signal to the tests' process group, and cleans up.
        self._process = subprocess.Popen(  # noqa: S603 (the test chooses the program)
            command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, bufsize=0, start_new_session=True
        )
        self._reader = threading.Thread(target=self._read_output, name="highwater-node", daemon=True)
        self._reader.start()
        try:
            self._wait_until_ready()
        except BaseException:
            self.close()
            raise

    def __exit__(self, *_: object) -> None:
        self.close()

    def close(self) -> None:
        """End the node, and wait until its data is removed."""
        stdin = self._process.stdin
        if stdin and not stdin.closed:
            # Closing alone is not enough, because a forked process may have the pipe too.
            with contextlib.suppress(BrokenPipeError), stdin:
                stdin.write(b"\n")
        self._process.wait()
        self._reader.join()

    def advance(self, by: float | timedelta) -> datetime:
        """Move the node's clock ahead, and wait until delays, back-offs, leases and expiry have caught up.

        A number counts as seconds. Returns the node's new time.
        """
        seconds = by.total_seconds() if isinstance(by, timedelta) else by
        body = json.dumps({"by": f"{round(seconds * 1000)}ms"})
        with contextlib.closing(HTTPConnection(self._listener("HTTP"), timeout=_ADVANCE_SECONDS_MAX)) as connection:
            connection.request("POST", "/v1/clock/advance", body, {"content-type": "application/json"})
            response = connection.getresponse()
            answer = response.read().decode()
        if response.status != HTTPStatus.OK:
            message = f"advancing the node's clock failed: {answer}"
            raise RuntimeError(message)
        return datetime.fromtimestamp(json.loads(answer)["now_ms"] / 1000, timezone.utc)

    @property
    def address(self) -> str:
        """The address for `Client` and `AsyncClient`."""
        return self._listener("gRPC")

    @property
    def kafka_address(self) -> str:
        """The bootstrap server for Kafka's clients."""
        return self._listener("Kafka")

    @property
    def amqp_url(self) -> str:
        """The URL for RabbitMQ's clients."""
        return f"amqp://{self._listener('AMQP')}"

    @property
    def redis_url(self) -> str:
        """The URL for Redis's clients."""
        return f"redis://{self._listener('Redis')}"

    @property
    def http_url(self) -> str:
        """The URL of the HTTP API and the console, which is also the endpoint for SQS and SNS."""
        return f"http://{self._listener('HTTP')}"

    @property
    def log(self) -> str:
        """All that the node has printed."""
        return "\n".join(self._lines)

    def _listener(self, name: str) -> str:
        for line in self._lines:
            match line.split():
                case [listener, address, *_] if listener == name and ":" in address:
                    return address.replace("0.0.0.0", "127.0.0.1")  # noqa: S104 (nothing is bound here)
        message = f"the test node has no listener for {name}: its settings have disabled it"
        raise LookupError(message)

    def _read_output(self) -> None:
        if output := self._process.stdout:
            with output:
                for line in output:
                    self._lines.append(line.decode(errors="replace").rstrip())
                    if self._lines[-1] == "ready":
                        self._ready_or_ended.set()
        self._ready_or_ended.set()

    def _wait_until_ready(self) -> None:
        if not self._ready_or_ended.wait(_START_SECONDS_MAX):
            message = f"the test node was not ready within {_START_SECONDS_MAX} s. It printed:\n{self.log}"
            raise TimeoutError(message)
        if "ready" not in self._lines:
            message = (
                f"the test node did not start. It printed:\n{self.log}\n"
                "HIGHWATER_BINARY selects the program to run, or HIGHWATER_IMAGE a Docker image."
            )
            raise RuntimeError(message)


def _source(binary: str | os.PathLike[str] | None, image: str | None) -> list[str]:
    """Return the arguments that tell the script what to run."""
    if binary and image:
        message = "give only one of binary and image"
        raise ValueError(message)
    if not binary and not image:
        binary = os.environ.get("HIGHWATER_BINARY")
        image = os.environ.get("HIGHWATER_IMAGE")
    if binary:
        return ["binary", os.fspath(binary)]
    if image:
        ports = [str(_reserve_port()) for _ in _LISTENERS]
        return ["image", image, *ports]
    return ["binary", "highwater"]


def _reserve_port() -> int:
    """Return a port in the state TIME_WAIT: Docker can bind it, but the system does not offer it to others."""
    with socket.create_server(("127.0.0.1", 0)) as listener, socket.create_connection(listener.getsockname()):
        accepted, _ = listener.accept()
        accepted.close()
        return int(listener.getsockname()[1])
