"""Writes the results of a run into the pages of a repository."""

from collections.abc import Callable, Iterable
from dataclasses import dataclass
from pathlib import Path

from . import markers, tables
from .commands import REPOSITORY, log
from .results import Results

PAGE = Path("docs/performance.md")
README = Path("README.md")


def write_pages(repository: Path, results: Results) -> None:
    """Write the tables of the performance page, and the README's headline figures if it has their markers."""
    _write(repository / PAGE, tables.page_blocks(results))
    readme = (repository / README).read_text(encoding="utf-8")
    headline = tables.readme_blocks(results, readme)
    if any(markers.begin(name) in readme for name in headline):
        _write(repository / README, headline)
    else:
        log(f"SKIPPED: {README} has no markers for the headline figures")


@dataclass(frozen=True)
class Report:
    """All that a benchmark prints, and the blocks of the page, which has room for less."""

    printed: Iterable[str]
    blocks: dict[str, str]


def with_setup(results: Results, *shown: str) -> str:
    """Return a block with these tables, and the machine and the versions that they are from."""
    return "\n\n".join([*shown, f"{results.about['Machine']}. {results.about['Versions']}."])


def publish(report: Report, *, is_smoke: bool) -> None:
    """Print a report, and write its blocks into the page unless the run was only a check."""
    print("\n\n".join(report.printed))
    if report.blocks and not is_smoke:
        _write(REPOSITORY / PAGE, report.blocks)


def conclude(results: Results, file: Path, report: Callable[[Results], Report], *, is_smoke: bool) -> int:
    """Save the results before they are formatted, publish them, and return 1 if a run failed."""
    results.save(file)
    publish(report(results), is_smoke=is_smoke)
    return int(results.has_failures())


def _write(page: Path, blocks: dict[str, str]) -> None:
    page.write_text(markers.replace_blocks(page.read_text(encoding="utf-8"), blocks), encoding="utf-8")
    log(f"wrote {page}")
