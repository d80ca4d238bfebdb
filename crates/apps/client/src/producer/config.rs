//! The settings of a producer.

use std::time::Duration;

use highwater_types::batch::Compression;
use highwater_types::limits;

use super::Producer;
use crate::client::Client;
use crate::clock::finite;
use crate::wire::wire_enums;

/// The condition under which a record counts as stored.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub enum Acks {
    /// As soon as it is sent to the server. The record may be lost, its offset is not reported, and it is never resent
    /// once it may have arrived.
    None,
    /// As soon as the partition's leader has written it, before the fsync. The record is lost if that node loses power
    /// or its leadership, and then another record may get the reported offset. Readers see it only once it is as safe
    /// as with [`Acks::Quorum`].
    Leader,
    /// As soon as a majority of the partition's replicas have written and fsynced it: no acknowledged record is lost.
    /// The default.
    #[default]
    Quorum,
}

wire_enums! {
    Acks { None, Leader, Quorum }
}

/// The settings of a [`Producer`]; created by [`Client::producer`].
///
/// ```no_run
/// # fn example(client: highwater_client::Client) {
/// use std::time::Duration;
/// use highwater_client::Compression;
/// let producer = client
///     .producer()
///     .compression(Compression::Zstd)
///     .linger(Duration::from_millis(5))
///     .memory_bytes(64 * 1024 * 1024)
///     .build();
/// # let _ = producer;
/// # }
/// ```
#[derive(Clone, Debug)]
#[must_use = "a builder does nothing until `build` is called"]
pub struct ProducerBuilder {
    pub(super) client: Client,
    pub(super) acks: Acks,
    pub(super) compression: Compression,
    pub(super) batch_bytes: usize,
    pub(super) batches_grow: bool,
    pub(super) linger: Duration,
    pub(super) memory_bytes: usize,
    pub(super) delivery_timeout: Duration,
    pub(super) is_idempotent: bool,
    pub(super) batches_in_flight_max: usize,
}

impl ProducerBuilder {
    pub(crate) fn new(client: Client) -> Self {
        Self {
            client,
            acks: Acks::default(),
            compression: Compression::None,
            batch_bytes: 1024 * 1024,
            batches_grow: true,
            linger: Duration::ZERO,
            memory_bytes: 32 * 1024 * 1024,
            delivery_timeout: Duration::from_secs(120),
            is_idempotent: true,
            batches_in_flight_max: limits::PRODUCER_BATCHES_IN_FLIGHT_MAX,
        }
    }

    /// Sets when a record counts as stored. Default: [`Acks::Quorum`].
    ///
    /// [`Acks::None`] disables idempotence.
    pub fn acks(self, acks: Acks) -> Self {
        Self { acks, ..self }
    }

    /// Sets how batches are compressed. Default: [`Compression::None`].
    pub fn compression(self, compression: Compression) -> Self {
        Self { compression, ..self }
    }

    /// Sets the size at which a batch is closed, in bytes before compression; a larger record gets a batch of its own.
    /// Default: 256 KiB, and up to 1 MiB while batches wait to be sent. Larger values are lowered to
    /// [`limits::BATCH_BYTES_MAX`] and to the limit of the topic.
    pub fn batch_bytes(self, bytes: usize) -> Self {
        Self { batch_bytes: bytes.min(limits::BATCH_BYTES_MAX), batches_grow: false, ..self }
    }

    /// Sets how long a batch that is not full waits for more records. Default: zero. An idle producer then sends a
    /// record at once, and under load records gather while earlier ones are in flight, so batches grow by themselves.
    pub fn linger(self, linger: Duration) -> Self {
        Self { linger: finite(linger), ..self }
    }

    /// Sets how many bytes of records may be accepted and not yet settled; [`Producer::send`] waits while this limit is
    /// reached. Default: 32 MiB. The connection holds a second, encoded copy of the batches in flight.
    pub fn memory_bytes(self, bytes: usize) -> Self {
        Self { memory_bytes: bytes, ..self }
    }

    /// Sets how long a record is retried, counted from when it was accepted. Default: 120 seconds.
    pub fn delivery_timeout(self, timeout: Duration) -> Self {
        Self { delivery_timeout: finite(timeout), ..self }
    }

    /// Sets whether the server stores each batch only once, even if it is resent. Default: true.
    ///
    /// Without idempotence a retry may store records twice, and may store them after later records of the same
    /// partition.
    pub fn idempotent(self, idempotent: bool) -> Self {
        Self { is_idempotent: idempotent, ..self }
    }

    /// Sets how many batches may be in flight to one partition, from 1 to 5. Default: 5, the most that idempotence
    /// allows. Other values are clamped. Without idempotence, only the value 1 keeps the order during retries.
    pub fn batches_in_flight_max(self, batches: usize) -> Self {
        Self { batches_in_flight_max: batches.clamp(1, limits::PRODUCER_BATCHES_IN_FLIGHT_MAX), ..self }
    }

    /// Creates the producer. It connects and looks topics up when the first records are sent.
    #[must_use]
    pub fn build(self) -> Producer {
        Producer::new(self, None)
    }
}
