"""Consumers of each Kafka client, which run until they are killed.

A program gets the name of the client, the server, and a list of jobs as JSON. A job is a consumer: its `name`, whether
it reads only `committed` records, the most `bytes` of a partition in an answer, and its `starts` by topic. The program
prints the name, the topic and the offset of each record.
"""

import json
import os
import subprocess
import uuid
from pathlib import Path

from fetches import Fetches
from nodes import SECONDS_MAX, until

PROGRAMS = Path(__file__).parent.parent / "kafka_clients"
JAVA = ["java", "-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC", "-Dorg.slf4j.simpleLogger.defaultLogLevel=error"]
# The variable that says where a client is installed. With the protocol of Kafka 2.1, sarama fetches in the same version
# as kafka-go, and needs another answer.
VARIABLES = {
    "java": "JARS",
    "librdkafka": "KAFKA_PYTHON",
    "kafka-python": "KAFKA_PYTHON",
    "franz-go": "GO_OFFSETS",
    "sarama": "GO_OFFSETS",
    "sarama-2.1": "GO_OFFSETS",
    "kafka-go": "GO_OFFSETS",
    "kafkajs": "NODE_PATH",
}
CLIENTS = [client for client, variable in VARIABLES.items() if variable in os.environ]


def program(client: str) -> list[str | Path]:
    """Return the command of a client."""
    installed = os.environ[VARIABLES[client]]
    return {
        "JARS": [*JAVA, "-cp", f"{installed}/*", PROGRAMS / "java/Offsets.java"],
        "KAFKA_PYTHON": [installed, PROGRAMS / "offsets.py"],
        "GO_OFFSETS": [installed],
        "NODE_PATH": ["node", PROGRAMS / "offsets.cjs"],
    }[VARIABLES[client]]


class Readers:
    """The consumers of one client: from each of some positions, in both isolation levels, with and without room."""

    def __init__(self, client: str, fetches: Fetches, positions: list[dict[str, int]], folder: Path) -> None:
        self.fetches = fetches
        self.output = folder / client
        self.jobs = [
            {"name": f"{client}-{uuid.uuid4().hex[:8]}", "committed": committed, "bytes": room, "starts": starts}
            for starts in positions
            for committed in (False, True)
            for room in (1, 1 << 20)
        ]
        command = ["setpriv", "--pdeathsig", "KILL", *program(client), client, fetches.address, json.dumps(self.jobs)]
        with self.output.open("wb") as output:
            self.process = subprocess.Popen(command, stdout=output)

    def have_read(self, offsets: dict[str, list[int]]) -> bool:
        """Return whether all have read these records from their starts on. Fail if one has read anything else."""
        assert self.process.poll() is None
        lines = [line.split() for line in self.output.read_text().split("\n")[:-1]]
        is_complete = True
        for job in self.jobs:
            for topic, start in job["starts"].items():
                wanted = [offset for offset in offsets[topic] if offset >= start]
                read = [int(line[2]) for line in lines if line[:2] == [job["name"], topic]]
                assert read == wanted[: len(read)], f"{topic}: {read[:20]} instead of {wanted}, in {job}"
                is_complete &= read == wanted
        return is_complete

    def expect(self, offsets: dict[str, list[int]]) -> None:
        """Wait until all have read these records once, and have reached the end, where alone a node lets them wait."""
        # The programs of all clients start at the same time.
        until("all records are read", lambda: self.have_read(offsets), 3 * SECONDS_MAX)
        busy = {job["name"] for job in self.jobs}

        def have_waited() -> bool:
            busy.difference_update([name for name in busy if self.fetches.is_waiting(name)])
            return self.have_read(offsets) and not busy

        until("all consumers wait for more", have_waited)

    def close(self) -> None:
        """End the program."""
        with self.process:
            self.process.kill()
