"""The figures of one run of the recipe, and the file that keeps them."""

import json
import statistics
from dataclasses import asdict, dataclass, field
from pathlib import Path

Figures = dict[str, float]


@dataclass
class Series:
    """The rounds of one load on one system."""

    rounds: list[Figures] = field(default_factory=list)
    failures: list[str] = field(default_factory=list)

    def median(self, figure: str) -> float | None:
        """Return the median over the rounds that succeeded, if any did."""
        return statistics.median(figures[figure] for figures in self.rounds) if self.rounds else None

    def spread(self, figure: str) -> float:
        """Return half the distance between the lowest and the highest round, as a share of the median."""
        values = [figures[figure] for figures in self.rounds]
        median = statistics.median(values)
        return (max(values) - min(values)) / 2 / median if median else 0.0


@dataclass
class Results:
    """Everything that the tables are made from."""

    about: dict[str, str] = field(default_factory=dict)
    """The machine, the versions and the method."""
    skipped: dict[str, str] = field(default_factory=dict)
    """The reason for each server that could not be installed."""
    loads: dict[str, dict[str, Series]] = field(default_factory=dict)
    """By load, and then by system."""

    def series(self, load: str, system: str) -> Series:
        """Return the series of a load on a system. It is empty until a round is added to it."""
        return self.loads.setdefault(load, {}).setdefault(system, Series())

    def has_failures(self) -> bool:
        """Return whether any round of any load failed."""
        return any(series.failures for systems in self.loads.values() for series in systems.values())

    def save(self, file: Path) -> None:
        """Write every round, and the error of every failure, as JSON."""
        file.write_text(json.dumps(asdict(self), indent=1) + "\n")


def read_results(file: Path) -> Results:
    """Read what `Results.save` has written."""
    saved = json.loads(file.read_text())
    loads = {
        load: {system: Series(**series) for system, series in systems.items()}
        for load, systems in saved["loads"].items()
    }
    return Results(saved["about"], saved["skipped"], loads)
