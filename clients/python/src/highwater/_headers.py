"""The headers that queue groups act on. A group ignores a value that it cannot read, and the sender would not notice.

The forms are those of the server. In doubt a value is accepted, because refusing it could break a working program.
"""

from __future__ import annotations

import functools
import logging
import re
from datetime import datetime, timezone
from fractions import Fraction

_SECOND = 10**9
# The names of each unit, and its length in nanoseconds.
_UNITS = {
    "nanos nsec ns": 1,
    "usec us µs": 10**3,
    "millis msec ms": 10**6,
    "seconds second secs sec s": _SECOND,
    "minutes minute mins min m": 60 * _SECOND,
    "hours hour hrs hr h": 3_600 * _SECOND,
    "days day d": 86_400 * _SECOND,
    "weeks week wks wk w": 604_800 * _SECOND,
    "months month M": 2_630_016 * _SECOND,
    "years year yrs yr y": 31_557_600 * _SECOND,
}
_NANOSECONDS = {name: length for names, length in _UNITS.items() for name in names.split()}
_TERM = re.compile(r"([0-9][0-9\s]*(?:\.\s*[0-9][0-9\s]*)?)([a-zA-Zµ]+)\s*")
_TIME = re.compile(
    r"(?P<year>[0-9]{4}|[+-][0-9]{6})-?(?P<month>[0-9]{2})-?(?P<day>[0-9]{2})[Tt ]"
    r"(?P<hour>[0-9]{2})(?::?(?P<minute>[0-9]{2})(?::?(?:[0-5][0-9]|60)(?:[.,][0-9]*)?)?)?"
    r"(?:[Zz]|[+-][0-9]{2}[0-9:.,]*)(?:\[.+\])?"
)
_SPAN_FORMS = "a duration such as 90s or 5m, or a number of milliseconds"
_TIME_FORMS = "a time with a zone, such as 2026-01-31T08:00:00Z, or milliseconds since 1970"


def check(name: str, value: str) -> None:
    """Raise `ValueError` for a time that queue groups would ignore, and warn of such a priority."""
    text = value.strip()
    if name in {"delay", "ttl"} and not _is_span(text):
        raise _refusal(name, value, _SPAN_FORMS)
    if name == "deliver-at" and not _is_time(text):
        raise _refusal(name, value, _TIME_FORMS)
    if name == "priority" and not _is_integer(text, 0, 2**8):
        _warn_of_priority()


def _refusal(name: str, value: str, forms: str) -> ValueError:
    return ValueError(
        f"queue groups would ignore the header {name} with the value {value!r}: it must be {forms}; "
        "if the header has another meaning, pass its value as bytes"
    )


@functools.cache
def _warn_of_priority() -> None:
    # Many programs have priorities of their own, such as "high", so this is no error, and is said only once.
    logging.getLogger("highwater").warning("queue groups ignore the header priority unless it is from 0 to 255")


def _is_integer(text: str, start: int, end: int) -> bool:
    return bool(re.fullmatch(r"[+-]?[0-9]+", text)) and start <= int(text) < end


def _is_span(text: str) -> bool:
    if _is_integer(text, 0, 2**64):
        return True
    total = Fraction()
    position = 0
    while term := _TERM.match(text, position):
        number, unit = term.groups()
        if unit not in _NANOSECONDS:
            return False
        digits = "".join(number.split())
        length = Fraction(digits) * _NANOSECONDS[unit]
        # The server does not round: hours and longer units must amount to whole seconds.
        precision = _SECOND if _NANOSECONDS[unit] >= _NANOSECONDS["h"] else 1
        if length % precision:
            return False
        total += length
        position = term.end()
    # Only a zero needs no unit.
    return position > 0 and text[position:] in {"", "0"} and total < 2**64 * _NANOSECONDS["ms"]


def _is_time(text: str) -> bool:
    if _is_integer(text, -(2**63), 2**63):
        return True
    parts = _TIME.fullmatch(text)
    if not parts:
        return False
    year, month, day, hour, minute = (int(part or 0) for part in parts.groups())
    try:
        # Python has no years before 1, and the calendar repeats every 400 years.
        datetime(2000 + year % 400, month, day, hour, minute, tzinfo=timezone.utc)
    except ValueError:
        return False
    return True
