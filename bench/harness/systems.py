"""How each system is started on loopback. Apart from addresses and directories, every changed setting is explained."""

import base64
import os
import uuid
from collections.abc import Sequence
from pathlib import Path

from .commands import run
from .server import HOST, START_TIMEOUT_SECONDS, Server, free_addresses, port_of

# The heap and the collector that Kafka's own start script chooses.
FIRST_VOTERS = 3
KAFKA_JVM_OPTIONS = [
    "-Xms1G",
    "-Xmx1G",
    "-server",
    "-XX:+UseG1GC",
    "-XX:MaxGCPauseMillis=20",
    "-XX:InitiatingHeapOccupancyPercent=35",
    "-XX:+ExplicitGCInvokesConcurrent",
    "-XX:MaxInlineLevel=15",
]


def highwater(server: Server, binary: Path, nodes: int = 1, *, fronts: Sequence[str] = (), settings: str = "") -> None:
    """Start one process for each node. `fronts` adds "amqp" or "redis", whose options earlier releases do not know."""
    kinds = ["kafka", "grpc", "http", *fronts, "peer"]
    addresses = free_addresses(len(kinds) * nodes)
    listeners = {kind: addresses[index :: len(kinds)] for index, kind in enumerate(kinds)}
    voters = ",".join(listeners["peer"][:FIRST_VOTERS])
    env = {name: value for name, value in os.environ.items() if not name.startswith("HIGHWATER_")}
    config = server.directory / "highwater.toml"
    config.write_text(settings)
    for node in range(nodes):
        options = ["--data", f"node-{node}"]
        if nodes > 1:
            options += ["--set", f"cluster.{'first_voters' if node < FIRST_VOTERS else 'join'}={voters}"]
        for kind in kinds:
            options += ["--listen" if kind == "grpc" else f"--{kind}-listen", listeners[kind][node]]
        server.spawn([binary, "server", "--config", config, *options], env)
    server.addresses = listeners
    server.wait_for(*listeners["kafka"], *listeners["grpc"])


def kafka(server: Server, jars: Path, nodes: int = 1) -> None:
    """Format the storage of each node, and start it as both broker and controller."""
    addresses = free_addresses(2 * nodes)
    brokers, controllers = addresses[:nodes], addresses[nodes:]
    java = ["java", "-Dorg.slf4j.simpleLogger.defaultLogLevel=warn", "-cp", f"{jars}/*"]
    cluster_id = base64.urlsafe_b64encode(uuid.uuid4().bytes).decode().rstrip("=")
    files = [server.directory / f"node-{node}.properties" for node in range(nodes)]
    for node, file in enumerate(files):
        settings = {
            "process.roles": "broker,controller",
            "node.id": node,
            "controller.quorum.voters": ",".join(f"{voter}@{at}" for voter, at in enumerate(controllers)),
            "controller.listener.names": "CONTROLLER",
            "listeners": f"PLAINTEXT://{brokers[node]},CONTROLLER://{controllers[node]}",
            "advertised.listeners": f"PLAINTEXT://{brokers[node]}",
            "log.dirs": server.directory / f"node-{node}",
            # Otherwise the files of a deleted topic are removed a minute later, during the run of another system.
            "log.segment.delete.delay.ms": 0,
            # The defaults for the state of groups need three nodes.
            "offsets.topic.replication.factor": nodes,
            "share.coordinator.state.topic.replication.factor": nodes,
            "share.coordinator.state.topic.min.isr": nodes // 2 + 1,
            # Share consumers wait up to two heartbeats for their partitions, which is not measured.
            "group.share.min.heartbeat.interval.ms": 1000,
            "group.share.heartbeat.interval.ms": 1000,
        }
        file.write_text("".join(f"{name}={value}\n" for name, value in settings.items()))
        format_storage = ["kafka.tools.StorageTool", "format", f"--cluster-id={cluster_id}", f"--config={file}"]
        run([*java, *format_storage], START_TIMEOUT_SECONDS)
    for file in files:
        server.spawn([*java, *KAFKA_JVM_OPTIONS, "kafka.Kafka", str(file)])
    server.addresses = {"kafka": brokers}
    server.wait_for(*brokers)


def nats(server: Server, program: Path, *, syncs: bool = False) -> None:
    """Start NATS with JetStream. With `syncs`, it syncs each message before it confirms it."""
    (address,) = free_addresses(1)
    sync_interval = ", sync_interval: always" if syncs else ""
    config = server.directory / "nats.conf"
    config.write_text(f'listen: "{address}"\njetstream {{ store_dir: "{server.directory}"{sync_interval} }}\n')
    server.spawn([program, "--config", config])
    server.addresses = {"nats": [address]}
    server.wait_for(address)


def rabbitmq(server: Server, programs: Path) -> None:
    """Start RabbitMQ without plugins, with a port mapper of its own, which otherwise would outlive it."""
    amqp, port_mapper, distribution = free_addresses(3)
    config = server.directory / "rabbitmq.conf"
    config.write_text(f"listeners.tcp.1 = {amqp}\ndistribution.listener.interface = {HOST}\n")
    env = {
        **os.environ,
        "PATH": f"{programs}{os.pathsep}{os.environ['PATH']}",
        "HOME": str(server.directory),
        "ERL_EPMD_ADDRESS": HOST,
        "ERL_EPMD_PORT": str(port_of(port_mapper)),
        "RABBITMQ_DIST_PORT": str(port_of(distribution)),
        "RABBITMQ_NODENAME": "bench@localhost",
        "RABBITMQ_CONFIG_FILE": str(config),
        "RABBITMQ_ENABLED_PLUGINS_FILE": str(server.directory / "plugins"),
        "RABBITMQ_MNESIA_BASE": str(server.directory),
        "RABBITMQ_LOG_BASE": str(server.directory),
        "RABBITMQ_SERVER_ADDITIONAL_ERL_ARGS": "-kernel inet_dist_use_interface {127,0,0,1}",
    }
    server.spawn([programs / "epmd"], env)
    server.wait_for(port_mapper)
    server.spawn([programs / "rabbitmq-server"], env)
    server.addresses = {"amqp": [amqp]}
    server.wait_for(amqp)


def elasticmq(server: Server, jars: Path) -> None:
    """Start ElasticMQ, which keeps its queues in memory."""
    (address,) = free_addresses(1)
    config = server.directory / "elasticmq.conf"
    settings = {
        "node-address.host": HOST,
        "node-address.port": port_of(address),
        "rest-sqs.bind-hostname": HOST,
        "rest-sqs.bind-port": port_of(address),
    }
    lines = ['include classpath("application.conf")', *(f'{name} = "{value}"' for name, value in settings.items())]
    config.write_text("\n".join(lines))
    server.spawn(["java", f"-Dconfig.file={config}", "-cp", f"{jars}/*", "org.elasticmq.server.Main"])
    server.addresses = {"sqs": [address]}
    server.wait_for(address)
