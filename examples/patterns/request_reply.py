"""Request and reply: a caller asks for a price, and a worker answers."""

import sys

import highwater

CENTS = {"tea": 450, "coffee": 300}


def quote(message: highwater.Message) -> None:
    item = message.text
    if item in CENTS:
        message.ack({"cents": CENTS[item]})
    else:
        message.reject(f"we do not sell {item}")


def ask(client: highwater.Client, item: str) -> None:
    try:
        reply = client.request("quotes", "pricing", item, timeout=30)
    except highwater.JobTimeoutError:
        print("no price: the service has not answered in time")
    except highwater.JobError as error:
        print("no price:", error.reason)
    else:
        print(item, "costs", reply.json()["cents"], "cents")


def main() -> None:
    with highwater.Client() as client:
        match sys.argv[1:]:
            case ["serve"]:
                client.worker("quotes", "pricing").run(quote)
            case ["ask", item]:
                ask(client, item)
            case _:
                sys.exit("usage: request_reply.py serve | request_reply.py ask ITEM")


main()
