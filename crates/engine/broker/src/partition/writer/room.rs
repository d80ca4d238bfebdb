//! Finds disk space for the batches that the writer has taken from its queue.

use highwater_storage::ReserveError;
use highwater_storage::log::APPEND_BYTES_MAX;
use highwater_types::ErrorCode;

use super::{Append, Writer, framed};
use crate::partition::error::AppendError;
use crate::partition::space::Writes;
use crate::raft::{OWN_BYTES_MAX, ProposalGuard};

/// How a batch is treated when disk space is scarce.
#[derive(Clone, Debug, Default)]
pub struct Room {
    /// True if its messages leave another log once they are stored here. They may use a part of the disk's floor.
    pub is_move: bool,
    /// Closes when a batch finds no space. Later ones with the same guard are refused too, so that none overtakes it.
    pub guard: Option<ProposalGuard>,
}

/// The reasons why new and moved messages cannot be appended now.
pub(super) struct Refusals {
    new: Option<AppendError>,
    moved: Option<AppendError>,
}

impl Refusals {
    pub(super) fn of_all(refusal: AppendError) -> Self {
        Self { new: Some(refusal.clone()), moved: Some(refusal) }
    }

    /// Returns the reason for the next batch.
    pub(super) fn apply_to(&self, append: &Append) -> Option<AppendError> {
        let Room { is_move, guard } = &append.conditions.room;
        let refusal = if *is_move { &self.moved } else { &self.new };
        match (refusal, guard) {
            (Some(refusal), Some(guard)) if refusal.code() == ErrorCode::DiskFull => guard.close(),
            (None, Some(guard)) if guard.is_closed() => {
                let reason = "the batch before it has found none; free space or shorten retention".to_owned();
                return Some(AppendError::DiskFull { bytes: framed(append), reason });
            }
            _ => {}
        }
        refusal.clone()
    }
}

impl Writer {
    /// Proposes batches in steps for which one check of the disk holds. That is a single step unless the disk is nearly full.
    #[allow(clippy::vec_box, reason = "the queue holds boxes")]
    pub(super) async fn propose_in_steps(&mut self, mut taken: Vec<Box<Append>>) {
        while !taken.is_empty() {
            match self.count_for_one_check(&taken) {
                0 if self.in_flight.len() > self.given_up => self.wait_for_one().await,
                count => {
                    let rest = taken.split_off(count.max(1));
                    self.propose(std::mem::replace(&mut taken, rest)).await;
                }
            }
        }
    }

    /// The batches in flight count too, because each reservation includes them again.
    fn count_for_one_check(&self, taken: &[Box<Append>]) -> usize {
        let (in_flight, bytes) = (self.in_flight.bytes(), taken.iter().map(|append| framed(append)).sum::<u64>());
        let mut credit = self.replica.take_credit(in_flight + bytes).checked_sub(in_flight);
        let covered = taken.iter().take_while(|append| {
            credit = credit.and_then(|left| left.checked_sub(framed(append)));
            credit.is_some()
        });
        covered.count()
    }

    /// Reserves space for everything in flight, and for the batches that are not refused.
    pub(super) fn make_room(&self, taken: &[Box<Append>]) -> Refusals {
        let mut reserved = self.in_flight.bytes();
        let [moved, new] = [true, false].map(|is_move| {
            let alike = taken.iter().filter(|append| append.conditions.room.is_move == is_move);
            let bytes = alike.map(|append| framed(append)).reduce(u64::saturating_add)?;
            self.reserve(reserved, bytes, is_move).map(|()| reserved += bytes).err()
        });
        Refusals { new, moved }
    }

    fn reserve(&self, before: u64, bytes: u64, is_move: bool) -> Result<(), AppendError> {
        // Until a batch is committed, later reservations include it again, so it can take twice its size.
        if is_move { self.replica.admit_move(2 * bytes) } else { self.replica.check_room() }?;
        self.reserve_in_log(before, bytes)
    }

    /// Reserves space without regard to the disk's floor.
    pub(super) fn reserve_in_log(&self, before: u64, bytes: u64) -> Result<(), AppendError> {
        let in_flight_bytes = self.space.claim(Writes::Records, before.saturating_add(bytes));
        let needed = in_flight_bytes.saturating_add(OWN_BYTES_MAX).min(APPEND_BYTES_MAX);
        self.log.reserve(needed).map_err(|error| {
            // Otherwise acks would have to find space for these batches too.
            self.space.claim(Writes::Records, before);
            match error {
                ReserveError::Closed => AppendError::Stopped,
                ReserveError::Poisoned(reason) => AppendError::StorageFailed { reason: reason.to_string() },
                ReserveError::NotOpened(_) => AppendError::NotOpened { reason: error.to_string() },
                no_space => AppendError::DiskFull { bytes, reason: no_space.to_string() },
            }
        })
    }
}
