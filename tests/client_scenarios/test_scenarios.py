"""What every client must withstand. The table is at the end, and README.md describes the drivers."""

import contextlib
import os
import re
import signal
import subprocess
import threading
import time
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from typing import NamedTuple

import pytest

from clusters import running
from harness import GROUP, Client
from nodes import Nodes


def everything_continues(client: Client) -> None:
    """Use every part of the client before and after the fault, if the scenario has one."""
    events = client.topic("events")
    jobs = client.queue(lease="5s")
    publisher = client.start("publish", events)
    publisher.send("oldest")
    publisher.send("before")
    publisher.expect("published before")
    # A publish that was repeated may be stored twice.
    stored = client.nodes.command(f"consume {events} --exit-at-end").split()
    reader = client.start("read", events, str(stored.index("before")))
    consumer = client.start("consume", events, client.name)
    worker = client.worker(jobs, is_held=True)
    submitter = client.start("submit", jobs, GROUP, "job")
    reader.expect("record before")
    consumer.expect("record before")
    submitter.expect("submitted job")
    worker.expect("started job")

    client.wait_for_fault()

    publisher.send("after")
    client.let_finish()
    # This program starts while the first of its addresses does not answer.
    requester = client.start("request", jobs, GROUP, "request")
    publisher.expect("published after")
    reader.expect("record after")
    consumer.expect("record after")
    submitter.expect("result JOB")
    requester.expect("result REQUEST")
    assert reader.lines()[0] == "record before"
    assert consumer.lines()[0] == "record oldest"


def the_lease_is_extended(client: Client) -> None:
    jobs = client.queue(lease="6s")
    worker = client.worker(jobs, is_held=True)
    submitter = client.start("submit", jobs, GROUP, "long")
    worker.expect("started long")
    rival = client.worker(jobs)
    time.sleep(9)  # the handler's duration, which is longer than the lease
    client.let_finish()
    submitter.expect("result LONG")
    assert worker.lines() == ["started long", "finished long"]
    assert rival.lines() == []


def the_handler_is_cancelled(client: Client) -> None:
    jobs = client.queue(lease="2s")
    worker = client.worker(jobs, is_held=True)
    submitter = client.start("submit", jobs, GROUP, "lost")
    worker.expect("started lost")
    worker.process.send_signal(signal.SIGSTOP)
    rival = client.worker(jobs)
    submitter.expect("result LOST")
    rival.process.terminate()
    assert rival.status() == 0

    worker.process.send_signal(signal.SIGCONT)
    worker.expect("cancelled lost")
    client.let_finish()
    client.nodes.command(f"produce {jobs} next")
    worker.expect("finished next")


def the_worker_finishes_its_message(client: Client) -> None:
    jobs = client.queue()
    client.nodes.command(f"produce {jobs} first second")
    worker = client.worker(jobs, is_held=True)
    worker.expect("started first")
    worker.process.terminate()
    with contextlib.suppress(subprocess.TimeoutExpired):
        worker.process.wait(1)
    assert worker.process.returncode is None, "the worker has not waited for its handler"
    client.let_finish()
    assert worker.status() == 0
    assert worker.lines() == ["started first", "finished first"]

    successor = client.worker(jobs)
    successor.expect("finished second")
    assert successor.lines() == ["started second", "finished second"]


def only_the_right_password_works(client: Client) -> None:
    everything_continues(client)
    topic = client.topic("closed")
    publisher = client.start("publish", topic, HIGHWATER_PASSWORD="wrong")
    publisher.send("refused")
    for driver in (publisher, client.worker(topic, HIGHWATER_PASSWORD="wrong")):
        assert driver.status() == 1
        assert re.search("password|login", driver.errors())


def only_the_right_authority_is_trusted(client: Client) -> None:
    everything_continues(client)
    other_authority = client.nodes.folder / "certs/client-authority.crt"
    publisher = client.start("publish", client.topic("closed"), HIGHWATER_CA=str(other_authority))
    publisher.send("refused")
    assert publisher.status() == 1
    assert "certificate" in publisher.errors().lower()


def require_login(nodes: Nodes) -> None:
    password = nodes.rows("user create admin")[0]["password"]
    nodes.environment = {"HIGHWATER_USER": "admin", "HIGHWATER_PASSWORD": password}


def require_tls(nodes: Nodes) -> None:
    folder = nodes.folder / "certs"
    nodes.command(f"cert create localhost,127.0.0.1 --dir {folder}")
    nodes.settings = {
        "tls.certificate": f"{folder}/localhost.crt",
        "tls.key": f"{folder}/localhost.key",
        "tls.authority": f"{folder}/authority.crt",
        "tls.also_plain": ["http"],  # for the check of readiness
    }
    nodes.environment = {"HIGHWATER_CA": f"{folder}/authority.crt"}
    nodes.restart()


class Scenario(NamedTuple):
    """Each client runs the steps. The preparation and the fault happen once, for all of them."""

    steps: Callable[[Client], None]
    nodes: int = 1
    prepare: Callable[[Nodes], None] = lambda _nodes: None
    fault: Callable[[Nodes], None] = lambda _nodes: None


SCENARIOS = {
    "a killed node": Scenario(everything_continues, nodes=3, fault=lambda nodes: nodes.kill(1)),
    "a frozen node": Scenario(everything_continues, nodes=3, fault=lambda nodes: os.kill(nodes.pid(1), signal.SIGSTOP)),
    "a long handler": Scenario(the_lease_is_extended),
    "a lost lease": Scenario(the_handler_is_cancelled),
    "SIGTERM": Scenario(the_worker_finishes_its_message),
    "a login": Scenario(only_the_right_password_works, prepare=require_login),
    "TLS": Scenario(only_the_right_authority_is_trusted, prepare=require_tls),
}


@pytest.mark.parametrize("scenario", SCENARIOS.values(), ids=list(SCENARIOS))
def test_every_client_passes(scenario: Scenario, drivers: dict[str, list[str]]) -> None:
    with running(scenario.nodes) as nodes, ThreadPoolExecutor(len(drivers)) as threads:
        scenario.prepare(nodes)
        barrier = threading.Barrier(len(drivers), action=lambda: scenario.fault(nodes))
        clients = [Client(name, command, nodes, barrier) for name, command in drivers.items()]
        failures = "".join(threads.map(lambda client: client.play(scenario.steps), clients))
        if failures:
            raise AssertionError(failures)
