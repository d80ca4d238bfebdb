"""Ordering by key: a worker handles several parcels at once, but the steps of each parcel one after the other."""

import asyncio

import highwater


async def track(message: highwater.Message) -> None:
    event = message.json()
    # One step fails once, to show what a retry does to the order.
    if event == {"parcel": "A", "step": "packed"} and message.attempt == 1:
        print("A failed")
        message.fail("the label printer is offline", retry_after=2)
        return
    print(event["parcel"], event["step"])


async def main() -> None:
    async with highwater.AsyncClient() as client:
        for step in ["packed", "shipped"]:
            for parcel in ["A", "B"]:
                await client.publish("parcels", {"parcel": parcel, "step": step}, key=parcel)
        await client.worker("parcels", "tracking", concurrency=4).run(track)


asyncio.run(main())
