"""The systems and loads of docs/performance.md, by the names under which their results are kept."""

HIGHWATER = "Highwater"
HIGHWATER_UNSYNCED = "Highwater, `flush.ms=1000`"
KAFKA = "Kafka"
KAFKA_SYNCED = "Kafka, `flush.messages=1`"
NATS = "NATS"
NATS_SYNCED = "NATS, `sync_interval: always`"
RABBITMQ = "RabbitMQ"
DISK = "the disk alone"

# For each system that speaks Kafka's protocol: its server, and the options that give its topics their setting.
LOG_SYSTEMS = {
    HIGHWATER: (HIGHWATER, ""),
    KAFKA: (KAFKA, ""),
    HIGHWATER_UNSYNCED: (HIGHWATER, "-setting flush.ms=1000"),
    KAFKA_SYNCED: (KAFKA, "-setting flush.messages=1"),
}
DEFAULTS = (HIGHWATER, KAFKA)
_THREE = (*DEFAULTS, HIGHWATER_UNSYNCED)
_ALL = (*_THREE, KAFKA_SYNCED)

# For each load: the verb and the options of bench/load, and the systems that get it.
LogLoads = dict[str, tuple[str, str, tuple[str, ...]]]

ONE_NODE: LogLoads = {
    "produce-1": ("produce", "-partitions 1", _ALL),
    "produce-16": ("produce", "-partitions 16", _THREE),
    "produce-100": ("produce", "-partitions 100", _ALL),
    "waiting": ("produce", "-partitions 12 -clients 200 -in-flight 1 -linger 0", _ALL),
    "latency": ("produce", "-partitions 100 -clients 4 -rate 5000", _ALL),
    "consume": ("consume", "-partitions 16", DEFAULTS),
}
# The partitions of the loads whose records are synced in their segments, and not through the journal.
DISK_LOADS = {"produce-1": 1, "produce-16": 16, "produce-100": 100}
# These topics take longer to create than to measure, so they are kept for all rounds. They come after the other loads,
# which then do not run beside thousands of idle partitions.
MANY_PARTITIONS: LogLoads = {"produce-1000": ("produce", "-partitions 1000 -keep", _ALL)}
THREE_NODES: LogLoads = {
    "replicated-16": ("produce", "-replicas 3 -partitions 16", DEFAULTS),
    "replicated-100": ("produce", "-replicas 3 -partitions 100", DEFAULTS),
}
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
MAIN_USE_RECORDS = 1_000_000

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
