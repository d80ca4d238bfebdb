"""A node under a cap on memory, with the things that requests name, and another user who has to go on working."""

import base64
import contextlib
import http.client
import json
import queue
import re
import resource
import socket
import time
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor, wait
from pathlib import Path
from typing import Any

from redis import Redis

from growth import dense_json
from nodes import SECONDS_MAX, Nodes, until

ROOT = Path(__file__).parents[2]
MEMORY_BYTES = 512 << 20
RUNAWAY_BYTES = 4 * MEMORY_BYTES
SETTINGS = {"limits.process_bytes": "512MiB", "limits.threads": 1, "limits.replicas": 40}
PASSWORD = "only-a-test"
# The restricted user. It may do everything to what begins with its name.
APP = "app"
# A stranger, a user without rules, and the restricted user.
SENDERS = (None, "nobody", APP)
QUEUE = "app-queue"
EXCHANGE = "app-exchange"
STREAM = "app-stream"
SQS_QUEUE = "app-sqs"
SNS_TOPIC = "app-sns"
# The usual values of fields, by a pattern for their names. Every other text is APP.
USUAL_TEXTS = {
    "vhost": "/",
    "from|partition|offset": "0",
    "cursor": "0:0",
    "format": "csv",
    "to|until": "end",
    "keep|keep_for|retry_after|for": "30d",
    "assignors?": "range",
    "apply_to": "all",
    "kind": "topic",
    "destination_kind": "queue",
    "AttributeValue": "{}",
    "queue|destination": QUEUE,
    "exchange|source": EXCHANGE,
    "arguments|definition|headers|json": "{}",
    "conditions?|where|search": ".a.a=1",
    "url|Endpoint": "http://127.0.0.1:1/",
}


def until_done(futures: list[Any], progress: queue.SimpleQueue[object] | None = None) -> None:
    """Wait for requests that take turns. Fail if none ends or reports to `progress` for a long time.

    A timeout for each request would include the turns of all others, and so depend on the speed of the machine.
    """
    progress = progress or queue.SimpleQueue()
    for future in futures:
        future.add_done_callback(progress.put)
    while not all(future.done() for future in futures):
        progress.get(timeout=SECONDS_MAX)


def usual_text(field: str) -> str:
    """Return a text with which a request gets past its first checks."""
    return next((text for pattern, text in USUAL_TEXTS.items() if re.fullmatch(pattern, field)), APP)


def source(pattern: str) -> str:
    """Return the text of the fronts' files, which have the tables of operations."""
    files = sorted((ROOT / "crates/fronts").glob(pattern))
    assert files, f"there is no {pattern}"
    return "".join(file.read_text() for file in files)


def authorization(user: str | None) -> dict[str, str]:
    """Return the header of a login."""
    return {"authorization": "Basic " + base64.b64encode(f"{user}:{PASSWORD}".encode()).decode()} if user else {}


class Scene:
    """The node and its users."""

    def __init__(self, nodes: Nodes, seconds_max: float, at_once: int) -> None:
        self.nodes = nodes
        self.seconds_max = seconds_max
        self.at_once = at_once
        self._senders = ThreadPoolExecutor(at_once)
        self._cap()
        for user in ("admin", "nobody", "other", APP):
            tags = "administrator" if user == "admin" else "policymaker"
            self.ask("PUT", f"/api/users/{user}", {"password": PASSWORD, "tags": tags}, "admin")
        nodes.environment = {"HIGHWATER_USER": "admin", "HIGHWATER_PASSWORD": PASSWORD}
        for user in (APP, "other"):
            for kind in ("topic", "group", "transactional-id"):
                nodes.command(f"acl allow {user} all {kind}:{user}*")
        nodes.command(f"acl allow {APP} all topic:amq.sns.{APP}*")
        self._other = self.redis("other")
        self._other.xadd("other", {"a": "b"})
        self.arrange()

    def _cap(self) -> None:
        resource.prlimit(self.nodes.pid(), resource.RLIMIT_CORE, (0, 0))
        resource.prlimit(self.nodes.pid(), resource.RLIMIT_DATA, (MEMORY_BYTES, RUNAWAY_BYTES))

    @contextlib.contextmanager
    def resident_within(self, limit: int) -> Iterator[None]:
        """Check the peak of resident memory, as a cgroup would, for a node that is driven close to its limit.

        The usual cap also counts addresses that the allocator has given back or never touched.
        """
        resource.prlimit(self.nodes.pid(), resource.RLIMIT_DATA, (RUNAWAY_BYTES, RUNAWAY_BYTES))
        yield
        kib = dict(re.findall(r"(\w+):\s+(\d+) kB", Path(f"/proc/{self.nodes.pid()}/status").read_text()))
        peak = (int(kib["VmHWM"]) - int(kib["RssFile"]) - int(kib["RssShmem"])) << 10
        print(f"peak: {peak >> 20} MiB")
        assert peak <= limit

    def arrange(self) -> None:
        """Remove the topics that requests have created, and create what they have deleted."""
        topics = {topic["name"] for topic in self.ask("GET", "/v1/topics")["topics"]}
        for name in topics - {APP, QUEUE, STREAM, SQS_QUEUE}:
            self.ask("DELETE", f"/v1/topics/{name}", user="admin")
        if APP not in topics:
            self.ask("POST", "/v1/topics", {"name": APP, "partitions": 1})
            self.ask("POST", f"/v1/topics/{APP}/messages", json.loads(dense_json(1_000)))
        self.ask("PUT", f"/v1/queues/{APP}/{APP}", {})
        self.ask("PUT", f"/api/queues/%2F/{QUEUE}", {"durable": True})
        self.ask("PUT", f"/api/exchanges/%2F/{EXCHANGE}", {"type": "topic", "durable": True})
        if SQS_QUEUE not in topics:
            self.ask("GET", f"/?Action=CreateQueue&QueueName={SQS_QUEUE}")
        self.ask("GET", f"/?Action=CreateTopic&Version=2010-03-31&Name={SNS_TOPIC}")
        if STREAM not in topics:
            with self.redis(APP) as redis:
                redis.xadd(STREAM, {"a": "b" * 10_000}, id="1-1")
                redis.xgroup_create(STREAM, APP, 0)
                redis.xreadgroup(APP, APP, {STREAM: ">"})

    def connect(self, listener: str) -> socket.socket:
        """Open a connection to a front."""
        host, port = self.nodes.address(listener).split(":")
        link = socket.create_connection((host, int(port)), SECONDS_MAX)
        link.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        return link

    def redis(self, user: str, timeout: float | None = SECONDS_MAX) -> Redis:
        """Return a client that does not retry."""
        url = f"redis://{user}:{PASSWORD}@{self.nodes.address('redis')}"
        return Redis.from_url(url, socket_timeout=timeout, retry=None, protocol=2)

    def http(self, method: str, path: str, body: bytes, headers: dict[str, str]) -> tuple[int, bytes]:
        """Return the status and the body of an answer. A stream of events has no end, so it is not read."""
        with contextlib.closing(http.client.HTTPConnection(self.nodes.address("http"), timeout=SECONDS_MAX)) as link:
            link.request(method, path, body, {"content-type": "application/json"} | headers)
            answer = link.getresponse()
            return answer.status, b"" if "event-stream" in answer.getheader("content-type", "") else answer.read()

    def ask(self, method: str, path: str, body: object = None, user: str = APP) -> dict[str, Any]:
        """Send a request that has to succeed."""
        status, text = self.http(method, path, b"" if body is None else json.dumps(body).encode(), authorization(user))
        assert status < 300, f"{method} {path}: {text[:500]}"
        return json.loads(text) if text.startswith(b"{") else {}

    def _wait_of_other(self) -> float:
        """Return how long a read takes, but at most the node's CPU time, so that a busy machine fails no test."""
        began = time.monotonic()
        cpu_before = self.nodes.cpu_seconds()
        assert self._other.xrange("other", count=1)
        return min(time.monotonic() - began, self.nodes.cpu_seconds() - cpu_before)

    def withstands(self, what: str, send: Callable[[], object]) -> object:
        """Check that the other user goes on reading during a request. Return the answer, or why there is none."""
        print(what, end=": ")
        sent = [self._senders.submit(send) for _ in range(self.at_once)]
        waits = []
        while wait(sent, timeout=0.05).not_done:
            waits.append(self._wait_of_other())
        longest = max([*waits, self._wait_of_other()])
        try:
            answer = sent[0].result()
        except (ConnectionError, EOFError, http.client.LineTooLong) as closed:
            answer = closed
        print(f"{longest:.2f} s, {answer!r:.200}")
        assert longest <= self.seconds_max, f"the other user has waited {longest:.1f} s for {what}"
        return answer

    def check_writes(self) -> None:
        """Check that the other user can write, and that no request has caused a panic."""
        self._other.xadd("other", {"a": "b"})
        assert "panicked" not in self.nodes.log()

    def restart(self) -> None:
        """Kill the node, and check that it starts under the same cap."""
        self.nodes.kill(1)
        self.nodes.spawn()
        self._cap()
        self.nodes.start()
        until("all partitions have leaders", lambda: "no leader" not in self.nodes.output("cluster health"))
        self._other = self.redis("other")
        self.check_writes()
