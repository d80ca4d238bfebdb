"""The systems and loads of docs/performance.md, by the names under which their results are kept."""

HIGHWATER = "Highwater"
HIGHWATER_UNSYNCED = "Highwater, `flush.ms=1000`"
HIGHWATER_DIRECT = 'Highwater, `direct_writes="all"`'
KAFKA = "Kafka"
KAFKA_SYNCED = "Kafka, `flush.messages=1`"
NATS = "NATS"
NATS_SYNCED = "NATS, `sync_interval: always`"
RABBITMQ = "RabbitMQ"

# For each system that speaks Kafka's protocol: its server, and the options that give its topics their setting.
LOG_SYSTEMS = {
    HIGHWATER: (HIGHWATER, ""),
    KAFKA: (KAFKA, ""),
    HIGHWATER_UNSYNCED: (HIGHWATER, "-setting flush.ms=1000"),
    HIGHWATER_DIRECT: (HIGHWATER_DIRECT, ""),
    KAFKA_SYNCED: (KAFKA, "-setting flush.messages=1"),
}
DEFAULTS = (HIGHWATER, KAFKA)
_THREE = (*DEFAULTS, KAFKA_SYNCED)
_ALL = (*_THREE, HIGHWATER_UNSYNCED)

# For each load: the verb and the options of bench/load, and the systems that get it.
LogLoads = dict[str, tuple[str, str, tuple[str, ...]]]

ONE_NODE: LogLoads = {
    "waiting": ("produce", "-partitions 12 -clients 200 -in-flight 1 -linger 0", _ALL),
    "latency": ("produce", "-partitions 100 -clients 4 -rate 5000", _ALL),
    "consume": ("consume", "-partitions 16", DEFAULTS),
}
# These get long runs, because in short ones Kafka hardly touches its disk.
SUSTAINED: LogLoads = {
    "produce-1": ("produce", "-partitions 1", _THREE),
    "produce-16": ("produce", "-partitions 16", DEFAULTS),
    "produce-100": ("produce", "-partitions 100", (*_THREE, HIGHWATER_DIRECT)),
}
# Kafka needs no long run to reach its disk when it syncs every batch.
SYNCED_SHARE_OF_RUN = 1 / 3
# These come after the other loads, which then do not run while thousands of partitions are being deleted.
MANY_PARTITIONS: LogLoads = {"produce-1000": ("produce", "-partitions 1000", _THREE)}
THREE_NODES: LogLoads = {
    "replicated-16": ("produce", "-replicas 3 -partitions 16", DEFAULTS),
    "replicated-100": ("produce", "-replicas 3 -partitions 100", DEFAULTS),
}
# This topic takes longer to create than to measure, so it is kept for all rounds.
THREE_NODES_MANY_PARTITIONS: LogLoads = {"replicated-1000": ("produce", "-replicas 3 -partitions 1000 -keep", DEFAULTS)}

# Kafka gets these loads unmeasured first. Small requests make the JVM compile the paths that run once per request.
ONE_NODE_WARM_UP = [
    ("produce", "-partitions 12 -clients 200 -in-flight 1 -linger 0"),
    ("produce", "-partitions 100 -clients 4 -rate 5000"),
    ("produce", "-partitions 100"),
]
THREE_NODES_WARM_UP = [
    ("produce", "-replicas 3 -partitions 16"),
    ("produce", "-replicas 3 -partitions 16 -clients 50 -in-flight 1 -linger 0"),
    ("produce", "-replicas 3 -partitions 100 -clients 4 -rate 1000"),
    ("produce", "-replicas 3 -partitions 100"),
    ("consume", "-replicas 3 -partitions 6"),
]

# Highwater gets this load from its Rust client, and Kafka from franz-go.
MAIN_USE = "main-use"
MAIN_USE_PARTITIONS = 6
MAIN_USE_IN_FLIGHT = 20_000
MAIN_USE_RECORDS = 3_000_000
MAIN_USE_SECONDS_MAX = 300

QUEUE = "queue"
QUEUE_WORKERS = 8
QUEUE_IN_FLIGHT = 1000
START = "start"

WITHOUT_IDLE = "no other partitions"
WITH_IDLE = "9,900 idle partitions"
IDLE_PARTITIONS = 9900
SCALE_PRODUCE = "scale-produce"
SCALE_IDLE = "scale-idle"
SCALE_RESTART = "scale-restart"
