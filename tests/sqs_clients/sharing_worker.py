"""A Celery application whose worker appends the argument of each task to the file that RESULTS names."""

import os
from pathlib import Path

from celery import Celery

app = Celery("sharing_worker", broker=os.getenv("AMQP_URL"))
app.conf.task_acks_late = True


@app.task(name="note")
def note(number: int) -> None:
    """Write down that the task has run."""
    with Path(os.environ["RESULTS"]).open("a") as results:
        results.write(f"{number}\n")
