"""A real Kafka broker on loopback, and other programs in Java. $JARS names the folder with Kafka's jars."""

import os
import socket
import subprocess
from pathlib import Path

from nodes import BINARY, SECONDS_MAX, reserve_ports, until
from topics import Topics

PASSWORD = 'a "long" secret, with=signs'
LISTENERS = ("PLAINTEXT", "SASL_SSL", "SSL", "CONTROLLER")


def java(folder: Path, log: str, *arguments: object) -> subprocess.Popen[bytes]:
    """Start a program that needs little CPU time for a short run, and does not outlive the tests."""
    options = ["-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC", "-Xmx512m", f"-Djava.io.tmpdir={folder}"]
    options += ["-Dorg.slf4j.simpleLogger.defaultLogLevel=warn", "-cp", f"{os.environ['JARS']}/*"]
    with (folder / log).open("ab") as output:
        command = ["setpriv", "--pdeathsig", "KILL", "java", *options, *map(str, arguments)]
        return subprocess.Popen(command, stdout=output, stderr=output)


class Kafka(Topics):
    """One broker with ACLs. Its plain listener may do everything; the others need a login."""

    def __init__(self, folder: Path) -> None:
        self.folder, self.certs, self._ports = folder, folder / "certs", reserve_ports()
        create = [BINARY, "cert", "create", "kafka,127.0.0.1", "--client", "mirror"]
        subprocess.run(create, cwd=folder, check=True, capture_output=True)
        for name in ("kafka", "mirror"):
            parts = [(self.certs / f"{name}.{ending}").read_text() for ending in ("key", "crt")]
            (self.certs / f"{name}.pem").write_text("".join(parts))
        self._config = folder / "server.properties"
        self._config.write_text("".join(f"{name}={value}\n" for name, value in self._settings().items()))
        formatting = ["kafka.tools.StorageTool", "format", "-t", "A" * 21 + "Q", "-c", self._config]
        assert java(folder, "kafka.log", *formatting).wait(3 * SECONDS_MAX) == 0, self.log()
        self.start()
        super().__init__(self.listener("PLAINTEXT"))

    def _settings(self) -> dict[str, object]:
        modules = "org.apache.kafka.common.security"
        escaped = PASSWORD.replace('"', '\\\\"')
        return {
            "process.roles": "broker,controller",
            "node.id": 1,
            "controller.quorum.voters": f"1@{self.listener('CONTROLLER')}",
            "controller.listener.names": "CONTROLLER",
            "listeners": ",".join(f"{name}://{self.listener(name)}" for name in LISTENERS),
            "listener.security.protocol.map": "CONTROLLER:PLAINTEXT,PLAINTEXT:PLAINTEXT,SASL_SSL:SASL_SSL,SSL:SSL",
            "log.dirs": self.folder / "data",
            "num.partitions": 2,
            "offsets.topic.replication.factor": 1,
            "offsets.topic.num.partitions": 1,
            "transaction.state.log.replication.factor": 1,
            "transaction.state.log.min.isr": 1,
            "transaction.state.log.num.partitions": 1,
            "share.coordinator.state.topic.replication.factor": 1,
            "share.coordinator.state.topic.min.isr": 1,
            "share.coordinator.state.topic.num.partitions": 1,
            "group.initial.rebalance.delay.ms": 0,
            "log.cleaner.backoff.ms": 100,
            "log.cleaner.dedupe.buffer.size": 4 << 20,
            # A broker that was killed is accepted again after this time.
            "broker.session.timeout.ms": 3_000,
            "broker.heartbeat.interval.ms": 500,
            "authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
            "super.users": "User:ANONYMOUS",
            "ssl.keystore.type": "PEM",
            "ssl.keystore.location": self.certs / "kafka.pem",
            "ssl.truststore.type": "PEM",
            "ssl.truststore.location": self.certs / "client-authority.crt",
            "ssl.client.auth": "required",
            "ssl.principal.mapping.rules": "RULE:^.*CN=([^,]*).*$/$1/",
            "listener.name.sasl_ssl.scram-sha-256.connections.max.reauth.ms": 2_000,
            "quota.window.num": 2,
            "sasl.enabled.mechanisms": "PLAIN,SCRAM-SHA-256,SCRAM-SHA-512",
            "listener.name.sasl_ssl.plain.sasl.jaas.config": (
                f'{modules}.plain.PlainLoginModule required user_mirror="{escaped}";'
            ),
            "listener.name.sasl_ssl.scram-sha-256.sasl.jaas.config": f"{modules}.scram.ScramLoginModule required;",
            "listener.name.sasl_ssl.scram-sha-512.sasl.jaas.config": f"{modules}.scram.ScramLoginModule required;",
        }

    def listener(self, name: str) -> str:
        """Return the address of one of the LISTENERS."""
        return f"127.0.0.1:{self._ports.getsockname()[1] + 1 + LISTENERS.index(name)}"

    def start(self) -> None:
        """Start the broker, and wait until it takes connections."""
        self._process = java(self.folder, "kafka.log", "kafka.Kafka", self._config)

        def listens() -> bool:
            assert self._process.poll() is None, self.log()
            with socket.socket() as probe:
                return probe.connect_ex(("127.0.0.1", int(self.listener("PLAINTEXT").split(":")[1]))) == 0

        until("Kafka listens", listens, 3 * SECONDS_MAX)

    def kill(self) -> None:
        """End the broker with SIGKILL."""
        with self._process:
            self._process.kill()

    def close(self) -> None:
        """End the broker for good."""
        self.kill()
        self._ports.close()

    def limit_reads(self, user: str, bytes_per_second: int) -> None:
        """Give a user a quota, for which librdkafka has no call."""
        command = ["org.apache.kafka.tools.ConfigCommand", "--bootstrap-server", self.address, "--alter"]
        command += ["--user", user, "--add-config", f"consumer_byte_rate={bytes_per_second}"]
        assert java(self.folder, "kafka.log", *command).wait(3 * SECONDS_MAX) == 0, self.log()

    def segment(self, topic: str) -> Path:
        """Return the first file with the records of a topic."""
        return self.folder / "data" / f"{topic}-0" / f"{0:020}.log"

    def log(self) -> str:
        """Return the end of what the broker has printed."""
        return (self.folder / "kafka.log").read_text()[-3_000:]
