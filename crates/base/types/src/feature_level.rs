//! Feature level: a number that describes which formats and messages a node supports.
//!
//! | level | supported |
//! |---|---|
//! | 0 | everything that the first release writes |
//! | 1 | metadata format 3, and every record, setting, log entry and message whose code requires this level |
//! | 2 | the addresses of a node for the named listeners of the gRPC API |
//! | 3 | users |
//! | 4 | idempotency keys, results of queue messages, webhooks |
//! | 5 | compaction, transactions |
//! | 6 | topics that are synced after their acknowledgements |
//! | 7 | links through other nodes, generations of replicas, joined entries of compacted logs |
//! | 8 | the journal of a data directory |
//! | 9 | exchanges, bindings and named queues; batches above 8 MiB |
//! | 10 | Kafka's consumer protocol and share groups, settings of groups, manual placement of replicas |
//! | 11 | SQS queues, SNS topics, access keys |
//! | 12 | tiered storage, restores from a bucket |
//! | 13 | the creators of topics, groups and transactional ids |
//! | 14 | the calls to queues on the stream between two nodes, and the copies of dead letters |
//! | 15 | the index of delayed messages, logs without their finished messages, and dead letters that move on a full disk |
//! | 16 | replayed messages, and the calls about dead-letter queues, stuck consumers and connections |
//! | 17 | policies, further exchange types and queue arguments, SNS subscriptions over HTTP |
//! | 18 | streams with ids, erased records, assigned messages, notes of partitions, channels |
//! | 19 | mirrors |
//! | 20 | the grammar of conditions, and replays that compare each timestamp |
//! | 21 | the rule for deleting messages |
//! | 22 | permissions as regular expressions, limits of users and virtual hosts |
//! | 23 | the state of consumers in mirrors and standbys |
//! | 24 | reading and extending a lock, and listing and removing the members of a sorted set |
//! | 25 | named queues on any topic, with several partitions, and for the workers of both AMQP and SQS |
//!
//! The level of a cluster is the highest one that all of its nodes support. It never decreases, because data of that
//! level may already be stored. Code that writes or sends something new must check the level first, and use the old
//! form or refuse the operation if the level is too low.

use crate::number;

number! {
    /// A feature level, of a cluster or of one node.
    FeatureLevel(u32)
}

impl FeatureLevel {
    /// Level of the first release.
    pub const ZERO: Self = Self::new(0);
    /// Level after the first release.
    pub const ONE: Self = Self::new(1);
    /// Level with named listeners for the gRPC API.
    pub const TWO: Self = Self::new(2);
    /// Level with users.
    pub const THREE: Self = Self::new(3);
    /// Level with idempotency keys, results of queue messages, and webhooks.
    pub const FOUR: Self = Self::new(4);
    /// Level with compaction, transactions, and the rest of Kafka's topic settings.
    pub const FIVE: Self = Self::new(5);
    /// Level with `flush.messages` and `flush.ms`.
    pub const SIX: Self = Self::new(6);
    /// Level with links through other nodes, generations of replicas, joined entries of compacted logs, and queues that
    /// record leases, priorities and copies of waiting messages.
    pub const SEVEN: Self = Self::new(7);
    /// Level with the journal of a data directory.
    pub const EIGHT: Self = Self::new(8);
    /// Level with exchanges, bindings and named queues, and with batches above 8 MiB.
    pub const NINE: Self = Self::new(9);
    /// Level with Kafka's consumer protocol and share groups, settings of groups, and manual placement of replicas.
    pub const TEN: Self = Self::new(10);
    /// Level with SQS queues, SNS topics and access keys.
    pub const ELEVEN: Self = Self::new(11);
    /// Level with tiered storage, and restores from a bucket.
    pub const TWELVE: Self = Self::new(12);
    /// Level with the creators of topics, groups and transactional ids.
    pub const THIRTEEN: Self = Self::new(13);
    /// The calls to queues on the stream between two nodes, and the copies of dead letters.
    pub const FOURTEEN: Self = Self::new(14);
    /// The index of delayed messages, logs without their finished messages, and dead letters that move on a full disk.
    pub const FIFTEEN: Self = Self::new(15);
    /// Replayed messages, and the calls about dead-letter queues, stuck consumers and connections.
    pub const SIXTEEN: Self = Self::new(16);
    /// Policies, further exchange types and queue arguments of RabbitMQ, and SNS subscriptions over HTTP.
    pub const SEVENTEEN: Self = Self::new(17);
    /// Streams with ids, erased records, assigned messages, notes of partitions, and channels.
    pub const EIGHTEEN: Self = Self::new(18);
    /// Mirrors.
    pub const NINETEEN: Self = Self::new(19);
    /// The grammar of conditions, and replays that compare each timestamp. Nothing new is stored.
    pub const CONDITIONS: Self = Self::new(20);
    /// Committed offsets hold back freeing, compaction counts unfinished messages, and a queue's time to live is its own.
    pub const DELETION_RULE: Self = Self::new(21);
    /// Permissions as regular expressions, limits of users and virtual hosts, and rules about the names that users know.
    pub const PERMISSIONS: Self = Self::new(22);
    /// The state of consumers in mirrors and standbys.
    pub const MIRRORED_CONSUMERS: Self = Self::new(23);
    /// The calls that read and extend a lock, and list and remove the members of a sorted set. Nothing new is stored.
    pub const READABLE_VALUES: Self = Self::new(24);
    /// Named queues on any topic, with several partitions, and for the workers of both AMQP and SQS.
    pub const SHARED_QUEUES: Self = Self::new(25);
    /// The autopilot, the limit of replicas of each node, and topics that get more replicas when the cluster grows. Idle
    /// Raft groups sleep, and new leaders are announced.
    pub const AUTOPILOT: Self = Self::new(26);
    /// Limits on the rate and the concurrency of queues and their tenants, and the name of the header with the tenant.
    pub const QUEUE_LIMITS: Self = Self::new(27);
    /// Schedules, notes that are stored with a batch, and messages that replace waiting ones.
    pub const SCHEDULES: Self = Self::new(28);
    /// Messages of AMQP 1.0, selectors, the annotations of consumers, and transactions with the acks of several queues.
    pub const AMQP_10: Self = Self::new(29);

    /// Highest level that this version supports.
    pub const NEWEST: Self = Self::AMQP_10;
}
