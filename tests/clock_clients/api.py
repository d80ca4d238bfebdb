"""Requests to the HTTP API, and the units of time."""

import json
import urllib.request
from typing import Any

from highwater.testing import Node

from nodes import SECONDS_MAX

HOUR = 3_600
DAY = 24 * HOUR
HOUR_MS = 1_000 * HOUR


def ask(node: Node, route: str, body: object = None, token: str = "") -> Any:
    """Send a request such as `GET topics`. An error status raises `urllib.error.HTTPError`."""
    method, path = route.split()
    headers = {"content-type": "application/json"}
    if token:
        headers["authorization"] = f"Bearer {token}"
    data = None if body is None else json.dumps(body).encode()
    request = urllib.request.Request(f"{node.http_url}/v1/{path}", data, headers, method=method)
    with urllib.request.urlopen(request, timeout=SECONDS_MAX) as response:
        return json.loads(response.read() or "null")


def create_queue(node: Node, **settings: object) -> None:
    """Create the topic `orders` with the queue group `billing`."""
    ask(node, "POST topics", {"name": "orders", "partitions": 1})
    ask(node, "PUT queues/orders/billing", settings)


def receive(node: Node) -> list[Any]:
    """Lease the messages that are due in that group, without waiting."""
    return ask(node, "POST queues/orders/billing/receive", {"max": 10})["messages"]
