"""The Java client and confluent-kafka share a consumer group and a share group, while records keep coming.

The consumer group begins with the classic protocol, and is converted member by member. Then both coordinators and a
leader are killed. No member is, so nothing excuses a record that is read twice.
"""

import contextlib
import itertools
import json
import os
import subprocess
import threading
import time
import traceback
from collections import Counter
from collections.abc import Callable
from typing import NamedTuple

from confluent_kafka import Consumer, ConsumerGroupType, KafkaException, Producer, TopicPartition
from confluent_kafka.admin import AdminClient, AlterConfigOpType, ConfigEntry, ConfigResource, NewTopic

from common import (
    BOOTSTRAP,
    check_owners,
    equal,
    find_coordinator,
    highwater,
    kill_leader,
    kill_node,
    start_nodes,
    step,
    wait_for,
)
from members import Member
from programs import java

TOPIC, READERS, WORKERS = "orders", "readers", "workers"
PARTITIONS = 6
OUTCOMES = ["accept", "release", "accept", "reject", "accept"]


class Event(NamedTuple):
    """What a member has reported."""

    nanoseconds: int
    member: str
    kind: str
    partition: int = -1
    offset: int = -1


events: list[Event] = []
# The group of each member that is to run.
running: dict[str, str] = {}
# The value of each record, by partition and offset.
sent: dict[tuple[int, int], str] = {}


def in_background(task: Callable[[], None]) -> threading.Thread:
    """Run a task whose failure ends the script."""

    def run() -> None:
        try:
            task()
        except Exception:
            traceback.print_exc()
            os._exit(1)

    thread = threading.Thread(target=run, daemon=True)
    thread.start()
    return thread


def listen_to_java() -> None:
    """Collect the events of the members in Java."""
    for line in jvm.stdout:
        nanoseconds, member, kind, partition, offset = line.decode().split()
        events.append(Event(int(nanoseconds), member, kind, int(partition), int(offset)))
    assert not running, "the Java client has failed"


def tell_java(line: str) -> None:
    """Send a command to `Members.java`."""
    jvm.stdin.write(f"{line}\n".encode())
    jvm.stdin.flush()


def start(name: str) -> None:
    """Start a member, whose name begins with its client and its protocol."""
    client, protocol, *_ = name.split("-")
    group = running[name] = WORKERS if protocol == "share" else READERS

    def report(kind: str, *place: int) -> None:
        events.append(Event(time.monotonic_ns(), name, kind, *place))

    def run() -> None:
        member = Member(BOOTSTRAP, group, TOPIC, report, lambda: name in running)
        if protocol == "share":
            member.work()
        else:
            member.read(protocol)
        report("left")

    if client == "java":
        tell_java(f"start {name} {group} {protocol}")
    else:
        in_background(run)


def stop(name: str) -> None:
    """Let a member leave its group."""
    del running[name]
    if name.startswith("java"):
        tell_java(f"stop {name}")
    wait_for(f"{name} leaves", lambda: name in {event.member for event in of_kind("left")})


def send() -> None:
    """Write to every partition until `enough` is set."""
    producer = Producer({"bootstrap.servers": BOOTSTRAP, "enable.idempotence": True, "reconnect.backoff.max.ms": 1000})
    for offset, value in enumerate(itertools.cycle(OUTCOMES)):
        for partition in range(PARTITIONS):
            sent[partition, offset] = value
            producer.produce(TOPIC, value, partition=partition)
        if enough.wait(0.2):
            break
    equal(producer.flush(40), 0, "records without an answer")


def of_kind(*kinds: str) -> list[Event]:
    """Return some events, in the order of their times."""
    return sorted(event for event in events if event.kind in kinds)


def count(*kinds: str) -> Counter[tuple[int, int]]:
    """Count some events by their records."""
    return Counter((event.partition, event.offset) for event in of_kind(*kinds))


def is_balanced() -> bool:
    """Return whether the members of the consumer group have equal shares of the partitions."""
    last = {(event.member, event.partition): event.kind for event in of_kind("took", "gave_up", "lost")}
    readers = [name for name, group in running.items() if group == READERS]
    shares = [[at for at in range(PARTITIONS) if last.get((name, at)) == "took"] for name in readers]
    return check_owners(shares, PARTITIONS) and len(set(map(len, shares))) == 1


def until_all_work() -> None:
    """Wait until each member, and both groups in each partition, have handled a record that is not sent yet."""
    wait_for("the partitions are spread evenly", is_balanced, pause=0.1)
    first = len(sent) // PARTITIONS + 1

    def new(*kinds: str) -> list[Event]:
        return [event for event in of_kind(*kinds) if event.offset >= first]

    for kind in ("read", "accept"):
        wait_for(
            f"{kind} in each partition",
            lambda kind=kind: len({it.partition for it in new(kind)}) == PARTITIONS,
            pause=0.1,
        )
    for name in running:
        wait_for(f"{name} works", lambda name=name: name in {it.member for it in new("read", "accept")}, pause=0.1)


def kill_coordinator(group: str) -> None:
    """Kill the node that coordinates a group."""

    def found() -> int | None:
        error, node = find_coordinator(BOOTSTRAP.split(",")[0], group)
        return None if error else node

    kill_node(wait_for(f"{group} has a coordinator", found))


def check_readers() -> None:
    """Check that each partition had one reader at a time, and that its records were read once and in order."""
    equal(of_kind("lost"), [], "partitions of members that were removed")
    holders, positions = {}, Counter()
    for event in of_kind("took", "read", "gave_up"):
        equal(holders.get(event.partition), None if event.kind == "took" else event.member, f"the holder at {event}")
        holders[event.partition] = None if event.kind == "gave_up" else event.member
        if event.kind == "read":
            equal(event.offset, positions[event.partition], f"the offset of {event}")
            positions[event.partition] += 1
    equal(positions, Counter(partition for partition, _ in sent), "records read")
    equal(wait_for("the coordinator answers", committed_offsets), positions, "committed offsets")


def committed_offsets() -> dict[int, int] | None:
    """Ask with a consumer, because librdkafka's admin client crashes if the coordinator has just moved."""
    with contextlib.closing(Consumer({"bootstrap.servers": BOOTSTRAP, "group.id": READERS})) as consumer:
        try:
            found = consumer.committed([TopicPartition(TOPIC, at) for at in range(PARTITIONS)], 10)
        except KafkaException:
            return None
    return {one.partition: one.offset for one in found}


def check_workers() -> None:
    """Check that each record was finished once. Only an outcome whose answer was lost may lack its confirmation."""
    finished, released, unconfirmed = count("accept", "reject"), count("release"), count("unconfirmed")
    for record in sent:
        assert finished[record] == 1 or (not finished[record] and unconfirmed[record]), (
            f"{record} was finished {finished[record]} times"
        )
        assert released[record] <= 1, f"the release of {record} was not counted as a delivery"
    for outcome in OUTCOMES:
        equal(
            {event.member for event in of_kind(outcome)}, {"java-share", "confluent-share"}, f"members that {outcome}"
        )
    rejected, total = Counter(sent.values())["reject"], queue_counts()
    equal((total["acked"], total["dead"]), (len(sent) - rejected, rejected), "accepted records and dead letters")


def queue_counts() -> dict[str, int]:
    """Return the counts of the share group, as the queue group that it is."""
    return json.loads(highwater("queue", "stats", TOPIC, "--group", WORKERS, "-o", "json")[0])["total"]


admin = AdminClient({"bootstrap.servers": BOOTSTRAP, "reconnect.backoff.max.ms": 1000, "log_level": 0})
admin.create_topics([NewTopic(TOPIC, PARTITIONS)])[TOPIC].result()
resource = ConfigResource("group", WORKERS)
for setting in [("share.auto.offset.reset", "earliest"), ("share.record.lock.duration.ms", "15000")]:
    resource.add_incremental_config(ConfigEntry(*setting, incremental_operation=AlterConfigOpType.SET))
admin.incremental_alter_configs([resource])[resource].result()
jvm = java("Members", "Members", BOOTSTRAP, TOPIC, stdin=subprocess.PIPE, stdout=subprocess.PIPE).process
in_background(listen_to_java)
enough = threading.Event()
sender = in_background(send)

with step("a classic group and a share group"):
    for one in ["java-classic", "confluent-classic", "java-share", "confluent-share"]:
        start(one)
    until_all_work()

with step("the first member with the new protocol converts the group"):
    start("confluent-consumer")
    until_all_work()
    described = admin.describe_consumer_groups([READERS])[READERS].result()
    equal((described.type, len(described.members)), (ConsumerGroupType.CONSUMER, 3), "the type and the members")

with step("the classic members are replaced"):
    stop("confluent-classic")
    start("java-consumer")
    until_all_work()
    stop("java-classic")
    until_all_work()

with step("the coordinator of the share group is killed"):
    kill_coordinator(WORKERS)
    until_all_work()
    start_nodes()

with step("a leader is killed"):
    kill_leader(TOPIC, 0)
    until_all_work()
    start_nodes()

with step("the coordinator of the consumer group is killed, and the next one makes room for a member"):
    kill_coordinator(READERS)
    start("java-consumer-late")
    until_all_work()
    start_nodes()

with step("the counts are exact"):
    enough.set()
    sender.join()
    wait_for("all records are read", lambda: len(count("read")) >= len(sent))
    wait_for("the queue is empty", lambda: queue_counts().items() >= {("waiting", 0), ("leased", 0)}, pause=0.3)
    for one in list(running):
        stop(one)
    check_readers()
    check_workers()
    print(f"{len(sent)} records: {Counter(event.kind for event in events)}")
