//! The budgets that the clients of a node share, each with its size and the share of one user or address.
//!
//! Invariant: whatever a client can hold at the expense of others is taken from its share of one of these. The reasons are
//! in `docs/adr/170`.

use std::sync::Arc;

use futures_util::future::BoxFuture;
use highwater_routing::message::BODY_BYTES_MAX;
use highwater_runtime::admission::{ByteBudget, Holder};

use crate::metrics::{Family, Labels, Source};

const MIB: usize = 1 << 20;
/// The memory of an idle channel.
const CHANNEL_BYTES: usize = 12 << 10;
/// A user gets one channel or consumer for this much of the memory for requests.
const BYTES_PER_CHANNEL: usize = 4 << 10;
/// The usual memory of a call that is forwarded to another node.
const FORWARDED_CALL_BYTES: usize = 80 << 10;
/// The share of channels and consumers on a node with little memory.
const CHANNELS_MIN: usize = 50_000;
/// Twice the largest message of AMQP, so that one of these does not have to wait for all of a user's consumers.
const DELIVERY_BYTES_MIN: usize = 2 * BODY_BYTES_MAX;

/// What the settings and the machine determine of the budgets.
#[derive(Clone, Copy, Debug)]
pub struct Sizes {
    /// The bytes of produce requests in flight.
    pub produce_bytes: usize,
    /// The bytes of answers that clients have not read.
    pub answer_bytes: usize,
    /// The bytes of the receive windows of gRPC.
    pub window_bytes: usize,
    /// The connections of each front.
    pub front_connections: usize,
    /// The connections of all fronts together.
    pub node_connections: usize,
    /// The number of cores.
    pub cores: usize,
}

impl Sizes {
    const fn memory_bytes(self) -> usize {
        self.produce_bytes + self.answer_bytes + self.window_bytes
    }
}

impl Default for Sizes {
    /// Returns the sizes of a small node.
    fn default() -> Self {
        let produce_bytes = 64 * MIB;
        let answer_bytes = 64 * MIB;
        let window_bytes = 16 * MIB;
        Self { produce_bytes, answer_bytes, window_bytes, front_connections: 1_000, node_connections: 1_000, cores: 1 }
    }
}

/// Defines the budgets. Each has a name, and a function from the [`Sizes`] to the budget.
macro_rules! budgets {
    ($($(#[$doc:meta])+ $variant:ident $name:literal = $new:expr;)+) => {
        /// A budget that clients share.
        #[derive(Clone, Copy, Debug, PartialEq, Eq)]
        pub enum Budget {
            $($(#[$doc])+ $variant,)+
        }

        impl Budget {
            pub const ALL: [Self; [$($name),+].len()] = [$(Self::$variant),+];

            /// Returns its name in the manual and in metrics.
            pub const fn name(self) -> &'static str {
                match self {
                    $(Self::$variant => $name,)+
                }
            }

            fn create(self, sizes: Sizes) -> ByteBudget {
                let new: fn(Sizes) -> ByteBudget = match self {
                    $(Self::$variant => $new,)+
                };
                new(sizes)
            }
        }
    };
}

budgets! {
    /// Requests with records, on all fronts, from their first byte to their answer.
    ProduceRequests "produce_requests" = |sizes| four_fifths_of(sizes.produce_bytes);
    /// The copies of a message for its queues, from their encoding until they are stored. It has no total, because SNS holds
    /// its part while it waits for other nodes.
    MessageCopies "message_copies" = |sizes| only_shares(sizes.produce_bytes);
    /// Answers until their clients have read them.
    Answers "answers" = |sizes| four_fifths_of(sizes.answer_bytes);
    /// Answers that are being fetched, or wait for their part of [`Budget::Answers`]. Their size is not known before.
    FetchedAnswers "fetched_answers" = |sizes| only_shares((sizes.answer_bytes / (4 * MIB)).max(8));
    /// Large answers of other nodes with records, until their users have read them.
    ForwardedAnswers "forwarded_answers" = |sizes| only_shares(sizes.answer_bytes);
    /// Messages that the queues and the readers of streams on this node have sent to AMQP's channels, until these pass them on.
    QueueWindows "queue_windows" = |sizes| only_shares(sizes.answer_bytes.max(DELIVERY_BYTES_MIN));
    /// Messages that these channels have passed on, until they are written to their connections.
    UnsentMessages "unsent_messages" = |sizes| only_shares(sizes.answer_bytes.max(DELIVERY_BYTES_MIN));
    /// Batches that are decompressed for AMQP's consumers of streams.
    StreamRecords "stream_records" = |sizes| only_shares(sizes.answer_bytes.max(DELIVERY_BYTES_MIN));
    /// Batches from other nodes or the bucket, until AMQP's consumers of streams have taken them.
    StreamBatches "stream_batches" = |sizes| only_shares(sizes.answer_bytes);
    /// Requests of gRPC without records. They have a budget of their own, so that producers do not block reads.
    GrpcRequests "grpc_requests" = |_| a_quarter_beyond(16 * MIB);
    /// The same for HTTP.
    HttpRequests "http_requests" = |_| a_quarter_beyond(16 * MIB);
    /// The same for Kafka's protocol.
    KafkaRequests "kafka_requests" = |_| a_quarter_beyond(64 * MIB);
    /// What large requests without records may become when they are decoded, until they are answered.
    DecodedRequests "decoded_requests" = |_| ByteBudget::with_share(96 * MIB, 64 * MIB);
    /// Decoded requests that may wait for long. A user has a share for each kind of [`Waiting`](crate::Waiting).
    WaitingRequests "waiting_requests" = |sizes| only_shares((sizes.answer_bytes / 2).max(64 * MIB));
    /// Bodies that name an existing access key, until their signature is verified. Each level leaves room for the largest.
    SignedBodies "signed_bodies" = |_| ByteBudget::with_share(32 * MIB, 24 * MIB);
    /// The part of these that names one key from one address.
    BodiesOfKey "bodies_of_key" = |_| only_shares(16 * MIB);
    /// The other bodies that are read before their login.
    StrangersBodies "strangers_bodies" = |_| ByteBudget::with_share(24 * MIB, 16 * MIB);
    /// Methods and messages of AMQP that wait for their channels.
    WaitingCommands "waiting_commands" = |sizes| a_quarter_beyond((sizes.produce_bytes / 4).max(32 * MIB));
    /// The first part of incomplete messages of AMQP, which has no time limit.
    PartialMessages "partial_messages" = |sizes| a_quarter_beyond(sizes.produce_bytes / 8);
    /// Large messages of AMQP and large commands while they arrive.
    LargeMessages "large_messages" = |sizes| four_fifths_of(sizes.produce_bytes / 2);
    /// The connections that complete their messages although [`Budget::LargeMessages`] is used up. Without them,
    /// incomplete messages could wait for each other for ever.
    Overdrafts "overdrafts" = |_| ByteBudget::with_share(2, 1);
    /// Messages that are only in memory: in queues, and in open transactions of AMQP.
    MessagesInMemory "messages_in_memory" = |_| a_quarter_beyond(256 * MIB);
    /// Messages of channels, until their last subscriber on this node has taken them.
    BroadcastMessages "broadcast_messages" = |_| a_quarter_beyond(128 * MIB);
    /// Channels and consumers of AMQP, and subscriptions of channels.
    Channels "channels" = |sizes| {
        a_quarter_beyond(CHANNELS_MIN.max(sizes.memory_bytes() / BYTES_PER_CHANNEL))
    };
    /// The connections of one front. The listener enforces their total.
    FrontConnections "front_connections" = |sizes| only_shares(nearly_all(sizes.front_connections));
    /// The connections of all fronts.
    NodeConnections "node_connections" = |sizes| only_shares(nearly_all(sizes.node_connections));
    /// Blocked connections of AMQP whose clients have left, and whose messages wait for room. Each keeps its place.
    AbandonedConnections "abandoned_connections" = |sizes| {
        a_quarter_beyond((sizes.front_connections.min(sizes.node_connections) / 5).max(1))
    };
    /// The receive windows of gRPC, which are promised before a login.
    ReceiveWindows "receive_windows" = |sizes| ByteBudget::with_share(sizes.window_bytes, nearly_all(sizes.window_bytes));
    /// Passwords that are being hashed. Each takes a few milliseconds of a processor.
    PasswordChecks "password_checks" = |_| in_turns(2);
    /// Large batches that are being decompressed, each of which holds memory for its codec.
    Decompressions "decompressions" = |sizes| in_turns((sizes.cores / 2).max(1));
    /// Searches of the console, each of which holds megabytes.
    Searches "searches" = |_| in_turns(2);
    /// Comparisons with patterns, bindings or filters that take long. They have no total, because one may take very long.
    Matching "matching" = |sizes| only_shares((sizes.cores / 2).max(1));
    /// Calls and streams that are forwarded to other nodes.
    ForwardedCalls "forwarded_calls" = |_| a_quarter_beyond(1_024);
    /// The partitions of the queues for which workers wait, however many workers there are.
    WatchedPartitions "watched_partitions" = |_| a_quarter_beyond(32_768);
    /// Kafka's fetch sessions.
    FetchSessions "fetch_sessions" = |_| a_quarter_beyond(10_000);
    /// The partitions in them.
    FetchPartitions "fetch_partitions" = |_| a_quarter_beyond(100_000);
    /// Kafka's share sessions.
    ShareSessions "share_sessions" = |_| a_quarter_beyond(10_000);
    /// The partitions in them.
    SharePartitions "share_partitions" = |_| a_quarter_beyond(1_000_000);
    /// The transactions in which the node acks and publishes for a client.
    AckTransactions "ack_transactions" = |_| a_quarter_beyond(128);
    /// Events that wait for the audit topic.
    AuditEvents "audit_events" = |_| a_quarter_beyond(1_000);
}

impl Budget {
    /// Returns the memory for each unit of this budget that is freed when the clients of its holder are disconnected.
    pub(crate) const fn bytes_of_clients(self) -> usize {
        match self {
            Self::ProduceRequests
            | Self::MessageCopies
            | Self::Answers
            | Self::ForwardedAnswers
            | Self::QueueWindows
            | Self::UnsentMessages
            | Self::StreamRecords
            | Self::StreamBatches
            | Self::GrpcRequests
            | Self::HttpRequests
            | Self::KafkaRequests
            | Self::DecodedRequests
            | Self::WaitingRequests
            | Self::SignedBodies
            | Self::StrangersBodies
            | Self::WaitingCommands
            | Self::PartialMessages
            | Self::LargeMessages => 1,
            Self::Overdrafts => BODY_BYTES_MAX,
            Self::Channels => CHANNEL_BYTES,
            Self::ForwardedCalls => FORWARDED_CALL_BYTES,
            _ => 0,
        }
    }
}

fn four_fifths_of(total: usize) -> ByteBudget {
    ByteBudget::with_share(total, total - total / 5)
}

fn a_quarter_beyond(share: usize) -> ByteBudget {
    ByteBudget::with_share(share + share / 4, share)
}

/// For work that ends soon. One holder may use all places, and another one waits for one round at most.
fn in_turns(places: usize) -> ByteBudget {
    ByteBudget::new(places)
}

/// For something whose total is limited elsewhere.
fn only_shares(share: usize) -> ByteBudget {
    ByteBudget::with_share(usize::MAX, share)
}

/// Returns the share of something that is refused instead of delayed, and whose total cannot grow.
fn nearly_all(total: usize) -> usize {
    (total - total.div_ceil(20)).max(1)
}

/// The budgets of a node. Cheap to clone; clones share state.
#[derive(Clone, Debug)]
pub struct Budgets(Arc<[ByteBudget; Budget::ALL.len()]>);

impl Budgets {
    pub fn new(sizes: Sizes) -> Self {
        Self(Arc::new(Budget::ALL.map(|budget| budget.create(sizes))))
    }

    #[expect(clippy::indexing_slicing, reason = "the array has an element for each variant")]
    pub fn whole(&self, budget: Budget) -> &ByteBudget {
        &self.0[budget as usize]
    }

    /// Returns the share of a holder, or without one the whole budget.
    pub fn share(&self, budget: Budget, holder: Option<&Holder>) -> ByteBudget {
        self.whole(budget).share_of(holder)
    }
}

impl Source for Budgets {
    fn name(&self) -> &'static str {
        "budgets"
    }

    fn gather(&self) -> BoxFuture<'_, Vec<Family>> {
        let mut family = Family::counter("share_reached", "Times that a user or address found its share used up");
        for budget in Budget::ALL {
            family.push(Labels::new([("budget", budget.name().to_owned())]), self.whole(budget).held_back());
        }
        Box::pin(std::future::ready(vec![family]))
    }
}
