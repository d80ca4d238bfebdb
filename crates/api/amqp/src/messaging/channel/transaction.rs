//! The open transactions of a channel: publications and settlements wait in the node's memory for a commit.

use std::sync::atomic::Ordering;

use futures_util::future::BoxFuture;
use highwater_api_core::Budget;
use highwater_routing::misuse::Misuse;
use highwater_routing::refusal::{Refusal, RefusalKind};
use highwater_types::shares::MEMORY_IS_SHORT;

use super::deliveries::Origin;
use super::publish::Outgoing;
use super::{Channel, Settlement};
use crate::AmqpService;
use crate::messaging::{MEMORY_SHARE_BYTES, Result};

/// The most messages that one transaction settles. Its coordinator stores their acks in one entry.
const SETTLED_MAX: usize = 100_000;

#[derive(Debug, Default)]
pub struct Transaction {
    pub(super) publications: Vec<Outgoing>,
    bytes: usize,
    /// The messages by their tags, in the order in which the client has settled them.
    pub(super) settlements: Vec<(Vec<(u64, Origin)>, Settlement)>,
    settled_count: usize,
}

/// The reason why a commit has not succeeded.
#[derive(Debug)]
pub enum Uncommitted {
    RolledBack(Refusal),
    /// The transaction counts either as a whole, or not at all.
    Unknown(Refusal),
}

impl Transaction {
    pub(super) fn add(&mut self, mut outgoing: Outgoing, service: &AmqpService) -> Result<()> {
        let memory = service.budget(Budget::MessagesInMemory);
        if !service.router.shortage().state().allows(memory.held(), memory.total()) {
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
        outgoing.permits.push(permit);
        self.publications.push(outgoing);
        Ok(())
    }

    /// Keeps the messages also if they are too many, so that a rollback finds them.
    pub(super) fn settle(&mut self, settled: Vec<(u64, Origin)>, settlement: Settlement) -> Result<()> {
        self.settled_count += settled.len();
        match self.settlements.last_mut() {
            Some((earlier, same)) if *same == settlement => earlier.extend(settled),
            _ if settled.is_empty() => {}
            _ => self.settlements.push((settled, settlement)),
        }
        if self.settled_count > SETTLED_MAX {
            let text = format!("a transaction may settle {SETTLED_MAX} messages; commit more often");
            return Err(Refusal::new(RefusalKind::ResourceLimit, text));
        }
        Ok(())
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

    /// Carries out the transaction of such a channel, and waits until it is stored.
    pub fn commit(&mut self) -> BoxFuture<'_, Result<()>> {
        Box::pin(async move {
            let transaction = self.end_transaction()?;
            let committed = self.commit_transaction(transaction).await;
            committed.map_err(|(Uncommitted::RolledBack(refusal) | Uncommitted::Unknown(refusal))| refusal)
        })
    }

    /// Drops the publications of that transaction. Its messages are unacked again, and stay with the channel.
    pub fn rollback(&mut self) -> Result<()> {
        let settlements = self.end_transaction()?.settlements;
        self.deliveries.unacked.extend(settlements.into_iter().flat_map(|(settled, _)| settled));
        Ok(())
    }

    /// Drops the publications of a transaction, and returns its messages to their queues as failed deliveries.
    pub fn abort(&mut self, transaction: Transaction) {
        self.apply(transaction.settlements.into_iter().flat_map(|(settled, _)| settled).collect(), Settlement::Requeue);
    }

    fn end_transaction(&mut self) -> Result<Transaction> {
        self.transaction.as_mut().map(std::mem::take).ok_or_else(|| Misuse::NoTransaction.into())
    }
}
