"""TLS and login settings."""

from __future__ import annotations

import base64
import contextlib
import os
import re
from pathlib import Path

import grpc

from highwater._files import read_pem, read_text

SYSTEM = "system"


class Login:
    """A user with a password, a token, or the file with a token. Without any, the environment variables apply."""

    def __init__(
        self, user: str | None, password: str | None, token: str | None, token_file: str | os.PathLike[str] | None
    ) -> None:
        if not user and token is None and token_file is None:
            user, token_file = os.environ.get("HIGHWATER_USER"), os.environ.get("HIGHWATER_TOKEN_FILE") or None
            token = None if user or token_file else os.environ.get("HIGHWATER_TOKEN") or None
        if bool(user) + (token is not None) + (token_file is not None) > 1:
            message = "give only one of user, token and token_file"
            raise ValueError(message)
        self._file = None if token_file is None else Path(token_file)
        self._header: str | None = None
        if user:
            self._header = "Basic " + base64.b64encode(f"{user}:{_password(user, password)}".encode()).decode()
        elif self._file:
            self._header = _bearer(read_text(self._file))
        elif token is not None:
            self._header = _bearer(token)

    def metadata(self) -> tuple[tuple[str, str], ...]:
        """Return the metadata of the next call."""
        if self._file:
            # The file may be missing or empty while it is replaced.
            with contextlib.suppress(OSError, ValueError):
                self._header = _bearer(read_text(self._file))
        return (("authorization", self._header),) if self._header else ()


class Access:
    """A client's credentials. Those that the program omits come from the HIGHWATER_* environment variables."""

    def __init__(
        self,
        login: Login,
        ca: str | os.PathLike[str] | None,
        certificate: str | os.PathLike[str] | None,
        certificate_key: str | os.PathLike[str] | None,
    ) -> None:
        ca = ca or os.environ.get("HIGHWATER_CA")
        certificate = certificate or os.environ.get("HIGHWATER_CERT")
        certificate_key = certificate_key or os.environ.get("HIGHWATER_CERT_KEY")
        if (certificate is None) != (certificate_key is None):
            message = "certificate and certificate_key must be given together"
            raise ValueError(message)
        self.login = login
        self.credentials: grpc.ChannelCredentials | None = None
        if ca or certificate:
            files = [read_pem(path) if path else None for path in (certificate_key, certificate)]
            roots = None if ca is None or str(ca) == SYSTEM else read_pem(ca)
            self.credentials = grpc.ssl_channel_credentials(roots, *files)


def _bearer(token: str) -> str:
    if not re.fullmatch(r"[!-~]+", token.strip()):
        message = "a token must be one line of ASCII characters without spaces"
        raise ValueError(message)
    return f"Bearer {token.strip()}"


def _password(user: str, password: str | None) -> str:
    if password is not None:
        return password
    if (password := os.environ.get("HIGHWATER_PASSWORD")) is not None:
        return password
    if file := os.environ.get("HIGHWATER_PASSWORD_FILE"):
        return read_text(file).rstrip("\r\n")
    message = f"the user {user} needs a password: give password, or set HIGHWATER_PASSWORD"
    raise ValueError(message)
