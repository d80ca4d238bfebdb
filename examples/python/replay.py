"""Reads the changes of the stock again: from a position, from an offset, and from a time."""

from datetime import datetime, timedelta, timezone

import highwater

client = highwater.Client()
client.create_topic("stock", partitions=3)
client.publish("stock", "delivered", key="chair")
sold = client.publish("stock", "sold", key="chair")
client.publish("stock", "returned", key="chair")

for record in client.replay("stock", sold):
    print("from the sale:", record.offset, record.text)

for record in client.replay("stock", 2, partition=sold.partition):
    print("from offset 2:", record.offset, record.text)

an_hour_ago = datetime.now(timezone.utc) - timedelta(hours=1)
print("the last hour:", [record.text for record in client.replay("stock", an_hour_ago)])
