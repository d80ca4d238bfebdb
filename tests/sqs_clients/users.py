"""Users with access keys, for the tests of clusters that need a login."""

import json
from typing import Any

from nodes import Nodes, until
from sdk import client, unique

AUDITED = {"auth.audit_topic": "audit"}


def require_logins(nodes: Nodes) -> Nodes:
    """Create the user `admin`, who runs all later commands."""
    nodes.command("topic create audit --partitions 1")
    [admin] = nodes.rows("user create admin")
    nodes.environment = {"HIGHWATER_USER": "admin", "HIGHWATER_PASSWORD": admin["password"]}
    return nodes


def audited(nodes: Nodes, **fields: str) -> list[Any]:
    """Wait for an event of the audit with these fields, and return all events."""

    def events() -> list[Any]:
        found = [json.loads(line) for line in nodes.command("consume audit --exit-at-end").splitlines()]
        return found if any(fields.items() <= it.items() for it in found) else []

    return until(f"the audit has {fields}", events)


class Key:
    """A new access key. Once it exists, every node also knows the earlier rules and quotas."""

    def __init__(self, nodes: Nodes, user: str = "admin", options: str = "") -> None:
        self.nodes, self.user, self.name = nodes, user, unique()
        [made] = nodes.rows(f"access-key create {self.name} {user} {options}")
        self.id, self.secret = made["id"], made["secret"]

    @classmethod
    def of_new_user(cls, nodes: Nodes, *rules: str, quota: str = "") -> "Key":
        """Create a user with rules such as `write topic:orders`."""
        user = unique()
        nodes.command(f"user create {user}")
        for rule in rules:
            nodes.command(f"acl allow {user} {rule}")
        if quota:
            nodes.command(f"quota set user:{user} {quota}")
        return cls(nodes, user)

    def client(self, service: str = "sqs", node: int = 1, **more: Any) -> Any:
        """Return a client that signs with the key."""
        return client(service, self.nodes.url(node), self.id, self.secret, **more)

    def delete(self) -> None:
        """Withdraw the key."""
        self.nodes.command(f"access-key delete {self.name} --yes")
