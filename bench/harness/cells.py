"""Formats figures and tables in Markdown."""

import math
from collections.abc import Iterable, Sequence

from .results import Results, Series

NOT_MEASURED = "-"
# A figure whose rounds differ by more than this tells nothing.
SPREAD_MAX = 2.0


def number(value: float) -> str:
    """Round to three significant digits, or to two below 10. Further digits are noise."""
    if value == 0:
        return "0"
    digits = 3 if value >= 10 else 2  # noqa: PLR2004
    rounded = float(f"{value:.{digits}g}")
    decimals = max(0, digits - 1 - math.floor(math.log10(rounded)))
    return f"{rounded:,.{decimals}f}"


def cell(series: Series, figure: str, *, with_spread: bool = True) -> str:
    """Format the median of a figure. Failed rounds are always shown."""
    median = series.median(figure)
    if median is None:
        return "failed" if series.failures else NOT_MEASURED
    if not _is_steady(series, figure):
        return "failed: too unsteady"
    text = number(median)
    if with_spread and len(series.rounds) > 1:
        text += f" ±{series.spread(figure):.0%}"
    return f"{text} ({len(series.failures)} failed)" if series.failures else text


def ratio(ours: Series, theirs: Series, figure: str) -> str:
    """Format the ratio of two medians."""
    dividend, divisor = ours.median(figure), theirs.median(figure)
    if dividend is None or not divisor or not (_is_steady(ours, figure) and _is_steady(theirs, figure)):
        return NOT_MEASURED
    return f"{dividend / divisor:.2f}"


def _is_steady(series: Series, figure: str) -> bool:
    return series.spread(figure) <= SPREAD_MAX


def rounds(measured: Iterable[Series]) -> str:
    """Format the number of rounds that were run, or their range if the time limit dropped some."""
    counts = {len(series.rounds) + len(series.failures) for series in measured} - {0} or {0}
    if len(counts) > 1:
        return f"{min(counts)} to {max(counts)} rounds"
    return "1 round" if counts == {1} else f"{max(counts)} rounds"


def table(header: Sequence[str], rows: Iterable[Sequence[str]]) -> str:
    """Format a table whose first column has labels, and whose other columns have figures."""
    lines = ["| " + " | ".join(row) + " |" for row in (header, *rows)]
    lines.insert(1, "|---|" + "--:|" * (len(header) - 1))
    return "\n".join(lines)


def excerpt(whole: str, *labels: str) -> str:
    """Return the first table of a text with only the rows that have these labels."""
    header, rule, *rows = whole.partition("\n\n")[0].splitlines()
    by_label = {row.removeprefix("| ").partition(" | ")[0]: row for row in rows}
    return "\n".join([header, rule, *(by_label[label] for label in labels)])


def comparison(results: Results, title: str, systems: Sequence[str], rows: Iterable[tuple[str, str, str]]) -> str:
    """Format rows, given as label, load and figure, with the ratio of the first system to the second."""
    lines = []
    for label, load, figure in rows:
        measured = [results.series(load, system) for system in systems]
        lines.append([label, *(cell(series, figure) for series in measured), ratio(measured[0], measured[1], figure)])
    return table([title, *systems, "ratio"], lines)
