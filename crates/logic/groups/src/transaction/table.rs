//! The transactional ids of a coordinator's leader, and what each user holds of them.
//!
//! Invariant: a user who makes new ids without end loses its own unused ones, and none of a user who has fewer.

use std::collections::BTreeMap;
use std::sync::Arc;

use highwater_types::shares::{MemoryState, may_hold};
use highwater_types::{Timestamp, UserName};

use super::{Command, Decision, Status, TransactionError, TransactionalId, decide};

/// Beyond this many ids, unused ones are forgotten.
const KEPT_MAX: usize = 20_000;
/// The total of which each user gets a share. It limits the ids that cannot be forgotten, or not fast enough.
const WEIGHT_MAX: usize = 2 * KEPT_MAX;
/// This many partitions of an open transaction take the memory of one more id.
const PARTICIPANTS_PER_ID: usize = 64;

/// The newest status of each id.
#[derive(Debug, Default)]
pub struct StatusTable {
    statuses: BTreeMap<TransactionalId, Arc<Status>>,
    weight: usize,
    by_creator: BTreeMap<Option<UserName>, usize>,
}

impl StatusTable {
    /// Creates a table with the ids of an image.
    pub fn of(statuses: &BTreeMap<TransactionalId, Arc<Status>>) -> Self {
        let mut table = Self::default();
        statuses.iter().for_each(|(id, status)| table.set(id, Some(status)));
        table
    }

    pub const fn all(&self) -> &BTreeMap<TransactionalId, Arc<Status>> {
        &self.statuses
    }

    /// Decides a command, unless it takes the creator of its id beyond its share.
    pub fn decide(&self, id: &TransactionalId, command: &Command, now: Timestamp, memory: MemoryState) -> Decision {
        let known = self.statuses.get(id);
        let decision = decide(id, known.map(Arc::as_ref), command, now);
        let Some(status) = decision.status.as_ref().filter(|status| status.creator.is_some()) else { return decision };
        let more = weight_of(status).saturating_sub(known.map_or(0, |known| weight_of(known)));
        let held = self.by_creator.get(&status.creator).copied().unwrap_or(0);
        let has_room = may_hold(held + more, self.weight + more, WEIGHT_MAX) && memory.allows(held + more, WEIGHT_MAX);
        match more == 0 || has_room {
            true => decision,
            false => Decision { status: known.cloned(), answer: Err(TransactionError::NoRoom) },
        }
    }

    /// Changes the status of an id, or forgets the id.
    pub fn set(&mut self, id: &TransactionalId, status: Option<&Arc<Status>>) {
        if let Some(before) = self.statuses.remove(id) {
            self.count(&before, usize::saturating_sub);
        }
        if let Some(status) = status {
            self.count(status, usize::saturating_add);
            self.statuses.insert(id.clone(), Arc::clone(status));
        }
    }

    /// Returns up to `max` ids to forget: of the user with the most ids, those that were unused for longest.
    pub fn surplus(&self, max: usize) -> Vec<TransactionalId> {
        let count = self.statuses.len().saturating_sub(KEPT_MAX).min(max);
        if count == 0 {
            return Vec::new();
        }
        let largest = self.by_creator.iter().max_by_key(|(_, weight)| **weight).map(|(creator, _)| creator);
        let is_unused = |status: &&Arc<Status>| Some(&status.creator) == largest && !status.phase.is_pending();
        let mut unused: Vec<_> = self.statuses.values().filter(is_unused).collect();
        unused.sort_by_key(|status| status.began_at);
        unused.iter().take(count).map(|status| status.transaction.id.clone()).collect()
    }

    fn count(&mut self, status: &Status, step: fn(usize, usize) -> usize) {
        self.weight = step(self.weight, weight_of(status));
        let held = step(self.by_creator.remove(&status.creator).unwrap_or(0), weight_of(status));
        self.by_creator.extend((held > 0).then(|| (status.creator.clone(), held)));
    }
}

const fn weight_of(status: &Status) -> usize {
    1 + status.participants.len() / PARTICIPANTS_PER_ID
}

#[cfg(test)]
mod tests {
    use highwater_types::{PartitionId, ProducerId, TopicId, TopicPartition};

    use super::*;

    /// Starts a producer, and a transaction if it has partitions.
    fn start(table: &mut StatusTable, user: &str, number: i64, partitions: u32) -> Result<(), TransactionError> {
        let id = TransactionalId::new(&format!("{user}-{number}")).unwrap();
        let mut run = |command| {
            let Decision { status, answer } =
                table.decide(&id, &command, Timestamp::from_ms(number), MemoryState::Enough);
            table.set(&id, status.as_ref());
            answer.map(|_| status.unwrap().producer)
        };
        let spare = Some(ProducerId::new(number));
        let producer = run(Command::Init { timeout_ms: 100, current: None, spare, creator: Some(user.into()) })?;
        let at = |number| TopicPartition { topic: TopicId::from_bytes([1; 16]), partition: PartitionId::new(number) };
        if partitions > 0 {
            run(Command::Join { producer, participants: (0..partitions).map(at).collect(), may_add: true })?;
        }
        Ok(())
    }

    #[test]
    fn a_user_with_ever_new_ids_loses_only_its_own() {
        let mut table = StatusTable::default();
        start(&mut table, "other", 0, 0).unwrap();
        (1..=20_001).for_each(|number| start(&mut table, "greedy", number, 0).unwrap());
        let surplus = StatusTable::of(table.all()).surplus(10);
        assert_eq!(surplus.iter().map(TransactionalId::as_str).collect::<Vec<_>>(), ["greedy-1", "greedy-2"]);
    }

    #[test]
    fn open_transactions_of_one_user_leave_room_for_others() {
        for (partitions, expected) in [(1, 37_999), (640, 3_454)] {
            let mut table = StatusTable::default();
            start(&mut table, "other", 0, 0).unwrap();
            let started = (1..50_000).take_while(|number| start(&mut table, "greedy", *number, partitions).is_ok());
            assert_eq!(started.count(), expected);
            assert_eq!((table.surplus(10), start(&mut table, "other", 1, partitions)), (Vec::new(), Ok(())));
        }
    }
}
