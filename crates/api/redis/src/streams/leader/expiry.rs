//! Deletes the topic of a stream whose time has come, or that of a lock or a set that has been empty for a while.
//!
//! Invariant: a deletion first writes a note that every other writer of notes expects to be absent. So a stream whose expiry was
//! removed in time stays, whichever node believes that it leads.

use bytes::Bytes;
use highwater_api_core::{ApiError, Result};
use highwater_api_log::local_replica::LocalReplica;
use highwater_broker::partition::{EXPIRED_NOTE, EXPIRY_NOTE};
use highwater_groups::queue::amendment::Amended;
use highwater_groups::queue::notes::{Note, Notes};
use highwater_types::{ErrorCode, Offset, Timestamp};

use super::Leader;
use crate::RedisService;
use crate::streams::Condition;
use crate::streams::calls::{Done, Expire};

/// The most races that a change of notes may lose.
const ROUNDS_MAX: usize = 1_000;

pub(super) fn time_in(notes: &Notes) -> Option<Timestamp> {
    Some(Timestamp::from_ms(i64::from_be_bytes(*notes.get(&EXPIRY_NOTE)?.first_chunk()?)))
}

/// Returns the note that sets or removes the time.
pub(super) fn note_of(at: Option<Timestamp>) -> Note {
    (EXPIRY_NOTE, at.map(|at| Bytes::copy_from_slice(&at.as_ms().to_be_bytes())))
}

pub(super) fn is_due(notes: &Notes, now: Timestamp) -> bool {
    // A set may have got a member while it seemed to lose its last one.
    notes.get(&EXPIRED_NOTE).is_some()
        || time_in(notes).is_some_and(|at| at <= now) && !super::values::is_in_use(notes, now)
}

/// Deletes a topic that is due, and then fails as for an unknown one. Succeeds if it turns out not to be due.
pub(super) async fn delete(service: &RedisService, replica: &LocalReplica, now: Timestamp) -> Result<()> {
    let notes = replica.handle.notes();
    if !is_due(&notes, now) {
        return Ok(());
    }
    if notes.get(&EXPIRED_NOTE).is_none() && is_needed_for_restore(replica) {
        return Ok(());
    }
    let expected = vec![note_of(time_in(&notes))];
    if replica.handle.write_notes(expected, vec![(EXPIRED_NOTE, Some(Bytes::new()))], false).await? == Amended::Outdated
    {
        return Ok(());
    }
    service.delete_stream(replica.topic.id).await?;
    Err(ApiError::new(ErrorCode::UnknownTopic, format!("topic '{}' has expired", replica.topic.name)))
}

/// The last members of a set may have moved to a partition that is not uploaded yet.
fn is_needed_for_restore(replica: &LocalReplica) -> bool {
    let settings = &replica.topic.settings;
    let had_members = settings.stores_values() && replica.handle.watermarks().committed > Offset::ZERO;
    had_members && settings.is_uploaded() && !replica.handle.has_stored_queues()
}

/// A change of notes, and the answer if it succeeds.
#[derive(Default)]
pub(super) struct Plan<R> {
    /// The keys of the notes that must not have changed since they were read.
    pub(super) rests_on: Vec<Bytes>,
    pub(super) notes: Vec<Note>,
    pub(super) needs_room: bool,
    pub(super) reply: R,
}

impl Leader<'_> {
    pub(in crate::streams) async fn expire(&self, &Expire { at, ref conditions }: &Expire) -> Result<Done> {
        let plan = |notes: &Notes| {
            let old = time_in(notes);
            let new = at.unwrap_or(Timestamp::MAX);
            let holds = |condition: &Condition| match condition {
                Condition::IsUnset => old.is_none(),
                Condition::IsSet => old.is_some(),
                Condition::IsLater => new > old.unwrap_or(Timestamp::MAX),
                Condition::IsEarlier => new < old.unwrap_or(Timestamp::MAX),
            };
            let is_set = conditions.iter().all(holds);
            let notes = Vec::from_iter(is_set.then(|| note_of(at)));
            Ok(Plan { rests_on: vec![EXPIRY_NOTE], notes, reply: Done { is_done: is_set }, needs_room: false })
        };
        let reply = self.change_notes(&plan).await?;
        let times = self.service.clock.times();
        // A client that sets a time in the past asks for the deletion, whether or not the clock has jumped.
        let is_set = time_in(&self.replica.handle.notes()) == at;
        let now = if is_set { times.now } else { times.trusted };
        match delete(self.service, self.replica, now).await {
            Err(error) if error.code != ErrorCode::UnknownTopic => {
                tracing::debug!(%error, "an expired stream is deleted later")
            }
            _ => {}
        }
        Ok(reply)
    }

    /// Carries out a plan, and makes it again whenever another change has come between.
    pub(super) async fn change_notes<R>(&self, plan: &(dyn Fn(&Notes) -> Result<Plan<R>> + Sync)) -> Result<R> {
        for _ in 0..ROUNDS_MAX {
            self.queue.confirm_leader().await?;
            let now = self.replica.handle.notes();
            let Plan { rests_on, notes, needs_room, reply } = plan(&now)?;
            if notes.is_empty() {
                return Ok(reply);
            }
            let expected =
                rests_on.into_iter().map(|key| (key.clone(), now.get(&key).cloned())).chain([(EXPIRED_NOTE, None)]);
            match self.replica.handle.write_notes(expected.collect(), notes, needs_room).await? {
                Amended::Outdated => delete(self.service, self.replica, self.service.clock.trusted()).await?,
                Amended::Full => {
                    let mib = highwater_groups::queue::limits::NOTES_BYTES_MAX >> 20;
                    return Err(ApiError::invalid(format!(
                        "the set has reached its limit of {mib} MiB; remove members"
                    )));
                }
                Amended::Noted | Amended::Erased { .. } => return Ok(reply),
            }
        }
        Err(ApiError::new(ErrorCode::Overloaded, "too many requests change this name at once; try again"))
    }
}
