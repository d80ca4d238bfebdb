"""Kafka Connect and Kafka Streams, each in both guarantees, while a leader, they and the whole cluster are killed."""

import collections
import faulthandler
import json
import pathlib
import shutil
import socket
import urllib.request

from common import BOOTSTRAP, equal, highwater, kill_all_nodes, kill_leader, start_nodes, step
from programs import FOLDER, RUNNING, java, supervise_until

faulthandler.dump_traceback_later(590, exit=True)
WORK = pathlib.Path(FOLDER.name)
LINES = WORK / "lines"
GUARANTEES = ["at_least_once", "exactly_once_v2"]
sent = []


def start_connect(name, is_exact):
    """Starts a worker that copies a file to a topic, and returns a function that tries to give it that job."""
    with socket.create_server(("127.0.0.1", 0)) as free:
        address = f"http://127.0.0.1:{free.getsockname()[1]}"
    settings = {
        "bootstrap.servers": BOOTSTRAP,
        "group.id": f"connect-{name}",
        "listeners": address,
        "exactly.once.source.support": "enabled" if is_exact else "disabled",
        "plugin.discovery": "service_load",
        "scheduled.rebalance.max.delay.ms": 0,
        "offset.flush.interval.ms": 500,
        **{f"{part}.converter": "org.apache.kafka.connect.storage.StringConverter" for part in ["key", "value"]},
        **{f"{kind}.storage.topic": f"connect-{name}-{kind}" for kind in ["offset", "config", "status"]},
    }
    (WORK / name).write_text("".join(f"{key}={value}\n" for key, value in settings.items()))
    java("Lines", "org.apache.kafka.connect.cli.ConnectDistributed", WORK / name)
    job = {"connector.class": "Lines", "file": str(LINES), "topic": f"{name}-lines"}
    headers = {"content-type": "application/json"}
    request = urllib.request.Request(f"{address}/connectors/file/config", json.dumps(job).encode(), headers, method="PUT")

    def configure():
        try:
            return urllib.request.build_opener(urllib.request.ProxyHandler({})).open(request, timeout=30)
        except OSError:
            return None

    return configure


def counts(name):
    lines = highwater("consume", f"{name}-counts", "--latest-by-key", "--format", "%k %s\\n")
    return collections.Counter({word: int(count) for word, count in map(str.split, lines)})


def kill_programs():
    for program in RUNNING:
        program.kill()
    # Streams has to rebuild its counts from the compacted changelog.
    shutil.rmtree(WORK / "kafka-streams")


LINES.touch()
(WORK / "META-INF/services").mkdir(parents=True)
(WORK / "META-INF/services/org.apache.kafka.connect.source.SourceConnector").write_text("Lines")
jobs = []
for name in GUARANTEES:
    highwater("topic", "create", f"{name}-lines", "--partitions", "3")
    highwater("topic", "create", f"{name}-counts")
    jobs.append(start_connect(name, name != "at_least_once"))
    java("WordCount", "WordCount", BOOTSTRAP, name)
for configure in jobs:
    supervise_until("Connect takes the job", configure)

FAULTS = {
    "nothing": lambda: None,
    "a leader": lambda: kill_leader("exactly_once_v2-lines", 0),
    "the programs": kill_programs,
    "the cluster": lambda: (kill_all_nodes(), start_nodes()),
}
for what, fault in FAULTS.items():
    with step(f"killed: {what}"):
        before = counts("exactly_once_v2")
        sent += [f"line-{len(sent) + number} word-{number % 7} all" for number in range(1_000)]
        (WORK / "next").write_text("\n".join(sent))
        (WORK / "next").replace(LINES)
        supervise_until("the first lines are counted", lambda: counts("exactly_once_v2") != before, 150)
        fault()
        due = collections.Counter(" ".join(sent).split())
        for name in GUARANTEES:
            supervise_until(f"{name} counts everything", lambda: counts(name) >= due, 150)
        equal(counts("exactly_once_v2") - due, collections.Counter(), "counted too often")
        start_nodes()
