//! Finds partitions that are added to a topic while a reader reads all of it.
//!
//! Owns: the periodic check, as a future that the reader polls, because a reader has no task. New partitions are read
//! from their first record, wherever the reader began: all their records came after it was opened.

use std::pin::Pin;
use std::task::{Context, Poll, ready};

use futures_util::future::{BoxFuture, FutureExt};
use highwater_types::{Offset, PartitionId, TopicName};

use super::error::ReadError;
use super::resolve;
use crate::client::Client;
use crate::position::Position;
use crate::topic_metadata::{TopicMetadata, discover};

/// The new partitions, and the first offset of each.
type NewPartitions = Vec<(PartitionId, Offset)>;

/// Checks one topic for new partitions.
pub(super) struct PartitionDiscovery {
    client: Client,
    topic: TopicName,
    /// The number of partitions that the reader knows.
    known: usize,
    search: BoxFuture<'static, NewPartitions>,
}

impl PartitionDiscovery {
    pub(super) fn new(client: &Client, topic: &TopicName, known: usize) -> Self {
        let (client, topic) = (client.in_background(), topic.clone());
        Self { search: search(client.clone(), topic.clone(), known), client, topic, known }
    }

    /// Returns the next new partitions.
    pub(super) fn poll(&mut self, context: &mut Context<'_>) -> Poll<NewPartitions> {
        let new = ready!(Pin::new(&mut self.search).poll(context));
        self.known += new.len();
        self.search = search(self.client.clone(), self.topic.clone(), self.known);
        Poll::Ready(new)
    }
}

fn search(client: Client, topic: TopicName, known: usize) -> BoxFuture<'static, NewPartitions> {
    let interval = client.shared.topics_refresh;
    async move { discover(interval, || new_partitions(&client, &topic, known)).await }.boxed()
}

async fn new_partitions(client: &Client, topic: &TopicName, known: usize) -> Result<NewPartitions, ReadError> {
    let failed = |source| ReadError::Topic { topic: topic.as_str().to_owned(), source };
    let count = TopicMetadata::fetch(client, topic.as_str()).await.map_err(failed)?.partitions;
    let id = |number| PartitionId::new(u32::try_from(number).unwrap_or(u32::MAX));
    let new: Vec<_> = (known..count).map(|number| (id(number), Position::Start)).collect();
    let offsets = resolve(client, topic, &new).await?;
    Ok(new.into_iter().zip(offsets).map(|((partition, _), offset)| (partition, offset)).collect())
}
