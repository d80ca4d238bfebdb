"""Writes the results of a run into the pages of a repository."""

from collections.abc import Callable
from pathlib import Path

from . import markers, tables
from .commands import log
from .results import Results

PAGE = Path("docs/performance.md")
README = Path("README.md")


def write_pages(repository: Path, results: Results) -> None:
    """Write the tables of the performance page, and the README's headline figures if it has their markers."""
    _write(repository / PAGE, tables.page_blocks(results))
    headline = tables.readme_blocks(results)
    if any(markers.begin(name) in (repository / README).read_text(encoding="utf-8") for name in headline):
        _write(repository / README, headline)
    else:
        log(f"SKIPPED: {README} has no markers for the headline figures")


def report(page: Path, blocks: dict[str, str], *, is_smoke: bool) -> None:
    """Print the blocks of a page, and write them into it unless the run was only a check."""
    print("\n\n".join(blocks.values()))
    if not is_smoke:
        _write(page, blocks)


def conclude(
    results: Results, file: Path, page: Path, blocks: Callable[[Results], dict[str, str]], *, is_smoke: bool
) -> int:
    """Save the results before they are formatted, report them, and return 1 if a run failed."""
    results.save(file)
    report(page, blocks(results), is_smoke=is_smoke)
    return int(results.has_failures())


def _write(page: Path, blocks: dict[str, str]) -> None:
    page.write_text(markers.replace_blocks(page.read_text(encoding="utf-8"), blocks), encoding="utf-8")
    log(f"wrote {page}")
