"""Errors pass between processes."""

from __future__ import annotations

import pickle

import highwater


def test_every_error_can_be_pickled() -> None:
    """A process pool hangs or breaks on an error that it cannot unpickle."""
    job = highwater.Job("orders", "billing", 1, 2)
    plain = highwater.HighwaterError("no answer", "UNREACHABLE", retryable=True, may_be_done=True)
    plain.job = job
    errors = [plain, highwater.JobError(job, "dead", "no ink"), highwater.JobTimeoutError(job, "wait")]
    assert {type(error) for error in errors} == {highwater.HighwaterError, *highwater.HighwaterError.__subclasses__()}
    for error in errors:
        copy = pickle.loads(pickle.dumps(error))
        assert type(copy) is type(error)
        assert (str(copy), copy.args, vars(copy)) == (str(error), error.args, vars(error))
