"""Derives the expensive forms of a request from a usual one.

A request is a tree of dicts (fields), lists, `Entries` (maps), texts and constants. Each list and text grows in turn,
until the request has the largest size that its front accepts.
"""

import re
from collections.abc import Callable, Iterator
from dataclasses import dataclass
from functools import partial
from typing import Any

# Where the items of a list differ. An item is encoded once, and this part of its bytes is replaced.
MARK = "zqzqz"
# Most operations that limit a list allow this many items.
ITEMS_MODEST = 1_000
# A text that an answer or an error might repeat for each item of a list.
REPEATED_TEXT = "app" + "a" * 30_000

Path = tuple[Any, ...]


class Entries(list):
    """A map, as a list of dicts with a key and a value."""


def entries(key: str, value: object) -> Entries:
    """Return a map with one entry."""
    return Entries([{"key": key, "value": value}])


@dataclass
class Many:
    """Stands in a list for so many copies of an item."""

    item: Any
    count: int


@dataclass
class Case:
    """An operation with a usual request, and the limits of its front."""

    usual: Any
    encode: Callable[[Any], bytes]
    # Takes a user, or None for a stranger, and returns the beginning of the answer.
    send: Callable[[str | None, bytes], object]
    bytes_max: int
    items_max: int = 1 << 24
    text_bytes_max: int = 1 << 25


def encoded_items(items: list, encode: Callable[[Any], bytes]) -> list[bytes]:
    """Encode the items of a list."""
    if not items or not isinstance(items[0], Many):
        return [encode(item) for item in items]
    one = encode(items[0].item)
    if MARK.encode() not in one:
        return [one] * items[0].count
    parts = one.split(MARK.encode())
    return [(b"%05x" % (number % 16**5)).join(parts) for number in range(items[0].count)]


def dense_json(count: int) -> str:
    """Return JSON whose tree is about a hundred times as large as its text."""
    return '{"a":[' + '{"a":0},' * count + "0]}"


def _places(tree: object, path: Path = ()) -> Iterator[tuple[Path, Any]]:
    yield path, tree
    if isinstance(tree, dict | list):
        for step, part in tree.items() if isinstance(tree, dict) else enumerate(tree):
            yield from _places(part, (*path, step))


def _replaced(tree: dict | list, path: Path, new: object) -> object:
    if not path:
        return new
    copy = type(tree)(tree)
    copy[path[0]] = _replaced(tree[path[0]], path[1:], new)
    return copy


def _emptied(tree: object) -> object:
    if isinstance(tree, dict):
        return {name: _emptied(part) for name, part in tree.items()}
    return type(tree)() if isinstance(tree, str | list) else tree


def _texts(tree: object) -> list[tuple[Path, str]]:
    return [(path, part) for path, part in _places(tree) if isinstance(part, str)]


def _largest(case: Case, tree: dict | list, path: Path, grow: Callable[[int], object], count_max: int) -> bytes:
    def encode(count: int) -> bytes:
        return case.encode(_replaced(tree, path, grow(count)))

    least = len(encode(1))
    step = max(len(encode(201)) - least, 1) / 200
    # Lengths and numbers in the encoding grow too.
    return encode(max(1, min(count_max, int((case.bytes_max * 0.97 - least) / step))))


def _of_list(case: Case, path: Path, items: list) -> Iterator[tuple[str, Callable[[], bytes]]]:
    def copies(item: object, count: int) -> list:
        return type(items)([Many(item, count)])

    first = items[0]
    count_max = case.items_max // sum(isinstance(part, list) for _, part in _places(items))
    kinds = {"equal": first, "empty": _emptied(first)}
    for inner, text in _texts(first)[:1]:
        kinds["different"] = _replaced(first, inner, text + MARK)
    for kind, item in kinds.items():
        yield f"the most {kind} items", partial(_largest, case, case.usual, path, partial(copies, item), count_max)
        if kind != "empty":
            yield f"some {kind} items", partial(_largest, case, case.usual, path, partial(copies, item), ITEMS_MODEST)
    for other, _ in _texts(case.usual):
        if other[:-1] == path[: len(other) - 1] and len(other) <= len(path):
            tree = _replaced(case.usual, other, REPEATED_TEXT[: case.text_bytes_max])
            yield (
                f"items beside a long {other[-1]}",
                partial(_largest, case, tree, path, partial(copies, first), count_max),
            )


def _of_text(case: Case, path: Path, text: str) -> Iterator[tuple[str, Callable[[], bytes]]]:
    count_max = case.text_bytes_max // 8 - len(text)
    yield "a long text", partial(_largest, case, case.usual, path, lambda count: text + "aaaaaaaa" * count, count_max)
    yield "dense JSON", partial(_largest, case, case.usual, path, dense_json, count_max - 2)


def expensive_requests(case: Case, forms: str = "") -> Iterator[tuple[str, bytes]]:
    """Return the expensive forms of a request that match a pattern, each with its description."""
    seen = set()
    for path, part in _places(case.usual):
        if isinstance(part, str | list) and part:
            for form, make in (_of_text if isinstance(part, str) else _of_list)(case, path, part):
                if re.search(forms, form) and hash(request := make()) not in seen:
                    seen.add(hash(request))
                    yield f"{form} in {'.'.join(map(str, path))}", request
