"""Client for Highwater: `Client` for ordinary programs, and `AsyncClient` with the same calls for asyncio."""

from highwater._client import AsyncClient
from highwater._errors import HighwaterError
from highwater._jobs import Job, JobError, JobTimeoutError, Result
from highwater._record import Position, Record
from highwater._sync import Client, Worker
from highwater._worker import AsyncWorker, Message
from highwater.v1._calls import Admin, AsyncAdmin

__all__ = [
    "Admin",
    "AsyncAdmin",
    "AsyncClient",
    "AsyncWorker",
    "Client",
    "HighwaterError",
    "Job",
    "JobError",
    "JobTimeoutError",
    "Message",
    "Position",
    "Record",
    "Result",
    "Worker",
]
