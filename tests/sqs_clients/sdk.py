"""Clients of boto3, and short forms of what the tests do with them."""

import contextlib
import functools
import json
import sys
import uuid
from collections.abc import Iterable, Iterator
from typing import Any

import boto3
import botocore.config
import botocore.exceptions
import botocore.session
import pytest

from nodes import SECONDS_MAX, until

Message = dict[str, Any]


@functools.cache
def _session(*, query: bool) -> boto3.Session:
    core = botocore.session.Session()
    if query:
        # The service models of an older botocore, which tests/examples/install puts there.
        core.set_config_variable("data_path", f"{sys.prefix}/query-models")
    return boto3.Session(botocore_session=core)


def client(service: str, url: str, key: str = "test", secret: str = "test", *, query: bool = False, **more: Any) -> Any:
    """Return a client that neither retries nor checks its input. With `query`, SQS uses the Query protocol."""
    defaults = {"retries": {"total_max_attempts": 1}, "parameter_validation": False, "read_timeout": SECONDS_MAX}
    config = botocore.config.Config(**defaults | more)
    made = _session(query=query).client(
        service, endpoint_url=url, aws_access_key_id=key, aws_secret_access_key=secret, config=config
    )
    assert not query or made.meta.service_model.protocol == "query"
    return made


def unique(suffix: str = "") -> str:
    """Return a name that no other test uses."""
    return f"t{uuid.uuid4().hex[:12]}{suffix}"


def bodies(messages: list[Message]) -> list[str]:
    """Return the bodies of messages."""
    return [it["Body"] for it in messages]


def entries(texts: Iterable[str], **more: Any) -> list[dict[str, Any]]:
    """Return the entries of a batch that sends these bodies."""
    return [{"Id": str(number), "MessageBody": text, **more} for number, text in enumerate(texts)]


def handles(messages: list[Message], **more: Any) -> list[dict[str, Any]]:
    """Return the entries of a batch about these messages."""
    return [{"Id": str(number), "ReceiptHandle": it["ReceiptHandle"], **more} for number, it in enumerate(messages)]


@contextlib.contextmanager
def refused(code: str, text: str = "") -> Iterator[None]:
    """Expect an error with exactly this code, whose message contains the text."""
    with pytest.raises(botocore.exceptions.ClientError) as caught:
        yield
    error = caught.value.response["Error"]
    assert error["Code"] == code, error
    assert text in error["Message"], error


class Queue:
    """A queue, as one client reaches it. Every action of the client is a method, which fills in `QueueUrl`."""

    def __init__(self, sqs: Any, url: str) -> None:
        self.sqs, self.url, self.name = sqs, url, url.rsplit("/", 1)[1]

    @classmethod
    def create(cls, sqs: Any, *, fifo: bool = False, **attributes: object) -> "Queue":
        """Create a queue with a new name."""
        texts = {name: str(value) for name, value in attributes.items()} | ({"FifoQueue": "true"} if fifo else {})
        return cls(sqs, sqs.create_queue(QueueName=unique(".fifo" if fifo else ""), Attributes=texts)["QueueUrl"])

    def __getattr__(self, action: str) -> Any:
        return functools.partial(getattr(self.sqs, action), QueueUrl=self.url)

    def via(self, sqs: Any) -> "Queue":
        """Return the same queue for another client."""
        return Queue(sqs, self.url)

    @property
    def arn(self) -> str:
        """The ARN of the queue."""
        return self.attributes("QueueArn")["QueueArn"]

    def as_target(self, receives: int) -> str:
        """Return a redrive policy that has this queue for its dead letters."""
        return json.dumps({"deadLetterTargetArn": self.arn, "maxReceiveCount": receives})

    def attributes(self, *names: str) -> dict[str, str]:
        """Return these attributes, or all."""
        return self.get_queue_attributes(AttributeNames=list(names or ["All"])).get("Attributes", {})

    def counts(self) -> tuple[int, ...]:
        """Return the numbers of messages that are visible, in flight and delayed."""
        found = self.attributes()
        return tuple(int(found[f"ApproximateNumberOfMessages{it}"]) for it in ("", "NotVisible", "Delayed"))

    def send(self, *texts: str, **more: Any) -> list[Any]:
        """Send messages one by one, and return the answers."""
        return [self.send_message(MessageBody=text, **more) for text in texts]

    def receive(self, count: int = 10, **more: Any) -> list[Message]:
        """Receive once, with all attributes."""
        asked = {"MaxNumberOfMessages": count, "AttributeNames": ["All"], "MessageAttributeNames": ["All"]}
        return self.receive_message(**asked | more).get("Messages", [])

    def take(self, count: int, **more: Any) -> list[Message]:
        """Receive until this many messages have arrived."""
        taken: list[Message] = []

        def has_all() -> bool:
            taken.extend(self.receive(min(10, count - len(taken)), WaitTimeSeconds=5, **more))
            return len(taken) == count

        until(f"{count} messages from {self.name}", has_all)
        return taken

    def delete(self, *messages: Message) -> None:
        """Delete messages one by one."""
        for it in messages:
            self.delete_message(ReceiptHandle=it["ReceiptHandle"])

    def hide(self, message: Message, seconds: int) -> None:
        """Change the visibility timeout of a message; 0 gives it back."""
        self.change_message_visibility(ReceiptHandle=message["ReceiptHandle"], VisibilityTimeout=seconds)
