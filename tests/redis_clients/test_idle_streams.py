"""A worker that names many streams in each read pays little for the idle ones."""

import statistics

from clients import connect

JOBS = 100


def cpu_seconds_of_jobs(nodes, client, keys):
    before = sum(map(nodes.cpu_seconds, nodes.ids))
    for number in range(JOBS):
        added = client.xadd(keys[0], {"job": number})
        read = client.xreadgroup("mail", "worker", dict.fromkeys(keys, ">"), block=5_000)
        assert read == [[keys[0], [(added, {"job": str(number)})]]]
    return sum(map(nodes.cpu_seconds, nodes.ids)) - before


def test_fifty_streams_cost_a_few_times_as_much_as_one(start):
    nodes = start(3)
    client = connect(nodes, 3, protocol=2)
    keys = [f"tenant-{number}" for number in range(50)]
    for key in keys:
        client.xgroup_create(key, "mail", 0, mkstream=True)
    ratios = []
    for _ in range(5):
        of_one = cpu_seconds_of_jobs(nodes, client, keys[:1])
        ratios.append(cpu_seconds_of_jobs(nodes, client, keys) / of_one)
    # With a call for each stream, the ratio is above 15.
    assert statistics.median(ratios) < 8, ratios
