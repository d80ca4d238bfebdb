//! The results of the records that were sent: a queue of pending acknowledgements, and their counts.
//!
//! Invariant: every record is counted exactly once: acknowledged, certainly not stored, or unknown. At most
//! [`PENDING_MAX`] records are pending; the producer's own memory limit bounds their size. Receipts are in the order of
//! the records.

use std::collections::VecDeque;
use std::fmt;
use std::io;
use std::path::PathBuf;

use futures_util::FutureExt as _;
use highwater_client::{Delivery, Offset, Outcome, ProduceError, Producer, Record, RecordMetadata, SendError};
use highwater_types::{TopicName, limits};

use crate::error::CliError;
use crate::output::row;
use crate::sink::Sink;
use crate::text::{count, time};

const PENDING_MAX: usize = 200_000;

/// The number of records with each result.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Counts {
    /// Acknowledged with the requested durability.
    pub(crate) acknowledged: u64,
    /// Rejected, so certainly not stored.
    pub(crate) not_stored: u64,
    /// Possibly stored.
    pub(crate) unknown: u64,
}

impl fmt::Display for Counts {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { acknowledged, not_stored, unknown } = self;
        let acknowledged = count(*acknowledged, "record");
        write!(f, "{acknowledged} acknowledged, {not_stored} not stored, {unknown} possibly stored")
    }
}

/// The reason why producing ended before the end of the input.
#[derive(Debug, thiserror::Error)]
pub(crate) enum ProduceStop {
    /// The producer did not accept a record.
    #[error(transparent)]
    Send(#[from] SendError),
    /// A record was not acknowledged.
    #[error(transparent)]
    Delivery(ProduceError),
    #[error("standard input could not be read: {0}")]
    Stdin(io::Error),
    /// A value is not what the options say.
    #[error("{which} cannot be used: {reason}")]
    Invalid {
        /// The name of the value, such as "line 7".
        which: String,
        reason: String,
    },
    /// A record is larger than the limit of its topic.
    #[error(
        "{which} {size}, but the topic allows {size_max} (setting max.message.bytes, at most {})",
        limits::BATCH_BYTES_MAX
    )]
    TooLarge {
        /// The name of the record, such as "line 7".
        which: String,
        /// The size of the record.
        size: Size,
        /// The limit of the topic.
        size_max: usize,
    },
    #[error("{} could not be read: {source}", path.display())]
    File {
        /// The file.
        path: PathBuf,
        source: io::Error,
    },
    /// Ctrl-C or `SIGTERM`.
    #[error("interrupted")]
    Interrupted,
}

/// What is known of the size of a record that is too large, in bytes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Size {
    /// The size of a batch with only this record.
    Record(usize),
    /// The size of a file that was not read.
    Input(u64),
    /// The input was read up to this limit.
    MoreThan(usize),
}

impl fmt::Display for Size {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Record(bytes) => write!(f, "needs {bytes} bytes as a record"),
            Self::Input(bytes) => write!(f, "has {bytes} bytes"),
            Self::MoreThan(bytes) => write!(f, "has more than {bytes} bytes"),
        }
    }
}

/// The pending acknowledgements and the counts.
#[derive(Debug, Default)]
pub(crate) struct Deliveries {
    pending: VecDeque<(Delivery, usize)>,
    pub(super) counts: Counts,
    /// The total size of the acknowledged values.
    pub(super) acknowledged_bytes: u64,
    /// The first failure, if there was one.
    pub(super) failure: Option<ProduceError>,
    /// Standard output, if it gets a receipt for each acknowledged record.
    receipts: Option<Sink>,
}

row! {
    /// The receipt of a record. The names of the JSON keys are a contract.
    struct Receipt(stored: &RecordMetadata) {
        topic: String = stored.topic.to_string(),
        partition: u32 = stored.partition.get(),
        /// `null` with `--acks none`.
        offset: Option<u64> = stored.offset.map(Offset::get),
        time: String = time(stored.timestamp),
    }
}

impl Deliveries {
    /// Creates an empty queue. `receipts` gets a line of JSON for each acknowledged record.
    pub(super) fn new(receipts: Option<Sink>) -> Self {
        Self { receipts, ..Self::default() }
    }

    /// Sends a record with a value of `bytes` bytes. Waits while the producer is full.
    pub(crate) async fn send(
        &mut self,
        producer: &Producer,
        topic: &TopicName,
        record: Record,
        bytes: usize,
    ) -> Result<(), SendError> {
        let delivery = producer.send(topic.as_str(), record).await?;
        self.pending.push_back((delivery, bytes));
        while self.pending.len() >= PENDING_MAX {
            self.settle_some().await;
        }
        Ok(())
    }

    /// Returns whether acknowledgements are pending.
    pub(crate) fn is_pending(&self) -> bool {
        !self.pending.is_empty()
    }

    /// Waits for the oldest acknowledgement, then collects all others that are ready.
    pub(crate) async fn settle_some(&mut self) {
        let Some((delivery, _)) = self.pending.front_mut() else { return };
        // The delivery stays in the queue until it is settled, because this future may be dropped while it waits.
        let result = delivery.await;
        self.settle_front(result);
        while let Some((delivery, _)) = self.pending.front_mut()
            && let Some(result) = delivery.now_or_never()
        {
            self.settle_front(result);
        }
    }

    fn settle_front(&mut self, result: Result<RecordMetadata, ProduceError>) {
        let Some((_, bytes)) = self.pending.pop_front() else { return };
        match result {
            Ok(stored) => {
                if let Some(sink) = &mut self.receipts {
                    // Writing to a vector cannot fail, and all keys are strings.
                    let _ = serde_json::to_writer(&mut sink.buffer, &Receipt::new(&stored));
                    sink.buffer.push(b'\n');
                }
                self.counts.acknowledged += 1;
                self.acknowledged_bytes += bytes as u64;
            }
            Err(error) => {
                match error.outcome() {
                    Outcome::NotDone => self.counts.not_stored += 1,
                    Outcome::Unknown => self.counts.unknown += 1,
                }
                // The first failure is the cause; later ones are often its consequences.
                self.failure.get_or_insert(error);
            }
        }
    }

    /// Prints the receipts so far. It is no error if nobody reads them any more.
    pub(super) async fn print_receipts(&mut self) {
        if let Some(sink) = &mut self.receipts {
            let _is_open = sink.write().await;
        }
    }

    /// Waits until all receipts are printed.
    pub(super) async fn finish_receipts(&mut self) -> Result<(), CliError> {
        self.print_receipts().await;
        match self.receipts.take() {
            Some(sink) => sink.finish().await,
            None => Ok(()),
        }
    }

    /// Waits for all pending acknowledgements.
    pub(crate) async fn settle_all(&mut self) {
        while self.is_pending() {
            self.settle_some().await;
        }
    }

    /// Stops waiting: the pending records count as unknown.
    pub(crate) fn give_up(&mut self) {
        self.counts.unknown += self.pending.len() as u64;
        self.pending.clear();
    }
}
