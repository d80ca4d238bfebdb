//! Since when this replica knows each open transaction. The log cannot tell: the times of its records are the producers'.

use std::collections::BTreeMap;

use highwater_types::ProducerId;
use highwater_types::open_transaction::OpenTransaction;
use tokio::time::Instant;

use super::PartitionHandle;
use crate::clock::Clock;
use crate::decisions::SharedImage;

/// Shared by the state machine and the handles.
#[derive(Clone, Debug)]
pub(super) struct OpenSince {
    clock: Clock,
    instants: SharedImage<BTreeMap<ProducerId, Instant>>,
}

impl OpenSince {
    pub(super) fn new(clock: Clock) -> Self {
        Self { clock, instants: SharedImage::default() }
    }

    pub(super) fn begin(&self, producer: ProducerId) {
        self.instants.lock().insert(producer, self.clock.instant());
    }

    pub(super) fn end(&self, producer: ProducerId) {
        self.instants.lock().remove(&producer);
    }

    /// Starts again with the transactions that are open in a snapshot.
    pub(super) fn restore(&self, open: impl Iterator<Item = ProducerId>) {
        let now = self.clock.instant();
        *self.instants.lock() = open.map(|producer| (producer, now)).collect();
    }

    fn open_ms(&self, producer: ProducerId) -> u64 {
        let age = self.instants.lock().get(&producer).map(|since| self.clock.instant().duration_since(*since));
        u64::try_from(age.unwrap_or_default().as_millis()).unwrap_or(u64::MAX)
    }
}

impl PartitionHandle {
    /// Returns the transaction at which readers wait.
    pub fn oldest_transaction(&self) -> Option<OpenTransaction> {
        let (transaction, first_offset) = self.reader.transactions.lock().oldest().cloned()?;
        let open_ms = self.open_since.open_ms(transaction.producer.id);
        Some(OpenTransaction::new(transaction.id.to_string(), first_offset.max(self.reader.log_start()), open_ms))
    }
}
