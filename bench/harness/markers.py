"""Replaces the generated blocks of a Markdown page, and leaves the rest of it as it is."""

from collections.abc import Mapping


class MarkerError(Exception):
    """A page does not have exactly one pair of markers for a block."""


def begin(name: str) -> str:
    """Return the line before a block."""
    return f"<!-- performance:{name} -->"


def end(name: str) -> str:
    """Return the line after a block."""
    return f"<!-- /performance:{name} -->"


def replace_blocks(page: str, blocks: Mapping[str, str]) -> str:
    """Return the page with each block between its markers."""
    for name, block in blocks.items():
        before, _, rest = page.partition(begin(name))
        _, found, after = rest.partition(end(name))
        if not found or page.count(begin(name)) != 1 or page.count(end(name)) != 1:
            raise MarkerError(f"the page must have the line {begin(name)} once, and after it {end(name)} once")
        page = f"{before}{begin(name)}\n\n{block}\n\n{end(name)}{after}"
    return page
