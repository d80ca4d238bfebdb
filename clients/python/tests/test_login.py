"""Logins and encryption against a real node."""

from __future__ import annotations

import subprocess
from pathlib import Path

import pytest
from conftest import BINARY, Node

import highwater


def test_a_user_logs_in_with_the_password_or_a_token(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """Only a login is let in, from arguments, variables or a file. A user who may only write finds a topic."""
    node = Node(tmp_path / "data")
    try:
        password = node.run("user", "create", "admin")[0]["password"]
        with highwater.Client(node.address) as client, pytest.raises(highwater.HighwaterError) as error:
            client.create_topic("orders")
        assert error.value.code == "UNAUTHENTICATED"
        with highwater.Client(node.address, user="admin", password=password) as client:
            assert client.create_topic("orders")
        monkeypatch.setenv("HIGHWATER_USER", "admin")
        monkeypatch.setenv("HIGHWATER_PASSWORD", password)
        token = node.run("token", "create", "ci", "admin")[0]["secret"]
        monkeypatch.setenv("HIGHWATER_PASSWORD", token)
        with highwater.Client(node.address) as client:
            client.publish("orders", "one")
            assert next(client.subscribe("orders", from_start=True)).text == "one"

        file = tmp_path / "password"
        file.write_text("Grüße-2026-lang\r\n", "utf-16")
        node.run("user", "create", "shop", "--new-password-file", str(file))
        node.run("acl", "allow", "shop", "write", "topic:orders*")
        monkeypatch.delenv("HIGHWATER_PASSWORD")
        monkeypatch.setenv("HIGHWATER_PASSWORD_FILE", str(file))
        for encoding in ("utf-8-sig", "utf-16", "utf-16-be"):
            file.write_text("Grüße-2026-lang\r\n", encoding)
            with highwater.Client(node.address, user="shop") as client:
                assert not client.create_topic("orders")
                with pytest.raises(highwater.HighwaterError, match="PERMISSION_DENIED"):
                    client.create_topic("orders-new")
        file.write_text("Grüße-2026-lang", "cp1252")
        with pytest.raises(ValueError, match="save it as UTF-8"):
            highwater.Client(node.address, user="shop")
    finally:
        node.kill()


def test_a_connection_can_be_encrypted(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """Both sides show a certificate, the client one from Windows. With the wrong CA, a worker ends."""
    subprocess.run([BINARY, "cert", "create", "localhost", "--dir", str(tmp_path)], check=True, capture_output=True)
    files = {"certificate": "localhost.crt", "key": "localhost.key", "authority": "authority.crt"}
    for setting, name in {**files, "client_authority": "client-authority.crt"}.items():
        monkeypatch.setenv(f"HIGHWATER_TLS__{setting.upper()}", str(tmp_path / name))
    node = Node(tmp_path / "data")
    try:
        ca, certificate, key = (tmp_path / name for name in ["authority.crt", "client.crt", "client.key"])
        for file in (certificate, key):
            file.write_text(file.read_text(), "utf-16", newline="\r\n")
        with highwater.Client(node.address, ca=ca, certificate=certificate, certificate_key=key) as client:
            assert client.create_topic("orders")
        with (
            highwater.Client(node.address, ca=tmp_path / "client-authority.crt") as client,
            pytest.raises(highwater.HighwaterError, match="is not trusted"),
        ):
            client.worker("orders", "billing").run(print)
    finally:
        node.kill()


def test_half_of_a_login_is_refused() -> None:
    """A program learns at once what is missing."""
    with pytest.raises(ValueError, match="needs a password"):
        highwater.Client(user="admin")
    with pytest.raises(ValueError, match="must be given together"):
        highwater.Client(certificate="client.crt")
    with pytest.raises(ValueError, match="only one of"):
        highwater.Client(user="admin", password="secret", token="token")


def test_a_subscription_continues_with_the_next_token_of_its_file(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """The stream ends with the token that opened it, and is opened again."""
    node, file = Node(tmp_path / "data"), tmp_path / "token"
    try:
        monkeypatch.setenv("HIGHWATER_PASSWORD", node.run("user", "create", "admin")[0]["password"])
        monkeypatch.setenv("HIGHWATER_USER", "admin")
        first, second = (node.run("token", "create", name, "admin")[0]["secret"] for name in ["first", "second"])
        file.write_text(f"\ufeff{first}\r\n", "utf-8")
        with (
            highwater.Client(node.address, token_file=file) as client,
            highwater.Client(node.address, token=second) as other,
        ):
            other.create_topic("orders")
            other.publish("orders", "one")
            records = client.subscribe("orders", group="mail", from_start=True)
            assert next(records).text == "one"
            file.write_text(second)
            node.run("token", "delete", "first", "--yes")
            other.publish("orders", "two")
            assert any(record.text == "two" for record in records)
    finally:
        node.kill()
