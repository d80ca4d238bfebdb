"""Runs programs to their end."""

import subprocess
import sys
from collections.abc import Mapping, Sequence
from pathlib import Path

BENCH = Path(__file__).resolve().parent.parent
REPOSITORY = BENCH.parent

Command = Sequence[str | Path]


class RunError(Exception):
    """A program or a server did not do what a measurement needs."""


def run(command: Command, timeout: float, cwd: Path | None = None, env: Mapping[str, str] | None = None) -> str:
    """Return the standard output of a command that succeeds within `timeout` seconds."""
    name = Path(command[0]).name
    try:
        ended = subprocess.run(command, capture_output=True, text=True, timeout=timeout, cwd=cwd, env=env, check=False)
    except subprocess.TimeoutExpired:
        raise RunError(f"{name} did not end within {timeout:.0f} s") from None
    except OSError as error:
        raise RunError(f"{name} could not be started: {error}") from None
    if ended.returncode != 0:
        raise RunError(f"{name} exited with {ended.returncode}: {(ended.stderr or ended.stdout).strip()[-600:]}")
    return ended.stdout


def log(line: str) -> None:
    """Report progress on standard error, so that standard output has only the tables."""
    print(line, file=sys.stderr, flush=True)
