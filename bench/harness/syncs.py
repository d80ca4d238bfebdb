"""Runs bench/syncs.c, and `dd` beside it, to show what a disk allows for the writes and syncs of a node."""

import math
import tempfile
import time
from collections.abc import Mapping
from functools import partial
from pathlib import Path

from . import cells
from .commands import BENCH, run
from .results import Figures, Results
from .rounds import interleave

DESIGNS = ("once", "overlap", "uring", "journal", "direct")
DD = "dd"
DD_MIB = 512
TIMEOUT_SECONDS = 120


def _design(program: Path, directory: Path, design: str, files: int, seconds: int) -> Figures:
    return {"mb_per_s": float(run([program, directory, design, str(files), str(seconds)], seconds + TIMEOUT_SECONDS))}


def _dd(directory: Path) -> Figures:
    with tempfile.NamedTemporaryFile(dir=directory) as file:
        began = time.monotonic()
        run(["dd", "if=/dev/zero", f"of={file.name}", "bs=1M", f"count={DD_MIB}", "conv=fdatasync"], TIMEOUT_SECONDS)
        return {"mb_per_s": DD_MIB * 2**20 / 1e6 / (time.monotonic() - began)}


def measure(cache: Path, places: Mapping[str, tuple[Path, int]], rounds: int, seconds: float) -> Results:
    """Run each design in each place, which is a directory and a number of files."""
    program, results = cache / "syncs", Results()
    run(["cc", "-O2", "-pthread", "-o", program, BENCH / "syncs.c"], TIMEOUT_SECONDS)
    cases = {
        label: {
            DD: partial(_dd, directory),
            **{name: partial(_design, program, directory, name, files, math.ceil(seconds)) for name in DESIGNS},
        }
        for label, (directory, files) in places.items()
    }
    interleave(cases, results, rounds)
    return results


def block(results: Results, labels: list[str], seconds: float) -> str:
    """Format the table."""
    title = f"MB/s, {cells.rounds(results.series(label, DD) for label in labels)} of {math.ceil(seconds)} s"
    rows = [[label, *(cells.cell(results.series(label, it), "mb_per_s") for it in (DD, *DESIGNS))] for label in labels]
    return cells.table([title, DD, *DESIGNS], rows)
