"""A worker that answers with the price of an order."""

import highwater

CENTS = {"chair": 4900, "table": 19900}


def quote(message: highwater.Message) -> None:
    order = message.json()
    if order["item"] not in CENTS:
        message.reject("no such item")
        return
    message.ack({"cents": CENTS[order["item"]] * order["count"]})


if __name__ == "__main__":
    client = highwater.Client()
    client.create_topic("quotes")
    client.worker("quotes", "prices").run(quote)
