"""The error of every operation, and what it says about a retry."""

from __future__ import annotations

from typing import TYPE_CHECKING

import grpc

from highwater.v1 import common_pb2

if TYPE_CHECKING:
    from highwater._jobs import Job

# After these errors of a server, the request may have been carried out.
_UNDECIDED = {"INTERNAL", "STORAGE_FAILED", "OUTCOME_UNKNOWN"}

# A call that fails like this without an error of the server would fail again: another program answers at this address,
# or a message is too large.
_POINTLESS = {
    grpc.StatusCode.INVALID_ARGUMENT,
    grpc.StatusCode.NOT_FOUND,
    grpc.StatusCode.PERMISSION_DENIED,
    grpc.StatusCode.RESOURCE_EXHAUSTED,
    grpc.StatusCode.UNAUTHENTICATED,
    grpc.StatusCode.UNIMPLEMENTED,
}


class HighwaterError(Exception):
    """An operation failed. The text says what happened, to which thing, and what to do."""

    code: str
    """The reason, for programs: a name from `highwater.v1.ErrorCode`, such as `UNKNOWN_TOPIC`; `UNREACHABLE` if no
    server answered, and `CLOSED` if the client was closed meanwhile."""
    retryable: bool
    """Whether the same call may succeed later."""
    may_be_done: bool
    """Whether the operation may have taken effect despite the error."""
    job: Job | None = None
    """The stored job, if the error came during the wait for its result."""

    def __init__(self, message: str, code: str, *, retryable: bool = False, may_be_done: bool = False) -> None:
        super().__init__(message)
        self.code, self.retryable, self.may_be_done = code, retryable, may_be_done

    def __reduce__(self) -> tuple[object, ...]:
        # By default, pickle calls the class with `args`, which has only the text.
        return _blank, (type(self),), {**vars(self), "args": self.args}

    @classmethod
    def of_closing(cls) -> HighwaterError:
        """Return the error of an operation that `close` has cut short."""
        return cls("the client was closed before the operation had ended", "CLOSED")

    @classmethod
    def of_server(cls, error: common_pb2.Error) -> HighwaterError:
        """Return the error that a server sent."""
        try:
            code = common_pb2.ErrorCode.Name(error.code).removeprefix("ERROR_CODE_")
        except ValueError:  # from a newer server
            code = f"CODE_{error.code}"
        return cls(f"{error.message} ({code})", code, retryable=error.retryable, may_be_done=code in _UNDECIDED)

    @classmethod
    def of_call(cls, server: str, error: grpc.aio.AioRpcError) -> HighwaterError:
        """Return the error of a failed call."""
        for name, value in error.trailing_metadata() or ():
            if name == "highwater-error-bin" and isinstance(value, bytes):
                return cls.of_server(common_pb2.Error.FromString(value))
        reason = error.details() or error.code().name
        retryable, is_sent = error.code() not in _POINTLESS, "failed to connect" not in reason
        return cls(f"no answer from {server}: {reason}", "UNREACHABLE", retryable=retryable, may_be_done=is_sent)


def _blank(kind: type[HighwaterError]) -> HighwaterError:
    """Return an error whose fields pickle then sets."""
    return kind.__new__(kind)
