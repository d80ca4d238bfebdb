"""Repeats measurements in interleaved rounds, so that a change of the machine's speed affects all systems alike."""

import math
import os
import time
from collections.abc import Callable, Mapping
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from .commands import RunError, log
from .results import Figures, Results

Measure = Callable[[], Figures]
Cases = Mapping[str, Mapping[str, Measure]]
"""By load, and then by system."""

IDLE_SHARE = 0.8
IDLE_TIMEOUT_SECONDS = 2.0


def interleave(cases: Cases, results: Results, rounds: int, deadline: float = math.inf) -> None:
    """Measure each case once per round. After the first, no round begins that would end after `deadline`."""
    took = 0.0
    for number in range(rounds):
        began = time.monotonic()
        if number > 0 and began + took > deadline:
            log(f"the time limit leaves {number} of {rounds} rounds for: {', '.join(cases)}")
            return
        for load, systems in cases.items():
            names = list(systems)
            for position in range(len(names)):
                # Another system goes first in each round.
                system = names[(number + position) % len(names)]
                _measure(load, system, systems[system], results)
        took = time.monotonic() - began


def together(load: str, systems: Mapping[str, Measure], results: Results, rounds: int, deadline: float) -> None:
    """Measure all systems at the same time in each round, so that even brief changes of speed affect them alike."""
    for _ in range(rounds):
        _wait_until_idle()
        with ThreadPoolExecutor(len(systems)) as threads:
            runs = [threads.submit(_record, load, system, measure, results) for system, measure in systems.items()]
        for run in runs:
            run.result()
        if time.monotonic() > deadline:
            return


def _measure(load: str, system: str, measure: Measure, results: Results) -> None:
    _wait_until_idle()
    _record(load, system, measure, results)


def _record(load: str, system: str, measure: Measure, results: Results) -> None:
    began = time.monotonic()
    series = results.series(load, system)
    try:
        figures = measure()
    except RunError as error:
        series.failures.append(str(error))
        outcome = f"FAILED: {error}"
    else:
        series.rounds.append(figures)
        outcome = " ".join(f"{name}={value:.2f}" for name, value in figures.items())
    log(f"{load}, {system} ({time.monotonic() - began:.1f} s): {outcome}")


def _wait_until_idle() -> None:
    """Keep a run from paying for the dirty pages and the background work of the run before it."""
    deadline = time.monotonic() + IDLE_TIMEOUT_SECONDS
    while time.monotonic() < deadline:
        idle_before, total_before = _cpu_ticks()
        time.sleep(0.1)
        idle, total = _cpu_ticks()
        if idle - idle_before >= IDLE_SHARE * (total - total_before):
            break
    # This comes last, because the pages of a topic that is still being deleted need not be written.
    os.sync()


def _cpu_ticks() -> tuple[int, int]:
    """Return the idle time and the total time of all cores."""
    ticks = [int(field) for field in Path("/proc/stat").read_text().split()[1:9]]
    return ticks[3], sum(ticks)
