"""An idempotent consumer: it charges each order once, however often the order is delivered."""

import sqlite3

import highwater

database = sqlite3.connect("billing.db")
database.executescript("""
    CREATE TABLE IF NOT EXISTS processed (id TEXT PRIMARY KEY NOT NULL);
    CREATE TABLE IF NOT EXISTS charges (customer TEXT NOT NULL, cents INTEGER NOT NULL);
""")


def charge(message: highwater.Message) -> None:
    order = message.json()
    with database:  # One transaction stores both the ID and the charge, or neither.
        inserted = database.execute("INSERT INTO processed VALUES (:id) ON CONFLICT DO NOTHING", order)
        if inserted.rowcount == 0:
            print("skipped", order["id"])
            return
        database.execute("INSERT INTO charges VALUES (:customer, :cents)", order)
    print("charged", order["id"])


with highwater.Client() as client:
    client.worker("sales", "charging").run(charge)
