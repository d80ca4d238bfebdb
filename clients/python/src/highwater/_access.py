"""TLS and login settings."""

from __future__ import annotations

import base64
import os
from pathlib import Path

import grpc

SYSTEM = "system"


class Access:
    """A client's credentials. Those that the program omits come from the HIGHWATER_* environment variables."""

    def __init__(
        self,
        user: str | None,
        password: str | None,
        ca: str | os.PathLike[str] | None,
        certificate: str | os.PathLike[str] | None,
        certificate_key: str | os.PathLike[str] | None,
    ) -> None:
        user = user or os.environ.get("HIGHWATER_USER")
        ca = ca or os.environ.get("HIGHWATER_CA")
        certificate = certificate or os.environ.get("HIGHWATER_CERT")
        certificate_key = certificate_key or os.environ.get("HIGHWATER_CERT_KEY")
        if (certificate is None) != (certificate_key is None):
            message = "certificate and certificate_key must be given together"
            raise ValueError(message)
        self.metadata: tuple[tuple[str, str], ...] = ()
        if user:
            login = base64.b64encode(f"{user}:{_password(user, password)}".encode()).decode()
            self.metadata = (("authorization", f"Basic {login}"),)
        self.credentials: grpc.ChannelCredentials | None = None
        if ca or certificate:
            files = [Path(path).read_bytes() if path else None for path in (certificate_key, certificate)]
            roots = None if ca is None or str(ca) == SYSTEM else Path(ca).read_bytes()
            self.credentials = grpc.ssl_channel_credentials(roots, *files)


def _password(user: str, password: str | None) -> str:
    if password is not None:
        return password
    if (password := os.environ.get("HIGHWATER_PASSWORD")) is not None:
        return password
    if file := os.environ.get("HIGHWATER_PASSWORD_FILE"):
        return Path(file).read_text().rstrip("\r\n")
    message = f"the user {user} needs a password: give password, or set HIGHWATER_PASSWORD"
    raise ValueError(message)
