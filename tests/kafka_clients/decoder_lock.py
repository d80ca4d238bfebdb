"""Lets several clients of kafka-python run in one process.

Version 3.0 compiles the decoder of an answer at its first use, and changes shared state meanwhile. If two clients do
that at the same time, one gets a broken decoder, and waits for its answer until the request times out.
"""

import threading
from typing import Any

from kafka.protocol.schemas.fields.struct import StructField


def lock_decoders() -> None:
    """Let one thread at a time compile a decoder."""
    lock = threading.RLock()
    unlocked = StructField.compiled_decode_from

    def locked(*arguments: Any, **options: Any) -> Any:
        with lock:
            return unlocked(*arguments, **options)

    StructField.compiled_decode_from = locked
