"""pika as the publishers and the consumer of a durable queue in a chaos run: chaos.py QUEUE.

Each line of standard input has the current addresses of the nodes. When it ends, the script publishes once more, and
exits as soon as it has acked every confirmed message. It prints what happens as JSON lines, which the harness judges.
"""

import collections
import itertools
import json
import random
import sys
import threading
import time
from collections.abc import Callable

import pika
from pika.adapters.blocking_connection import BlockingChannel
from pika.adapters.utils.connection_workflow import AMQPConnectorException

QUEUE = sys.argv[1]
# Each has one message in flight.
PUBLISHERS = 3
PAUSE_SECONDS = 0.1
# The consumer always has this many unacked messages, so that every fault meets some.
HELD = 5
# After this many messages, a client moves to another node.
STAY = 100

addresses = input().split(",")
numbers = itertools.count()
confirmed: set[int] = set()
acked: set[int] = set()
ending = threading.Event()
printing = threading.Lock()


def say(step: str, **fields: object) -> None:
    """Report a step to the harness."""
    with printing:
        print(json.dumps({step: fields}), flush=True)


def publish(channel: BlockingChannel) -> bool:
    """Publish each number once, whatever becomes of it. Return True after the last one."""
    channel.confirm_delivery()
    for number in itertools.islice(numbers, STAY):
        is_last = ending.is_set()
        channel.basic_publish("", QUEUE, str(number), pika.BasicProperties(delivery_mode=2))
        confirmed.add(number)
        say("confirmed", number=number)
        if is_last:
            return True
        channel.connection.sleep(PAUSE_SECONDS)
    return False


def consume(channel: BlockingChannel) -> bool:
    """Receive messages, and ack each one a few messages later. Return True when none is left to wait for."""
    held: collections.deque[tuple[int, int]] = collections.deque()
    channel.basic_qos(prefetch_count=4 * HELD)
    for method, _, body in channel.consume(QUEUE, inactivity_timeout=0.1):
        if method:
            say("delivered", number=int(body), is_redelivered=method.redelivered)
            held.append((method.delivery_tag, int(body)))
        while len(held) > (0 if ending.is_set() else HELD):
            tag, number = held.popleft()
            acked.add(number)
            say("acked", number=number)
            channel.basic_ack(tag)
        if not any(publisher.is_alive() for publisher in publishers) and confirmed <= acked:
            return True
        if method and method.delivery_tag >= STAY:
            break
    return False


def keep_connected(work: Callable[[BlockingChannel], bool]) -> None:
    """Work on one random node after the other, until the work is done."""
    while True:
        address = random.choice(addresses)
        try:
            with pika.BlockingConnection(pika.URLParameters(f"amqp://{address}?heartbeat=3&stack_timeout=3")) as link:
                channel = link.channel()
                # Only at first, because declaring it again would hide that the cluster has forgotten it.
                channel.queue_declare(QUEUE, durable=True, passive=bool(confirmed))
                if work(channel):
                    return
        except (pika.exceptions.AMQPError, AMQPConnectorException, OSError) as error:
            print(f"{time.strftime('%X')} {work.__name__} at {address}: {error!r}", file=sys.stderr, flush=True)
            time.sleep(0.1)


publishers = [threading.Thread(target=keep_connected, args=[publish], daemon=True) for _ in range(PUBLISHERS)]
consumer = threading.Thread(target=keep_connected, args=[consume], daemon=True)
for thread in [*publishers, consumer]:
    thread.start()
for line in sys.stdin:
    addresses[:] = line.strip().split(",")
ending.set()
# With a limit, because the input also ends when the harness is killed.
consumer.join(120)
