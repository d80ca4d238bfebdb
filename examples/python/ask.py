"""Asks for prices: with a job, and with requests."""

import highwater

client = highwater.Client()
client.create_topic("quotes")

job = client.submit("quotes", "prices", {"item": "chair", "count": 4})
print("submitted", job)
print("result", client.result(job).json())

for item in ["table", "piano"]:
    try:
        reply = client.request("quotes", "prices", {"item": item, "count": 1}, timeout=20)
        print(item, reply.json())
    except highwater.JobError as error:
        print(item, "failed:", error.reason)
