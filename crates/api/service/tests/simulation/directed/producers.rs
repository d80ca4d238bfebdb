//! Schedules about producers: batches that are stored after they timed out, and leaders with a full disk.

use highwater_storage::disk::Disk;
use highwater_tests::Dice;
use highwater_types::batch::ProducerStamp;
use highwater_types::{ErrorCode, ProducerEpoch, ProducerId, Sequence, TopicName};

use super::{Awaited, SOON_MS};
use crate::front::{Request, Response};
use crate::history::{Call, OpId, Partition, Value, named};
use crate::host::{DATA, FREE_BYTES_MIN};
use crate::trace::note;
use crate::workload::producer;
use crate::world::World;

/// The time after which a leader has given up undecided batches.
const GIVEN_UP_MS: u64 = 21_000;

/// The longest pause of the disk: longer than the time above, and too short for the leader to forget what it rejected.
const SLOW_MS: u64 = 45_000;

/// An odd number marks a producer that speaks Kafka's protocol.
const ID: i64 = 4_711;

/// An idempotent producer that behaves like Kafka's clients: after an error about the order, it restarts its sequences
/// in a new epoch, with all batches that were not acknowledged.
struct Sender {
    client: u32,
    partition: Partition,
    epoch: i16,
    next_sequence: i32,
    /// The values that are not acknowledged yet, each with its request and its sequence.
    waiting: Vec<(Value, OpId, i32)>,
    dice: Dice,
}

/// A value in flight, with its answer once it has arrived.
type Sent = (Value, Awaited);

impl Sender {
    /// Sends another value after those that wait.
    fn send(&mut self, world: &mut World) -> Sent {
        let value = world.clients.value(Some(self.client));
        let op = world.history.invoke(Call::Produce { partition: self.partition, values: vec![value] });
        self.waiting.push((value, op, self.next_sequence));
        self.next_sequence += 1;
        self.send_again(world, self.waiting.len() - 1)
    }

    fn send_again(&mut self, world: &mut World, index: usize) -> Sent {
        let (value, _, sequence) = self.waiting[index];
        let first_sequence = Sequence::new(sequence);
        let stamp = ProducerStamp { id: ProducerId::new(ID), epoch: ProducerEpoch::new(self.epoch), first_sequence };
        let batch = producer::batch(&[value], Some(stamp), &mut self.dice);
        let topic = TopicName::new("topic").unwrap();
        (value, world.begin_to_ask(1, Request::Produce { topic, partition: 0, batch }))
    }

    /// Sends the waiting values, one after the other, until all are stored.
    fn store_all(&mut self, world: &mut World) {
        world.until("everything is stored", |world| {
            if !self.waiting.is_empty() {
                let sent = self.send_again(world, 0);
                self.hear(world, &sent);
            }
            self.waiting.is_empty()
        });
    }

    /// Waits for the answer to a value; returns whether the value is stored.
    fn hear(&mut self, world: &mut World, (value, answer): &Sent) -> bool {
        world.within(2 * SLOW_MS, |_| answer.borrow().is_some());
        match answer.take().flatten() {
            Some(Response::Stored { base }) => {
                let stored = self.waiting.extract_if(.., |(waiting, ..)| waiting == value);
                stored.for_each(|(_, op, _)| world.history.stored(op, base, 1));
                true
            }
            Some(Response::Refused {
                code: ErrorCode::OutOfOrderSequence | ErrorCode::UnknownProducer, words, ..
            }) => {
                note!("the producer restarts its sequences: {words}");
                self.epoch += 1;
                self.next_sequence = 0;
                for (_, _, sequence) in &mut self.waiting {
                    (*sequence, self.next_sequence) = (self.next_sequence, self.next_sequence + 1);
                }
                false
            }
            _ => false,
        }
    }
}

/// The disk pauses for so long that a batch times out, but is stored after all. Later batches are rejected meanwhile,
/// and one more is in flight behind them.
pub fn batch_that_is_given_up(world: &mut World) {
    if !world.form() {
        return;
    }
    let name = TopicName::new("topic").unwrap();
    let Some(partition) = world.create(&name, 1).map(named) else { return };
    let (client, dice) = (world.clients.number(), world.clients.dice());
    let mut sender = Sender { client, partition, epoch: 0, next_sequence: 0, waiting: Vec::new(), dice };
    let mut sent = sender.send(world);
    // The partition may not be open yet.
    world.until("the first value is stored", |world| {
        sender.hear(world, &sent) || {
            sent = sender.send_again(world, 0);
            false
        }
    });
    // The delay of the disk differs from call to call.
    let is_refused = (0..50).any(|_| {
        sender.store_all(world);
        world.host(1).disk_ms_max = SLOW_MS;
        sender.send(world);
        world.steps(GIVEN_UP_MS);
        world.host(1).disk_ms_max = 2;
        let (_, answer) = sender.send(world);
        world.within(SOON_MS, |_| answer.borrow().is_some());
        matches!(&*answer.borrow(), Some(Some(Response::Refused { code: ErrorCode::LeaderUnavailable, .. })))
    });
    if !is_refused {
        return world.history.object("it_is_slow", "no batch timed out, so this run proves nothing".to_owned());
    }
    // The disk has finished by now, and the batch that was in flight behind the others arrives.
    world.steps(SLOW_MS - GIVEN_UP_MS);
    let late = sender.send(world);
    sender.hear(world, &late);
    sender.store_all(world);
    world.finish();
}

/// The disk of a leader is full and stays full: another node must lead soon and store records.
pub fn leader_without_room(world: &mut World) {
    let Some((_, [full, ..])) = world.prepare() else { return };
    let disk = world.host(full).disk.clone();
    let space = disk.space(DATA.as_ref()).unwrap();
    disk.set_capacity(Some(space.total_bytes - space.free_bytes));
    note!("the disk of machine {full} is full");
    if !world.within(SOON_MS, |world| world.leader().is_some_and(|leader| leader != full)) {
        return world.history.object("leaders_have_room", format!("machine {full} still leads with a full disk"));
    }
    world.store(3);
    world.heal();
    world.finish();
}

/// The same with a disk that stays above its floor, but has no more room for the topic's user.
pub fn leader_without_a_share(world: &mut World) {
    let Some((_, [full, ..])) = world.prepare() else { return };
    let (disk, gate) = (world.host(full).disk.clone(), world.host(full).router().unwrap().disk_gate().clone());
    let has_moved = |world: &mut World| {
        disk.set_capacity(None);
        let space = disk.space(DATA.as_ref()).unwrap();
        disk.set_capacity(Some(space.total_bytes - space.free_bytes + FREE_BYTES_MIN + 1));
        !gate.full_topics().is_empty() && world.leader().is_some_and(|leader| leader != full)
    };
    if !world.within(SOON_MS, has_moved) {
        return world.history.object("leaders_have_room", format!("machine {full} still leads beyond the share"));
    }
    world.store(3);
    world.heal();
    world.finish();
}
