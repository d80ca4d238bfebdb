"""A mirror, as an operator sees it on the command line."""

import time
from typing import Any

from nodes import Nodes, until
from topics import Topics


class Mirror:
    """Copies the topics and groups whose names begin with its own."""

    def __init__(self, nodes: Nodes, name: str) -> None:
        self.nodes, self.name = nodes, name
        self.copy = Topics(",".join(nodes.address("kafka", node) for node in nodes.ids))

    def create(self, source: str, options: str = "", *, fails: bool = False) -> str:
        """Create the mirror, and return its plan or the refusal."""
        return self.run("create", f"--from {source} --topic {self.name}* --group {self.name}* {options}", fails=fails)

    def run(self, verb: str, options: str = "", *, fails: bool = False) -> str:
        """Run `highwater mirror`."""
        return self.nodes.command(f"mirror {verb} {self.name} {options}", fails=fails)

    def status(self) -> Any:
        """Return the status as JSON."""
        return self.nodes.rows(f"mirror status {self.name}")[0]

    def topic(self, name: str | None = None) -> Any:
        """Return the status of a topic, by default of the one with the mirror's name."""
        found = [topic for topic in self.status()["topics"] if topic["name"] == (name or self.name)]
        return found[0] if found else {"state": None, "partitions": []}

    def groups(self) -> dict[str, Any]:
        """Return the status of each group."""
        return {group["name"]: group for group in self.status()["groups"]}

    def reach(self, *ends: int, topic: str | None = None) -> None:
        """Wait until the partitions of a topic are copied up to these offsets."""
        until(f"copied to {ends}", lambda: tuple(it["copied"] for it in self.topic(topic)["partitions"]) == ends)

    def catch_up(self) -> None:
        """Wait until the copies have all that the source has now."""
        began = time.monotonic()

        def has_all() -> bool:
            passed_ms = (time.monotonic() - began) * 1_000
            lag_ms = self.status()["lag_ms"]
            return lag_ms is not None and lag_ms < passed_ms

        until("the mirror has caught up", has_all)

    def pause(self, topic: str) -> None:
        """Pause a topic, and wait until no fetch of it is under way."""
        self.run("pause", topic)
        until("the pause has begun", lambda: self.topic(topic)["lag_ms"] > 2_000)

    def problem(self, text: str) -> str:
        """Wait until the mirror reports a problem with this text, and return its advice."""
        found = until(
            f"a problem with {text!r}", lambda: [it for it in self.status()["problems"] if text in it["text"]]
        )
        return found[0]["advice"]
