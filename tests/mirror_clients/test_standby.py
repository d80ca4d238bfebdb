"""A standby of three nodes for a cluster of three, and what it refuses."""

import itertools
import math
import shutil
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from datetime import datetime

import pytest

from jobs import KINDS, Amqp, Sqs, Stream, send_for_a_reason
from mirror import Mirror
from nodes import until
from topics import Topics


class Work:
    """Sends jobs and finishes them until its node is gone. Every fifth job stays leased."""

    def __init__(self, kind, nodes, node):
        self.kind, self.nodes, self.node = kind, nodes, node
        # The times at which the node has confirmed each job, and its end.
        self.sent, self.finished, self.begun = {}, {}, set()

    def run(self):
        queue = self.kind(self.nodes, "busy", self.node)
        queue.declare()
        for number in itertools.count():
            queue.send(str(number))
            self.sent[str(number)] = time.monotonic()
            # One in four turns takes nothing, so a backlog grows.
            if number % 4 and (taken := queue.take()) and int(taken[0]) % 5:
                self.begun.add(taken[0])
                queue.finish(taken[1])
                self.finished[taken[0]] = time.monotonic()


def drain(queue):
    queue.send("last")
    jobs = []
    while "last" not in jobs:
        job, lease = until("a job", queue.take)
        queue.finish(lease)
        jobs.append(job)
    return jobs[:-1]


def test_a_failover_with_busy_queues_loses_only_the_time_that_it_shows(start):
    source, mirror = start(3), Mirror(start(3), "main")
    mirror.run("create", f"--standby --from {','.join(source.address('kafka', node) for node in source.ids)}")
    works = [Work(kind, source, node) for node, kind in enumerate(KINDS, 1)]

    def complete_at():
        """Return a time up to which the standby has everything."""
        asked, status = time.monotonic(), mirror.status()
        is_known = status["lag_ms"] is not None and len(status["topics"]) == len(works)
        return asked - status["lag_ms"] / 1_000 if is_known else -math.inf

    def await_progress():
        goals = [len(it.finished) + 30 for it in works]
        until("jobs are finished", lambda: all(len(it.finished) >= n for it, n in zip(works, goals, strict=True)))
        now = time.monotonic()
        until("the standby has them", lambda: complete_at() > now)

    with ThreadPoolExecutor() as pool:
        running = [pool.submit(it.run) for it in works]
        try:
            await_progress()
            mirror.nodes.kill(2)
            await_progress()
            mirror.nodes.start()
            await_progress()
            assert [it.exception() for it in running if it.done()] == []
            safe_at = complete_at()
        finally:
            source.kill(*source.ids)
    safe_at = max(safe_at, complete_at())
    mirror.run("failover", "--yes")
    for node, work in enumerate(works, 1):
        jobs = drain(work.kind(mirror.nodes, "busy", node))
        assert len(jobs) == len(set(jobs))
        assert {job for job, at in work.finished.items() if at < safe_at}.isdisjoint(jobs), work.kind
        assert {job for job, at in work.sent.items() if at < safe_at} - work.begun <= set(jobs), work.kind


def test_a_job_stays_until_its_dead_letter_is_copied_and_each_protocol_shows_the_repetition(start):
    source, mirror = start(1), Mirror(start(1), "moved")
    jobs = Amqp(source, "moved")
    jobs.channel.queue_declare("failed", durable=True)
    route = {"x-dead-letter-exchange": "", "x-dead-letter-routing-key": "failed"}
    jobs.channel.queue_declare(jobs.name, durable=True, arguments=route)
    jobs.channel.basic_publish("", jobs.name, "job")
    jobs.channel.tx_commit()
    for queue in (Amqp(source, "waiting"), Sqs(source, "moved"), Stream(source, "moved")):
        queue.declare()
        queue.send("job")
    mirror.run("create", f"--standby --from {source.address('kafka')}")
    mirror.catch_up()
    mirror.pause("failed")
    jobs.channel.basic_reject(until("the job", jobs.take)[1], requeue=False)
    jobs.channel.tx_commit()
    mirror.problem("waits for topic 'failed'")
    source.kill(1)
    mirror.run("failover", "--yes")
    channel = Amqp(mirror.nodes, "moved").channel
    assert until("the job", lambda: channel.basic_get(jobs.name)[0] or channel.basic_get("failed")[0])
    assert until("the other job", lambda: channel.basic_get("waiting-amqp")[0]).redelivered
    stream, sqs = Stream(mirror.nodes, "moved"), Sqs(mirror.nodes, "moved")
    until("the entry", stream.take)
    assert stream.redis.xpending_range(stream.name, "g", "-", "+", 1)[0]["times_delivered"] == 2
    sqs.send("new")
    counts = {it["Body"]: it["Attributes"]["ApproximateReceiveCount"] for it in sqs.queue.take(2)}
    assert counts == {"job": "2", "new": "1"}


def test_a_position_waits_for_the_results_that_were_written_before_it(start):
    source, mirror = start(1), Mirror(start(1), "input")
    there = Topics(source.address("kafka"))
    for topic in ("input", "output"):
        there.create(topic)
    there.write("input", "ab")
    mirror.run("create", f"--standby --from {there.address}")
    for offset, result in enumerate("AB", 1):
        mirror.catch_up()
        if result == "B":
            mirror.pause("output")
        there.write("output", result)
        there.commit("input", "input", offset)
    # The definitions are read before the positions, so a whole round lies between these two.
    for name in ("first", "second"):
        source.command(f"vhost create {name}")
        until("a round has begun", lambda name=name: name in mirror.nodes.command("vhost list"))
    source.kill(1)
    mirror.run("failover", "--yes")
    assert mirror.copy.values("output") == ["A"]
    assert mirror.copy.offsets("input") == [1]


@pytest.mark.parametrize("deletes_stream", [False, True])
def test_a_job_stays_if_its_result_was_processed_and_deleted_before_it_was_copied(start, deletes_stream):
    source, mirror = start(1), Mirror(start(1), "chain")
    first, second, third = (Stream(source, name) for name in ("first", "second", "third"))
    for stream in (first, second, third):
        stream.declare()
    first.send("job")
    mirror.run("create", f"--standby --from {source.address('kafka')}")
    mirror.catch_up()
    for jobs, results in ((first, second), (second, third)):
        mirror.pause(results.name)
        job, entry = until("the job", jobs.take)
        results.send(job)
        assert jobs.redis.xdel(jobs.name, entry) == 1
        mirror.problem(f"waits for topic '{second.name}'")
    if deletes_stream:
        assert second.redis.delete(second.name) == 1
    else:
        mirror.run("resume", second.name)
    mirror.problem(f"waits for topic '{third.name}'")
    source.kill(1)
    mirror.run("failover", "--yes")
    assert Stream(mirror.nodes, "first").redis.xlen(first.name) == 1


def test_a_standby_keeps_up_with_a_backlog_whose_start_moves_faster_than_it_can_ask(start):
    source, mirror = start(1), Mirror(start(1), "busy")
    stream, done = Stream(source, "busy"), threading.Event()
    stream.declare()
    mirror.run("create", f"--standby --from {source.address('kafka')}")
    mirror.catch_up()
    mirror.pause(stream.name)
    pipeline = stream.redis.pipeline(transaction=False)
    for _ in range(30_000):
        pipeline.xadd(stream.name, {"value": "job"})
    backlog = pipeline.execute()

    def work():
        for entry in itertools.takewhile(lambda _: not done.is_set(), backlog):
            stream.redis.xtrim(stream.name, minid=entry, approximate=False)

    with ThreadPoolExecutor() as pool:
        working = pool.submit(work)
        try:
            until("the first job is deleted", lambda: stream.redis.xlen(stream.name) < 30_000)
            mirror.run("resume", stream.name)
            mirror.reach(30_000, topic=stream.name)
        finally:
            done.set()
        working.result()


def test_a_message_that_the_source_has_taken_back_is_a_repetition_after_a_planned_switch(start):
    source, mirror = start(1), Mirror(start(1), "returned")
    queue = Amqp(source, "returned")
    queue.declare()
    queue.send("job")
    queue.channel.basic_nack(until("the job", queue.take)[1])
    queue.channel.tx_commit()
    mirror.run("create", f"--standby --from {source.address('kafka')}")
    mirror.catch_up()
    mirror.run("promote")
    channel = Amqp(mirror.nodes, "returned").channel
    assert until("the job", lambda: channel.basic_get(queue.name)[0]).redelivered


def test_a_repetition_still_shows_after_two_moves(start):
    source, mirror = start(1), Mirror(start(1), "retry")
    channel = Amqp(source, "retry").channel
    channel.queue_declare("work", durable=True)
    for name, target, limit in (("first", "retry", {"x-max-length": 1}), ("retry", "work", {"x-message-ttl": 1})):
        route = {"x-dead-letter-exchange": "", "x-dead-letter-routing-key": target}
        channel.queue_declare(name, durable=True, arguments=route | limit)
    channel.basic_publish("", "first", "old")
    channel.tx_commit()
    mirror.run("create", f"--standby --from {source.address('kafka')}")
    mirror.catch_up()
    source.kill(1)
    mirror.run("failover", "--yes")
    channel = Amqp(mirror.nodes, "retry").channel
    for is_repeated in (True, False):
        # Each job pushes out the one before it.
        channel.basic_publish("", "first", "new")
        channel.tx_commit()
        assert until("the job", lambda: channel.basic_get("work")[0]).redelivered == is_repeated


def test_a_repetition_still_shows_after_each_kind_of_redrive_and_in_another_protocol(start):
    source, mirror = start(1), Mirror(start(1), "back")
    for name in ("task", "command"):
        jobs, dead = Sqs(source, name), Sqs(source, f"{name}-dead")
        jobs.declare()
        dead.declare()
        jobs.queue.set_queue_attributes(Attributes={"RedrivePolicy": dead.queue.as_target(1)})
        jobs.send("job")
        jobs.queue.hide(jobs.queue.take(1)[0], 0)
        until("it has died", lambda jobs=jobs, dead=dead: not jobs.take() and dead.queue.counts()[0] == 1)
    source.command("topic create log")
    source.command("produce log job")
    channel = Amqp(source, "back").channel
    channel.queue_declare("failed", durable=True)
    route = {"x-dead-letter-exchange": "", "x-dead-letter-routing-key": "failed"}
    channel.queue_declare("work", durable=True, arguments=route)
    channel.basic_publish("", "work", "job")
    channel.tx_commit()
    channel.basic_reject(until("the job", lambda: channel.basic_get("work")[0]).delivery_tag, requeue=False)
    channel.tx_commit()
    until("it has died", lambda: channel.queue_declare("failed", passive=True).method.message_count)
    mirror.run("create", f"--standby --from {source.address('kafka')}")
    mirror.catch_up()
    source.kill(1)
    mirror.run("failover", "--yes")
    dead = Sqs(mirror.nodes, "task-dead").queue
    dead.sqs.start_message_move_task(SourceArn=dead.arn)
    mirror.nodes.command("dlq redrive command-sqs --yes")
    for name in ("task", "command"):
        [job] = Sqs(mirror.nodes, name).queue.take(1)
        assert job["Attributes"]["ApproximateReceiveCount"] == "2"
        assert not job.get("MessageAttributes")
    mirror.nodes.command("dlq redrive work --yes")
    for queue in ("work --group amqp", "log --group later"):
        attempts = mirror.nodes.command(f"queue work {queue} --exit-when-empty -- printenv HIGHWATER_ATTEMPT")
        assert "2" in attempts.splitlines()


def test_a_deleted_queue_holds_up_no_promotion(start):
    source, mirror = start(1), Mirror(start(1), "gone")
    queue = Sqs(source, "gone")
    queue.declare()
    queue.send("job")
    source.command(f"queue set {queue.name} --group sqs --keep-history 1d")
    mirror.run("create", f"--standby --from {source.address('kafka')}")
    mirror.catch_up()
    queue.queue.delete_queue()
    mirror.run("promote")
    assert queue.name not in mirror.nodes.command("topic list")


def planned(nodes):
    lines = nodes.rows("consume ticks --from start --exit-at-end")
    return [datetime.fromisoformat(it["headers"]["highwater-planned-at"]).timestamp() for it in lines]


def test_a_standby_runs_schedules_only_after_a_failover_and_repeats_no_occurrence(start):
    source, mirror = start(1), Mirror(start(1), "timed")
    source.command("topic create ticks --partitions 1")
    source.command("schedule set ticks tick --every 1s")
    mirror.run("create", f"--standby --from {source.address('kafka')}")

    until("the schedule is copied", lambda: "tick " in mirror.nodes.command("schedule list"))
    until("its runs are copied", lambda: mirror.nodes.rows("schedule show ticks tick")[0]["stored"] >= 2)
    assert "standby" in mirror.nodes.rows("schedule show ticks tick")[0]["problem"]
    assert "standby" in mirror.nodes.command("schedule pause ticks tick", fails=True)
    # The standby has a record sooner than the progress of its schedule.
    mirror.nodes.http(f"/v1/topics/ticks/0/messages?from={len(planned(mirror.nodes))}&wait=10s")
    source.kill(1)
    copied = len(planned(mirror.nodes))
    mirror.run("failover", "--yes")
    until("the schedule runs", lambda: mirror.nodes.rows("schedule show ticks tick")[0]["stored"] >= copied + 3)
    times = planned(mirror.nodes)
    assert times == [times[0] + number for number in range(len(times))]


def test_a_restore_from_the_bucket_repeats_no_occurrence_either(start, tmp_path):
    nodes = start(1, {"bucket.url": str(tmp_path), "bucket.interval": "1s", "topic.default_remote_storage": True})
    topics = Topics(nodes.address("kafka"))
    for topic in ("ticks", "open"):
        topics.create(topic)
    # An open transaction keeps the progress of the schedule out of the bucket.
    producer = topics.producer(transactional_id="open")
    producer.begin_transaction()
    topics.write("open", ["undecided"], producer)
    nodes.command("schedule set ticks tick --every 1s")
    until("some occurrences are stored", lambda: len(planned(nodes)) >= 3)
    nodes.stop(1)
    nodes.restore()
    nodes.start()
    restored_at = time.time()
    until("the schedule runs", lambda: planned(nodes)[-1] > restored_at)
    times = planned(nodes)
    assert times == [times[0] + number for number in range(len(times))]


def test_a_promotion_waits_until_the_source_has_paused_its_schedules(start):
    source = start(1)
    mirror = Mirror(start(1), "nightly")
    source.command("topic create reports --partitions 1")
    source.command("schedule set reports sales --every 1d")
    mirror.run("create", f"--standby --from {source.address('kafka')}")
    until("the schedule is copied", lambda: "sales " in mirror.nodes.command("schedule list"))
    mirror.catch_up()
    assert "waiting for schedule 'sales'" in mirror.run("promote", "--timeout 5s", fails=True)
    source.command("schedule pause reports sales")
    mirror.run("promote")
    mirror.nodes.command("schedule resume reports sales")


@pytest.fixture(scope="module")
def standby(start):
    source, mirror = start(1), Mirror(start(1), "idle")
    for kind in KINDS:
        queue = kind(source, "idle")
        queue.declare()
        queue.send("job")
    source.command("topic create idle --partitions 1")
    source.command("queue set idle --group workers")
    source.command("produce idle job")
    mirror.run("create", f"--standby --from {source.address('kafka')}")
    until("all is copied", lambda: [it["partitions"][0]["copied"] for it in mirror.status()["topics"]] == [1] * 4)
    mirror.catch_up()
    return mirror


@pytest.mark.parametrize("kind", KINDS)
def test_a_standby_refuses_the_jobs_and_the_workers_of_each_protocol(standby, kind):
    with pytest.raises(Exception, match=r"standby|read-only copy"):
        send_for_a_reason(kind(standby.nodes, "idle"))
    with pytest.raises(Exception, match="standby"):
        kind(standby.nodes, "idle").take()
    with pytest.raises(Exception, match="standby"):
        kind(standby.nodes, "new").declare()
    assert not any(it["workers"] for it in standby.nodes.rows("queue list")[0])


def test_a_standby_counts_messages_and_names_itself_to_a_worker_with_a_lease(standby):
    queue = Sqs(standby.nodes, "idle").queue
    assert queue.counts()[0] == 1
    with pytest.raises(Exception, match="standby"):
        queue.hide({"ReceiptHandle": "of the source"}, 1)


@pytest.mark.parametrize("change", ["creation", "settings"])
def test_a_standby_counts_while_the_definition_and_the_state_of_a_queue_differ(start, change):
    source, mirror = start(1), Mirror(start(1), "apart")
    queue, copy = Sqs(source, "apart"), Sqs(mirror.nodes, "apart").queue
    queue.declare()
    queue.send("finished")
    queue.finish(until("the job", queue.take)[1])
    queue.send("job")
    mirror.run("create", f"--standby --from {source.address('kafka')}")
    until("the definition is copied", lambda: copy.sqs.list_queues().get("QueueUrls"))
    if change == "settings":
        until("the state is copied", lambda: [it["due"] for it in mirror.nodes.rows("queue list")[0]] == [1])
        for timeout in ("7", "8"):
            queue.queue.set_queue_attributes(Attributes={"VisibilityTimeout": timeout})
            until("the change is copied", lambda timeout=timeout: copy.attributes()["VisibilityTimeout"] == timeout)
    until("only the open job counts", lambda: copy.counts() == (1, 0, 0))


def test_a_standby_keeps_its_copies_and_gets_no_topics_of_its_own(standby):
    with pytest.raises(Exception, match="standby"):
        Sqs(standby.nodes, "idle").queue.delete_queue()
    with pytest.raises(Exception, match="standby"):
        Stream(standby.nodes, "idle").redis.delete("idle-stream")
    assert "standby" in standby.nodes.command("topic create own", fails=True)


@pytest.mark.parametrize("verb", ["work -- cat", "work --exit-when-empty -- cat", "peek"])
def test_a_standby_refuses_to_look_for_jobs_on_the_command_line(standby, verb):
    verb, _, options = verb.partition(" ")
    assert "standby" in standby.nodes.command(f"queue {verb} idle --group workers {options}", fails=True)


def test_a_promotion_waits_for_the_workers_of_the_source(start):
    source, mirror = start(1), Mirror(start(1), "planned")
    queue = Sqs(source, "planned")
    queue.declare()
    queue.send("job")
    queue.send("other")
    mirror.run("create", f"--standby --from {source.address('kafka')}")
    mirror.reach(2, topic=queue.name)
    with ThreadPoolExecutor() as pool:
        promotion = pool.submit(mirror.run, "promote")

        def is_held_up():
            for verb in ("pause", "resume"):
                source.command(f"queue {verb} {queue.name} --group sqs")
            assert not promotion.done()
            return "stop the workers" in mirror.status()["waits_for"]

        until("the promotion waits", is_held_up)
        queue.finish(until("a job", queue.take)[1])
        promotion.result()
    assert drain(Sqs(mirror.nodes, "planned")) == ["other"]


@pytest.mark.parametrize("kind", KINDS)
def test_a_promotion_waits_for_a_job_that_runs_at_the_source(start, kind):
    source, mirror = start(1), Mirror(start(1), "slow")
    queue = kind(source, "slow")
    queue.declare()
    queue.send("slow")
    lease = until("the job", queue.take)[1]
    mirror.run("create", f"--standby --from {source.address('kafka')}")
    until("it is copied", lambda: [it["partitions"][0]["copied"] for it in mirror.status()["topics"]] == [1])
    assert "messages in flight" in mirror.run("promote", "--timeout 6s", fails=True)
    queue.finish(lease)
    mirror.run("promote")
    assert drain(kind(mirror.nodes, "slow")) == []


def test_a_source_that_is_restored_to_older_queues_is_reported_and_not_followed(start):
    source, mirror = start(1), Mirror(start(1), "restored")
    queue, data, backup = Sqs(source, "restored"), source.folder / "node-1", source.folder / "backup"
    queue.declare()
    queue.send("finished")
    source.stop(1)
    shutil.copytree(data, backup)
    source.start()
    queue.finish(until("the job", queue.take)[1])
    mirror.run("create", f"--standby --from {source.address('kafka')}")
    mirror.catch_up()
    source.kill(1)
    shutil.rmtree(data)
    backup.rename(data)
    source.start()
    assert "if the source was restored" in mirror.problem("an older state of its queues")
    mirror.run("failover", "--yes")
    assert drain(Sqs(mirror.nodes, "restored")) == []


def test_the_lag_stays_known_while_the_source_creates_topics(start):
    source, mirror = start(1), Mirror(start(1), "main")
    mirror.run("create", f"--standby --from {source.address('kafka')}")
    until("the lag is known", lambda: mirror.status()["lag_ms"] is not None)

    def has_copied(count):
        status = mirror.status()
        assert status["lag_ms"] is not None
        return [topic["lag_records"] for topic in status["topics"]] == [0] * count

    for count in (1, 2):
        source.command(f"topic create new{count} -p 1")
        until("the topic is copied", lambda count=count: has_copied(count))
