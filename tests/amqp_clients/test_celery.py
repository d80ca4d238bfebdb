"""A Celery worker on one node, and its application on another."""

import os
import subprocess
import sys
import time

import pytest

from cluster import SECONDS_MAX, command, url
from tasks import app, square, succeed_at_attempt


@pytest.fixture(scope="module", autouse=True)
def _worker():
    app.conf.broker_url = url(1)
    # Mingling waits a second for other workers.
    words = ["-m", "celery", "-A", "tasks", "--quiet", "worker", "-c", "1", "-n", "one@test", "--without-mingle"]
    environment = os.environ | {"AMQP_URL": url(2)}
    with subprocess.Popen([sys.executable, *words], env=environment, stdin=subprocess.DEVNULL) as worker:
        try:
            square.delay(0).get(SECONDS_MAX)
            yield
        finally:
            worker.terminate()
            app.close()


def test_results_and_failures_come_back():
    results = [square.delay(number) for number in range(20)]
    assert [result.get(SECONDS_MAX) for result in results] == [number**2 for number in range(20)]
    with pytest.raises(TypeError):
        square.delay("text").get(SECONDS_MAX)


def test_a_task_is_retried():
    assert succeed_at_attempt.delay(3).get(SECONDS_MAX) == 2


def test_remote_control_reaches_the_worker():
    assert app.control.ping(["one@test"], timeout=SECONDS_MAX) == [{"one@test": {"ok": "pong"}}]


def test_a_tenant_is_limited_and_holds_up_no_other():
    command("queue set celery --tenant-header tenant")
    command("queue tenant celery slow --rate 1/h")
    command("queue tenant celery steady --rate 5/s:1")
    # More than the worker's prefetch, which tasks that wait for Celery's own rate limit would fill.
    waiting = [square.apply_async([1], headers={"tenant": "slow"}) for _ in range(10)]
    began = time.monotonic()
    results = [square.apply_async([2], headers={"tenant": "steady"}) for _ in range(6)]
    assert [result.get(SECONDS_MAX) for result in results] == [4] * 6
    assert time.monotonic() - began >= 0.99
    assert sum(result.ready() for result in waiting) <= 1
    command("queue tenant celery slow --remove")
    assert [result.get(SECONDS_MAX) for result in waiting] == [1] * 10


def test_more_scheduled_tasks_than_the_prefetch_do_not_stall_the_worker():
    for _ in range(6):
        square.apply_async([1], countdown=3600)
    assert square.delay(3).get(SECONDS_MAX) == 9
