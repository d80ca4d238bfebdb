//! The memory of a connection's incomplete messages.
//!
//! It is taken as bytes arrive, so announcing a body costs the node nothing. A connection has a small amount to itself, and some
//! more while its user's share lasts. Beyond that, a message draws on the node's budget for large messages, and has a limited
//! time to arrive.

use std::collections::BTreeMap;
use std::sync::{Arc, Weak};
use std::time::Duration;

use highwater_amqp_wire::{Code, Exception};
use highwater_runtime::admission::BytePermit;

use crate::limits::{PARTIAL_BYTES_FREE, PARTIAL_BYTES_MAX, UNCOUNTED_BYTES_MAX};
use crate::shared::{Shared, take};

/// The least that is taken from the budget at once, so that tiny frames do not need a permit each.
const CHARGE_BYTES_MIN: usize = 64 << 10;
/// The same for the bytes without a time limit, which the messages of many channels share.
const FREE_BYTES_MIN: usize = 512;

/// The memory of one message.
pub(crate) struct Account {
    /// Its channel, and in AMQP 1.0 its link.
    key: (u16, u32),
    announced_bytes: usize,
    /// What it has of the connection's own memory.
    free_bytes: usize,
    /// What it has of the node's budget.
    charged_bytes: usize,
    permits: Vec<Arc<BytePermit>>,
}

impl Account {
    pub(crate) const fn new(channel: u16, handle: u32) -> Self {
        Self { key: (channel, handle), announced_bytes: 0, free_bytes: 0, charged_bytes: 0, permits: Vec::new() }
    }
}

#[derive(Default)]
pub(crate) struct Incomplete {
    announced_bytes: usize,
    free_bytes: usize,
    /// For each message that draws on the node's budget, how long the node has waited for the client since.
    waits: BTreeMap<(u16, u32), Duration>,
    /// The messages of one connection share the overdraft, because none can overtake another in the socket.
    overdraft: Weak<BytePermit>,
}

impl Incomplete {
    /// Returns the longest time for which the client has kept a large message incomplete.
    pub(crate) fn longest_wait(&self) -> Option<Duration> {
        self.waits.values().max().copied()
    }

    pub(crate) fn add_wait(&mut self, time: Duration) {
        self.waits.values_mut().for_each(|wait| *wait += time);
    }

    /// Notes that a message is going to have so many more bytes.
    pub(crate) fn announce(&mut self, account: &mut Account, bytes: usize) -> Result<(), Exception> {
        self.announced_bytes += bytes;
        account.announced_bytes += bytes;
        if self.announced_bytes > PARTIAL_BYTES_MAX {
            let text = format!(
                "incomplete messages exceed {PARTIAL_BYTES_MAX} bytes; publish large messages on fewer channels at once"
            );
            return Err(Exception::new(Code::ResourceError, text));
        }
        Ok(())
    }

    /// Waits until a message may have so many bytes in all.
    pub(crate) async fn cover(
        &mut self,
        shared: &Shared,
        account: &mut Account,
        bytes: usize,
    ) -> Result<(), Exception> {
        let owed = bytes.saturating_sub(account.free_bytes + account.charged_bytes);
        if let Some(bytes) = self.take_free(shared, account, owed) {
            self.free_bytes += bytes;
            account.free_bytes += bytes;
        } else {
            let bytes = owed.max(CHARGE_BYTES_MIN);
            account.permits.push(Box::pin(shared.blocking(self.charge(shared, bytes))).await?);
            account.charged_bytes += bytes;
            self.waits.entry(account.key).or_default();
        }
        Ok(())
    }

    /// Ends the account of a message that is complete or given up, and returns what it holds of the node's budgets.
    pub(crate) fn release(&mut self, account: Account) -> Vec<Arc<BytePermit>> {
        self.announced_bytes -= account.announced_bytes;
        self.free_bytes -= account.free_bytes;
        self.waits.remove(&account.key);
        account.permits
    }

    /// Takes at least `owed` bytes that have no time limit, and returns their number.
    fn take_free(&self, shared: &Shared, account: &mut Account, owed: usize) -> Option<usize> {
        if owed == 0 || self.free_bytes + owed <= UNCOUNTED_BYTES_MAX {
            return Some(owed);
        }
        let room = PARTIAL_BYTES_FREE.checked_sub(self.free_bytes).filter(|room| *room >= owed)?;
        let bytes = owed.max(FREE_BYTES_MIN).min(room);
        account.permits.push(Arc::new(shared.partial_budget.try_acquire(bytes)?));
        Some(bytes)
    }

    async fn charge(&mut self, shared: &Shared, bytes: usize) -> Result<Arc<BytePermit>, Exception> {
        let overdraft = async {
            let held = if self.waits.is_empty() { None } else { self.overdraft.upgrade() };
            let permit = match held {
                Some(permit) => permit,
                None => Arc::new(take(&shared.overdraft, 1).await?),
            };
            self.overdraft = Arc::downgrade(&permit);
            Ok(permit)
        };
        tokio::select! {
            biased;
            permit = take(&shared.large_budget, bytes) => permit.map(Arc::new),
            permit = overdraft => permit,
        }
    }
}
