"""Filesystems on loop devices: on the machine's disk, or on a model of a cloud's network volume.

bench/paced.c paces the writes to the model. Its data lies in memory, so the real disk adds no noise.
Reads are not paced, and there are no bursts or stalls.
"""

import contextlib
import os
import tempfile
from collections.abc import Iterator
from pathlib import Path

from .commands import BENCH, RunError, run

# The defaults of Amazon's gp3.
OPERATIONS_PER_S, MEGABYTES_PER_S, FLUSH_MS = 3000, 125, 1
SIZE_GIB, LOCAL_SIZE_GIB = 8, 32
TIMEOUT_SECONDS = 120
FORMATS = {"ext4": ["mkfs.ext4", "-q", "-E", "lazy_itable_init=0,lazy_journal_init=0"], "xfs": ["mkfs.xfs", "-q", "-K"]}


def _run(*command: str | Path) -> str:
    return run(command, TIMEOUT_SECONDS).strip()


def _new_directory(stack: contextlib.ExitStack, cache: Path) -> Path:
    if os.geteuid() != 0:
        raise RunError("a loop device needs root; choose the other tables with --table local --table three-nodes")
    return Path(stack.enter_context(tempfile.TemporaryDirectory(dir=cache)))


@contextlib.contextmanager
def local(cache: Path, filesystem: str) -> Iterator[Path]:
    """Mount a new filesystem in a file below `cache`, and return its directory."""
    with contextlib.ExitStack() as stack:
        top = _new_directory(stack, cache)
        image, data = top / "disk", top / "data"
        data.mkdir()
        _run("fallocate", "--length", f"{LOCAL_SIZE_GIB}G", image)
        _run(*FORMATS[filesystem], image)
        # Without direct I/O, each write would pass the page cache twice.
        device = _run("losetup", "--find", "--show", "--direct-io=on", image)
        stack.callback(_run, "losetup", "--detach", device)
        _run("mount", device, data)
        stack.callback(_run, "umount", data)
        yield data


@contextlib.contextmanager
def network(cache: Path, filesystem: str) -> Iterator[Path]:
    """Mount a new volume below `cache`, and return its directory."""
    with contextlib.ExitStack() as stack:
        top = _new_directory(stack, cache)
        memory, fuse, data = directories = [top / name for name in ("memory", "fuse", "data")]
        for directory in directories:
            directory.mkdir()
        flags = _run("pkg-config", "--cflags", "--libs", "fuse3").split()
        _run("cc", "-O2", "-o", top / "paced", BENCH / "paced.c", *flags)
        _run("mount", "-t", "tmpfs", "-o", f"size={SIZE_GIB}G", "none", memory)
        # The loop device and the pacing process let go of their files a moment after they were told to.
        stack.callback(_run, "umount", "--lazy", memory)
        _run("truncate", "-s", f"{SIZE_GIB}G", memory / "disk")
        _run(*FORMATS[filesystem], memory / "disk")
        _run(top / "paced", memory / "disk", fuse, *map(str, (OPERATIONS_PER_S, MEGABYTES_PER_S, FLUSH_MS)))
        stack.callback(_run, "umount", "--lazy", fuse)
        _run("mount", "-o", "loop", fuse / "disk", data)
        stack.callback(_run, "umount", data)
        yield data
