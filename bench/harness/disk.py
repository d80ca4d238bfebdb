"""Measures the rate at which the disk alone syncs records, which no server that syncs them can exceed by much."""

import contextlib
import os
import tempfile
import time
from pathlib import Path

from .results import Figures

RECORD_BYTES = 1024
IN_FLIGHT = 20_000
"""The most records that one sync can cover, because the producer of bench/load then waits."""


def sync_records(directory: Path, partitions: int, count: int) -> Figures:
    """Append records to one allocated file for each partition. Only the syncs count, as a server writes beside them."""
    records, syncs, seconds = IN_FLIGHT // partitions, max(1, count // IN_FLIGHT), 0.0
    block = os.urandom(records * RECORD_BYTES)
    with contextlib.ExitStack() as stack:
        files = [stack.enter_context(tempfile.TemporaryFile(dir=directory, buffering=0)) for _ in range(partitions)]
        for file in files:
            os.posix_fallocate(file.fileno(), 0, syncs * len(block))
        os.sync()
        for _ in range(syncs):
            for file in files:
                file.write(block)
            began = time.perf_counter()
            os.sync()
            seconds += time.perf_counter() - began
    return {"records_per_s": syncs * records * partitions / seconds}
