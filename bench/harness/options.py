"""What the commands have in common: options, the directory for data, and an orderly end."""

import argparse
import os
import shutil
import signal
import sys
from collections.abc import Callable
from pathlib import Path
from typing import NoReturn

from .commands import REPOSITORY, RunError
from .markers import MarkerError

TARGET = Path(os.environ.get("CARGO_TARGET_DIR", REPOSITORY / "target")).resolve()


def cache_parser(name: str, description: str | None) -> argparse.ArgumentParser:
    """Return a parser with the option --cache."""
    parser = argparse.ArgumentParser(prog=f"bench/{name}", description=description)
    parser.add_argument(
        "--cache",
        type=lambda text: Path(text).resolve(),
        default=os.environ.get("BENCH_CACHE", str(TARGET / "bench")),
        metavar="DIR",
        help="directory for installed programs, results and the servers' data, on the disk that is to be measured "
        "(default: $BENCH_CACHE, or target/bench)",
    )
    return parser


def new_parser(name: str, description: str | None, rounds: int) -> argparse.ArgumentParser:
    """Return a parser with the options --cache, --rounds and --smoke."""
    parser = cache_parser(name, description)
    parser.add_argument("--rounds", type=positive, default=rounds, help="rounds of each load (default: %(default)s)")
    parser.add_argument("--smoke", action="store_true", help="run one tiny round, only to check that everything works")
    return parser


def add_page_only(parser: argparse.ArgumentParser) -> None:
    """Add the option --page-only."""
    parser.add_argument("--page-only", action="store_true", help="leave out the loads that the page does not show")


def positive(text: str) -> int:
    """Parse a count."""
    if int(text) < 1:
        raise argparse.ArgumentTypeError("must be at least 1")
    return int(text)


def executable(text: str) -> Path:
    """Parse the path of a program."""
    found = shutil.which(text if os.sep in text else f".{os.sep}{text}")
    if found is None:
        raise argparse.ArgumentTypeError(f"{text} is not an executable file")
    return Path(found).resolve()


def data_directory(cache: Path) -> Path:
    """Return the directory below which servers keep their data while they run."""
    data = cache / "data"
    data.mkdir(parents=True, exist_ok=True)
    return data


def run_main(main: Callable[[], int]) -> NoReturn:
    """Exit with the status of `main`. A signal unwinds it like an exception, which ends the servers."""
    for number in (signal.SIGINT, signal.SIGTERM, signal.SIGHUP):
        signal.signal(number, lambda received, _: sys.exit(128 + received))
    try:
        sys.exit(main())
    except (RunError, MarkerError, OSError) as error:
        sys.exit(f"error: {error}")
