"""Jobs with results, and request and reply."""

from __future__ import annotations

import asyncio
from collections.abc import Callable

import pytest
from conftest import Node

import highwater
from highwater import testing


def divide(message: highwater.Message) -> None:
    """Reply with 12 divided by the message's number."""
    message.ack({"quotient": 12 // int(message.text)})


def test_a_job_outlasts_a_timeout(node: Node, client: highwater.Client, topic: str) -> None:
    """Another client gets the result with the job's address."""
    job = client.submit(topic, "math", "4")
    with pytest.raises(highwater.JobTimeoutError, match="has not ended in time"):
        client.result(job, timeout=0)
    with testing.running(client.worker(topic, "math"), divide), highwater.Client(node.address) as other:
        assert other.result(job) == highwater.Result(b'{"quotient":3}', "application/json")


def test_a_job_ends_with_its_topic(node: Node, client: highwater.Client, topic: str) -> None:
    """A new topic of the same name has another job at the same offset."""
    old = client.submit(topic, "math", "4", "key")
    node.run("topic", "delete", topic, "--yes")
    client.create_topic(topic, 3)
    with testing.running(client.worker(topic, "math"), divide):
        assert client.request(topic, "math", "6", "key").json() == {"quotient": 2}
        with pytest.raises(highwater.HighwaterError, match="was deleted") as error:
            client.result(highwater.Job(*old))
    assert error.value.code == "UNKNOWN_TOPIC"


def test_an_incomplete_address_is_refused(client: highwater.Client, topic: str) -> None:
    """The wire format would take None for 0."""
    job = client.submit(topic, "math", "4")
    for wrong in (job._replace(offset=None), job._replace(topic_id=None), list(job)):  # type: ignore[arg-type]
        with pytest.raises(TypeError, match="needs the Job"):
            client.result(wrong, timeout=0)  # type: ignore[arg-type]


def test_a_job_is_for_one_group(client: highwater.Client, topic: str) -> None:
    """An ack without a result is a success too."""
    job = client.submit(topic, "math", "4", headers={"highwater-queue": f"{topic}/other"})
    with testing.running(client.worker(topic, "other"), lambda _message: None):
        assert client.request(topic, "other", "5").value is None
        with pytest.raises(highwater.JobError, match="skipped"):
            client.result(job._replace(group="other"))


@pytest.mark.parametrize("backoff", [0, 0.01])
def test_a_dead_job_gives_its_last_reason(client: highwater.Client, topic: str, backoff: float) -> None:
    """It has had the attempts that `set_queue` allows."""
    client.set_queue(topic, "math", max_attempts=8, backoff=backoff)
    with (
        testing.running(client.worker(topic, "math"), lambda message: message.fail(f"attempt {message.attempt}")),
        pytest.raises(highwater.JobError) as error,
    ):
        client.request(topic, "math", "0")
    assert error.value.state == "dead"
    assert error.value.reason == "attempt 8"


def test_no_worker_begins_a_request_after_its_timeout(client: highwater.Client, topic: str) -> None:
    """The request is delayed, so that it expires although a worker runs."""
    with testing.running(client.worker(topic, "math"), divide):
        assert client.request(topic, "math", "6").json() == {"quotient": 2}
        with pytest.raises(highwater.JobTimeoutError) as error:
            client.request(topic, "math", "4", headers={"delay": "4100ms"}, timeout=4)
        with pytest.raises(highwater.JobError, match="expired"):
            client.result(error.value.job)


async def test_concurrent_requests_get_their_own_replies(node: Node, client: highwater.Client, topic: str) -> None:
    """They are spread over three partitions."""
    with testing.running(client.worker(topic, "math", concurrency=3), divide):
        async with highwater.AsyncClient(node.address) as sender:
            replies = await asyncio.gather(*(sender.request(topic, "math", text) for text in "12346"))
    assert [reply.json()["quotient"] for reply in replies] == [12, 6, 4, 3, 2]


def test_only_a_result_is_awaited_without_a_timeout(client: highwater.Client, topic: str) -> None:
    """A request needs its timeout as a time to live."""
    with testing.running(client.worker(topic, "math"), divide):
        assert client.result(client.submit(topic, "math", "4"), timeout=None).json() == {"quotient": 3}
    for call in (client.publish, client.submit, client.request):
        with pytest.raises(TypeError, match="timeout must be a number of seconds, not None"):
            call(topic, "math", "4", timeout=None)  # type: ignore[arg-type]


def test_a_request_needs_the_permission_for_its_result(
    start: Callable[..., Node], monkeypatch: pytest.MonkeyPatch
) -> None:
    """Without it, nothing is stored. An error about a stored job names the job."""
    node = start()
    node.run("topic", "create", "sums", "--partitions", "1")
    monkeypatch.setenv("HIGHWATER_PASSWORD", node.run("user", "create", "admin")[0]["password"])
    monkeypatch.setenv("HIGHWATER_USER", "admin")
    password = node.run("user", "create", "shop")[0]["password"]
    node.run("acl", "allow", "shop", "write", "topic:sums")
    with (
        highwater.Client(node.address) as admin,
        highwater.Client(node.address, user="shop", password=password) as shop,
    ):
        with pytest.raises(highwater.HighwaterError, match="PERMISSION_DENIED") as error:
            shop.request("sums", "math", "4")
        assert not error.value.may_be_done
        job = shop.submit("sums", "math", "4")
        assert job.offset == 0
        with pytest.raises(highwater.HighwaterError, match=r"sums/math/0/0.*PERMISSION_DENIED") as error:
            shop.result(job)
        assert error.value.may_be_done
        assert error.value.job == job

        node.run("acl", "allow", "shop", "read", "group:math")
        with testing.running(admin.worker("sums", "math"), divide):
            assert shop.request("sums", "math", "6").json() == {"quotient": 2}
