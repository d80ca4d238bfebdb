"""A pika connection with the few steps that most tests are made of."""

import contextlib
import uuid
from collections.abc import Callable, Iterator
from typing import Any, NamedTuple

import pika
import pytest

from cluster import until


class Delivery(NamedTuple):
    """A message as pika hands it over."""

    method: Any
    properties: pika.BasicProperties
    body: bytes


def unique() -> str:
    """Return a name that no other test uses."""
    return f"test-{uuid.uuid4().hex[:12]}"


def texts(deliveries: list[Delivery]) -> list[str]:
    """Return the bodies of messages."""
    return [delivery.body.decode() for delivery in deliveries]


def extensions(arguments: dict[str, Any]) -> dict[str, Any]:
    """Turn `max_length` into `x-max-length`."""
    return {f"x-{name.replace('_', '-')}": value for name, value in arguments.items()}


class Peer:
    """A connection with one channel, on which every publish waits for its confirm."""

    def __init__(self, url: str) -> None:
        self.connection = pika.BlockingConnection(pika.URLParameters(url))
        self._open_channel()

    def _open_channel(self) -> None:
        self.channel = self.connection.channel()
        self.channel.confirm_delivery()

    def queue(self, name: str = "", *, durable: bool = True, **arguments: Any) -> str:
        """Declare a queue, and return its name."""
        name = name or unique()
        self.channel.queue_declare(name, durable=durable, arguments=extensions(arguments))
        return name

    def exchange(self, kind: str, arguments: dict[str, Any] | None = None) -> str:
        """Declare an exchange, and return its name."""
        name = unique()
        self.channel.exchange_declare(name, kind, durable=True, arguments=arguments)
        return name

    def bound(self, exchange: str, key: str = "", arguments: dict[str, Any] | None = None) -> str:
        """Declare a queue in memory with one binding, and return its name."""
        queue = self.queue(durable=False)
        self.channel.queue_bind(queue, exchange, key, arguments)
        return queue

    def send(self, key: str, *bodies: str | bytes, exchange: str = "", **properties: Any) -> None:
        """Publish persistent messages."""
        for body in bodies:
            self.channel.basic_publish(exchange, key, body, pika.BasicProperties(delivery_mode=2, **properties))

    def consume(self, queue: str, *, prefetch: int = 1000, **arguments: Any) -> list[Delivery]:
        """Start a consumer that does not ack. The list grows during `wait`."""
        inbox: list[Delivery] = []
        self.channel.basic_qos(prefetch_count=prefetch)
        self.channel.basic_consume(
            queue, lambda _, *delivery: inbox.append(Delivery(*delivery)), arguments=extensions(arguments)
        )
        return inbox

    def wait(self, what: str, condition: Callable[[], object]) -> None:
        """Receive until a condition holds."""
        until(what, lambda: self.connection.process_data_events(0.005) or condition())

    def fill(self, inbox: list[Delivery], count: int) -> list[Delivery]:
        """Receive until a consumer has at least this many messages."""
        self.wait(f"{count} messages arrive", lambda: len(inbox) >= count)
        return inbox

    def take(self, queue: str, count: int, **arguments: Any) -> list[Delivery]:
        """Start a consumer, and wait for its first messages."""
        return self.fill(self.consume(queue, **arguments), count)

    def drain(self, queue: str) -> list[Delivery]:
        """Remove and return the messages that are ready."""
        found = iter(lambda: self.channel.basic_get(queue, auto_ack=True), (None, None, None))
        return [Delivery(*delivery) for delivery in found]

    def ready(self, queue: str) -> int | None:
        """Return the number of ready messages; None if there is no such queue."""
        try:
            return self.channel.queue_declare(queue, passive=True).method.message_count
        except pika.exceptions.ChannelClosedByBroker as error:
            if error.reply_code != 404:
                raise
            self._open_channel()
            return None

    @contextlib.contextmanager
    def refused(self, code: int, text: str) -> Iterator[None]:
        """Expect that the node closes the channel, and open another."""
        with pytest.raises(pika.exceptions.ChannelClosedByBroker) as caught:
            yield
        assert caught.value.reply_code == code
        assert text in caught.value.reply_text
        self._open_channel()
