//! Counts what happened in a history, so that a run that proves nothing is recognised.

use std::collections::BTreeMap;

use super::amqp::Amqp;
use super::event::{Answer, Call, Fate, Kind, Partition};
use super::member::Member;
use super::moment::{Moment, Step};
use super::queue::{Operation, Settled};
use super::value::Value;

/// How often something happened, by its description.
pub type Counts = BTreeMap<String, u64>;

/// Counts the events of a history.
#[derive(Default)]
pub(super) struct Counter {
    pub(super) counts: Counts,
    /// The classes of the faults at the moment.
    faults: Vec<String>,
    healed: Option<usize>,
}

impl Counter {
    pub(super) fn see(&mut self, now: &Moment<'_>) {
        match now.step {
            Step::Seen(Kind::Fault { class, .. }) => {
                self.add(&format!("faults: {class}"), 1);
                self.faults.push(class.clone());
            }
            Step::Seen(Kind::FaultOver { class }) => {
                let over = self.faults.iter().position(|fault| fault == class);
                over.map(|over| self.faults.remove(over));
            }
            Step::Seen(Kind::Healed) => {
                self.faults.clear();
                self.healed = Some(now.at);
            }
            Step::Seen(Kind::Amqp(Amqp::Confirmed { .. })) if self.healed.is_some() => {
                self.add("AMQP messages confirmed after the faults", 1);
            }
            Step::Seen(Kind::Polled { records, .. }) => self.add("records read", records.len() as u64),
            Step::Seen(Kind::MachineStalled { ms }) => self.add("milliseconds in which the machine stood still", *ms),
            Step::Seen(Kind::ProgressRequired { clients }) => self.add("checks of progress", clients.len() as u64),
            Step::Seen(Kind::ReadToEnd { complete: false, .. }) => self.add("incomplete reads", 1),
            // Only the permanent topic counts, not those that are read and then deleted.
            Step::Seen(Kind::ReadToEnd { partition: Partition { topic: 0, .. }, .. }) if self.healed.is_some() => {
                self.add("complete reads after the faults", 1);
            }
            Step::Asked(Call::Produce { values, .. }) => self.add("records sent", values.len() as u64),
            Step::Done(Call::Produce { values, .. }, Answer::Produced { fates }) => {
                values.iter().zip(fates).for_each(|(value, fate)| self.count_record(*value, *fate, now));
            }
            _ => {}
        }
        self.add(name(&now.step), 1);
    }

    fn count_record(&mut self, value: Value, fate: Fate, now: &Moment<'_>) {
        match fate {
            Fate::At(_) | Fate::Somewhere => self.add("records acknowledged", 1),
            Fate::Refused => return self.add("records rejected", 1),
            Fate::Unknown => return self.add("records with an unknown result", 1),
        }
        if value.is_of_a_thin_client() {
            self.add("records of thin clients acknowledged", 1);
        }
        if self.healed.is_some_and(|healed| now.since > healed) {
            self.add("records acknowledged after the faults", 1);
        }
        let mut during = self.faults.clone();
        during.sort_unstable();
        during.dedup();
        during.iter().for_each(|class| self.add(&format!("records acknowledged during {class}"), 1));
    }

    fn add(&mut self, what: &str, count: u64) {
        match self.counts.get_mut(what) {
            Some(known) => *known += count,
            None => drop(self.counts.insert(what.to_owned(), count)),
        }
    }
}

/// Returns the description of a step for its count.
fn name(step: &Step<'_>) -> &'static str {
    match step {
        Step::Done(Call::EndOffset { .. }, _) => "ends returned",
        Step::Done(Call::CreateTopic { .. }, _) => "topics created",
        Step::Done(Call::DeleteTopic { .. }, _) => "topics deleted",
        Step::Done(Call::Commit { by: None, .. }, _) => "offsets set back",
        Step::Done(Call::Commit { .. }, _) => "commits accepted",
        Step::Failed(Call::Commit { .. }) => "commits rejected",
        Step::Unknown(Call::Commit { .. }) => "commits with an unknown result",
        Step::Done(Call::FetchOffsets { .. }, _) => "offsets returned",
        Step::Done(_, Answer::Leased { leases }) if !leases.is_empty() => "leases",
        Step::Done(Call::Settle { .. }, Answer::Settled { results }) => match results {
            results if results.contains(&Settled::Refused) => "tokens rejected",
            results if results.iter().any(|result| matches!(result, Settled::Dead(_))) => "deaths of messages",
            _ => "messages settled",
        },
        Step::Unknown(Call::Settle { .. }) => "messages settled with an unknown result",
        Step::Asked(Call::Operate { operation, .. }) => match operation {
            Operation::Redrive(_) => "redrives",
            Operation::Cancel(_) => "messages cancelled",
            Operation::Reschedule(_) => "messages rescheduled",
            Operation::Pause | Operation::Resume => "pauses of queues",
        },
        Step::Failed(Call::Settle { .. }) => "outcomes rejected",
        Step::Done(Call::Transact { input: Some(_), .. }, _) => "acks with a publication",
        Step::Done(Call::Transact { .. }, _) => "transactions committed",
        Step::Failed(Call::Transact { .. }) => "transactions aborted or rejected",
        Step::Unknown(Call::Transact { .. }) => "transactions with an unknown result",
        Step::Done(Call::Change { .. }, _) => "changes made",
        Step::Failed(Call::Change { .. }) => "changes rejected",
        Step::Unknown(Call::Change { .. }) => "changes with an unknown result",
        Step::Seen(Kind::EffectSeen { .. }) => "effects of changes seen",
        Step::Seen(Kind::ReadAllCommitted { .. }) => "complete reads of transactions",
        Step::Seen(Kind::QueuesSeen { .. }) => "final states of queues",
        Step::Seen(Kind::Joined { .. }) => "joins of members",
        Step::Seen(Kind::Assigned { .. }) => "assignments",
        Step::Seen(Kind::Released { .. }) => "released partitions",
        Step::Seen(Kind::ReplicaSeen(_)) => "replicas compared",
        Step::Seen(Kind::Amqp(Amqp::Confirmed { .. })) => "AMQP messages confirmed",
        Step::Seen(Kind::Amqp(Amqp::Delivered { is_redelivered: true, .. })) => "AMQP messages redelivered",
        Step::Seen(Kind::Amqp(Amqp::Delivered { .. })) => "AMQP messages delivered as new",
        Step::Seen(Kind::Amqp(Amqp::Ended { .. })) => "final states of AMQP queues",
        Step::Seen(Kind::Job(super::Job::Acked { told: super::Told::Done, .. })) => "jobs acked",
        Step::Seen(Kind::Member(Member::Took { .. })) => "partitions taken by heartbeat",
        Step::Seen(Kind::Member(Member::Read { .. })) => "records read between rebalances",
        _ => "other events",
    }
}
