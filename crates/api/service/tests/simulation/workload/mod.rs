//! The clients of a run.

pub mod admin;
pub mod groups;
mod leaders;
pub mod producer;
pub mod queues;
pub mod reader;

use std::cell::{Cell, RefCell};
use std::rc::Rc;
use std::time::Duration;

use highwater_tests::Dice;
use highwater_tests::history::value::FIRST_THIN_PRODUCER;
use highwater_types::{PartitionId, TopicId, TopicName, TopicPartition};
pub use leaders::Leaders;

use crate::front::{Read, Request, Response};
use crate::history::{History, Kind, Partition, Value};
use crate::network::{Machine, Network};

/// The state that all clients share. Cheap to clone; clones share state.
#[derive(Clone)]
pub struct Clients {
    pub network: Network,
    pub history: History,
    pub nodes: Rc<Vec<Machine>>,
    dice: Rc<RefCell<Dice>>,
    values: Rc<Cell<u64>>,
    numbers: Rc<Cell<u32>>,
    /// True when clients must not begin anything new.
    pub is_ending: Rc<Cell<bool>>,
    /// The number of clients that are not done.
    pub busy: Rc<Cell<u64>>,
    /// True when everything is sent, and groups have to finish.
    pub is_draining: Rc<Cell<bool>>,
    /// The number of members, workers and operators of groups that are not done.
    pub in_groups: Rc<Cell<u64>>,
    pub topics: Rc<RefCell<Vec<KnownTopic>>>,
}

/// A topic that the clients use.
#[derive(Clone)]
pub struct KnownTopic {
    pub name: TopicName,
    pub id: TopicId,
    pub partitions: u32,
    /// Set before the deletion is requested.
    pub is_going: Rc<Cell<bool>>,
}

impl KnownTopic {
    pub fn partition(&self, number: u32) -> TopicPartition {
        TopicPartition { topic: self.id, partition: PartitionId::new(number) }
    }
}

impl Clients {
    pub fn new(network: Network, history: History, nodes: Vec<Machine>, dice: Dice) -> Self {
        Self {
            network,
            history,
            nodes: Rc::new(nodes),
            dice: Rc::new(RefCell::new(dice)),
            values: Rc::default(),
            numbers: Rc::default(),
            is_ending: Rc::default(),
            busy: Rc::default(),
            is_draining: Rc::default(),
            in_groups: Rc::default(),
            topics: Rc::default(),
        }
    }

    pub fn dice(&self) -> Dice {
        self.dice.borrow_mut().part()
    }

    /// Returns a new number for a client.
    pub fn number(&self) -> u32 {
        self.numbers.set(self.numbers.get() + 1);
        self.numbers.get()
    }

    /// Returns a value that no client has sent before. Without a producer that keeps the order, it is a producer of its
    /// own.
    pub fn value(&self, producer: Option<u32>) -> Value {
        let number = self.values.get() + 1;
        self.values.set(number);
        Value::new(producer.unwrap_or(FIRST_THIN_PRODUCER + u32::try_from(number).unwrap()), number)
    }

    /// Sends a request to one node after another, until one answers with a success or a permanent error.
    pub async fn insist(&self, client: u32, dice: &mut Dice, request: Request) -> Response {
        loop {
            let to = *dice.pick(&self.nodes);
            match self.network.call(client, to, request.clone()).await {
                Some(Response::Refused { code, .. }) if code.is_retryable() => {}
                Some(response) => return response,
                None => {}
            }
            pause(dice, 10..=200).await;
        }
    }

    /// Records the answer to a request for the records from `from` on. It has whole batches; a client drops the records
    /// before its position.
    pub fn polled(&self, reader: u32, partition: Partition, from: u64, read: Read) {
        let Read { mut records, next, start, high_watermark } = read;
        let end = records.last().map_or(from, |(last, _)| last + 1);
        if end != next || start > high_watermark || (!records.is_empty() && end > high_watermark) {
            let text =
                format!("{partition} from {from}: {end} is next, not {next}; the log: {start}..{high_watermark}");
            self.history.object("polls_are_whole", text);
        }
        records.retain(|(offset, _)| *offset >= from);
        self.history.note(Kind::Polled { reader, partition, records, high_watermark: None });
    }
}

/// Counts a client while it exists.
pub struct Busy(Rc<Cell<u64>>);

impl Busy {
    pub fn new(count: &Rc<Cell<u64>>) -> Self {
        count.set(count.get() + 1);
        Self(Rc::clone(count))
    }
}

impl Drop for Busy {
    fn drop(&mut self) {
        self.0.set(self.0.get() - 1);
    }
}

pub async fn pause(dice: &mut Dice, ms: std::ops::RangeInclusive<u64>) {
    tokio::time::sleep(Duration::from_millis(dice.between(ms))).await;
}

/// Returns the leader that a refusal names, or a random node.
pub fn next_guess(response: Option<&Response>, nodes: &[Machine], dice: &mut Dice) -> Machine {
    if let Some(Response::Refused { leader: Some(leader), .. }) = response
        && let Some(machine) = nodes.iter().find(|machine| **machine as u64 == leader.get())
        && dice.percent(90)
    {
        return *machine;
    }
    *dice.pick(nodes)
}
