//! Follows several topics without a consumer group: every process gets every record, and no offsets are committed.
//!
//! ```text
//!   Reader of topic a ─┐
//!   Reader of topic b ─┼─► Broadcast ─► records        periodic topic list ─► more readers
//! ```
//! Owns no task: like its readers, it makes progress while it is polled.
//!
//! Invariants: a topic that exists when the broadcast is opened is followed from the position that the program chose, a
//! topic that is created later from its first record; no topic is read by two readers at once.

mod config;
mod topic_discovery;

use std::collections::BTreeSet;
use std::pin::Pin;
use std::task::{Context, Poll};

use futures_util::stream::{self, BoxStream, SelectAll, Stream, StreamExt};
use highwater_types::TopicName;

use self::topic_discovery::{TopicDiscovery, open_readers};
use crate::reader::{ReadError, ReadRecord, Reader};
use crate::unknown_topic::describe_topic;

pub use config::BroadcastBuilder;

/// Follows several topics without a consumer group. Created by [`Client::broadcast`](crate::Client::broadcast).
///
/// Every process that follows the topics gets every record. Use it to invalidate caches, or for screens that show
/// events as they happen. The stream never ends by itself.
///
/// ```no_run
/// # async fn example(client: highwater_client::Client) -> Result<(), highwater_client::ReadError> {
/// let mut changes = client.broadcast().topics(["cache.prices"]).patterns(["cache.user.*"]).build().await?;
/// while let Some(record) = changes.next_record().await {
///     let record = record?;
///     println!("{}: forget {:?}", record.topic, record.key);
/// }
/// # Ok(())
/// # }
/// ```
///
/// Errors are those of the topic's [`Reader`]. If a reader ends, for example because its topic was deleted, the topic
/// is followed again as soon as it exists.
pub struct Broadcast {
    /// The records of each topic, followed by the topic's name when its reader has ended.
    readers: SelectAll<BoxStream<'static, Result<Result<ReadRecord, ReadError>, TopicName>>>,
    followed: BTreeSet<TopicName>,
    discovery: TopicDiscovery,
}

impl std::fmt::Debug for Broadcast {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Broadcast").field("followed", &self.followed).finish_non_exhaustive()
    }
}

impl Broadcast {
    async fn open(settings: BroadcastBuilder) -> Result<Self, ReadError> {
        for topic in &settings.topics {
            let failed = |source| ReadError::Topic { topic: topic.clone(), source };
            describe_topic(&settings.client, topic).await.map_err(failed)?;
        }
        let from = settings.from;
        let found = open_readers(&settings, &BTreeSet::new(), from).await?;
        let mut broadcast =
            Self { readers: SelectAll::new(), followed: BTreeSet::new(), discovery: TopicDiscovery::new(settings) };
        broadcast.follow(found);
        Ok(broadcast)
    }

    fn follow(&mut self, readers: Vec<Reader>) {
        for reader in readers {
            let topic = reader.topic().clone();
            self.followed.insert(topic.clone());
            self.readers.push(reader.map(Ok).chain(stream::iter([Err(topic)])).boxed());
        }
        self.discovery.restart(&self.followed);
    }

    /// Returns the topics that are followed now.
    pub fn topics(&self) -> impl Iterator<Item = &TopicName> + '_ {
        self.followed.iter()
    }

    /// Returns the next record. Dropping the future loses nothing.
    pub async fn next_record(&mut self) -> Option<Result<ReadRecord, ReadError>> {
        self.next().await
    }
}

impl Stream for Broadcast {
    type Item = Result<ReadRecord, ReadError>;

    fn poll_next(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Option<Self::Item>> {
        let this = &mut *self;
        while let Poll::Ready(found) = this.discovery.poll(context) {
            this.follow(found);
        }
        loop {
            match this.readers.poll_next_unpin(context) {
                Poll::Ready(Some(Ok(item))) => return Poll::Ready(Some(item)),
                Poll::Ready(Some(Err(topic))) => {
                    this.followed.remove(&topic);
                    this.discovery.restart(&this.followed);
                    // The check that was just restarted must be polled.
                    context.waker().wake_by_ref();
                }
                // No topic yet; the check for new topics wakes the task.
                Poll::Ready(None) | Poll::Pending => return Poll::Pending,
            }
        }
    }
}
