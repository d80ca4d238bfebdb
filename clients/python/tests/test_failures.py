"""However a handler fails, its attempt counts, the reason is kept, and the worker can stop."""

from __future__ import annotations

import asyncio
import concurrent.futures

import pytest

import highwater
from highwater import testing


class UnprintableError(Exception):
    """An error whose text cannot be made."""

    def __str__(self) -> str:
        """Fail, as a method with a bug does."""
        raise AttributeError


@pytest.mark.parametrize(
    ("error", "reason"),
    [
        pytest.param(ValueError("\ud83d"), r"ValueError: \ud83d", id="surrogate"),
        pytest.param(UnprintableError(), "UnprintableError: <str() of UnprintableError failed>", id="unprintable"),
        pytest.param(asyncio.CancelledError("own"), "CancelledError: own", id="task"),
        pytest.param(concurrent.futures.CancelledError("own"), "CancelledError: own", id="future"),
        pytest.param(StopIteration("empty"), "StopIteration: empty", id="iterator"),
    ],
)
def test_an_unusual_error_fails_the_attempt(
    client: highwater.Client, topic: str, caplog: pytest.LogCaptureFixture, error: BaseException, reason: str
) -> None:
    """The test helper and a real worker agree."""

    def handler(_message: highwater.Message) -> None:
        raise error

    assert testing.handle(handler, testing.message("x")) == testing.Outcome("fail", reason)
    client.set_queue(topic, "q", max_attempts=2, backoff=0)
    with testing.running(client.worker(topic, "q"), handler), pytest.raises(highwater.JobError) as dead:
        client.request(topic, "q", "x")
    assert dead.value.reason == reason
    assert "attempt 2 at" in caplog.text


async def test_awaiting_a_cancelled_future_fails_the_attempt() -> None:
    """Only a cancellation by the worker releases the message."""
    future = asyncio.get_running_loop().create_future()
    future.cancel()
    outcome = await testing.handle_async(lambda _message: future, testing.message("x"))
    assert outcome.kind == "fail"
