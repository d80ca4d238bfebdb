//! Transactions of a channel: publications and settlements wait for a commit.
//!
//! A commit is not atomic. It stores the publications before the acks, so a failure in between repeats work and loses none.

use std::sync::atomic::Ordering;

use futures_util::future::BoxFuture;
use highwater_routing::misuse::Misuse;
use highwater_routing::refusal::{Refusal, RefusalKind};
use highwater_runtime::admission::ByteBudget;
use highwater_types::shares::{MEMORY_IS_SHORT, MemoryState};

use super::deliveries::Origin;
use super::publish::Outgoing;
use super::{Channel, Settlement};
use crate::messaging::{MEMORY_SHARE_BYTES, Result};

/// The memory for the tracking of copies at which a commit waits until they are stored.
const OWED_BYTES_MAX: usize = 4 << 20;

#[derive(Debug, Default)]
pub(super) struct Transaction {
    publications: Vec<Outgoing>,
    bytes: usize,
    settlements: Vec<(Vec<(u64, Origin)>, Settlement)>,
}

impl Transaction {
    pub(super) fn add(&mut self, mut outgoing: Outgoing, memory: &ByteBudget, state: MemoryState) -> Result<()> {
        if !state.allows(memory.held(), memory.total()) {
            let text = format!("the transaction takes no more messages, because {MEMORY_IS_SHORT}");
            return Err(Refusal::new(RefusalKind::ResourceLimit, text));
        }
        let bytes = outgoing.size();
        self.bytes += bytes;
        let permit = memory.try_acquire(bytes).filter(|_| self.bytes <= MEMORY_SHARE_BYTES).ok_or_else(|| {
            let own = MEMORY_SHARE_BYTES >> 20;
            let all = memory.total() >> 20;
            let text = format!(
                "a transaction may have {own} MiB in memory, and a user {all} MiB on a node; commit more often"
            );
            Refusal::new(RefusalKind::ResourceLimit, text)
        })?;
        outgoing.publish.permits.push(permit);
        self.publications.push(outgoing);
        Ok(())
    }

    pub(super) fn settle(&mut self, settled: Vec<(u64, Origin)>, settlement: Settlement) {
        if !settled.is_empty() {
            self.settlements.push((settled, settlement));
        }
    }
}

impl Channel {
    /// Makes the channel transactional for the rest of its life.
    pub fn select_transactions(&mut self) -> Result<()> {
        if self.confirms.is_selected() {
            return Err(Misuse::TransactionWithConfirms.into());
        }
        self.transaction.get_or_insert_default();
        self.info.is_transactional.store(true, Ordering::Relaxed);
        Ok(())
    }

    /// Carries out the transaction, and waits until it is stored.
    pub fn commit(&mut self) -> BoxFuture<'_, Result<()>> {
        Box::pin(async move {
            let Transaction { publications, settlements, .. } = self.end_transaction()?;
            self.check_events()?;
            self.confirms.has_refusal = false;
            self.store_in_rounds(publications).await;
            if self.confirms.has_refusal {
                return Err(Misuse::PartialCommit.into());
            }
            self.check_events()?;
            settlements.into_iter().for_each(|(settled, settlement)| self.apply(settled, settlement));
            self.links.until_settled().await
        })
    }

    /// Stops early if the channel has failed.
    async fn store_in_rounds(&mut self, publications: Vec<Outgoing>) {
        let mut owed_bytes = 0;
        for outgoing in publications {
            self.send(outgoing);
            owed_bytes += self.owed_bytes;
            if owed_bytes >= OWED_BYTES_MAX {
                owed_bytes = 0;
                self.until_stored().await;
                if self.check_events().is_err() {
                    return;
                }
            }
        }
        self.until_stored().await;
    }

    /// Drops the publications of the transaction. Its messages are unacked again, and stay with the channel.
    pub fn rollback(&mut self) -> Result<()> {
        let settlements = self.end_transaction()?.settlements;
        self.deliveries.unacked.extend(settlements.into_iter().flat_map(|(settled, _)| settled));
        Ok(())
    }

    fn end_transaction(&mut self) -> Result<Transaction> {
        self.transaction.as_mut().map(std::mem::take).ok_or_else(|| Misuse::NoTransaction.into())
    }
}
