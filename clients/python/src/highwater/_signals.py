"""SIGTERM and Ctrl-C. A process has one handler for each, so all its workers share them."""

from __future__ import annotations

import contextlib
import os
import signal
import threading
import time
from collections.abc import Callable, Iterator


class _Signals:
    # There is no lock, because a signal may interrupt the thread that holds it.

    def __init__(self) -> None:
        self._stops: dict[object, Callable[[], None]] = {}
        self._in_main_thread = 0
        self._usual = contextlib.ExitStack()
        self._taken_at: float | None = None

    @contextlib.contextmanager
    def stopping(self, stop: Callable[[], None]) -> Iterator[None]:
        """Call `stop` at SIGTERM or Ctrl-C; a later signal has its usual effect.

        Only the main thread can set handlers, so signals are caught only while that thread is in such a block.
        """
        key = object()
        is_main = threading.current_thread() is threading.main_thread()
        self._stops[key] = stop
        try:
            with self._caught() if is_main else contextlib.nullcontext():
                if self._taken_at is not None:  # the other workers are already stopping
                    stop()
                yield
        finally:
            self._stops.pop(key, None)

    @contextlib.contextmanager
    def _caught(self) -> Iterator[None]:
        # Tasks end in any order, so the first sets the handlers and the last restores them.
        self._in_main_thread += 1
        try:
            if self._in_main_thread == 1:
                for number in (signal.SIGINT, signal.SIGTERM):
                    usual = signal.signal(number, self._on_signal)
                    self._usual.callback(signal.signal, number, usual or signal.SIG_DFL)
            yield
        finally:
            self._in_main_thread -= 1
            if not self._in_main_thread:
                self._usual.close()
                self._taken_at = None

    def forget_workers(self) -> None:
        """Give the signals their usual effect in a forked process, which has none of the workers."""
        self._usual.close()
        self._stops.clear()
        self._in_main_thread = 0
        self._taken_at = None

    def _on_signal(self, number: int, _frame: object) -> None:
        if self._taken_at is None:
            self._taken_at = time.monotonic()
            for stop in self._stops.copy().values():
                stop()
        elif time.monotonic() > self._taken_at + 1:  # sooner, it is the same: a terminal and a parent may both send one
            self._usual.close()
            signal.raise_signal(number)


_signals = _Signals()
stopped_by_signals = _signals.stopping
if hasattr(os, "register_at_fork"):
    os.register_at_fork(after_in_child=_signals.forget_workers)
