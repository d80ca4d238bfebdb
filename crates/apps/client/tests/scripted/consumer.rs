//! Members of a consumer group, with the server's end of their streams.

use std::ops::Range;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use highwater_client::{
    AssignedPartition, Commit, Consumer, ConsumerBuilder, PartitionId, RebalanceListener, TopicName, TopicPartitionName,
};

use super::records::fill;
use super::{Server, Session};

pub const FREQUENT: Commit = Commit::Every(Duration::from_millis(20));
const RARE: Commit = Commit::Every(Duration::from_secs(3600));

/// Starts a server whose partitions each have this many records, and joins the group `g` as `m-1`. By default the
/// consumer does not commit during a test.
pub async fn join(
    partitions: u32,
    records: u32,
    settings: impl FnOnce(ConsumerBuilder) -> ConsumerBuilder,
) -> (Server, Consumer, Session) {
    let mut server = Server::start(partitions as usize).await;
    fill(&server.connect().await, partitions, records).await;
    let (consumer, session) = open(&mut server, settings).await;
    (server, consumer, session)
}

/// Joins the group `g` as `m-1` through this server.
pub async fn open(
    server: &mut Server,
    settings: impl FnOnce(ConsumerBuilder) -> ConsumerBuilder,
) -> (Consumer, Session) {
    let client = server.client().request_timeout(Duration::from_secs(10)).connect().await.unwrap();
    let builder = settings(client.consumer("g").topics(["t"]).commit(RARE));
    let (consumer, session) = tokio::join!(builder.build(), async {
        let session = server.next_session().await;
        session.joined("m-1", 1).await;
        session
    });
    (consumer.unwrap(), session)
}

/// Joins the group, and takes the first 5 of 20 records of the only partition.
pub async fn reading(settings: impl FnOnce(ConsumerBuilder) -> ConsumerBuilder) -> (Server, Consumer, Session) {
    let (server, mut consumer, session) = join(1, 20, settings).await;
    session.assigned(&[(0, 0)]).await;
    session.records(0, 0..20).await;
    take(&mut consumer, 0, 0..5).await;
    (server, consumer, session)
}

/// Takes the records with these offsets of one partition, in order.
pub async fn take(consumer: &mut Consumer, partition: u32, offsets: Range<u64>) {
    for expected in offsets {
        let record = consumer.next_record().await.unwrap().unwrap();
        assert_eq!(record.topic.as_str(), "t");
        assert_eq!((record.partition.get(), record.offset.get()), (partition, expected));
    }
}

pub fn name(partition: u32) -> TopicPartitionName {
    TopicPartitionName::new(TopicName::new("t").unwrap(), PartitionId::new(partition))
}

/// A listener that records its calls in short form.
#[derive(Clone, Default)]
pub struct RebalanceEvents(Arc<Mutex<Vec<String>>>);

impl RebalanceEvents {
    fn add(&self, event: &str, partitions: impl Iterator<Item = PartitionId>) {
        let partitions: Vec<_> = partitions.map(|partition| partition.to_string()).collect();
        self.0.lock().unwrap().push(format!("{event} {}", partitions.join(" ")));
    }

    pub fn all(&self) -> Vec<String> {
        self.0.lock().unwrap().clone()
    }
}

impl RebalanceListener for RebalanceEvents {
    fn assigned(&mut self, partitions: &[AssignedPartition]) {
        self.add("assigned", partitions.iter().map(|assigned| assigned.partition.partition));
    }

    fn revoked(&mut self, partitions: &[TopicPartitionName]) {
        self.add("revoked", partitions.iter().map(|name| name.partition));
    }

    fn lost(&mut self, partitions: &[TopicPartitionName]) {
        self.add("lost", partitions.iter().map(|name| name.partition));
    }
}
