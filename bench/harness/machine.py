"""Describes the hardware and the kernel of a run."""

import os
import platform
import re
import statistics
import tempfile
import time
from pathlib import Path

from .commands import run

MIB = 2**20


def describe(data: Path) -> str:
    """Describe this machine, and the disk that holds the directory `data`."""
    model = re.search(r"^model name\s*: (.+)", Path("/proc/cpuinfo").read_text(), re.MULTILINE)
    cores = f"{len(os.sched_getaffinity(0))} cores ({model[1] if model else platform.machine()})"
    memory = os.sysconf("SC_PHYS_PAGES") * os.sysconf("SC_PAGE_SIZE") / 2**30
    kernel = ".".join(platform.release().split(".")[:2])
    filesystem = run(["findmnt", "--noheadings", "--output", "FSTYPE", "--target", data], 10).split()[-1]
    megabytes_per_s = 64 * MIB / 1e6 / _synced_append_seconds(data, 64 * MIB, 5)
    sync_ms = _synced_append_seconds(data, 4096, 101) * 1000
    return (
        f"{cores}, {memory:.0f} GiB of memory, Linux {kernel}, {filesystem} on a disk that writes "
        f"{megabytes_per_s:,.0f} MB/s through the page cache and syncs a 4 KiB append in {sync_ms:.2f} ms"
    )


def _synced_append_seconds(directory: Path, size: int, count: int) -> float:
    """Return the median time to append `size` bytes to a file and sync them."""
    block, times = os.urandom(size), []
    with tempfile.TemporaryFile(dir=directory, buffering=0) as file:
        for _ in range(count):
            began = time.perf_counter()
            file.write(block)
            os.fdatasync(file.fileno())
            times.append(time.perf_counter() - began)
    return statistics.median(times)
