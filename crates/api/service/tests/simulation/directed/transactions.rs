//! Schedules about producers that speak version 1 of Kafka's transactions, as librdkafka does: all transactions of an
//! instance have one epoch, so neither a request nor a batch says to which of them it belongs.

use highwater_broker::coordinator;
use highwater_groups::transaction::Producer;
use highwater_proto::v1::Acks;
use highwater_runtime::admission::ByteBudget;
use highwater_service::{Append, FetchTopic, Received};
use highwater_storage::disk::sim::CrashMode;
use highwater_types::batch::{BatchBuilder, Compression, NO_HEADERS, ProducerStamp, ValidBatch};
use highwater_types::{ErrorCode, Sequence, TopicName};

use super::calls::PLACE;
use crate::front::append_one;
use crate::host::Entrance;
use crate::network::Machine;
use crate::trace::note;
use crate::world::World;

const ID: &str = "producer";

/// An instance of the producer, and what it was told.
struct Sender {
    producer: Producer,
    next_sequence: i32,
    next_key: u64,
    /// The acknowledged keys of the open transaction.
    open: Vec<u64>,
    committed: Vec<u64>,
}

impl Sender {
    fn start(world: &mut World) -> Option<Self> {
        world.form().then_some(())?;
        world.create(&TopicName::new(PLACE.0).unwrap(), 3)?;
        let producer = init(world, None)?;
        Some(Self { producer, next_sequence: 0, next_key: 0, open: Vec::new(), committed: Vec::new() })
    }

    /// Adds the partition to the transaction. The answer comes when the last transaction has its marker.
    fn add(&self, world: &mut World) -> Option<()> {
        let producer = self.producer;
        world.call_any("the partition is added", |node| async move {
            let topics = vec![(PLACE.0.to_owned(), vec![0])];
            node.client.add_partitions_to_transaction(ID, producer, topics).await.pop()?.1.pop()?.1.ok()
        })
    }

    /// Sends a record until it is acknowledged or finally refused, and returns whether it is acknowledged. The first
    /// attempt goes to `paused`, which then continues.
    fn send(&mut self, world: &mut World, paused: Option<Machine>) -> Option<bool> {
        let (producer, sequence, key) = (self.producer, self.next_sequence, self.next_key);
        let send = |node| write(node, producer, sequence, key);
        let first = paused.and_then(|machine| {
            let call = world.begin_call(machine, send)?;
            release(world, machine);
            let answer = world.end_call(call);
            world.heal();
            answer?
        });
        let answer = first.or_else(|| world.call_any("a batch is answered", send))?;
        note!("record {key} with sequence {sequence}: {answer:?}");
        (self.next_sequence, self.next_key) = (sequence + 1, key + 1);
        match answer {
            Ok(()) => self.open.push(key),
            Err(ErrorCode::UnknownProducer) => {}
            Err(code) => world.history.object("producers_recover", format!("{code} is fatal for librdkafka")),
        }
        Some(answer.is_ok())
    }

    /// Adds the partition, and stores a record.
    fn store(&mut self, world: &mut World) -> Option<()> {
        self.add(world)?;
        if !self.send(world, None)? {
            world.history.object("producers_recover", "a batch with a new sequence was refused".to_owned());
        }
        Some(())
    }

    fn end(&mut self, world: &mut World, is_commit: bool) -> Option<()> {
        let producer = self.producer;
        world.call_any("the transaction ends", |node| end(node, producer, is_commit))?;
        self.committed.extend(self.open.drain(..).filter(|_| is_commit));
        Some(())
    }

    /// Aborts as if the answer to the last record had been lost: its sequence goes to the next record.
    fn abort_unanswered(&mut self, world: &mut World) -> Option<()> {
        self.next_sequence -= 1;
        self.end(world, false)
    }

    /// Commits a transaction with one record. After a refusal it aborts, and tries again in a new epoch.
    fn commit_one(&mut self, world: &mut World, paused: Option<Machine>) -> Option<()> {
        self.add(world)?;
        if !self.send(world, paused)? {
            self.end(world, false)?;
            (self.producer, self.next_sequence) = (init(world, Some(self.producer))?, 0);
            self.store(world)?;
        }
        self.end(world, true)?;
        self.check(world)
    }

    /// Checks that readers get exactly the records of the committed transactions.
    fn check(&self, world: &mut World) -> Option<()> {
        let found = world.committed_keys()?;
        if found != self.committed {
            world.history.object("no_torn_transactions", format!("found {found:?}, expected {:?}", self.committed));
        }
        Some(())
    }
}

/// A node is paused with the request that ends a transaction. The producer repeats the request at another node, and
/// begins its next transaction, which the first request must not end. The paused node is the coordinator, or one that
/// the producer only takes for it.
pub fn stale_end(world: &mut World) {
    let Some(mut sender) = Sender::start(world) else { return };
    for (is_coordinator, is_commit) in [(false, true), (false, false), (true, true), (true, false)] {
        if end_twice(world, &mut sender, is_coordinator, is_commit).is_none() {
            return;
        }
    }
}

fn end_twice(world: &mut World, sender: &mut Sender, is_coordinator: bool, is_commit: bool) -> Option<()> {
    sender.store(world)?;
    let (coordinator, leader) = (coordinator(world)?, world.leader()?);
    let bystander = world.clients.nodes.iter().copied().find(|node| ![coordinator, leader].contains(node))?;
    let (paused, producer) = (if is_coordinator { coordinator } else { bystander }, sender.producer);
    hold(world, paused);
    let stale = world.begin_call(paused, |node| end(node, producer, is_commit))?;
    sender.end(world, is_commit)?;
    sender.store(world)?;
    release(world, paused);
    let answer = world.end_call(stale);
    note!("machine {paused} answered the stale request: {answer:?}");
    sender.store(world)?;
    sender.end(world, !is_commit)?;
    sender.check(world)
}

/// The next transaction reuses the sequence of an aborted batch: at once, at another leader, and after a restart from
/// checkpoints.
pub fn sequence_after_abort(world: &mut World) {
    let Some(mut sender) = Sender::start(world) else { return };
    let between: [fn(&mut World); 3] = [|_| {}, replace_leader, restart_from_checkpoints];
    let _ends_at_a_violation = between.into_iter().try_for_each(|between| {
        sender.store(world)?;
        sender.abort_unanswered(world)?;
        between(world);
        sender.commit_one(world, None)
    });
}

/// The reused sequence goes to a leader that was paused before the abort, and so takes the transaction for open.
pub fn sequence_at_old_leader(world: &mut World) {
    let _ends_at_a_violation = Sender::start(world).and_then(|mut sender| {
        sender.store(world)?;
        let leader = world.leader()?;
        world.cut_off(leader);
        hold(world, leader);
        sender.abort_unanswered(world)?;
        sender.commit_one(world, Some(leader))
    });
}

fn replace_leader(world: &mut World) {
    let Some(leader) = world.leader() else { return };
    world.crash(leader, CrashMode::LosePending);
    world.until("another leader is elected", |world| world.leader().is_some());
    world.start(leader);
}

/// Shuts all nodes down in order, which writes checkpoints. The world starts them again.
fn restart_from_checkpoints(world: &mut World) {
    world.committed_keys();
    let lives: Vec<u64> = world.hosts.iter().map(|host| host.life).collect();
    world.hosts.iter_mut().for_each(|host| host.stop());
    world.until("all nodes restart", |world| world.hosts.iter().zip(&lives).all(|(host, life)| host.life > *life));
}

fn hold(world: &mut World, machine: Machine) {
    let now = world.now;
    world.host(machine).hold(now);
}

fn release(world: &mut World, machine: Machine) {
    let now = world.now;
    world.host(machine).release(now);
}

fn coordinator(world: &mut World) -> Option<Machine> {
    world.call_any("there is a coordinator", |node| async move {
        let leader = node.router.known_leader(coordinator::of_name(&node.router.image(), ID)?)?;
        (leader == node.router.node()).then_some(leader.get() as Machine)
    })
}

fn init(world: &mut World, current: Option<Producer>) -> Option<Producer> {
    let init = |node: Entrance| async move { node.client.init_transactions(ID, 600_000, current).await.ok() };
    world.call_any("the producer starts", init)
}

async fn end(node: Entrance, producer: Producer, is_commit: bool) -> Option<Producer> {
    node.client.end_transaction(ID, producer, is_commit, false).await.ok()
}

/// Sends a batch; `None` if it is to be retried.
async fn write(node: Entrance, producer: Producer, sequence: i32, key: u64) -> Option<Result<(), ErrorCode>> {
    let stamp = ProducerStamp { id: producer.id, epoch: producer.epoch, first_sequence: Sequence::new(sequence) };
    let mut batch = BatchBuilder::new(Compression::None);
    batch.append(node.client.clock().now(), Some(&key.to_be_bytes()), Some(b"v"), NO_HEADERS).unwrap();
    let batch = ValidBatch::check(batch.finish().unwrap(), usize::MAX).unwrap().in_transaction(stamp).into_bytes();
    let request = Append {
        permit: ByteBudget::new(1 << 20).acquire(batch.len()).await.unwrap(),
        topics: vec![(FetchTopic::Name(PLACE.0.to_owned()), vec![(0, Received::Batch(batch))])],
        acks: Ok(Acks::Quorum),
        transactional_id: Some(ID.to_owned()),
        adds_partitions: false,
        accepts_any_sequence: true,
    };
    match append_one(&node.client, request).await.ok()?.await {
        Ok(_) => Some(Ok(())),
        Err(error) => (!error.code.is_retryable()).then_some(Err(error.code)),
    }
}
