"""Tests the handler alone, and then with a real node."""

import highwater
from highwater import testing

from prices import quote


def test_an_unknown_item_is_rejected() -> None:
    outcome = testing.handle(quote, testing.message({"item": "piano", "count": 1}))
    assert outcome.kind == "reject"
    assert outcome.reason == "no such item"


def test_a_request_gets_the_price(highwater_client: highwater.Client) -> None:
    highwater_client.create_topic("quotes")
    with testing.running(highwater_client.worker("quotes", "prices"), quote):
        reply = highwater_client.request("quotes", "prices", {"item": "chair", "count": 2})
    assert reply.json() == {"cents": 9800}
