"""Installs the load generator and the other servers into a cache directory, without root, and reuses them."""

import os
import re
import shutil
import sys
from collections.abc import Callable
from dataclasses import dataclass
from pathlib import Path

from .commands import BENCH, REPOSITORY, RunError, log, run

NATS_VERSION = "2.15.3"
MINIO_VERSION = "2025.01.20.14.49.07"
RABBITMQ_VERSION = "4.2.5"
REDIS_VERSION = "8.8.0"
TIMEOUT_SECONDS = 900


@dataclass(frozen=True)
class Installed:
    """A server that can be started: its program or its directory, and its version."""

    path: Path
    version: str


class SkippedError(RunError):
    """A server cannot be installed. The reason goes on the page, so it names no path or host."""


def load_generator(cache: Path) -> Path:
    """Build bench/load. Go's own cache makes this fast when nothing has changed."""
    program = cache / "load"
    run(["go", "build", "-buildvcs=false", "-o", program, "."], TIMEOUT_SECONDS, cwd=BENCH / "load")
    return program


def client_version() -> str:
    """Return the version of the Kafka client in the load generator."""
    return str(re.findall(r"/franz-go v(\S+)", (BENCH / "load" / "go.mod").read_text())[0])


def peers(cache: Path) -> tuple[dict[str, Installed], dict[str, str]]:
    """Return the servers that are installed, and the reason for each one that is not."""
    installers: dict[str, Callable[[Path], Installed]] = {"Kafka": _kafka, "NATS": _nats, "RabbitMQ": rabbitmq}
    installed, skipped = {}, {}
    for name, install in installers.items():
        try:
            installed[name] = install(cache)
        except SkippedError as reason:
            skipped[name] = str(reason)
        except RunError as error:
            log(str(error))
            skipped[name] = "its installation failed"
    for name, why in skipped.items():
        log(f"SKIPPED: {name}: {why}")
    return installed, skipped


def _require(program: str) -> None:
    if shutil.which(program) is None:
        raise SkippedError(f"`{program}` is not installed")


def _once(directory: Path, install: Callable[[], object]) -> None:
    """Install into `directory`, unless an earlier installation was completed there."""
    completed = directory / "installed"
    if not completed.exists():
        log(f"installing {directory.name}")
        shutil.rmtree(directory, ignore_errors=True)
        install()
        completed.touch()


def java_program(name: str, cache: Path) -> Installed:
    """Install the jars of bench/NAME.pom.xml. The version is that of its first dependency."""
    pom = BENCH / f"{name}.pom.xml"
    version = re.findall(r"<dependency>.*?<version>([^<]+)", pom.read_text(), re.DOTALL)[0]
    jars = cache / f"{name}-{version}"

    def install() -> None:
        _require("mvn")
        copy = ["dependency:copy-dependencies", f"-DoutputDirectory={jars}"]
        run(["mvn", "--quiet", "--batch-mode", "--file", str(pom), *copy], TIMEOUT_SECONDS)

    _require("java")
    _once(jars, install)
    java = run(["java", "--version"], TIMEOUT_SECONDS).split()[1]
    return Installed(jars, f"{version} on Java {java}")


def amqp_clients(cache: Path) -> Path:
    """Return a Python with Celery and pika, in the versions that the tests use."""
    requirements = (REPOSITORY / "tests" / "examples" / "requirements.txt").read_text()
    packages = re.findall(r"^(?:celery|pika)==\S+", requirements, re.MULTILINE)
    venv = cache / "-".join(packages).replace("==", "-")
    python = venv / "bin" / "python"

    def install() -> None:
        run([sys.executable, "-m", "venv", venv], TIMEOUT_SECONDS)
        run([python, "-m", "pip", "install", "--quiet", *packages], TIMEOUT_SECONDS)

    _once(venv, install)
    return python


def _kafka(cache: Path) -> Installed:
    return java_program("kafka", cache)


def _nats(cache: Path) -> Installed:
    directory = cache / f"nats-{NATS_VERSION}"
    command = ["go", "install", f"github.com/nats-io/nats-server/v2@v{NATS_VERSION}"]
    _once(directory, lambda: run(command, TIMEOUT_SECONDS, env={**os.environ, "GOBIN": str(directory)}))
    return Installed(directory / "nats-server", NATS_VERSION)


def rabbitmq(cache: Path) -> Installed:
    """Install RabbitMQ."""
    return _conda_server("rabbitmq", RABBITMQ_VERSION, cache)


def redis(cache: Path) -> Installed:
    """Install Redis."""
    return _conda_server("redis", REDIS_VERSION, cache)


def minio(cache: Path) -> Installed:
    """Install MinIO."""
    return _conda_server("minio", MINIO_VERSION, cache)


def _conda_server(name: str, version: str, cache: Path) -> Installed:
    prefix = cache / f"{name}-{version}"

    def install() -> None:
        _require("micromamba")
        package = ["--channel", "conda-forge", f"{name}-server={version}"]
        run(["micromamba", "create", "--quiet", "--yes", "--prefix", str(prefix), *package], TIMEOUT_SECONDS)

    _once(prefix, install)
    return Installed(prefix / "bin", version)
