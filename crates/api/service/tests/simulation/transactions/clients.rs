//! Producers and workers with transactions. They give up at any step, by chance and after any failure, and start again.

use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, VecDeque};
use std::rc::Rc;
use std::time::Duration;

use highwater_groups::consumer::GroupId;
use highwater_groups::queue::{QueueConfig, WorkerId};
use highwater_groups::transaction::{Answer, Command, Ending, Producer, QueueAck, TransactionalId};
use highwater_metadata::CreateTopic;
use highwater_proto::v1::Acks;
use highwater_runtime::admission::ByteBudget;
use highwater_service::{Append, FetchTopic, GroupCommit, GroupOffset, InTransaction, PartitionResults, Received};
use highwater_tests::Dice;
use highwater_types::batch::{BatchBuilder, Compression, NO_HEADERS, ProducerStamp, ValidBatch};
use highwater_types::{PartitionId, Sequence, TopicName, TopicPartition};

use crate::front::append_one;
use crate::host::Entrance;
use crate::trace::note;
use crate::world::World;

pub type Place = (&'static str, u32);
pub const PLAIN: [Place; 2] = [("plain", 0), ("plain", 1)];
pub const TABLE: Place = ("table", 0);
pub const COPIES: Place = ("copies", 0);
/// The transactional ids, which name their groups too. The last two are workers.
pub const IDS: [&str; 5] = ["version-1", "version-2", "version-2-too", "worker-1", "worker-2"];

/// What a producer knows of one of its transactions.
#[derive(Clone, Copy, Debug)]
pub struct Attempt {
    pub id: &'static str,
    pub deletes: Option<u64>,
    /// `None` if a commit was asked for, and not answered.
    pub is_committed: Option<bool>,
}

#[derive(Default)]
pub struct Clients {
    pub nodes: RefCell<Vec<Entrance>>,
    pub is_ending: Cell<bool>,
    /// An additional pause after each transaction, in milliseconds.
    pub rest_ms: Cell<u64>,
    /// By number.
    pub attempts: RefCell<Vec<Attempt>>,
    /// The keys of the table that nobody has tried to delete, oldest first.
    keys: RefCell<VecDeque<u64>>,
    turn: Cell<usize>,
}

/// An instance of a producer.
pub struct Instance {
    pub id: &'static str,
    pub producer: Producer,
    pub sequences: BTreeMap<(Producer, Place), i32>,
}

pub fn queue() -> GroupId {
    GroupId::new("queue").unwrap()
}

pub fn located(node: &Entrance, (topic, partition): Place) -> Option<TopicPartition> {
    let topic = node.router.topic(&TopicName::new(topic).unwrap()).ok()?.id;
    Some(TopicPartition { topic, partition: PartitionId::new(partition) })
}

fn succeeded<Topic>(results: PartitionResults<(), Topic>) -> Option<()> {
    results.into_iter().flat_map(|(_, partitions)| partitions).try_for_each(|(_, result)| result.ok())
}

impl Clients {
    /// Tries the nodes in turn. A call that takes too long goes on at its node, and so arrives late.
    pub async fn ask<T: Send + 'static, F>(&self, tries: usize, call: impl Fn(Entrance) -> F) -> Option<T>
    where
        F: Future<Output = Option<T>> + Send + 'static,
    {
        let first = self.turn.replace(self.turn.get() + 1);
        for turn in first..first + tries {
            tokio::time::sleep(Duration::from_millis(3)).await;
            let Some(node) = self.nodes.borrow().iter().cycle().nth(turn % 6).cloned() else { continue };
            let called = node.runtime.clone().spawn(call(node));
            if let Ok(Ok(Some(answer))) = tokio::time::timeout(Duration::from_millis(400), called).await {
                return Some(answer);
            }
        }
        None
    }

    /// Advances like [`World::within`], and keeps the list of nodes current.
    pub fn within(&self, world: &mut World, ms: u64, is_done: &dyn Fn(&mut World) -> bool) -> bool {
        world.within(ms, |world| {
            self.nodes.replace(world.hosts.iter().filter_map(|host| host.entrance()).collect());
            is_done(world)
        })
    }

    pub async fn create_topic(&self, name: &str, partitions: u32, replicas: u32, settings: &[(&str, &str)]) {
        let settings = settings.iter().map(|(key, value)| (key.to_string(), value.to_string())).collect();
        let topic = CreateTopic {
            name: TopicName::new(name).unwrap(),
            partitions,
            replicas,
            settings,
            is_validate_only: false,
        };
        let create = |node: Entrance, topic| async move { node.controller.create_topic(topic).await.ok() };
        self.ask(100, |node| create(node, topic.clone())).await;
    }

    pub async fn prepare(self: Rc<Self>) {
        let compacted = [("cleanup.policy", "compact"), ("max.compaction.lag.ms", "1"), ("delete.retention.ms", "0")];
        for (name, partitions, settings) in [("plain", 2, &[][..]), ("copies", 1, &[]), ("table", 1, &compacted)] {
            self.create_topic(name, partitions, 3, settings).await;
        }
        let config = QueueConfig { lease_ms: 1_000, ..QueueConfig::default() };
        let create = |node: Entrance| async move {
            node.client.find_transaction_coordinator("any").await.ok()?;
            node.router.open_partition(located(&node, PLAIN[0])?)?.queues().create(&queue(), config, false).await.ok()
        };
        self.ask(10_000, create).await.unwrap();
    }

    pub async fn run(self: Rc<Self>, role: usize, mut dice: Dice) {
        let id = IDS[role];
        while !self.is_ending.get() {
            let init = |node: Entrance| async move { node.client.init_transactions(id, 2_000, None).await.ok() };
            let Some(producer) = self.ask(3, init).await else { continue };
            let (mut instance, mut goes_on) = (Instance { id, producer, sequences: BTreeMap::new() }, true);
            while goes_on && !self.is_ending.get() {
                goes_on = match id.starts_with("worker") {
                    true => self.work(&mut instance, &mut dice).await.is_some(),
                    false => self.transact(&mut instance, &mut dice).await.is_some(),
                };
                tokio::time::sleep(dice.millis(0, 150) + Duration::from_millis(self.rest_ms.get())).await;
            }
        }
    }

    async fn transact(&self, instance: &mut Instance, dice: &mut Dice) -> Option<()> {
        let (index, Instance { id, producer, .. }) = (self.attempts.borrow().len(), &*instance);
        let (id, producer, number) = (*id, *producer, index as u64);
        let deletes = if self.keys.borrow().len() > 5 { self.keys.borrow_mut().pop_front() } else { None };
        self.attempts.borrow_mut().push(Attempt { id, deletes, is_committed: Some(false) });
        note!("transaction {number} of {id} begins as {producer:?}");
        let writes = [PLAIN[0], PLAIN[1], TABLE].map(|place| (place, number, true));
        for (place, key, has_value) in writes.into_iter().chain(deletes.map(|key| (TABLE, key, false))) {
            self.write(instance, place, key, has_value)
                .await
                .filter(|()| !dice.once_in(40) && !self.is_ending.get())?;
        }
        let commit_offset = |node: Entrance| async move {
            let within = Some(InTransaction { id: id.to_owned(), producer, adds_group: true });
            let commit = GroupCommit { group: id.to_owned(), within, ..GroupCommit::default() };
            let offset = GroupOffset { offset: number.cast_signed(), ..GroupOffset::default() };
            let offsets = vec![(FetchTopic::Name(TABLE.0.to_owned()), vec![(TABLE.1.cast_signed(), offset)])];
            succeeded(node.client.commit_group_offsets(commit, offsets).await)
        };
        // In version 1, a late request would count for the next transaction, as it does in Kafka.
        let (is_commit, raises_epoch) = (!dice.once_in(5), id != IDS[0]);
        if raises_epoch {
            self.ask(6, commit_offset).await?;
        }
        self.attempts.borrow_mut()[index].is_committed = (!is_commit).then_some(false);
        let end = |node: Entrance| async move {
            node.client.end_transaction(id, producer, is_commit, raises_epoch).await.ok()
        };
        instance.producer = self.ask(6, end).await?;
        self.attempts.borrow_mut()[index].is_committed = Some(is_commit);
        note!("transaction {number} has ended, committed: {is_commit}");
        self.keys.borrow_mut().extend(is_commit.then_some(number));
        Some(())
    }

    /// Copies the offset of a message, and acks it in the same step.
    async fn work(&self, instance: &mut Instance, dice: &mut Dice) -> Option<()> {
        let (id, producer) = (instance.id, instance.producer);
        let acquire = |node: Entrance| async move {
            let (at, worker) = (located(&node, PLAIN[0])?, WorkerId::new(id).unwrap());
            let queues = node.router.open_partition(at)?.queues().clone();
            let acquired = queues.acquire(&queue(), worker.clone(), 1, Default::default()).await.ok()?;
            if !acquired.leases.is_empty() {
                queues.confirm_leader().await.ok()?;
            }
            Some(QueueAck { at, group: queue(), worker, token: acquired.leases.first()?.token, further: Vec::new() })
        };
        let Some(ack) = self.ask(3, acquire).await else { return Some(()) };
        if dice.once_in(10) {
            // About the end of the lease.
            tokio::time::sleep(dice.millis(900, 1_200)).await;
        }
        self.write(instance, COPIES, ack.token.offset.get(), true).await.filter(|()| !dice.once_in(20))?;
        let end = Command::End(Ending { ack: Some(ack), ..Ending::new(producer, true, true) });
        let decide =
            |node: Entrance, end| async move { node.calls.decide(&TransactionalId::new(id).unwrap(), end).await.ok() };
        let Answer::Done(status) = self.ask(3, |node| decide(node, end.clone())).await? else { return None };
        instance.producer = status.producer;
        Some(())
    }

    pub async fn write(&self, instance: &mut Instance, place: Place, key: u64, has_value: bool) -> Option<()> {
        let (id, producer) = (instance.id, instance.producer);
        let sequence = instance.sequences.entry((producer, place)).and_modify(|last| *last += 1).or_default();
        let stamp = ProducerStamp { id: producer.id, epoch: producer.epoch, first_sequence: Sequence::new(*sequence) };
        // In version 1, the answer to this request is what tells a producer that its last transaction has all markers.
        let may_add = id != IDS[0];
        if !may_add {
            let add = |node: Entrance| async move {
                let topics = vec![(place.0.to_owned(), vec![place.1.cast_signed()])];
                succeeded(node.client.add_partitions_to_transaction(id, producer, topics).await)
            };
            self.ask(6, add).await?;
        }
        let write = |node: Entrance| async move {
            node.router.open_partition(located(&node, place)?).filter(|handle| handle.leadership().serves_writes)?;
            let (mut batch, now) = (BatchBuilder::new(Compression::None), node.client.clock().now());
            batch.append(now, Some(&key.to_be_bytes()), has_value.then_some(b"v"), NO_HEADERS).unwrap();
            let batch = ValidBatch::check(batch.finish().unwrap(), usize::MAX).unwrap().in_transaction(stamp);
            let batch = batch.bytes().clone();
            let request = Append {
                permit: ByteBudget::new(1 << 20).acquire(batch.len()).await.unwrap(),
                topics: vec![(
                    FetchTopic::Name(place.0.to_owned()),
                    vec![(place.1.cast_signed(), Received::Batch(batch))],
                )],
                acks: Ok(Acks::Quorum),
                transactional_id: Some(id.to_owned()),
                adds_partitions: may_add,
                accepts_any_sequence: true,
            };
            append_one(&node.client, request).await.ok()?.await.ok().map(drop)
        };
        self.ask(6, write).await
    }
}
