"""The tutorial and the page about Docker, with a current Compose, on free ports.

Nothing is compiled here: GUIDES_IMAGE names the image, and GUIDES_ORDERS the tutorial's program. Compose is installed
into the folder GUIDES_TOOLS.
"""

import contextlib
import json
import os
import subprocess
import urllib.request

import pytest
from nodes import BINARY, reserve_ports, until
from pages import ROOT, SECONDS_MAX, Terminal, blocks

IMAGE = os.environ["GUIDES_IMAGE"]
PORT_VARIABLES = [
    f"HIGHWATER_{protocol}PORT_{node}" for protocol in ["", "HTTP_", "KAFKA_", "AMQP_", "REDIS_"] for node in [1, 2, 3]
]


@pytest.fixture(scope="module")
def compose():
    install = [ROOT / "tests/deploy/install", "compose", os.environ["GUIDES_TOOLS"]]
    ran = subprocess.run(install, capture_output=True, text=True, check=False)
    if ran.returncode:
        pytest.skip(f"no current Compose: {ran.stderr}")
    return f"{ran.stdout.strip()}/docker-compose"


@pytest.fixture
def ports():
    with reserve_ports() as guard:
        first = guard.getsockname()[1] + 1
        yield {name: str(port) for port, name in enumerate(PORT_VARIABLES, first)}


@pytest.fixture
def terminal(compose, ports, tmp_path):
    orders = os.environ["GUIDES_ORDERS"]
    aliases = {"docker compose": compose, "cargo run --example orders --": orders, "highwater": BINARY}
    variables = {
        "COMPOSE_PROJECT_NAME": f"highwater-guides-{os.getpid()}",
        "HIGHWATER_IMAGE": IMAGE,
        "HIGHWATER_SERVER": ",".join(f"127.0.0.1:{ports[name]}" for name in PORT_VARIABLES[:3]),
    }
    with contextlib.closing(Terminal(tmp_path, aliases, variables | ports)) as opened:
        yield opened
    print(opened.run("docker compose logs --tail 20"))
    opened.run("docker compose down --volumes --remove-orphans --timeout 0")


def assert_console_shows(port, topic):
    with urllib.request.urlopen(f"http://localhost:{port}/console/topics", timeout=SECONDS_MAX) as response:
        assert topic in response.read().decode()


def test_the_tutorial(terminal, ports):
    terminal.folder = ROOT / "examples/tutorial"
    for heading in ["Start the cluster", "Write orders", "Bill them in a consumer group"]:
        terminal.follow("tutorial.md", heading)
    assert_console_shows(ports["HIGHWATER_HTTP_PORT_1"], "orders")
    # That page starts the same cluster.
    terminal.follow("docker.md", "Three nodes")

    terminal.follow("tutorial.md", "Kill a node")
    assert "node-1" not in terminal.run("docker compose ps --services --status running")
    [billing] = terminal.programs
    [billed] = blocks("tutorial.md", "text", "Kill a node")
    billing.wait_for(billed.splitlines())

    terminal.follow("tutorial.md", "Bring the node back")
    terminal.follow("tutorial.md", "Replay from an offset")
    # The killed node may have been the group's coordinator, and a test is quicker to press Ctrl-C than a person.
    until("billing has committed", lambda: " 0 records behind" in terminal.run("highwater group describe billing"))
    billing.interrupt()
    terminal.follow("tutorial.md", "Rewind the group")
    terminal.follow("tutorial.md", "Clean up")


def test_the_default_ports_are_those_of_the_page_and_not_those_of_redis_or_rabbitmq(compose):
    config = subprocess.check_output([compose, "--env-file", os.devnull, "config", "--format", "json"], cwd=ROOT)
    services = json.loads(config)["services"]
    published = [[port["published"] for port in services[f"node-{node}"]["ports"]] for node in [1, 2, 3]]
    assert all(published)
    page = (ROOT / "docs/start/docker.md").read_text()
    for row in zip(*published, strict=True):
        assert " | ".join(row) in page
        assert {"5672", "6379"}.isdisjoint(row)


def test_the_service_to_paste_serves_this_machine_and_other_containers(terminal, ports):
    [service] = blocks("docker.md", "yaml")
    service = service.replace("image: highwater", f"image: {IMAGE}")
    for port, name in {7400: "HIGHWATER_PORT_1", 7480: "HIGHWATER_HTTP_PORT_1", 9092: "HIGHWATER_KAFKA_PORT_1"}.items():
        service = service.replace(f"127.0.0.1:{port}", f"127.0.0.1:{ports[name]}")
    (terminal.folder / "compose.yaml").write_text(service)

    terminal.follow("docker.md", "One node in your own compose file")
    assert_console_shows(ports["HIGHWATER_HTTP_PORT_1"], "hello")
    terminal.run("highwater produce hello outside")
    terminal.run("docker compose up --wait --force-recreate")
    read = terminal.run("docker compose run --rm highwater consume hello --exit-at-end --server highwater:7400")
    assert read == "outside\n"
