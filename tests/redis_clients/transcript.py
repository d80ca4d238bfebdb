"""Plays files of commands against a server, and compares or records its answers.

To record: python transcript.py HOST:PORT FILE...  The server must be an empty Redis.
"""

import shlex
import socket
import sys
import uuid
from pathlib import Path
from typing import Any

ANSWER = "  "
# These depend on the time, or on how Redis stores a stream.
MASKED = {b"radix-tree-keys", b"radix-tree-nodes", b"idmp-duration", b"idmp-maxsize", b"version", b"id", b"modules"}
IDLE = {b"idle", b"inactive"}
TIME_MIN = 10**12
IDLE_STEP = 10_000


class Wire:
    """A connection that keeps the types of answers apart, as no client library does."""

    def __init__(self, address: str) -> None:
        host, port = address.rsplit(":", 1)
        self.socket = socket.create_connection((host, int(port)), timeout=30)
        self.file = self.socket.makefile("rb")

    def close(self) -> None:
        """Close the connection."""
        self.file.close()
        self.socket.close()

    def send(self, *words: str | bytes) -> None:
        """Send a command."""
        self.socket.sendall(encoded(*words))

    def read(self) -> tuple[str, Any]:
        """Return the marker and the content of the next answer. The marker is empty at the end of the connection."""
        line = self.file.readline()
        marker, rest = line[:1].decode(), line[1:-2]
        if marker and marker in "$=" and rest != b"-1":
            return marker, self.file.read(int(rest) + 2)[:-2]
        if marker and marker in "*>~%" and rest != b"-1":
            return marker, [self.read() for _ in range(int(rest) * (2 if marker == "%" else 1))]
        return marker + rest.decode(errors="replace"), None

    def ask(self, *words: str | bytes) -> str:
        """Send a command, and return its answer as a line of text."""
        self.send(*words)
        return shown(self.read())


def encoded(*words: str | bytes) -> bytes:
    """Encode a command."""
    parts = [word.encode() if isinstance(word, str) else word for word in words]
    return b"*%d\r\n" % len(parts) + b"".join(b"$%d\r\n%s\r\n" % (len(part), part) for part in parts)


def shown(answer: tuple[str, Any]) -> str:
    """Format an answer without the parts that differ between runs."""
    marker, content = answer
    if isinstance(content, bytes):
        return repr(content)[1:]
    if content is None:
        return ":time" if marker.startswith(":") and TIME_MIN < int(marker[1:]) < 10 * TIME_MIN else marker
    texts, markers = [shown(item) for item in content], "".join(item[0][0] for item in content)
    idle = {"$$::": [2], "$*::": [2]}.get(markers, [])
    for index, (_, name) in enumerate(content[:-1]):
        if isinstance(name, bytes) and name in MASKED:
            texts[index + 1] = "?"
        idle += [index + 1] if isinstance(name, bytes) and name in IDLE else []
    for index in idle:
        if texts[index][1:].isdigit():
            texts[index] = f":{int(texts[index][1:]) // IDLE_STEP * IDLE_STEP}"
    return f"{marker}[{' '.join(texts)}]"


def play(address: str, text: str) -> str:
    """Return a transcript with the answers of this server. An @ stands for a prefix that no other run uses."""
    wire, prefix, lines = Wire(address), uuid.uuid4().hex[:8] + ".", []
    for line in text.splitlines():
        if line.startswith(ANSWER):
            continue
        lines.append(line)
        if line and not line.startswith("#"):
            words = shlex.split(line.replace("@", prefix))
            answer = shown(wire.read()) if words == ["..."] else wire.ask(*words)
            lines.append((ANSWER + answer.replace(prefix, "@")).rstrip())
    wire.close()
    return "\n".join(lines) + "\n"


if __name__ == "__main__":
    for path in map(Path, sys.argv[2:]):
        path.write_text(play(sys.argv[1], path.read_text()))
