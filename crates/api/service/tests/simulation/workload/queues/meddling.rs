//! Misbehaviour of workers: they use tokens of ended leases, and tokens of other workers.

use highwater_groups::queue::{AckToken, Outcome, Reason};

use super::worker::Worker;
use crate::workload::KnownTopic;

impl Worker {
    /// Misbehaves now and then.
    pub async fn meddle(&mut self) {
        let (topic, token) = match self.dice.between(0..=99) {
            0..=9 if !self.old.is_empty() => self.dice.pick(&self.old).clone(),
            10..=16 if !self.group.tokens.borrow().is_empty() => {
                let tokens: Vec<(KnownTopic, AckToken)> = self.group.tokens.borrow().iter().cloned().collect();
                self.dice.pick(&tokens).clone()
            }
            _ => return,
        };
        if topic.is_going.get() {
            return;
        }
        let reason = Reason::new("it was not mine");
        let outcome = match self.dice.between(0..=4) {
            0 => Outcome::Fail { reason, retry_after_ms: None },
            1 => Outcome::Release,
            2 => Outcome::Extend { lease_ms: self.dice.between(1..=3_000) },
            _ => Outcome::Ack,
        };
        self.say(&topic, vec![(token, outcome)]).await;
    }
}
