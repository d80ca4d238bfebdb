"""Queues, retention and webhooks through the HTTP API."""

import http.server
import time

from api import DAY, HOUR, ask, create_queue, receive
from nodes import SECONDS_MAX


def test_five_retries_with_the_default_backoff(node):
    create_queue(node, max_attempts=6)
    ask(node, "POST topics/orders/messages", "order")
    for attempt in range(1, 7):
        [message] = receive(node)
        assert message["attempt"] == attempt
        ask(node, "POST queues/orders/billing/settle", {"fail": [message["lease"]]})
        node.advance(60)
    assert ask(node, "GET queues/orders/billing")["dead"] == 1


def test_a_delay_and_a_lease_end_at_their_times(node):
    create_queue(node, lease="3h")
    ask(node, "POST topics/orders/messages?delay=3h", "order")
    for attempt in (1, 2):
        node.advance(2 * HOUR)
        assert receive(node) == []
        node.advance(HOUR)
        assert [message["attempt"] for message in receive(node)] == [attempt]


def test_all_of_many_messages_have_expired_when_the_advance_returns(node):
    create_queue(node)
    for _ in range(5):
        ask(node, "POST topics/orders/batch", {"messages": [{"value": 1, "headers": {"ttl": "1h"}}] * 1_000})
    node.advance(HOUR)
    assert ask(node, "GET queues/orders/billing")["dead"] == 5_000


def test_a_schedule_has_run_when_the_advance_returns(node):
    create_queue(node)
    ask(node, "PUT schedules/orders/daily", {"every": "1d", "message": {"value": "report"}})
    node.advance(23 * HOUR)
    assert receive(node) == []
    node.advance(HOUR)
    assert [message["value"] for message in receive(node)] == ["report"]
    node.advance(3 * DAY)
    status = ask(node, "GET schedules/orders/daily")
    assert (status["stored"], status["missed"]) == (2, 2)


def test_retention_deletes_old_records(node):
    ask(node, "POST topics", {"name": "orders", "settings": {"retention.ms": "2d"}})
    ask(node, "POST topics/orders/messages", "order")
    node.advance(DAY)
    assert len(ask(node, "GET topics/orders/0/messages?from=start")["messages"]) == 1
    node.advance(2 * DAY)
    assert ask(node, "GET topics/orders/0/messages?from=start")["messages"] == []


def test_a_webhook_is_signed_with_the_real_time(node):
    timestamps = []

    class Receiver(http.server.BaseHTTPRequestHandler):
        def do_POST(self):
            timestamps.append(int(self.headers["webhook-timestamp"]))
            self.send_response(204)
            self.end_headers()

    with http.server.HTTPServer(("127.0.0.1", 0), Receiver) as server:
        ask(node, "POST topics", {"name": "orders"})
        ask(node, "PUT webhooks/shop", {"topic": "orders", "url": f"http://127.0.0.1:{server.server_port}/"})
        ask(node, "POST topics/orders/messages?delay=1h", "order")
        node.advance(HOUR)
        server.timeout = SECONDS_MAX
        server.handle_request()
    assert abs(timestamps[0] - time.time()) < 300
