"""A Celery application whose results come back through the broker."""

import os

from celery import Celery, Task

app = Celery("tasks", broker=os.getenv("AMQP_URL"), backend="rpc://")


@app.task
def square(number: int) -> int:
    """Succeed for a number, and fail for anything else."""
    return number**2


@app.task(bind=True, acks_late=True)
def succeed_at_attempt(task: Task, attempt: int) -> int:
    """Retry until that attempt, and return the number of retries."""
    if task.request.retries + 1 < attempt:
        raise task.retry(countdown=0)
    return task.request.retries
