"""No single request stops a node or holds up another user, whoever sends it."""

import importlib
import re
from functools import partial

import pytest

from growth import expensive_requests
from scene import APP, SENDERS

# The operations that each front has at least. With fewer, its table was not understood.
FRONTS = {
    "grpc": 112,
    "kafka": 60,
    "amqp": 60,
    "amqp10": 12,
    "redis": 60,
    "sqs": 43,
    "http": 38,
    "management": 70,
    "console": 60,
}


@pytest.mark.parametrize("front", FRONTS)
def test_the_most_expensive_requests(front, scene, pytestconfig):
    operations = set()
    for operation, case in importlib.import_module(f"over_{front}").cases(scene):
        operations.add(operation)
        if not re.search(pytestconfig.getoption("--operations"), operation):
            continue
        for form, request in expensive_requests(case, pytestconfig.getoption("--forms")):
            for user in SENDERS:
                scene.withstands(f"{operation} by {user} with {form}", partial(case.send, user, request))
        answer = scene.withstands(f"{operation} as usual", partial(case.send, APP, case.encode(case.usual)))
        assert not isinstance(answer, Exception), f"the usual request of {operation} is malformed"
        scene.check_writes()
        scene.arrange()
    assert len(operations) >= FRONTS[front]
    scene.restart()
