"""Cancels a handler that runs in a thread, as asyncio cancels one that runs in a task."""

from __future__ import annotations

import asyncio
import ctypes
import threading
from collections.abc import Callable


class Interruptible:
    """One call that another thread can end with `asyncio.CancelledError`, at the call's next Python statement."""

    def __init__(self) -> None:
        self._lock = threading.Lock()
        self._thread: int | None = None
        self._is_interrupted = False

    def run(self, call: Callable[[], object]) -> None:
        """Make the call in this thread. The exception of `interrupt` is never raised after this has returned."""
        try:
            with self._lock:
                if self._is_interrupted:
                    raise asyncio.CancelledError
                self._thread = threading.get_ident()
            call()
        finally:
            with self._lock:
                self._thread = None
            _receive_pending()

    def interrupt(self) -> None:
        """End the call, unless it has ended."""
        with self._lock:
            was_interrupted, self._is_interrupted = self._is_interrupted, True
            # Only CPython has this API.
            if self._thread is not None and not was_interrupted and (api := getattr(ctypes, "pythonapi", None)):
                api.PyThreadState_SetAsyncExc(ctypes.c_ulong(self._thread), ctypes.py_object(asyncio.CancelledError))


def _receive_pending() -> None:
    """Do nothing: the interpreter raises a pending exception when it enters a function."""
