//! The operator of a queue group: creates and inspects it, redrives dead messages, pauses and resumes it, reschedules
//! and cancels messages, and checks in the end that all work is done.

use std::collections::BTreeSet;

use highwater_groups::queue::{Answer, Command, Reason};
use highwater_tests::Dice;
use highwater_tests::history::queue::{Operation, Queue};
use highwater_types::{Offset, OffsetRange, Timestamp};

use super::KnownQueues;
use crate::front::{QueueState, Request, Response};
use crate::history::{self, Call, Kind, Reply};
use crate::host::START_MS;
use crate::trace::now;
use crate::translation;
use crate::workload::{Busy, Clients, KnownTopic, Leaders, pause};

struct Operator {
    clients: Clients,
    group: KnownQueues,
    leaders: Leaders,
    dice: Dice,
    /// The queues that exist or are being created.
    named: BTreeSet<Queue>,
    made: BTreeSet<Queue>,
    /// The queues that may be paused.
    paused: Vec<KnownTopic>,
}

pub(super) async fn run(clients: Clients, group: KnownQueues, _busy: Busy) {
    let leaders = Leaders::new(&clients);
    let dice = clients.dice();
    let (named, made, paused) = (BTreeSet::new(), BTreeSet::new(), Vec::new());
    let mut operator = Operator { clients, group, leaders, dice, named, made, paused };
    operator.live().await;
    operator.drain().await;
    operator.group.is_over.set(true);
}

impl Operator {
    async fn live(&mut self) {
        while !self.clients.is_draining.get() {
            pause(&mut self.dice, 100..=700).await;
            self.make().await;
            let mut made = self.clients.topics.borrow().clone();
            made.retain(|topic| self.made.contains(&self.group.at(topic)));
            if made.is_empty() || self.clients.is_ending.get() {
                continue;
            }
            let topic = self.dice.pick(&made);
            self.change(topic).await;
            // A queue does not stay paused for long.
            if let Some(topic) = self.paused.first().cloned()
                && self.dice.percent(30)
            {
                self.resume(&topic).await;
            }
        }
    }

    /// Creates the queue group where it is missing.
    async fn make(&mut self) {
        let topics = self.clients.topics.borrow().clone();
        for topic in topics {
            let queue = self.group.at(&topic);
            if self.made.contains(&queue) {
                continue;
            }
            let (name, group, config) = (topic.name.clone(), self.group.id.clone(), self.group.config);
            // Workers may get messages before this answer arrives.
            if self.named.insert(queue) {
                let settings = translation::settings(&config);
                self.clients.history.note(Kind::QueueMade { queue, settings });
            }
            let request = Request::MakeQueue { topic: name, partition: 0, group, config: Box::new(config) };
            if matches!(self.leaders.send(Some(topic.partition(0)), request).await, Some(Response::Done)) {
                self.made.insert(queue);
            }
        }
    }

    /// Makes a random change.
    async fn change(&mut self, topic: &KnownTopic) {
        match self.dice.between(0..=99) {
            0..=9 => {
                if let Some(state) = self.look(topic).await.filter(|state| state.dead > 0) {
                    let from = if self.dice.percent(50) { 0 } else { self.dice.between(0..=state.first_open) };
                    self.redrive(topic, from).await;
                }
            }
            10..=14 => {
                let reason = Reason::new("somebody wants to look");
                let reply = self.ask(topic, Operation::Pause, Command::Pause { reason }).await;
                if !matches!(reply, Reply::NotDone) {
                    self.paused.push(topic.clone());
                }
            }
            15..=39 => {
                // Near the first open message, because most messages that can be moved are there.
                let Some(state) = self.look(topic).await else { return };
                let at = state.first_open + self.dice.between(0..=30);
                let offset = Offset::new(at).unwrap();
                if self.dice.percent(30) {
                    self.ask(topic, Operation::Cancel(at), Command::Cancel { offset, ends_lease: false }).await;
                } else {
                    let ahead_ms = i64::try_from(now() + self.dice.between(0..=2_000)).unwrap();
                    let deliver_at = Timestamp::from_ms(START_MS + ahead_ms);
                    self.ask(topic, Operation::Reschedule(at), Command::Reschedule { offset, deliver_at }).await;
                }
            }
            _ => {}
        }
    }

    async fn redrive(&mut self, topic: &KnownTopic, from: u64) {
        let range = OffsetRange::new(Offset::new(from).unwrap(), Offset::MAX);
        self.ask(topic, Operation::Redrive(from), Command::Redrive { ranges: vec![range] }).await;
    }

    async fn resume(&mut self, topic: &KnownTopic) {
        let reply = self.ask(topic, Operation::Resume, Command::Resume).await;
        if matches!(reply, Reply::Answer(_)) || topic.is_going.get() {
            self.paused.retain(|other| other.id != topic.id);
        }
    }

    async fn look(&mut self, topic: &KnownTopic) -> Option<QueueState> {
        let (name, group) = (topic.name.clone(), self.group.id.clone());
        let request = Request::LookAtQueue { topic: name, partition: 0, group };
        match self.leaders.send(Some(topic.partition(0)), request).await {
            Some(Response::QueueState(state)) => Some(state),
            _ => None,
        }
    }

    /// Runs an operation, and records the result.
    async fn ask(&mut self, topic: &KnownTopic, operation: Operation, command: Command) -> Reply<Answer> {
        let op = self.clients.history.invoke(Call::Operate { queue: self.group.at(topic), operation });
        let reply = self.group.ask(&mut self.leaders, topic, command).await;
        let is_refused = |answer: &Answer| matches!(answer, Answer::Move(Err(_)) | Answer::Dead(Err(_)));
        self.clients.history.replied(op, &reply, |answer| (!is_refused(answer)).then_some(history::Answer::Plain));
        reply
    }

    /// Waits until every message of every partition is done or dead. Redrives the dead messages once.
    async fn drain(&mut self) {
        let client = self.clients.number();
        let mut redriven = BTreeSet::new();
        let mut left = self.clients.topics.borrow().clone();
        while !left.is_empty() {
            self.make().await;
            let mut open = Vec::new();
            for topic in left {
                if !self.is_worked_off(client, &topic, &mut redriven).await {
                    open.push(topic);
                }
            }
            left = open;
            pause(&mut self.dice, 50..=300).await;
        }
    }

    async fn is_worked_off(&mut self, client: u32, topic: &KnownTopic, redriven: &mut BTreeSet<Queue>) -> bool {
        let Some(state) = self.look(topic).await else { return false };
        // A pause with an unknown result may take effect late.
        if state.is_paused {
            self.resume(topic).await;
            return false;
        }
        let request = Request::End { topic: topic.name.clone(), partition: 0 };
        let Response::End(end) = self.clients.insist(client, &mut self.dice, request).await else { return false };
        if state.first_open < end {
            return false;
        }
        let is_first = redriven.insert(self.group.at(topic));
        if is_first && state.dead > 0 && self.dice.percent(50) {
            self.redrive(topic, 0).await;
            return false;
        }
        true
    }
}
