"""The nodes under test, which tests/clients/amqp_clients.rs starts and names in the environment."""

import json
import os
import subprocess
import time
import urllib.error
import urllib.request
from collections.abc import Callable
from typing import Any

# The addresses of the nodes 1, 2 and so on.
AMQP = os.environ["AMQP_SERVERS"].split(",")
# The timeout of every wait; long, because the machine may be busy.
SECONDS_MAX = 40


def url(node: int, vhost: str = "%2F") -> str:
    """Return the URL of a node. The numbers wrap around, so a test for three nodes also runs on one."""
    return f"amqp://guest:guest@{AMQP[(node - 1) % len(AMQP)]}/{vhost}"


def until(what: str, condition: Callable[[], object]) -> None:
    """Wait until a condition holds."""
    deadline = time.monotonic() + SECONDS_MAX
    while not condition():
        assert time.monotonic() < deadline, f"not within {SECONDS_MAX} s: {what}"
        time.sleep(0.005)


def command(line: str, stdin: bytes = b"") -> bytes:
    """Run `highwater` with the words of a line, and return its output."""
    words = [os.environ["HIGHWATER_BINARY"], *line.split()]
    ran = subprocess.run(words, input=stdin, capture_output=True, timeout=SECONDS_MAX, check=False)
    assert ran.returncode == 0, f"{line}: {ran.stderr.decode()}"
    return ran.stdout


def rows(line: str) -> list[Any]:
    """Run a command that prints JSON lines."""
    return [json.loads(row) for row in command(f"{line} -o json").splitlines()]


def http(
    path: str, body: bytes | None = None, content_type: str = "application/octet-stream", idempotency_key: str = ""
) -> Any:
    """Send a request to the HTTP API."""
    address = f"http://{os.environ['HTTP_SERVER']}/v1{path}"
    request = urllib.request.Request(address, body, {"Content-Type": content_type})
    if idempotency_key:
        request.add_header("Idempotency-Key", idempotency_key)
    opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))
    try:
        with opener.open(request, timeout=SECONDS_MAX) as response:
            return json.load(response)
    except urllib.error.HTTPError as error:
        error.msg = error.read().decode()
        raise


def manage(method: str, path: str, fields: object = None) -> tuple[int, Any]:
    """Send a request to RabbitMQ's management API, and return its status and its JSON."""
    body = None if fields is None else json.dumps(fields).encode()
    address = f"http://{os.environ['HTTP_SERVER']}/api/{path}"
    request = urllib.request.Request(address, body, {"Content-Type": "application/json"}, method=method)
    try:
        response = urllib.request.build_opener(urllib.request.ProxyHandler({})).open(request, timeout=SECONDS_MAX)
    except urllib.error.HTTPError as error:
        response = error
    with response:
        return response.status, json.loads(response.read() or "null")


def kafka(**settings: object) -> dict[str, object]:
    """Return the settings of a Kafka client; underscores stand for dots."""
    settings["bootstrap_servers"] = os.environ["KAFKA_SERVERS"]
    return {name.replace("_", "."): value for name, value in settings.items()}


def leader(topic: str) -> int:
    """Return the node that leads the first partition of a topic."""
    return rows(f"topic describe {topic}")[0]["partitions"][0]["leader"]


def kill(*nodes: int) -> None:
    """End nodes with SIGKILL."""
    for node in nodes:
        _ask_harness(f"KILL NODE {node}")


def cut(one: int, other: int) -> None:
    """Drop all bytes between two nodes."""
    _ask_harness(f"CUT NODES {one} {other}")


def start_killed() -> None:
    """Repair the links, start the nodes that were killed, and wait until they serve."""
    _ask_harness("START NODES")


def _ask_harness(request: str) -> None:
    assert input(f"\n{request}\n") == "DONE"
