"""A proxy that makes a broker look to a mirror like one from before topics had ids."""

import contextlib
import select
import socket
import socketserver
import struct
import threading
from collections.abc import Iterator

# The last versions of Fetch and Metadata without ids.
LAST_VERSIONS = {1: 12, 3: 9}


def _read_frame(link: socket.socket) -> bytes:
    size = link.recv(4, socket.MSG_WAITALL)
    return size + link.recv(int.from_bytes(size, "big"), socket.MSG_WAITALL)


def _lowered(answer: bytes) -> bytes:
    rows = struct.iter_unpack(">hhh", answer[14:])
    lowered = (struct.pack(">hhh", key, first, LAST_VERSIONS.get(key, last)) for key, first, last in rows)
    return answer[:14] + b"".join(lowered)


class _Relay(socketserver.BaseRequestHandler):
    def handle(self) -> None:
        with contextlib.suppress(OSError), socket.create_connection(self.server.broker.split(":")) as broker:
            greeting = _read_frame(self.request)
            broker.sendall(greeting)
            if b"highwater-mirror" in greeting:
                self.request.sendall(_lowered(_read_frame(broker)))
            other = {broker: self.request, self.request: broker}
            while True:
                sender = select.select(other, [], [])[0][0]
                received = sender.recv(1 << 16)
                if not received:
                    return
                other[sender].sendall(received)


@contextlib.contextmanager
def without_topic_ids() -> Iterator[socketserver.TCPServer]:
    """Start the proxy. The caller sets its `broker` to an address, and lets that broker advertise the proxy."""
    with socketserver.ThreadingTCPServer(("127.0.0.1", 0), _Relay) as proxy:
        proxy.daemon_threads = True
        threading.Thread(target=proxy.serve_forever).start()
        try:
            yield proxy
        finally:
            proxy.shutdown()
