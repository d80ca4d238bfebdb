"""Measures the parts of the plan. Each part starts the servers that it needs, and ends them."""

import contextlib
import time
from collections.abc import Callable, Iterator, Mapping
from dataclasses import dataclass, replace
from functools import partial
from pathlib import Path

from . import plan, systems
from .commands import RunError, log
from .install import Installed
from .loads import Generator, highwater_main_use, highwater_queue
from .results import Figures, Results
from .rounds import Measure, interleave
from .scale import Scale
from .server import Server

Start = Callable[[Server], None]
IDLE_AFTER_SECONDS = 1.0
MANY_PARTITIONS_SHARE = 0.25
THREE_NODES_MANY_PARTITIONS_SHARE = 0.5


@dataclass(frozen=True)
class Parts:
    """What all parts need. Each method takes the time of `time.monotonic` by which its part should end."""

    binary: Path
    peers: Mapping[str, Installed]
    generator: Generator
    data: Path
    rounds: int
    jvm_warm_up_seconds: float
    """The length of each of the loads that warm up Kafka."""
    results: Results
    sustained_seconds: float
    idle_partitions: int = plan.IDLE_PARTITIONS
    idle_seconds: float = 20
    main_use_records: int = plan.MAIN_USE_RECORDS

    def start(self, deadline: float) -> None:
        """Measure the time from starting a server to its first acknowledgement, and its memory after that."""
        variants = (plan.NATS_SYNCED, plan.HIGHWATER_DIRECT)
        starts = {name: start for name, start in self._starts(1).items() if name not in variants}
        cases = {name: partial(self._first_message, start) for name, start in starts.items()}
        interleave({plan.START: cases}, self.results, self.rounds, deadline)

    def queues(self, deadline: float) -> None:
        """Measure publishing to one queue, and workers that empty it."""
        options = f"-clients {plan.QUEUE_WORKERS} -in-flight {plan.QUEUE_IN_FLIGHT}"
        with self._running(1, plan.HIGHWATER, plan.NATS, plan.NATS_SYNCED, plan.RABBITMQ) as servers:
            cases = {name: _load(self.generator, server, "queue", options) for name, server in servers.items()}
            if isinstance(server := servers[plan.HIGHWATER], Server):
                cases[plan.HIGHWATER] = partial(highwater_queue, self.binary, server, self.generator.count)
            interleave({plan.QUEUE: cases}, self.results, self.rounds, deadline)

    def one_node(self, deadline: float) -> None:
        """Measure small requests and reading over Kafka's protocol on one node."""
        with self._running(1, plan.HIGHWATER, plan.KAFKA) as servers:
            self._warm_up(servers.get(plan.KAFKA), plan.ONE_NODE_WARM_UP)
            self._measure_logs(servers, plan.ONE_NODE, deadline)

    def sustained(self, deadline: float) -> None:
        """Measure producers at full speed on one node, in long runs."""
        reserved = MANY_PARTITIONS_SHARE * (deadline - time.monotonic())
        with self._running(1, plan.HIGHWATER, plan.HIGHWATER_DIRECT, plan.KAFKA) as servers:
            self._warm_up(servers.get(plan.KAFKA), plan.ONE_NODE_WARM_UP)
            self._measure_logs(servers, plan.SUSTAINED, deadline - reserved)
            self._measure_logs(servers, plan.MANY_PARTITIONS, deadline)

    def main_use(self, deadline: float) -> None:
        """Measure a program that writes to three nodes, reads in a group, and replays."""
        options = f"-replicas 3 -partitions {plan.MAIN_USE_PARTITIONS} -in-flight {plan.MAIN_USE_IN_FLIGHT}"
        generator = replace(self.generator, count=self.main_use_records, seconds=plan.MAIN_USE_SECONDS_MAX)
        with self._running(3, plan.HIGHWATER, plan.KAFKA) as servers:
            self._warm_up(servers.get(plan.KAFKA), plan.THREE_NODES_WARM_UP)
            cases: dict[str, Measure] = {}
            for name in (plan.HIGHWATER, plan.KAFKA, plan.KAFKA_SYNCED):
                server, setting = plan.LOG_SYSTEMS[name]
                if server in servers:
                    cases[name] = _load(generator, servers[server], "main-use", f"{options} {setting}")
            if isinstance(highwater := servers[plan.HIGHWATER], Server):
                cases[plan.HIGHWATER] = partial(highwater_main_use, self.binary, highwater, self.main_use_records)
            interleave({plan.MAIN_USE: cases}, self.results, self.rounds, deadline)

    def three_nodes(self, deadline: float) -> None:
        """Measure the loads over Kafka's protocol on three nodes."""
        reserved = THREE_NODES_MANY_PARTITIONS_SHARE * (deadline - time.monotonic())
        with self._running(3, plan.HIGHWATER, plan.KAFKA) as servers:
            self._warm_up(servers.get(plan.KAFKA), plan.THREE_NODES_WARM_UP)
            self._measure_logs(servers, plan.THREE_NODES, deadline - reserved)
            self._measure_logs(servers, plan.THREE_NODES_MANY_PARTITIONS, deadline)

    def scale(self, deadline: float) -> None:
        """Measure what thousands of idle partitions cost."""
        with contextlib.closing(Server(self.data)) as without, contextlib.closing(Server(self.data)) as with_idle:
            servers = {plan.WITHOUT_IDLE: without, plan.WITH_IDLE: with_idle}
            scale = Scale(self.binary, self.generator, servers, self.idle_partitions, self.idle_seconds)
            try:
                for server in servers.values():
                    systems.highwater(server, self.binary)
                scale.prepare()
            except RunError as error:
                self.results.series(plan.SCALE_PRODUCE, plan.WITH_IDLE).failures.append(str(error))
                log(f"{plan.WITH_IDLE}: FAILED: {error}")
                return
            for name, figures in scale.idle().items():
                self.results.series(plan.SCALE_IDLE, name).rounds.append(figures)
            interleave(scale.loads(), self.results, self.rounds, deadline)
            interleave(scale.restarts(), self.results, self.rounds, deadline)

    def _measure_logs(self, servers: Mapping[str, Server | RunError], loads: plan.LogLoads, deadline: float) -> None:
        cases: dict[str, dict[str, Measure]] = {load: {} for load in loads}
        for load, (verb, options, names) in loads.items():
            for name in names:
                server, setting = plan.LOG_SYSTEMS[name]
                if server in servers:
                    generator = replace(self.generator, seconds=self._seconds_of(load, name))
                    cases[load][name] = _load(generator, servers[server], verb, f"{options} {setting}")
                    if "-keep" in options:
                        # This creates the topic. Kafka may take seconds until so many new partitions accept a producer.
                        with contextlib.suppress(RunError):
                            cases[load][name]()
        interleave(cases, self.results, self.rounds, deadline)

    def _seconds_of(self, load: str, system: str) -> float:
        if load not in plan.SUSTAINED | plan.MANY_PARTITIONS:
            return self.generator.seconds
        return self.sustained_seconds * (plan.SYNCED_SHARE_OF_RUN if system == plan.KAFKA_SYNCED else 1)

    def _warm_up(self, kafka: Server | RunError | None, loads: list[tuple[str, str]]) -> None:
        if not isinstance(kafka, Server):
            return
        generator = replace(self.generator, warm_up_seconds=0, seconds=self.jvm_warm_up_seconds)
        log(f"warming up Kafka for {self.jvm_warm_up_seconds * len(loads):g} s")
        for verb, options in loads:
            try:
                generator.run(kafka, verb, options)
            except RunError as error:
                self.results.series("warm-up", plan.KAFKA).failures.append(str(error))
                log(f"warm-up, Kafka: FAILED: {error}")

    def _starts(self, nodes: int) -> dict[str, Start]:
        """Return how to start each server that is installed."""
        highwater = partial(systems.highwater, binary=self.binary, nodes=nodes)
        starts: dict[str, Start] = {plan.HIGHWATER: highwater}
        starts[plan.HIGHWATER_DIRECT] = partial(highwater, settings='data.direct_writes = "all"')
        if kafka := self.peers.get(plan.KAFKA):
            starts[plan.KAFKA] = partial(systems.kafka, jars=kafka.path, nodes=nodes)
        if nats := self.peers.get(plan.NATS):
            starts[plan.NATS] = partial(systems.nats, program=nats.path)
            starts[plan.NATS_SYNCED] = partial(systems.nats, program=nats.path, syncs=True)
        if rabbitmq := self.peers.get(plan.RABBITMQ):
            starts[plan.RABBITMQ] = partial(systems.rabbitmq, programs=rabbitmq.path)
        return starts

    @contextlib.contextmanager
    def _running(self, nodes: int, *names: str) -> Iterator[dict[str, Server | RunError]]:
        """Start those of the named servers that are installed. One that does not start is replaced by its error."""
        with contextlib.ExitStack() as stack:
            servers: dict[str, Server | RunError] = {}
            for name, start in self._starts(nodes).items():
                if name in names:
                    servers[name] = server = stack.enter_context(contextlib.closing(Server(self.data)))
                    try:
                        start(server)
                        self.generator.run(server, "first", f"-replicas {nodes}")
                    except RunError as error:
                        server.close()
                        servers[name] = error
            yield servers

    def _first_message(self, start: Start) -> Figures:
        with contextlib.closing(Server(self.data)) as server:
            began = time.time()
            start(server)
            acknowledged_at = self.generator.run(server, "first")["acknowledged_at"]
            time.sleep(IDLE_AFTER_SECONDS)
            return {"first_message_s": acknowledged_at - began, "resident_mib": server.resident_mib()}


def _load(generator: Generator, server: Server | RunError, verb: str, options: str) -> Measure:
    def measure() -> Figures:
        if isinstance(server, RunError):
            raise RunError(f"the server did not start: {server}")
        return generator.run(server, verb, options)

    return measure
