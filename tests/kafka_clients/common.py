"""Shared code of the scripts: named steps, waits with a timeout, the gRPC command line, and requests to the harness.

A script is run as `python CLIENT.py BOOTSTRAP NODES [session]`, with HIGHWATER_BINARY and HIGHWATER_SERVER in its
environment. It exits with code 0, or prints a traceback. On standard output it can request that a node is killed; the
answer arrives on standard input (see `kill_leader`).
"""

import contextlib
import faulthandler
import json
import os
import socket
import struct
import subprocess
import sys
import time

BOOTSTRAP, NODES = sys.argv[1], int(sys.argv[2])

# Whether to run only a short session, for the transcripts (see `record_the_transcripts`).
SESSION = "session" in sys.argv[3:]

# A timeout for the whole script: if anything hangs, even inside a client, this prints a traceback of every thread.
faulthandler.dump_traceback_later(150, exit=True)

CODECS = ["none", "gzip", "snappy", "lz4", "zstd"]
# How often a value repeats its text. Each record must shrink by itself, because timing decides how many share a batch.
REPEATS = 20 if SESSION else 200


@contextlib.contextmanager
def step(name):
    """Prints the name and the duration of a step, to show where a test failed or what takes time."""
    print(f"{name} ...", flush=True)
    begun = time.monotonic()
    yield
    print(f"{name}: {time.monotonic() - begun:.1f} s", flush=True)


def wait_for(what, condition, seconds=40, pause=0.02):
    """Polls `condition` until its result is true, and returns it. Use `pause=0` for a condition that waits itself."""
    deadline = time.monotonic() + seconds
    while True:
        found = condition()
        if found:
            return found
        assert time.monotonic() < deadline, f"timeout after {seconds} s: {what}"
        time.sleep(pause)


def equal(found, due, what):
    assert found == due, f"{what}: found {found!r}, expected {due!r}"


def highwater(*arguments, lines=()):
    """Runs a command of the binary, which uses gRPC, and returns the lines that it prints."""
    command = [os.environ["HIGHWATER_BINARY"], *arguments]
    ran = subprocess.run(
        command, input="".join(f"{line}\n" for line in lines), text=True, capture_output=True, timeout=40
    )
    assert ran.returncode == 0, f"highwater {arguments}: {ran.stderr}"
    return ran.stdout.splitlines()


def find_coordinator(address: str, group: str) -> tuple[int, int]:
    """Returns the error code and the node with which a node answers FindCoordinator."""
    host, port = address.rsplit(":", 1)
    with socket.create_connection((host, int(port)), 30) as connection, connection.makefile("rb") as answers:
        request = struct.pack(">hhihh", 10, 0, 1, -1, len(group)) + group.encode()
        connection.sendall(struct.pack(">i", len(request)) + request)
        (length,) = struct.unpack(">i", answers.read(4))
        return struct.unpack_from(">ihi", answers.read(length))[1:]


def kill_node(node: int) -> None:
    equal(input(f"KILL NODE {node}\n"), "DONE", "the answer of the harness")


def kill_leader(topic, partition):
    """Requests that the leader of this partition is killed, and waits until that is done."""
    print(f"KILL LEADER {topic} {partition}", flush=True)
    answer = sys.stdin.readline()
    assert answer.startswith("KILLED "), f"the harness answers {answer!r}"


def kill_all_nodes():
    equal(input("KILL NODES\n"), "DONE", "the answer of the harness")


def start_nodes():
    """Requests that the killed nodes are started, and waits until they are ready."""
    equal(input("START NODES\n"), "DONE", "the answer of the harness")


def check_owners(assigned, partitions):
    """Returns whether each partition has one owner, and each member owns some; `assigned` has one set per member."""
    owned = [partition for of_member in assigned for partition in of_member]
    return all(assigned) and sorted(owned) == list(range(partitions))


def check_exactly_once(sent, found):
    """Checks that every value was stored once and in order. Both arguments map partitions to lists of values."""
    for partition, values in sent.items():
        equal(len(found[partition]), len(values), f"records of partition {partition}")
        equal(found[partition], values, f"order in partition {partition}")


def check_compressed(topic):
    """Checks that batches are stored compressed. Partition n has the same records as all others, sent with codec n."""

    shown = []

    def is_smaller():
        described = json.loads(highwater("topic", "describe", topic, "-o", "json")[0])
        sizes = [partition["size_bytes"] for partition in described["partitions"]]
        if sizes != shown:
            shown[:] = sizes
            print(f"bytes with {CODECS}: {sizes}", flush=True)
        return all(size < sizes[0] / 2 for size in sizes[1:])

    wait_for("compressed batches are smaller", is_smaller, seconds=10)
