"""An HTTP endpoint on loopback for subscriptions of SNS."""

import base64
import hashlib
import http.server
import json
import re
import ssl
import threading
import time
import urllib.request
from collections.abc import Callable
from typing import Any, NamedTuple

from nodes import SECONDS_MAX, until

SIGNED = ("Message", "MessageId", "Subject", "SubscribeURL", "Timestamp", "Token", "TopicArn", "Type")


class Call(NamedTuple):
    """A request that the endpoint has got."""

    headers: dict[str, str]
    body: str
    at: float

    @property
    def envelope(self) -> Any:
        """The body as JSON."""
        return json.loads(self.body)


def visit(url: str) -> str:
    """Open an address from an envelope, without a login."""
    assert url.startswith("http://127.0.0.1:")
    with urllib.request.urlopen(url, timeout=SECONDS_MAX) as response:
        return response.read().decode()


def is_authentic(envelope: dict[str, str]) -> bool:
    """Verify the RSA signature of an envelope with the certificate that it names."""
    certificate = ssl.PEM_cert_to_DER_cert(visit(envelope["SigningCertURL"]))
    [modulus] = re.findall(rb"\x02\x82\x01\x01\x00(.{256})\x02\x03\x01\x00\x01", certificate, re.DOTALL)
    signature = int.from_bytes(base64.b64decode(envelope["Signature"]))
    padded = pow(signature, 65_537, int.from_bytes(modulus)).to_bytes(256)
    text = "".join(f"{name}\n{envelope[name]}\n" for name in SIGNED if name in envelope)
    digest = hashlib.new({"1": "sha1", "2": "sha256"}[envelope["SignatureVersion"]], text.encode()).digest()
    return padded.startswith(b"\x00\x01\xff") and padded.endswith(digest)


class Endpoint(http.server.ThreadingHTTPServer):
    """Records all calls. `status` chooses the answer to a notification."""

    request_queue_size = 64

    def __init__(self) -> None:
        super().__init__(("127.0.0.1", 0), _Handler)
        self.calls: list[Call] = []
        self.status: Callable[[Call], int] = lambda _: 200
        self.url = f"http://127.0.0.1:{self.server_port}/hook"
        threading.Thread(target=self.serve_forever, args=[0.02], daemon=True).start()

    def got(self, count: int, kind: str = "Notification") -> list[Call]:
        """Wait for at least this many calls of a kind, and return all."""

        def of_kind() -> list[Call]:
            return [it for it in self.calls if it.headers["x-amz-sns-message-type"] == kind]

        until(f"{count} calls of the type {kind}", lambda: len(of_kind()) >= count)
        return of_kind()

    def subscribe(self, sns: Any, topic: str, **attributes: str) -> str:
        """Subscribe and confirm, and return the ARN of the subscription."""
        sns.subscribe(TopicArn=topic, Protocol="http", Endpoint=self.url, Attributes=attributes)
        token = self.got(1, "SubscriptionConfirmation")[-1].envelope["Token"]
        return sns.confirm_subscription(TopicArn=topic, Token=token)["SubscriptionArn"]


class _Handler(http.server.BaseHTTPRequestHandler):
    server: Endpoint

    def do_POST(self) -> None:
        headers = {name.lower(): value for name, value in self.headers.items()}
        call = Call(headers, self.rfile.read(int(headers["content-length"])).decode(), time.monotonic())
        status = self.server.status(call) if headers["x-amz-sns-message-type"] == "Notification" else 200
        self.server.calls.append(call)
        self.send_response(status)
        self.send_header("Content-Length", "0")
        self.end_headers()

    def log_message(self, *_: object) -> None:
        pass
