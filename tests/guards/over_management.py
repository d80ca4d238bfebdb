"""The routes of RabbitMQ's management API, which the front matches as lists of segments."""

import itertools
import re
from collections.abc import Iterator
from functools import partial

from growth import Case, entries
from over_http import LARGE_BYTES_MAX, SMALL_BYTES_MAX, query_case, to_json, with_body
from scene import APP, EXCHANGE, QUEUE, Scene, source

TREE = entries("a", [{"a": 0}])
QUERY = {"name": APP, "use_regex": b"true", "page": 1, "columns": "name", "sort": "name"}
POLICY = {"pattern": "^app-none", "definition": entries("max-length", 1_000)}
BINDING = {"routing_key": APP, "arguments": TREE}
ENDS = {"source": EXCHANGE.encode(), "destination": QUEUE.encode(), "destination_type": b"queue", "vhost": b"/"}
# The bodies of PUT and POST, by the last segment of their path or else by the first.
BODIES = {
    "publish": {"routing_key": b"", "payload": APP, "payload_encoding": b"string", "properties": {"headers": TREE}},
    "get": {"count": 1_000_000, "ackmode": "ack_requeue_true", "encoding": "auto"},
    "definitions": {"bindings": [BINDING | ENDS], "queues": [{}]},
    "feature-flags": {},
    "users": {"password": APP, "tags": [APP]},
    "permissions": {"configure": APP, "write": APP, "read": APP},
    "topic-permissions": {"exchange": EXCHANGE, "write": APP, "read": APP},
    "vhost-limits": {"value": 1},
    "user-limits": {"value": 1},
    "vhosts": {"description": APP, "tags": [APP]},
    "policies": POLICY,
    "operator-policies": POLICY,
    "queues": {"durable": True, "arguments": TREE},
    "exchanges": {"type": "topic", "durable": True, "arguments": TREE},
    "bindings": BINDING,
}
BYTES_MAX = {"publish": LARGE_BYTES_MAX, "definitions": 8 << 20}


def _paths() -> Iterator[str]:
    """Return a path for each list in a pattern. One that ends with `..` may have more segments."""
    code = source("http/src/management.rs")
    for pattern in re.findall(r'\[((?:\w+ @ \()?"[a-z][^\[\]]*)\]', code):
        name = EXCHANGE if "exchanges" in pattern else QUEUE
        variables = {"vhost": "%2F", "_": "%2F", "source": EXCHANGE}
        segments = [it.strip() for it in pattern.split(",") if it.strip() and ".." not in it]
        choices = [re.findall(r'"(.+?)"', it) or [variables.get(it, name)] for it in segments]
        for path in itertools.product(*choices):
            for rest in ("", "/%2F", f"/%2F/{APP}") if ".." in pattern else ("",):
                yield "/".join(path) + rest


def cases(scene: Scene) -> Iterator[tuple[str, Case]]:
    """Return a case for each method that the node allows on such a path."""
    for path in dict.fromkeys(_paths()):
        _, refusal = with_body(scene, f"PATCH /api/{path}", {}, "admin", b"")
        for method in re.findall("GET|PUT|POST|DELETE", refusal.decode()):
            route = f"{method} /api/{path}"
            if method in ("GET", "DELETE"):
                yield route, query_case(scene, route, QUERY)
                continue
            segments = path.split("/")
            key = segments[-1] if segments[-1] in BODIES else segments[0]
            send = partial(with_body, scene, route, {})
            yield route, Case(BODIES[key], to_json, send, BYTES_MAX.get(key, SMALL_BYTES_MAX))
