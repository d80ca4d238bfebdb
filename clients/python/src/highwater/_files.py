"""Files with passwords, tokens and certificates, also as editors and shells on Windows save them."""

from __future__ import annotations

import codecs
import os
import re
from pathlib import Path

# A byte-order mark, or the zero bytes beside two ASCII characters. The mark of UTF-32 begins like that of UTF-16.
_ENCODINGS = {
    "utf-32": rb"\xff\xfe\0\0|\0\0\xfe\xff",
    "utf-16-le": rb"\xff\xfe|[ -~]\0[\n\r -~]\0",
    "utf-16-be": rb"\xfe\xff|\0[ -~]\0[\n\r -~]",
}


def _decode(path: str | os.PathLike[str], errors: str) -> str:
    content = Path(path).read_bytes()
    encoding = next((name for name, start in _ENCODINGS.items() if re.match(start, content)), "utf-8")
    try:
        return codecs.decode(content, encoding, errors)
    except UnicodeDecodeError:
        message = f"{path} is not valid {encoding.upper()}, but perhaps in a Windows code page; save it as UTF-8"
        # The cause would show the content, which is secret.
        raise ValueError(message) from None


def read_text(path: str | os.PathLike[str]) -> str:
    """Return the text of a file, without a byte-order mark."""
    return _decode(path, "strict").removeprefix("\ufeff")


def read_pem(path: str | os.PathLike[str]) -> bytes:
    """Return certificates or a key. Only comments can contain other characters than ASCII, so those are left out."""
    pem = _decode(path, "ignore").encode("ascii", "ignore")
    if b"-----BEGIN" not in pem:
        message = f"{path} is not in PEM; 'openssl x509 -inform der -in FILE' converts a DER file"
        raise ValueError(message)
    return pem
