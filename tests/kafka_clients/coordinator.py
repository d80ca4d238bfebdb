"""A request for a coordinator that was just killed waits for the next one, because librdkafka soon stops asking."""

import socket
import struct

from common import BOOTSTRAP, equal, highwater, kill_leader, start_nodes, step, wait_for

GROUPS = [f"group-{number}".encode() for number in range(40)]


def errors(address):
    """Returns the error codes of a node's answers to FindCoordinator; none if the node is down."""
    host, port = address.rsplit(":", 1)
    codes = set()
    try:
        with socket.create_connection((host, int(port)), 30) as connection, connection.makefile("rb") as answers:
            for group in GROUPS:
                request = struct.pack(">hhihh", 10, 0, 1, -1, len(group)) + group
                connection.sendall(struct.pack(">i", len(request)) + request)
                (length,) = struct.unpack(">i", answers.read(4))
                codes.add(struct.unpack_from(">ih", answers.read(length))[1])
    except (ConnectionError, struct.error):
        return []
    return sorted(codes)


highwater("topic", "create", "any")
wait_for("coordinators", lambda: all(errors(address) == [0] for address in BOOTSTRAP.split(",")))

with step("one of librdkafka's three attempts succeeds during an election"):
    kill_leader("any", 0)
    for _ in range(3):
        answered = sorted(errors(address) for address in BOOTSTRAP.split(","))
    equal(answered, [[], [0], [0]], "the error codes of the nodes")
    start_nodes()
