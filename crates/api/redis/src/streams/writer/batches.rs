//! Tells each entry its id or its refusal once the batches that it depends on have their outcomes.

use std::collections::BTreeMap;
use std::future::poll_fn;
use std::sync::{Arc, OnceLock};

use highwater_api_core::{ApiError, Result};
use highwater_api_log::append::PendingAppend;
use highwater_api_log::appender::{Appender, Record, Shape};
use highwater_broker::partition::AppendError;
use highwater_types::record_id::ID_HEADER;
use highwater_types::{Offset, RecordId, Timestamp};
use tokio::sync::oneshot;

use super::order::Decided;
use crate::streams::{Added, NewEntry, Refused};

/// The most entries with keys whose ids are remembered, for the case that they are repeated after their deletion.
const KEYED_MAX: usize = 100_000;

/// What became of a batch.
#[derive(Clone, Copy, Debug)]
enum Stored {
    At(Offset),
    /// Its key was used before, for the entry at this offset.
    Earlier(Offset, Option<RecordId>),
}

type Outcome = Arc<OnceLock<Result<Stored>>>;

/// The place of an entry. A refusal depends on the batch before it, whose ids it was judged by.
#[derive(Debug)]
pub(super) struct Slot {
    batch: Option<Outcome>,
    index: u32,
    decided: Decided,
}

impl Slot {
    pub(super) fn failed(error: ApiError) -> Self {
        Self { batch: Some(Arc::new(OnceLock::from(Err(error)))), index: 0, decided: Decided::Undecided }
    }

    /// The inner error is the offset of the original of a duplicate.
    pub(super) fn outcome(&self) -> Result<Result<Added, Offset>> {
        let unknown = || Err(AppendError::OutcomeUnknown.into());
        let stored = self.batch.as_ref().map(|batch| batch.get().cloned().unwrap_or_else(unknown)).transpose()?;
        Ok(match (self.decided, stored) {
            (Decided::Refused(reason), _) => Ok(Added::Refused(reason)),
            (_, Some(Stored::Earlier(offset, id))) => id.map(Added::Stored).ok_or(offset),
            (decided, Some(Stored::At(base))) => {
                Ok(Added::Stored(id_at(decided, base.saturating_add(self.index.into()))))
            }
            (_, None) => Ok(Added::Refused(Refused::Forgotten)),
        })
    }

    pub(super) fn is_stored(&self) -> bool {
        !matches!(self.outcome(), Err(_) | Ok(Ok(Added::Refused(_))))
    }
}

fn id_at(decided: Decided, offset: Offset) -> RecordId {
    match decided {
        Decided::Chosen(id) => id,
        Decided::Stamp(ms) => RecordId { ms, sequence: offset.get() },
        Decided::Refused(_) | Decided::Undecided => RecordId::MIN,
    }
}

/// A request whose last entry is in a batch or before it.
type Waiter = (oneshot::Sender<Result<Vec<Slot>>>, Vec<Slot>);

#[derive(Default)]
pub(super) struct Batch {
    outcome: Outcome,
    waiters: Vec<Waiter>,
    /// The id of its only entry, if that has a key.
    keyed: Option<Decided>,
}

#[derive(Default)]
pub(super) struct Batches {
    pub(super) appender: Appender<Batch, PendingAppend>,
    keyed: BTreeMap<Offset, RecordId>,
}

impl Batches {
    pub(super) fn remembers_keys(&self) -> bool {
        !self.keyed.is_empty()
    }

    /// Adds an entry to the open batch, unless it was refused.
    pub(super) fn add(&mut self, entry: &NewEntry, shape: Shape, decided: Decided, now: Timestamp) -> Result<Slot> {
        let (timestamp, id) = match decided {
            Decided::Stamp(ms) => (Timestamp::from_ms(ms.cast_signed()), None),
            Decided::Chosen(id) => (now, Some(id.header_value(now))),
            _ => {
                return Ok(Slot {
                    batch: self.appender.newest().map(|batch| Arc::clone(&batch.outcome)),
                    index: 0,
                    decided,
                });
            }
        };
        let own = entry.header.as_ref().map(|(name, value)| (&**name, Some(&value[..])));
        let of_id = id.as_ref().map(|id| (ID_HEADER, Some(id.as_bytes())));
        let headers: &[_] = match (own, of_id) {
            (Some(own), Some(of_id)) => &[own, of_id],
            (Some(only), None) | (None, Some(only)) => &[only],
            (None, None) => &[],
        };
        let (index, batch) =
            self.appender.add(shape, &Record { timestamp, key: None, value: Some(&entry.value), headers })?;
        batch.keyed = entry.key.as_ref().map(|_| decided);
        Ok(Slot { batch: Some(Arc::clone(&batch.outcome)), index, decided })
    }

    /// Answers a request when all batches so far have their outcomes.
    pub(super) fn answer_after_all(&mut self, waiter: Waiter) {
        match self.appender.newest() {
            Some(batch) => batch.waiters.push(waiter),
            None => drop(waiter.0.send(Ok(waiter.1))),
        }
    }

    /// Waits for the outcome of the oldest batch, and returns whether it was stored. Cancel-safe.
    pub(super) async fn answer_oldest(&mut self) -> bool {
        let oldest = poll_fn(|context| self.appender.poll_outcome(context)).await;
        let Some((Batch { outcome, waiters, keyed }, acked)) = oldest else { return true };
        let stored = acked.map(|ack| match (ack.base_offset.unwrap_or_default(), ack.duplicate) {
            (offset, true) => Stored::Earlier(offset, self.keyed.get(&offset).copied()),
            (offset, false) => Stored::At(offset),
        });
        if let (Ok(Stored::At(offset)), Some(decided)) = (&stored, keyed) {
            self.keyed.insert(*offset, id_at(decided, *offset));
            if self.keyed.len() > KEYED_MAX {
                self.keyed.pop_first();
            }
        }
        let is_stored = outcome.get_or_init(|| stored).is_ok();
        waiters.into_iter().for_each(|(reply, slots)| drop(reply.send(Ok(slots))));
        is_stored
    }
}
