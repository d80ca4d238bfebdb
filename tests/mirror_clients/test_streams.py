"""The copy of a stream has offsets without entries, which must not count."""

import pytest

from jobs import Stream
from mirror import Mirror
from topics import Topics


def values(stream):
    return [fields["value"] for _, fields in stream.redis.xrange(stream.name)]


def check_length(stream, expected):
    """Trim the entries one by one."""
    assert stream.redis.xtrim(stream.name, maxlen=len(expected), approximate=False) == 0
    while expected:
        assert (values(stream), stream.redis.xlen(stream.name)) == (expected, len(expected))
        expected = expected[1:]
        assert stream.redis.xtrim(stream.name, maxlen=len(expected), approximate=False) == 1


@pytest.mark.parametrize("keeps_first", [False, True])
def test_entries_that_were_deleted_before_their_copy_do_not_count_after_a_failover(start, keeps_first):
    source, mirror = start(1), Mirror(start(1), "main")
    jobs, results = Stream(source, "jobs"), Stream(source, "results")
    for stream in (jobs, results):
        stream.declare()
    jobs.send("old")
    mirror.run("create", f"--standby --from {source.address('kafka')}")
    mirror.catch_up()
    for stream in (jobs, results):
        mirror.pause(stream.name)
    for number in range(10):
        jobs.send(str(number))
    results.send("result")
    entries = [entry for entry, _ in jobs.redis.xrange(jobs.name)]
    jobs.redis.xdel(jobs.name, *entries[keeps_first:])
    jobs.send("new")
    mirror.run("resume", jobs.name)
    mirror.reach(12, topic=jobs.name)
    source.kill(1)
    mirror.run("failover", "--yes")
    check_length(Stream(mirror.nodes, "jobs"), ["old", "new"])


@pytest.mark.parametrize("options", ["--standby", "--topic jobs*"])
def test_markers_and_aborted_or_deleted_entries_do_not_count_after_a_promotion(start, options):
    source, mirror = start(1), Mirror(start(1), "main")
    jobs, there = Stream(source, "jobs"), Topics(source.address("kafka"))
    jobs.declare()
    jobs.send("first")
    producer = there.producer(transactional_id="writer")
    for value, end in (("aborted", producer.abort_transaction), ("committed", producer.commit_transaction)):
        producer.begin_transaction()
        there.write(jobs.name, [value], producer)
        end()
    jobs.redis.xdel(jobs.name, jobs.redis.xadd(jobs.name, {"value": "deleted"}))
    there.write(jobs.name, ["a", "b", "deleted", "c"], there.producer(linger_ms=1_000))
    jobs.redis.xdel(jobs.name, jobs.redis.xrange(jobs.name)[-2][0])
    jobs.send("last")
    mirror.run("create", f"{options} --from {source.address('kafka')}")
    mirror.catch_up()
    mirror.run("promote")
    check_length(Stream(mirror.nodes, "jobs"), ["first", "committed", "a", "b", "c", "last"])
