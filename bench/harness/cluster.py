"""Measures what idle partitions, many groups and more nodes cost a cluster, and prints a table."""

import contextlib
import json
import os
import signal
import socket
import statistics
import struct
import subprocess
import tempfile
import time
from collections.abc import Callable, Iterator
from concurrent.futures import Future, ThreadPoolExecutor
from dataclasses import dataclass
from http import HTTPStatus
from http.client import HTTPConnection, HTTPException
from pathlib import Path

from . import cells, machine, options, systems
from .commands import RunError, log, run
from .loads import wait_until_ready
from .server import HOST, Server, anonymous_mib_of, port_of

TIMEOUT_SECONDS = 180
TOPIC_PARTITIONS = 200
BUSY_PARTITIONS = 12
REPLICAS_MAX = 100_000
IMPORTED_QUEUES = 5_000
OPENED_PER_SECOND = 300
"""Somewhat less than the rate at which a node opens the logs that no client has asked for."""
IDLE_SECONDS = 30
"""The longest pause between two samples of the console, so that a measurement includes one."""
SETTLING_SECONDS = 10
SAMPLES = 21
FAILED = "failed"

Rows = Iterator[tuple[str, str]]


@dataclass(frozen=True)
class Cluster:
    """The running nodes of one binary."""

    binary: Path
    server: Server

    def command(self, arguments: str) -> str:
        """Run a command of `highwater` through the first node, and return its JSON."""
        servers = self.server.addresses["grpc"][0]
        return run([self.binary, *arguments.split(), "--server", servers, "--output", "json"], TIMEOUT_SECONDS)

    def request(self, method: str, path: str, node: int = 0) -> bytes:
        """Return the body of a successful HTTP request."""
        with contextlib.closing(HTTPConnection(self.server.addresses["http"][node], timeout=TIMEOUT_SECONDS)) as http:
            http.request(method, path, body="x" if method == "POST" else None)
            answer = http.getresponse()
            if answer.status >= HTTPStatus.MULTIPLE_CHOICES:
                raise RunError(f"{path} has answered with the status {answer.status}")
            return answer.read()

    def write(self, topic: str, partition: int) -> float:
        """Return the seconds until a partition has stored a record."""
        return seconds_until(lambda: self.request("POST", f"/v1/topics/{topic}/messages?partition={partition}"))

    def nodes(self) -> list[dict[str, int | None]]:
        """Return the rows of `cluster status`."""
        return list(json.loads(self.command("cluster status"))["nodes"])

    def leaders(self) -> int:
        """Return the number of partitions that have a leader."""
        return sum(node["leaders"] or 0 for node in self.nodes())

    def create_idle(self, partitions: int) -> int:
        """Create topics without records, and return their number."""
        topics = max(1, partitions // TOPIC_PARTITIONS)
        for number in range(topics):
            self.command(f"topic create idle-{number} --partitions {TOPIC_PARTITIONS}")
        return topics

    def declare_queues(self, numbers: range) -> None:
        """Declare durable queues of AMQP."""
        queues = [{"name": f"queue-{number}", "vhost": "/", "durable": True} for number in numbers]
        with tempfile.NamedTemporaryFile("w") as file:
            json.dump({"queues": queues}, file)
            file.flush()
            self.command(f"amqp import {file.name}")


@contextlib.contextmanager
def started(binary: Path, data: Path, nodes: int, replicas: int) -> Iterator[Cluster]:
    """Run nodes that each have room for so many replicas."""
    with contextlib.closing(Server(data)) as server:
        limit = min(replicas + 1000, REPLICAS_MAX)
        systems.highwater(server, binary, nodes, settings=f"[limits]\nreplicas = {limit}\n")
        wait_until_ready(binary, server)
        cluster = Cluster(binary, server)
        seconds_until(lambda: sum(not node["fenced"] for node in cluster.nodes()) == nodes)
        yield cluster


def seconds_until(succeeds: Callable[[], object]) -> float:
    """Repeat a call until it returns something, and return the time that this took."""
    began = time.monotonic()
    while time.monotonic() < began + TIMEOUT_SECONDS:
        with contextlib.suppress(RunError, OSError, HTTPException):
            if succeeds():
                return time.monotonic() - began
        time.sleep(0.05)
    raise RunError(f"no success within {TIMEOUT_SECONDS} s")


def loopback_bytes() -> int:
    """Return the traffic of all programs on the loopback interface so far."""
    return int(Path("/proc/net/dev").read_text().partition("lo:")[2].split()[0])


def three_nodes(binary: Path, data: Path, share: float) -> Rows:
    """Measure three idle nodes with a consumer group for each topic, and then kill one."""
    with started(binary, data, 3, int(20_000 * share)) as cluster:
        cluster.command(f"topic create busy --partitions {BUSY_PARTITIONS}")
        topics = cluster.create_idle(int(20_000 * share))
        seconds_until(lambda: cluster.command("cluster health"))
        for number in range(topics):
            cluster.command(f"group seek readers-{number} --topic idle-{number} --to start")
        time.sleep(IDLE_SECONDS)
        cpu = cluster.server.cpu_seconds()
        traffic = loopback_bytes()
        time.sleep(IDLE_SECONDS)
        yield "idle, % of a core", cells.number(100 * (cluster.server.cpu_seconds() - cpu) / IDLE_SECONDS)
        yield "idle traffic, kB/s", cells.number((loopback_bytes() - traffic) / IDLE_SECONDS / 1000)
        yield from failover(cluster, topics)


def failover(cluster: Cluster, topics: int) -> Rows:
    """Kill the last node, and write to busy and to idle partitions through the first one."""
    *survivors, killed = cluster.server.pids()
    memory = [sum(map(anonymous_mib_of, survivors))]
    partitions = cluster.leaders()

    def all_have_leaders() -> bool:
        memory.append(sum(map(anonymous_mib_of, survivors)))
        time.sleep(1)
        return cluster.leaders() >= partitions

    with ThreadPoolExecutor(SAMPLES) as pool:
        list(pool.map(lambda partition: cluster.write("busy", partition), range(BUSY_PARTITIONS)))
        os.kill(killed, signal.SIGKILL)
        began = time.monotonic()
        busy = max(pool.map(lambda partition: cluster.write("busy", partition), range(BUSY_PARTITIONS)))
        yield "a node is killed: seconds until all busy partitions write", cells.number(busy)
        idle = max(pool.map(lambda number: cluster.write(f"idle-{number % topics}", number), range(SAMPLES)))
        yield f"then, the slowest first write to {SAMPLES} idle partitions", cells.number(idle)
    seconds_until(all_have_leaders)
    yield "seconds until all partitions have leaders", cells.number(time.monotonic() - began)
    yield "highest memory meanwhile, relative to before", cells.number(max(memory) / memory[0])


def one_node(binary: Path, data: Path, share: float) -> Rows:
    """Measure the start of a node with idle queues."""
    queues = int(100_000 * share)
    with started(binary, data, 1, queues) as cluster:
        began = time.monotonic()
        for first in range(0, queues, IMPORTED_QUEUES):
            cluster.declare_queues(range(queues)[first : first + IMPORTED_QUEUES])
        yield "one node: seconds to declare the queues", cells.number(time.monotonic() - began)
        time.sleep(IDLE_SECONDS)
        cluster.server.kill_and_restart()
        yield "one node: seconds from kill -9 to a write", cells.number(cluster.write(f"queue-{queues - 1}", 0))
        memory = []
        for _ in range(queues // OPENED_PER_SECOND + IDLE_SECONDS):
            memory.append(cluster.server.anonymous_mib())
            time.sleep(1)
        cpu = cluster.server.cpu_seconds()
        time.sleep(IDLE_SECONDS)
        yield "one node: idle, % of a core", cells.number(100 * (cluster.server.cpu_seconds() - cpu) / IDLE_SECONDS)
        yield "one node: anonymous MiB", cells.number(cluster.server.anonymous_mib())
        yield "one node: highest anonymous MiB since the start", cells.number(max(memory))
        known = cluster.request("GET", "/metrics").count(b"\nhighwater_partition_high_watermark{")
        yield "one node: logs that it has opened since the start, %", cells.number(100 * known / queues)


def scrape(binary: Path, data: Path, share: float) -> Rows:
    """Measure the metrics of a node with many consumer groups."""
    groups = int(10_000 * share)
    with started(binary, data, 1, 0) as cluster, ThreadPoolExecutor(8) as pool:
        cluster.command("topic create read")
        cluster.write("read", 0)
        list(pool.map(lambda number: cluster.command(f"group seek g{number} --topic read --to start"), range(groups)))
        yield "seconds for a scrape", cells.number(median_seconds(lambda: cluster.request("GET", "/metrics"), 5))
        lags = cluster.request("GET", "/metrics").count(b"\nhighwater_group_lag_records{")
        yield "groups whose lag it has, %", cells.number(100 * lags / groups)


def queue_scrape(binary: Path, data: Path, share: float) -> Rows:
    """Measure the metrics of a node with many queue groups, each with a waiting message."""
    partitions = int(10_000 * share)
    with started(binary, data, 1, partitions) as cluster, ThreadPoolExecutor(8) as pool:
        topics = cluster.create_idle(partitions)
        for number in range(topics):
            cluster.command(f"queue create workers-{number} --topic idle-{number}")
        list(pool.map(lambda number: cluster.write(f"idle-{number % topics}", number // topics), range(partitions)))
        seconds = median_seconds(lambda: cluster.request("GET", "/metrics"), 5)
        yield "seconds for a scrape of queue groups", cells.number(seconds)
        counts = cluster.request("GET", "/metrics").count(b"\nhighwater_queue_messages_open{")
        yield "queue groups whose counts it has, %", cells.number(100 * counts / partitions)


def metadata(binary: Path, data: Path, _share: float) -> Rows:
    """Compare Kafka's Metadata request for one topic on three and on nine nodes."""
    # Version 1, correlation id 0, no client id, and one topic.
    request = struct.pack(">hhihih4s", 3, 1, 0, -1, 1, 4, b"wide")
    seconds = []
    for nodes in (3, 9):
        with started(binary, data, nodes, 0) as cluster:
            cluster.command("topic create wide --partitions 36")
            seconds_until(lambda: cluster.command("cluster health"))
            with socket.create_connection((HOST, port_of(cluster.server.addresses["kafka"][0]))) as link:
                seconds.append(median_seconds(lambda: exchange(link, request), 1001))
    yield "Kafka's Metadata on nine nodes, relative to three", cells.number(seconds[1] / seconds[0])


def moves(binary: Path, data: Path, share: float) -> Rows:
    """Compare the latency of single writes before and while one of four nodes is decommissioned."""
    for name, load in [("alone", 0), ("beside 10 MB/s", 10_000)]:
        with started(binary, data, 4, 0) as cluster, ThreadPoolExecutor(1) as pool:
            cluster.command(f"topic create moved --partitions {BUSY_PARTITIONS}")
            cluster.command(f"bench produce --topic moved --size 1024 --count {int(2_000_000 * share)}")
            with loaded(cluster, load):
                time.sleep(SETTLING_SECONDS)
                before = p99_until(cluster, pool.submit(time.sleep, IDLE_SECONDS))
                began = time.monotonic()
                during = p99_until(cluster, pool.submit(cluster.command, "cluster decommission 4 --yes --wait"))
                took = time.monotonic() - began
            yield f"p99 of a producer {name} before moves, ms", cells.number(1000 * before)
            yield f"p99 of a producer {name} during moves, ms", cells.number(1000 * during)
            yield f"seconds for these moves {name}", cells.number(took)


@contextlib.contextmanager
def loaded(cluster: Cluster, rate: int) -> Iterator[None]:
    """Write and read so many records of 1 KiB in a second, in the topic that is moved."""
    if rate == 0:
        yield
        return
    arguments = f"bench latency --topic moved --size 1024 --rate {rate} --seconds {2 * TIMEOUT_SECONDS}".split()
    command = [str(cluster.binary), *arguments, "--server", cluster.server.addresses["grpc"][0]]
    with subprocess.Popen(command, stdout=subprocess.DEVNULL) as load:
        try:
            yield
            if load.poll() is not None:
                raise RunError("the load has ended early")
        finally:
            load.kill()


def p99_until(cluster: Cluster, work: Future[object]) -> float:
    """Write one record after another until some work has ended, and return the 99th percentile of their times."""
    seconds: list[float] = []
    while not work.done():
        seconds.append(cluster.write("moved", len(seconds) % BUSY_PARTITIONS))
        time.sleep(0.005)
    work.result()
    return statistics.quantiles(seconds, n=100, method="inclusive")[-1]


def exchange(link: socket.socket, request: bytes) -> bytes:
    """Send a request of Kafka's protocol, and return the response."""
    link.sendall(struct.pack(">i", len(request)) + request)
    return link.recv(int.from_bytes(link.recv(4, socket.MSG_WAITALL)), socket.MSG_WAITALL)


def median_seconds(call: Callable[[], object], count: int) -> float:
    """Return the median duration of a call."""
    seconds = []
    for _ in range(count):
        began = time.perf_counter()
        call()
        seconds.append(time.perf_counter() - began)
    return statistics.median(seconds)


PARTS = {
    "three-nodes": three_nodes,
    "one-node": one_node,
    "scrape": scrape,
    "queue-scrape": queue_scrape,
    "metadata": metadata,
    "moves": moves,
}


def main() -> int:
    """Return 1 if a measurement failed."""
    parser = options.cache_parser("cluster", __doc__)
    add = parser.add_argument
    add("binaries", type=options.executable, nargs="+", metavar="BINARY", help="a binary of Highwater")
    add("--only", choices=PARTS, nargs="+", default=PARTS, help="measure only these parts")
    add("--percent", type=options.positive, default=100, help="use this part of the sizes (default: %(default)s)")
    arguments = parser.parse_args()
    data = options.data_directory(arguments.cache)
    names = [f"{number}: {binary.name}" for number, binary in enumerate(arguments.binaries, 1)]
    table: dict[str, dict[str, str]] = {}
    for part in arguments.only:
        for name, binary in zip(names, arguments.binaries, strict=True):
            try:
                for row, cell in PARTS[part](binary, data, arguments.percent / 100):
                    log(f"{row}: {name}: {cell}")
                    table.setdefault(row, {})[name] = cell
            except (RunError, OSError, HTTPException) as error:
                log(f"{part}: {name}: {error}")
                table.setdefault(f"the rest of {part}", {})[name] = FAILED
    rows = [[row, *(found.get(name, cells.NOT_MEASURED) for name in names)] for row, found in table.items()]
    print(f"{cells.table(['', *names], rows)}\n\n{machine.describe(data)}")
    return int(any(FAILED in row for row in rows))


if __name__ == "__main__":
    options.run_main(main)
