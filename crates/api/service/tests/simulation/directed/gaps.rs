//! Schedules about consumers whose position is in the gap of a power loss.

use std::collections::VecDeque;

use highwater_broker::partition::{Acks, Conditions};
use highwater_metadata::CreateTopic;
use highwater_service::{Fetch, FetchPartition, FetchTopic, LedPartition};
use highwater_storage::disk::sim::CrashMode;
use highwater_types::batch::{BatchBuilder, BatchHeader, Compression, NO_HEADERS, ValidBatch, records};
use highwater_types::{LeaderEpoch, Offset, TopicName};

use super::calls::PLACE;
use crate::host::Entrance;
use crate::trace::note;
use crate::transactions::clients::located;
use crate::world::World;

/// A consumer that behaves like librdkafka: it fetches ahead, and has a new leader check its position. If that reports a
/// truncation, it drops everything that it has not delivered, and continues at the reported offset.
#[derive(Default)]
struct Consumer {
    position: Offset,
    /// The epoch of the last record that it has fetched.
    epoch: LeaderEpoch,
    fetched: VecDeque<u64>,
}

impl Consumer {
    fn fetch(&mut self, world: &mut World) -> Option<()> {
        let offset = self.position.to_wire();
        let batches = world.call_any("records are fetched", |node| async move {
            let partition = FetchPartition { offset, bytes_max: 1 << 20, ..FetchPartition::default() };
            let topics = vec![(FetchTopic::Name(PLACE.0.to_owned()), vec![partition])];
            let request = Fetch { topics, bytes_max: 1 << 20, ..Fetch::default() };
            Some(node.client.fetch(&request).await.pop()?.ok()?.batches)
        })?;
        for batch in batches {
            let header = BatchHeader::read(&batch).unwrap();
            self.position = header.next_offset();
            for record in records(batch).unwrap().map(Result::unwrap) {
                self.epoch = header.leader_epoch;
                self.fetched.push_back(u64::from_be_bytes(*record.key.unwrap().first_chunk().unwrap()));
            }
        }
        Some(())
    }

    /// Fetches until nothing more comes.
    fn fetch_all(&mut self, world: &mut World) -> Option<()> {
        loop {
            let before = self.position;
            self.fetch(world)?;
            if self.position == before {
                return Some(());
            }
        }
    }

    fn check_position(&mut self, world: &mut World) -> Option<()> {
        let end = end_of_epoch(world, self.epoch)?;
        note!("the consumer is at {} in epoch {}, which ends at {end}", self.position, self.epoch);
        if end < self.position {
            self.fetched.clear();
            self.position = end;
        }
        Some(())
    }
}

/// All machines lose power twice, each time with records that a consumer has fetched. The consumer must still get every
/// record that is stored.
pub fn consumer_that_fetched_ahead(world: &mut World) {
    let _ends_at_a_violation = fetch_through_power_losses(world);
}

fn fetch_through_power_losses(world: &mut World) -> Option<()> {
    world.form().then_some(())?;
    world.call_any("the topic is created", |node| async move {
        let (name, settings) = (TopicName::new(PLACE.0).unwrap(), vec![("flush.ms".to_owned(), "5s".to_owned())]);
        let topic = CreateTopic { name, partitions: 1, replicas: 3, settings, is_validate_only: false };
        node.controller.create_topic(topic).await.ok()
    })?;
    let (mut consumer, mut keys) = (Consumer::default(), 0..);
    for _ in 0..2 {
        // The first records are synced, and replicas defer their syncs from then on.
        for key in keys.by_ref().take(10) {
            store(world, key)?;
            world.steps(50);
        }
        consumer.fetch_all(world)?;
        world.hosts.iter_mut().for_each(|host| host.crash(CrashMode::LosePending));
        world.clients.nodes.clone().iter().for_each(|machine| world.start(*machine));
        // Once while the gap ends the log, and once with a record behind it.
        consumer.check_position(world)?;
        let behind_gap = store(world, keys.next()?)?;
        consumer.check_position(world)?;
        if end_of_epoch(world, consumer.epoch)? > behind_gap {
            world.history.object("epochs_end_at_later_records", format!("offset {behind_gap} has a later epoch"));
        }
    }
    consumer.fetch_all(world)?;
    let stored = world.committed_keys()?;
    if let Some(key) = stored.iter().find(|key| !consumer.fetched.contains(key)) {
        world.history.object("nothing_is_skipped", format!("record {key} is stored, and was never delivered"));
    } else if consumer.fetched.iter().all(|key| stored.contains(key)) {
        world.history.object("it_loses_records", "no record was lost, so this run proves nothing".to_owned());
    }
    Some(())
}

fn end_of_epoch(world: &mut World, epoch: LeaderEpoch) -> Option<Offset> {
    world.call_any("the end of an epoch is found", |node| async move {
        let at = LedPartition { topic: PLACE.0, partition: 0, leader_epoch: None };
        node.client.end_of_epoch(at, epoch).await.ok()?.map(|(_, end)| end)
    })
}

fn store(world: &mut World, key: u64) -> Option<Offset> {
    world.call_any("a record is stored", |node: Entrance| async move {
        let mut batch = BatchBuilder::new(Compression::None);
        batch.append(node.client.clock().now(), Some(&key.to_be_bytes()), None, NO_HEADERS).unwrap();
        let batch = ValidBatch::check(batch.finish().unwrap(), usize::MAX).unwrap();
        let partition = node.router.open_partition(located(&node, PLACE)?)?;
        partition.append_from(Conditions::default(), batch, Acks::Quorum, None).await.ok()?.await.ok()?.base_offset
    })
}
