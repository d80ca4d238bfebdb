"""A queue in each protocol, with the same three operations. Each returns when the node has confirmed it."""

from typing import Any

import pika

from clients import connect, take
from nodes import Nodes, until
from sdk import Queue, client


class Amqp:
    """A quorum queue behind an exchange."""

    def __init__(self, nodes: Nodes, name: str, node: int = 1) -> None:
        self.name = f"{name}-amqp"
        address = pika.URLParameters(f"amqp://guest:guest@{nodes.address('amqp', node)}/%2F")
        self.channel = pika.BlockingConnection(address).channel()
        self.channel.tx_select()

    def declare(self) -> None:
        """Create the queue."""
        self.channel.exchange_declare(self.name, "fanout", durable=True)
        self.channel.queue_declare(self.name, durable=True, arguments={"x-queue-type": "quorum"})
        self.channel.queue_bind(self.name, self.name)

    def send(self, job: str) -> None:
        """Add a job."""
        self.channel.basic_publish(self.name, "", job)
        self.channel.tx_commit()

    def take(self) -> tuple[str, Any] | None:
        """Lease a job, if there is one."""
        method, _, body = self.channel.basic_get(self.name)
        return method and (body.decode(), method.delivery_tag)

    def finish(self, lease: Any) -> None:
        """Acknowledge a job."""
        self.channel.basic_ack(lease)
        self.channel.tx_commit()


class Sqs:
    """A standard queue."""

    def __init__(self, nodes: Nodes, name: str, node: int = 1) -> None:
        self.name = f"{name}-sqs"
        self.queue = Queue(client("sqs", nodes.url(node)), f"{nodes.url(node)}/123456789012/{self.name}")

    def declare(self) -> None:
        """Create the queue."""
        self.queue.sqs.create_queue(QueueName=self.name, Attributes={"VisibilityTimeout": "600"})

    def send(self, job: str) -> None:
        """Add a job."""
        self.queue.send(job)

    def take(self) -> tuple[str, Any] | None:
        """Lease a job, if there is one."""
        return next(((it["Body"], it) for it in self.queue.receive(1)), None)

    def finish(self, lease: Any) -> None:
        """Acknowledge a job."""
        self.queue.delete(lease)


class Stream:
    """A Redis stream with a group."""

    def __init__(self, nodes: Nodes, name: str, node: int = 1) -> None:
        self.name, self.redis = f"{name}-stream", connect(nodes, node)

    def declare(self) -> None:
        """Create the queue."""
        self.redis.xgroup_create(self.name, "g", "0", mkstream=True)

    def send(self, job: str) -> None:
        """Add a job."""
        self.redis.xadd(self.name, {"value": job})

    def take(self) -> tuple[str, Any] | None:
        """Lease a job, if there is one."""
        return next(((fields["value"], entry) for entry, fields in take(self.redis, self.name, count=1)), None)

    def finish(self, lease: Any) -> None:
        """Acknowledge a job."""
        assert self.redis.xack(self.name, "g", lease) == 1


KINDS = (Amqp, Sqs, Stream)


def send_for_a_reason(queue: Amqp | Sqs | Stream) -> None:
    """Send a job so that a refusal has its reason. In AMQP, a nack or a failed commit has none."""
    if isinstance(queue, Amqp):
        connection = queue.channel.connection
        connection.channel().basic_publish(queue.name, "", "refused")
        until("the connection is closed", connection.process_data_events)
    else:
        queue.send("refused")
