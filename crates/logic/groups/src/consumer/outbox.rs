//! The outbox of a coordinator.

use super::command::{Decision, Reply};
use super::ids::Ticket;
use super::record::GroupRecord;
use super::sessions::Sessions;

pub use crate::outbox::Position;

/// The actions that a decision requires from the caller at once.
pub type Outgoing = crate::outbox::Outgoing<GroupRecord, Reply>;

/// The answers that wait, in order.
pub type Outbox = crate::outbox::Outbox<Reply>;

impl Outbox {
    /// Takes a decision. Decisions must be passed in the order in which they were made.
    pub fn push(&mut self, decision: Decision) -> Outgoing {
        self.take(decision.records, decision.then, decision.now)
    }

    /// Gives up because some records may never be committed: leadership is lost, or a proposal was refused. Consumes
    /// the sessions as well, since their state includes decisions that may be lost. To continue, wait until the outcome
    /// of every proposal is known, then create sessions from the image. Returns the tickets of all waiting requests;
    /// answer them that the outcome is unknown, or in Kafka's protocol that this node is not the coordinator.
    #[must_use = "the requests behind these tickets need an answer"]
    pub fn fail(self, sessions: Sessions) -> Vec<Ticket> {
        self.into_waiting().map(|reply| reply.to).chain(sessions.into_waiting()).collect()
    }
}

#[cfg(test)]
mod tests {
    use highwater_types::TopicId;

    use super::*;
    use crate::consumer::command::Answer;

    fn decision(has_records: bool, then: u64, now: &[u64]) -> Decision {
        let reply = |ticket| Reply { to: Ticket::new(ticket), answer: Answer::Done };
        let record = GroupRecord::TopicDeleted { topic: TopicId::from_bytes([0; 16]) };
        Decision {
            records: Vec::from_iter(has_records.then_some(record)),
            then: vec![reply(then)],
            now: now.iter().copied().map(reply).collect(),
            began: Vec::new(),
        }
    }

    fn tickets(replies: &[Reply]) -> Vec<u64> {
        replies.iter().map(|reply| reply.to.get()).collect()
    }

    #[test]
    fn an_answer_waits_for_all_records_before_it() {
        let mut outbox = Outbox::default();
        assert_eq!(tickets(&outbox.push(decision(false, 1, &[])).replies), [1], "nothing is under way");
        let first = outbox.push(decision(true, 2, &[3]));
        assert_eq!(tickets(&first.replies), [3]);
        assert!(outbox.push(decision(false, 4, &[])).replies.is_empty(), "it may rest on the records before it");
        let second = outbox.push(decision(true, 5, &[]));
        assert_eq!(tickets(&outbox.committed(first.records.unwrap().0)), [2, 4]);
        assert!(outbox.is_busy());
        assert_eq!(tickets(&outbox.committed(second.records.unwrap().0)), [5]);
        assert!(!outbox.is_busy());
    }
}
