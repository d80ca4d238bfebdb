"""The driver of the Python client; README.md has the protocol. `Client` runs `AsyncClient`, so this tests both."""

import asyncio
import sys
import time
from pathlib import Path

import highwater

RESULT_SECONDS = 120


def handle(message: highwater.Message, gate: Path) -> None:
    """Keep the message until the gate exists."""
    try:
        print("started", message.text)
        while not gate.exists():
            time.sleep(0.02)
    except asyncio.CancelledError:
        print("cancelled", message.text)
        raise
    print("finished", message.text)
    message.ack(message.text.upper())


def main(client: highwater.Client) -> None:
    """Carry out the command in the arguments."""
    match sys.argv[1:]:
        case ["publish", topic]:
            for value in map(str.strip, sys.stdin):
                client.publish(topic, value)
                print("published", value)
        case ["read", topic, offset]:
            for record in client.replay(topic, int(offset), follow=True):
                print("record", record.text)
        case ["consume", topic, group]:
            for record in client.subscribe(topic, group=group):
                print("record", record.text)
        case ["work", topic, group, gate]:
            client.worker(topic, group).run(lambda message: handle(message, Path(gate)))
        case ["submit", topic, group, value]:
            job = client.submit(topic, group, value)
            print("submitted", value)
            print("result", client.result(job, timeout=RESULT_SECONDS).text)
        case ["request", topic, group, value]:
            print("result", client.request(topic, group, value, timeout=RESULT_SECONDS).text)
        case unknown:
            sys.exit(f"{unknown} is not a command of a driver: see README.md")


if __name__ == "__main__":
    try:
        with highwater.Client() as connected:
            main(connected)
    except highwater.HighwaterError as error:
        sys.exit(str(error))
