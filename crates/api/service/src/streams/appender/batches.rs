//! The batches of an appender between their first entry and their outcome, and the places of entries in them.

use std::collections::{BTreeMap, VecDeque};
use std::future::poll_fn;
use std::pin::Pin;
use std::sync::{Arc, OnceLock};
use std::task::{Poll, ready};

use bytes::Bytes;
use highwater_broker::partition::{AppendError, AppendTicket};
use highwater_types::batch::{BatchBuilder, Compression};
use highwater_types::record_id::ID_HEADER;
use highwater_types::{Offset, RecordId, Timestamp};
use tokio::sync::oneshot;

use super::order::Decided;
use crate::streams::{Added, NewEntry, Refused};
use crate::{ApiError, Result};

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
struct Batch {
    outcome: Outcome,
    waiters: Vec<Waiter>,
    /// The id of its only entry, if that has a key.
    keyed: Option<Decided>,
}

#[derive(Default)]
pub(super) struct Batches {
    open: Option<(BatchBuilder, Batch)>,
    in_flight: VecDeque<(Result<AppendTicket>, Batch)>,
    keyed: BTreeMap<Offset, RecordId>,
}

impl Batches {
    pub(super) fn open_bytes(&self) -> usize {
        self.open.as_ref().map_or(0, |(builder, _)| builder.encoded_bytes())
    }

    pub(super) fn has_in_flight(&self) -> bool {
        !self.in_flight.is_empty()
    }

    pub(super) fn remembers_keys(&self) -> bool {
        !self.keyed.is_empty()
    }

    fn newest(&mut self) -> Option<&mut Batch> {
        self.open.as_mut().map(|(_, batch)| batch).or_else(|| self.in_flight.back_mut().map(|(_, batch)| batch))
    }

    /// Adds an entry to the open batch, unless it was refused.
    pub(super) fn add(&mut self, entry: &NewEntry, decided: Decided, now: Timestamp) -> Result<Slot> {
        let (timestamp, id) = match decided {
            Decided::Stamp(ms) => (Timestamp::from_ms(ms.cast_signed()), None),
            Decided::Chosen(id) => (now, Some(id.header_value(now))),
            _ => return Ok(Slot { batch: self.newest().map(|batch| Arc::clone(&batch.outcome)), index: 0, decided }),
        };
        let own = entry.header.as_ref().map(|(name, value)| (&**name, Some(&value[..])));
        let headers = [own, id.as_ref().map(|id| (ID_HEADER, Some(id.as_bytes())))];
        let (builder, batch) =
            self.open.get_or_insert_with(|| (BatchBuilder::new(Compression::None), Batch::default()));
        let index = match headers {
            [Some(own), Some(id)] => builder.append(timestamp, None, Some(&entry.value), &[own, id]),
            [one, other] => builder.append(timestamp, None, Some(&entry.value), one.or(other).as_slice()),
        };
        batch.keyed = entry.key.as_ref().map(|_| decided);
        Ok(Slot { batch: Some(Arc::clone(&batch.outcome)), index: index?, decided })
    }

    /// Answers a request when all batches so far have their outcomes.
    pub(super) fn answer_after_all(&mut self, waiter: Waiter) {
        match self.newest() {
            Some(batch) => batch.waiters.push(waiter),
            None => drop(waiter.0.send(Ok(waiter.1))),
        }
    }

    /// Closes the open batch, and has `submit` queue it.
    pub(super) async fn close<F: Future<Output = Result<AppendTicket>>>(&mut self, submit: impl FnOnce(Bytes) -> F) {
        if let Some((builder, batch)) = self.open.take() {
            let ticket = match builder.finish() {
                Ok(bytes) => submit(bytes).await,
                Err(error) => Err(error.into()),
            };
            self.in_flight.push_back((ticket, batch));
        }
    }

    /// Waits for the outcome of the oldest batch, and returns whether it was stored. Cancel-safe.
    pub(super) async fn settle_oldest(&mut self) -> bool {
        let acked = poll_fn(|context| match self.in_flight.front_mut() {
            Some((Ok(ticket), _)) => Poll::Ready(ready!(Pin::new(ticket).poll(context)).map_err(ApiError::from)),
            Some((Err(error), _)) => Poll::Ready(Err(error.clone())),
            None => Poll::Pending,
        });
        let acked = acked.await;
        let Some((_, Batch { outcome, waiters, keyed })) = self.in_flight.pop_front() else { return true };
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
