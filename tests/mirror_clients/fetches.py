"""A relay in front of a node's Kafka port, which sees whether consumers wait for records or ask without a pause."""

import contextlib
import socket
import socketserver
import struct
import threading
import time
from collections.abc import Iterator

FETCH = 1
# A fetch that is open for this long is waiting at the node. The consumers let it wait for a second or more.
WAITING_SECONDS = 0.5


def frames(connection: socket.socket) -> Iterator[bytes]:
    """Yield requests or answers, each with its length."""
    with connection.makefile("rb") as stream:
        while length := stream.read(4):
            yield length + stream.read(int.from_bytes(length, "big"))


class Fetches(socketserver.ThreadingTCPServer):
    """The node advertises `address`, and `onward` is set to the one on which it listens."""

    daemon_threads = True
    request_queue_size = 256

    def __init__(self) -> None:
        super().__init__(("127.0.0.1", 0), socketserver.BaseRequestHandler)
        self.address = f"127.0.0.1:{self.server_address[1]}"
        self.onward = ""
        # For each connection: the client id, and the time of the fetch that is open, if one is.
        self._open: dict[socket.socket, tuple[str, float | None]] = {}
        threading.Thread(target=self.serve_forever, daemon=True).start()

    def finish_request(self, request: socket.socket, _client_address: object) -> None:
        """Relay one connection, a request at a time."""
        host, port = self.onward.split(":")
        with contextlib.suppress(OSError, StopIteration), socket.create_connection((host, int(port))) as node:
            answers = frames(node)
            for frame in frames(request):
                api, id_bytes = struct.unpack_from(">4xh6xh", frame)
                client = frame[14 : 14 + id_bytes].decode()
                if api == FETCH:
                    self._open[request] = (client, time.monotonic())
                node.sendall(frame)
                request.sendall(next(answers))
                if api == FETCH:
                    self._open[request] = (client, None)
        self._open.pop(request, None)

    def is_waiting(self, client: str) -> bool:
        """Return whether a consumer waits at the node, on all connections on which it fetches."""
        times = [since for name, since in self._open.copy().values() if name == client]
        return bool(times) and all(since and time.monotonic() - since > WAITING_SECONDS for since in times)

    def close(self) -> None:
        """Accept no more connections."""
        self.shutdown()
        self.server_close()
