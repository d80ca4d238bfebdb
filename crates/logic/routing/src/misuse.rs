//! What a client of AMQP can do wrong with a channel or a queue, in the words that its programs expect.

use highwater_types::Operation;

use crate::refusal::{Refusal, RefusalKind};
use crate::topology::{Queue, named};

#[derive(Clone, Copy, Debug, thiserror::Error)]
pub enum Misuse<'a> {
    #[error("cannot switch from tx to confirm mode")]
    ConfirmsInTransaction,
    #[error("cannot switch from confirm to tx mode")]
    TransactionWithConfirms,
    #[error("channel is not transactional")]
    NoTransaction,
    #[error("partial tx completion: a queue has not stored a message, and nothing was acked: {0}")]
    PartialCommit(&'a str),
    #[error("unknown delivery tag {0}")]
    UnknownDelivery(u64),
    #[error(
        "delivery acknowledgement on channel {channel} timed out. Timeout value used: {ms} ms. Ack sooner, or raise \
         x-consumer-timeout"
    )]
    AckTimeout { channel: u16, ms: u64 },
    #[error("attempt to reuse consumer tag '{0}'")]
    ReusedTag(&'a str),
    #[error("user_id property set to '{claimed}' but authenticated user was '{user}'")]
    OtherUser { claimed: &'a str, user: &'a str },
    #[error("reply consumer cannot acknowledge")]
    RepliesWithAcks,
    #[error("reply consumer already set")]
    SecondReplyConsumer,
    #[error("fast reply consumer does not exist")]
    NoReplyConsumer,
    #[error("{0} in exclusive use")]
    InExclusiveUse(&'a Queue),
    #[error("{0} in use")]
    InUse(&'a Queue),
    #[error("{0} not empty")]
    NotEmpty(&'a Queue),
    #[error("consumer prefetch count is not set for stream {0}")]
    StreamWithoutPrefetch(&'a Queue),
    #[error("automatic acknowledgement not supported by stream {0}")]
    StreamWithoutAcks(&'a Queue),
    #[error("exclusive consumers not supported by stream {0}")]
    ExclusiveOnStream(&'a Queue),
    #[error("basic.get not supported by stream queues {0}")]
    GetOnStream(&'a Queue),
    #[error("queue.purge not supported by stream queues {0}")]
    PurgeOnStream(&'a Queue),
    #[error("cannot publish to internal {}", named("exchange", .vhost, .name))]
    InternalExchange { vhost: &'a str, name: &'a str },
    #[error("reached maximum ({0}) of consumers per connection; cancel those that are not used")]
    TooManyConsumers(usize),
    #[error("another connection has the client id '{0}'; close it, or choose another id")]
    ContainerInUse(&'a str),
    #[error("vhost '{0}' is deleted")]
    DeletedVhost(&'a str),
    #[error("connection refused for user '{user}': user connection limit ({max}) is reached")]
    UserConnections { user: &'a str, max: u64 },
    #[error("access to vhost '{vhost}' refused for user '{user}': connection limit ({max}) is reached")]
    VhostConnections { vhost: &'a str, user: &'a str, max: u64 },
    #[error("number of channels opened for user '{user}' has reached the maximum allowed user limit of ({max})")]
    UserChannels { user: &'a str, max: u64 },
    #[error("{operation} access to topic '{key}' in {} refused for user '{user}'", named("exchange", .vhost, .exchange))]
    DeniedKey { operation: Operation, key: &'a str, vhost: &'a str, exchange: &'a str, user: &'a str },
    #[error("{} refused for user '{user}': {reason}", access(*.operation, .kind, .vhost, .name))]
    Denied { operation: Operation, kind: &'a str, vhost: &'a str, name: &'a str, user: &'a str, reason: &'a str },
}

impl From<Misuse<'_>> for Refusal {
    fn from(misuse: Misuse<'_>) -> Self {
        let kind = match misuse {
            Misuse::DeletedVhost(_) => RefusalKind::Unavailable,
            Misuse::ContainerInUse(_) => RefusalKind::Locked,
            Misuse::ReusedTag(_)
            | Misuse::TooManyConsumers(_)
            | Misuse::UserConnections { .. }
            | Misuse::VhostConnections { .. }
            | Misuse::UserChannels { .. } => RefusalKind::NotAllowed,
            Misuse::InExclusiveUse(_)
            | Misuse::InternalExchange { .. }
            | Misuse::Denied { .. }
            | Misuse::DeniedKey { .. } => RefusalKind::AccessRefused,
            Misuse::StreamWithoutAcks(_)
            | Misuse::ExclusiveOnStream(_)
            | Misuse::GetOnStream(_)
            | Misuse::PurgeOnStream(_) => RefusalKind::NotImplemented,
            _ => RefusalKind::PreconditionFailed,
        };
        Self::new(kind, misuse.to_string())
    }
}

fn access(operation: Operation, kind: &str, vhost: &str, name: &str) -> String {
    let of = named(kind, vhost, if name.is_empty() && kind == "exchange" { "amq.default" } else { name });
    match operation {
        _ if kind == "vhost" => format!("access to vhost '{name}'"),
        Operation::Read | Operation::Write => format!("{operation} access to {of}"),
        _ => format!("configure access to {of}"),
    }
}
