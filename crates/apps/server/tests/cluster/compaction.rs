//! A compacted topic on real disks stays as small as its live keys, and so does a replica that is filled afterwards.

use std::collections::VecDeque;
use std::io::Write as _;
use std::time::{Duration, Instant};

use highwater_broker::partition::{Acks, AppendError, Conditions, PartitionHandle};
use highwater_client::NewTopic;
use highwater_metadata::Topic;
use highwater_runtime::clock::Clock;
use highwater_storage::disk::Disk;
use highwater_storage::disk::os::OsDisk;
use highwater_storage::log::manifest::Tail;
use highwater_storage::{LogKey, inspect};
use highwater_tests::wait::Deadline;
use highwater_types::batch::{BatchBuilder, Compression, NO_HEADERS, ValidBatch};
use highwater_types::{Offset, TopicName};

use super::harness::{Cluster, Wire, until, with_three};

const KEYS: u64 = 1_000;
const IN_FLIGHT: usize = 4_000;
const ELECTIONS_MAX: usize = 10;

/// Stores each update that the log lacks as a batch of its own, at the offset with its number. It goes to the partition
/// directly, because requests would take most of the time and leave the same log.
async fn update(handle: &PartitionHandle, updates: u64) -> Result<(), AppendError> {
    let (clock, mut tickets) = (Clock::system(), VecDeque::new());
    for number in handle.watermarks().log_end.get()..updates {
        let (mut batch, key) = (BatchBuilder::new(Compression::None), (number % KEYS).to_string());
        batch.append(clock.now(), Some(key.as_bytes()), Some(number.to_string().as_bytes()), NO_HEADERS).unwrap();
        let batch = ValidBatch::check(batch.finish().unwrap(), usize::MAX).unwrap();
        let conditions = Conditions { at: Offset::new(number), ..Conditions::default() };
        tickets.push_back(handle.append_from(conditions, batch, Acks::Quorum, None).await?);
        while tickets.len() > if number + 1 == updates { 0 } else { IN_FLIGHT } {
            tickets.pop_front().unwrap().await?;
        }
    }
    Ok(())
}

/// Returns the node that has stored the last update. A node that waits a second for the CPU causes an election.
async fn update_at_each_leader(cluster: &Cluster, topic: &Topic, updates: u64) -> usize {
    for _ in 0..ELECTIONS_MAX {
        let leader = cluster.leader(topic, 0).await;
        match update(&cluster.handle(leader, topic, 0).unwrap(), updates).await {
            Ok(()) => return leader,
            Err(error @ (AppendError::NotLeader { .. } | AppendError::OutcomeUnknown | AppendError::OutOfTurn)) => {
                report(format!("node {leader}: {error}"));
            }
            Err(error) => panic!("node {leader}: {error}"),
        }
    }
    panic!("the leader has changed {ELECTIONS_MAX} times")
}

/// Returns the number of segments, the bytes of their entries and the length of their files; `None` while one is open or
/// is being replaced, or until they hold all `updates`.
fn closed_segments(cluster: &Cluster, number: usize, topic: &Topic, updates: u64) -> Option<(usize, u64, u64)> {
    let folder = cluster.data_dir(number).join("logs").join(LogKey::new(topic.id.to_bytes(), 0).to_string());
    let (disk, mut lengths) = (OsDisk::default(), 0);
    let segments = inspect::log_files(&disk, &folder).ok()?.manifest.filter(|one| one.tail == Tail::Sealed)?.segments;
    segments.last().filter(|last| last.end.next_offset.get() == updates)?;
    for segment in &segments {
        lengths += disk.open_read_only(&segment.number.segment_path(&folder)).ok()?.size().ok()?;
    }
    Some((segments.len(), segments.iter().map(|segment| segment.end.position).sum(), lengths))
}

async fn until_small(cluster: &Cluster, number: usize, topic: &Topic, updates: u64) {
    let deadline = Deadline::after(Duration::from_secs(120));
    loop {
        match closed_segments(cluster, number, topic, updates) {
            Some((count @ ..=3, bytes @ ..200_000, lengths)) if lengths < 10 << 20 => {
                return report(format!("node {number}: {count} segments, {bytes} bytes in files of {lengths} bytes"));
            }
            found => deadline.retry(format!("segments, bytes and length of files at node {number}: {found:?}")).await,
        }
    }
}

/// Writes directly to standard error, because the test runner captures `println`.
fn report(line: String) {
    let _nobody_reads = writeln!(std::io::stderr(), "{line}");
}

fn stays_small(updates: u64) {
    with_three(Wire::Grpc, async |cluster| {
        let new = NewTopic::new("prices").config("cleanup.policy", "compact").config("max.compaction.lag.ms", "500");
        cluster.client().await.admin().create_topic(new.partitions(1)).await.unwrap();
        let name = TopicName::new("prices").unwrap();
        cluster.until_image(1, "the topic is known", |image| image.topic(&name).is_some()).await;
        let topic = cluster.server(1).node().router().topic(&name).unwrap();
        let away = cluster.leader(&topic, 0).await % 3 + 1;
        cluster.kill(away).await;
        let began = Instant::now();
        let leader = update_at_each_leader(cluster, &topic, updates).await;
        report(format!("{updates} updates of {KEYS} keys: {:.1?}", began.elapsed()));
        let is_compacted = || cluster.handle(leader, &topic, 0).unwrap().compacted_below().get() == updates;
        until("the leader has compacted all", async || is_compacted()).await;
        until_small(cluster, leader, &topic, updates).await;

        for (number, what) in [(away, "start and fill the replica that was away"), (leader, "start after a kill")] {
            cluster.kill(number).await;
            let began = Instant::now();
            cluster.start_one(number).await.unwrap();
            let committed = || cluster.handle(number, &topic, 0).map(|handle| handle.watermarks().committed.get());
            until("the replica has everything", async || committed() == Some(updates)).await;
            report(format!("{what}: {:.1?}", began.elapsed()));
            assert!(cluster.handle(number, &topic, 0).unwrap().size_bytes() < 200_000, "{what}");
            until_small(cluster, number, &topic, updates).await;
        }
        cluster.leader(&topic, 0).await;
        let (client, began) = (cluster.client().await, Instant::now());
        let table = client.table("prices").await.unwrap().entries().unwrap();
        report(format!("load the table: {:.1?}", began.elapsed()));
        let newest = (updates - KEYS..updates).map(|at| ((at % KEYS).to_string().into(), at.to_string().into()));
        assert_eq!(table, newest.collect());
    });
}

#[test]
fn thirty_thousand_updates_leave_the_size_of_their_keys() {
    stays_small(30_000);
}

#[test]
#[ignore = "writes 2.4 GB and takes minutes: just compaction"]
fn ten_million_updates_leave_the_size_of_their_keys() {
    stays_small(10_000_000);
}
