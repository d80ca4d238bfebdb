"""An outbox: an order and its event are stored in one transaction of PostgreSQL, and a relay publishes the event."""

import contextlib
import os
import sys
import time

import highwater
import psycopg
from psycopg.types.json import Jsonb

TABLES = """
    CREATE TABLE IF NOT EXISTS orders (id text PRIMARY KEY, customer text NOT NULL, cents integer NOT NULL);
    CREATE TABLE IF NOT EXISTS outbox (id bigserial PRIMARY KEY, key text NOT NULL, event jsonb NOT NULL);
"""
POLL_SECONDS = 0.2


def place(database: psycopg.Connection, order_id: str, customer: str, cents: int) -> None:
    order = {"id": order_id, "customer": customer, "cents": cents}
    with database.transaction():
        database.execute("INSERT INTO orders VALUES (%(id)s, %(customer)s, %(cents)s)", order)
        database.execute("INSERT INTO outbox (key, event) VALUES (%s, %s)", [customer, Jsonb(order)])
    print("placed", order_id)


def relay_oldest(database: psycopg.Connection, client: highwater.Client) -> bool:
    """Publish the oldest event. Return False if there is none."""
    with database.transaction():
        row = database.execute("SELECT id, key, event FROM outbox ORDER BY id LIMIT 1 FOR UPDATE").fetchone()
        if row is None:
            return False
        row_id, key, event = row
        client.publish("sales", event, key=key)
        database.execute("DELETE FROM outbox WHERE id = %s", [row_id])
    print("published", event["id"])
    return True


def relay(database: psycopg.Connection) -> None:
    with highwater.Client() as client, contextlib.suppress(KeyboardInterrupt):
        client.create_topic("sales")
        while True:
            if not relay_oldest(database, client):
                time.sleep(POLL_SECONDS)


def main() -> None:
    url = os.environ.get("DATABASE_URL")
    if not url:
        sys.exit("DATABASE_URL is not set; set it to a database of PostgreSQL, such as postgresql://localhost/shop")
    with psycopg.connect(url, autocommit=True) as database:
        match sys.argv[1:]:
            case ["create-tables"]:
                database.execute(TABLES)
            case ["place", order_id, customer, cents]:
                place(database, order_id, customer, int(cents))
            case ["relay"]:
                relay(database)
            case _:
                sys.exit("usage: outbox.py create-tables | outbox.py place ID CUSTOMER CENTS | outbox.py relay")


main()
