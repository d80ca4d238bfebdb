//! The ways in which leases end.

use futures_util::{FutureExt, TryFutureExt};
use highwater_api_core::Result;
use highwater_groups::queue::command::{MoveError, SettleError};
use highwater_groups::queue::limits::REQUEST_OUTCOMES_MAX;
use highwater_groups::queue::{AckToken, Answer, Command, Entry, Lease, Outcome, Settled};
use highwater_types::{FeatureLevel, Offset, OffsetRange, Timestamp};

use super::{LocalQueue, Pending, from, mismatched};
use crate::mover::{DISCARDED, death_of};

/// The most attempts to remove a message whose earlier outcome is being committed.
const REMOVE_ROUNDS_MAX: usize = 20;

impl LocalQueue {
    /// Hands outcomes to the queue, which decides them before later requests. Their results are in the same order.
    pub async fn settle(
        &self,
        mut outcomes: Vec<(AckToken, Outcome)>,
    ) -> Result<Pending<Vec<Result<Settled, SettleError>>>> {
        let mut parts = Vec::new();
        while !outcomes.is_empty() {
            let rest = outcomes.split_off(outcomes.len().min(REQUEST_OUTCOMES_MAX));
            parts.push(self.send(Command::Settle { worker: self.worker.clone(), outcomes }).await?);
            outcomes = rest;
        }
        Ok(Box::pin(async {
            let mut results = Vec::new();
            for part in parts {
                match part.await? {
                    Answer::Settle(some) => results.extend(some?),
                    other => return Err(mismatched(&other)),
                }
            }
            Ok(results)
        }))
    }

    /// Does the same by offset, for all messages or none. The result is the first that was refused.
    pub async fn settle_ranges(
        &self,
        outcomes: Vec<(OffsetRange, Outcome)>,
    ) -> Result<Pending<Option<(Offset, SettleError)>>> {
        let answer = self.send(Command::SettleRanges { worker: self.worker.clone(), outcomes }).await?;
        Ok(Box::pin(async {
            match answer.await? {
                Answer::SettleRanges(result) => Ok(result.err()),
                other => Err(mismatched(&other)),
            }
        }))
    }

    /// Ends leases that never reached their worker. If that fails, they have ended with the term.
    pub async fn give_back(&self, leases: &[Lease]) {
        let _nobody_waits = self.settle(leases.iter().map(|lease| (lease.token, Outcome::Unsent)).collect()).await;
    }

    /// Acks messages even if their leases have ended, or they have died since.
    pub(crate) async fn remove(&self, tokens: &[AckToken]) -> Result<Vec<Result<(), MoveError>>> {
        for _ in 0..REMOVE_ROUNDS_MAX {
            match self.ask(Command::Remove { tokens: tokens.to_vec() }).await? {
                // The answer has waited for the record that kept a message busy.
                Answer::Remove(results) if results.contains(&Err(MoveError::Busy)) => {}
                Answer::Remove(results) => {
                    return self
                        .change_dead(|| drop_of(tokens.iter().map(|token| token.offset)))
                        .await
                        .map(|()| results);
                }
                other => return Err(mismatched(&other)),
            }
        }
        Err(MoveError::Busy.into())
    }

    pub(crate) async fn drop_dead(&self, offsets: &[Offset]) -> Result<Pending> {
        Ok(self.send(drop_of(offsets.iter().copied())).await?.map_ok(drop).boxed())
    }

    /// Does not wait for the record. Without it, the target itself recognizes a repeated copy.
    pub(crate) async fn note_copies(&self, target: u64, deaths: Vec<(Offset, Timestamp)>) -> Result<()> {
        if self.partition().is_some_and(|partition| partition.replica().feature_level() >= FeatureLevel::FOURTEEN) {
            let _not_awaited = self.send(Command::NoteCopies { target, deaths }).await?;
        }
        Ok(())
    }

    /// Notes that all dead letters are discarded. The record precedes those of later commands.
    pub(super) async fn discard_dead(&self) -> Result<()> {
        let death = |dead: (Offset, &Entry)| death_of(dead).map(|death| (death.offset, death.at));
        let deaths = self.committed(|queue| queue.dead(from(Offset::ZERO)).filter_map(death).collect());
        self.note_copies(DISCARDED, deaths.unwrap_or_default()).await
    }

    /// Brings the end of the time to live forward for leased messages.
    pub async fn expire_sooner(&self, deadlines: Vec<(Offset, Timestamp)>) -> Result<()> {
        self.send(Command::ExpireSooner { deadlines }).await.map(drop)
    }

    /// Requeues all messages whose leases do not expire.
    pub async fn end_holds(&self) -> Result<Pending> {
        Ok(self.send(Command::EndHolds).await?.map_ok(drop).boxed())
    }

    /// Ends the leases of a worker that settles by offset, as failed attempts.
    pub async fn end_locks(&self) -> Result<()> {
        self.ask(Command::EndLocks { worker: self.worker.clone() }).await.map(drop)
    }
}

fn drop_of(offsets: impl Iterator<Item = Offset>) -> Command {
    Command::DropDead { ranges: offsets.map(|offset| OffsetRange::new(offset, offset.saturating_add(1))).collect() }
}
