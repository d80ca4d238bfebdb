"""A request for a coordinator that was just killed waits for the next one, because librdkafka soon stops asking."""

import struct

from common import BOOTSTRAP, equal, find_coordinator, highwater, kill_leader, start_nodes, step, wait_for

GROUPS = [f"group-{number}" for number in range(40)]


def errors(address):
    """Returns the error codes of a node's answers to FindCoordinator; none if the node is down."""
    try:
        return sorted({find_coordinator(address, group)[0] for group in GROUPS})
    except (ConnectionError, struct.error):
        return []


highwater("topic", "create", "any")
wait_for("coordinators", lambda: all(errors(address) == [0] for address in BOOTSTRAP.split(",")))

with step("one of librdkafka's three attempts succeeds during an election"):
    kill_leader("any", 0)
    for _ in range(3):
        answered = sorted(errors(address) for address in BOOTSTRAP.split(","))
    equal(answered, [[], [0], [0]], "the error codes of the nodes")
    start_nodes()
