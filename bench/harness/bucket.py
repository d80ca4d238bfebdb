"""A node of Highwater with a MinIO of its own, and what they report."""

import contextlib
import json
import os
import re
import time
from collections.abc import Callable, Iterator
from dataclasses import dataclass
from pathlib import Path

from . import systems
from .commands import RunError, run
from .loads import highwater_bench, highwater_command
from .results import Figures
from .server import Server, free_addresses

KEY, SECRET, REGION, BUCKET = "test", "testtest", "us-east-1", "bench"
CURL = ["curl", "--silent", "--show-error", "--fail", "--noproxy", "*"]
SIGNED_CURL = [*CURL, "--aws-sigv4", f"aws:amz:{REGION}:s3", "--user", f"{KEY}:{SECRET}"]
SIGNED_CURL += ["--header", "x-amz-content-sha256: UNSIGNED-PAYLOAD"]
TIMEOUT_SECONDS = 120


def use_dummy_key() -> None:
    """Keep all processes that are started from now on away from the user's accounts."""
    for name in [name for name in os.environ if name.startswith(("AWS_", "MINIO_"))]:
        del os.environ[name]
    os.environ.update(AWS_ACCESS_KEY_ID=KEY, AWS_SECRET_ACCESS_KEY=SECRET, AWS_EC2_METADATA_DISABLED="true")
    os.environ.update(AWS_CONFIG_FILE=os.devnull, AWS_SHARED_CREDENTIALS_FILE=os.devnull)
    os.environ.update(MINIO_ROOT_USER=KEY, MINIO_ROOT_PASSWORD=SECRET)
    os.environ.update(MINIO_UPDATE="off", MINIO_CALLHOME_ENABLE="off", MINIO_BROWSER="off")


def wait_until(what: str, holds: Callable[[], bool]) -> None:
    """Wait for a condition."""
    deadline = time.monotonic() + TIMEOUT_SECONDS
    while not holds():
        if time.monotonic() > deadline:
            raise RunError(f"not within {TIMEOUT_SECONDS} s: {what}")
        time.sleep(0.1)


@dataclass(frozen=True)
class Pair:
    """A node and its bucket."""

    binary: Path
    node: Server
    minio: Server
    url: str

    def command(self, arguments: str) -> str:
        """Run a command of `highwater`."""
        return highwater_command(self.binary, self.node, arguments)

    def bench(self, arguments: str) -> Figures:
        """Run `highwater bench`."""
        return highwater_bench(self.binary, self.node, arguments)

    def remote(self, topic: str, figure: str) -> int:
        """Return a figure about the bucket, as the sum of all partitions of a topic."""
        return sum(one["remote"][figure] for one in json.loads(self.command(f"topic describe {topic}"))["partitions"])

    def counters(self) -> Figures:
        """Return the CPU seconds of both servers, and the requests to the bucket by their kind."""
        page = run([*CURL, f"http://{self.node.addresses['http'][0]}/metrics"], TIMEOUT_SECONDS)
        found = re.findall(r'^highwater_bucket_requests_total\{operation="(\w+)"\} (\d+)', page, re.MULTILINE)
        requests = {kind: float(count) for kind, count in found}
        cpu = {"node_s": self.node.cpu_seconds(), "minio_s": self.minio.cpu_seconds()}
        return {**requests, **cpu, "requests": sum(requests.values())}

    def since(self, before: Figures, units: float = 1) -> Figures:
        """Return the growth of the counters for each unit of work."""
        return {name: (value - before[name]) / units for name, value in self.counters().items()}

    def download(self) -> int:
        """Download all objects with records over one connection, and return their size."""
        root = self.minio.directory / "data" / BUCKET
        urls = [f"{self.url}/{path.relative_to(root)}" for path in sorted(root.glob("topics/*/*/records/*"))]
        targets = [argument for url in urls for argument in ("--output", os.devnull, url)]
        return sum(map(int, run([*SIGNED_CURL, "--write-out", "%{size_download} ", *targets], TIMEOUT_SECONDS).split()))


@contextlib.contextmanager
def pair(data: Path, binary: Path, minio_bin: Path, settings: str = "") -> Iterator[Pair]:
    """Run both servers on new directories."""
    with contextlib.closing(Server(data)) as minio, contextlib.closing(Server(data)) as node:
        [address] = free_addresses(1)
        minio.spawn([minio_bin / "minio", "server", "--address", address, "--certs-dir", "certs", "data"])
        minio.wait_for(address)
        url = f"http://{address}/{BUCKET}"
        health = [*CURL, "--no-fail", "--write-out", "%{http_code}", f"http://{address}/minio/health/cluster"]
        wait_until("MinIO is ready", lambda: run(health, TIMEOUT_SECONDS).endswith("200"))
        run([*SIGNED_CURL, "--request", "PUT", url], TIMEOUT_SECONDS)
        bucket = f'[bucket]\nurl = "s3://{BUCKET}"\nendpoint = "http://{address}"\nregion = "{REGION}"\n'
        systems.highwater(node, binary, fronts=["amqp"], settings=bucket + settings)
        yield Pair(binary, node, minio, url)
