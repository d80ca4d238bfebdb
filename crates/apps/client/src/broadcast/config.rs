//! The settings of a broadcast.

use super::Broadcast;
use crate::client::Client;
use crate::position::Position;
use crate::reader::{ReadError, ReaderBuilder};

/// The settings of a [`Broadcast`]; created by [`Client::broadcast`]. Only topics or patterns are required.
#[derive(Clone, Debug)]
#[must_use = "a builder does nothing until `build` is called"]
pub struct BroadcastBuilder {
    pub(super) client: Client,
    pub(super) topics: Vec<String>,
    pub(super) patterns: Vec<String>,
    pub(super) from: Position,
    prefetch_bytes: Option<usize>,
    may_follow: bool,
}

impl BroadcastBuilder {
    pub(crate) fn new(client: Client) -> Self {
        let (topics, patterns) = (Vec::new(), Vec::new());
        Self { client, topics, patterns, from: Position::End, prefetch_bytes: None, may_follow: false }
    }

    /// Adds topics by name. They must exist. To wait for a topic, pass its name to
    /// [`patterns`](Self::patterns).
    pub fn topics(mut self, topics: impl IntoIterator<Item = impl Into<String>>) -> Self {
        self.topics.extend(topics.into_iter().map(Into::into));
        self
    }

    /// Adds topics by pattern: `*` stands for any number of characters, including none, and `?` for exactly one.
    /// Matching topics that are created later are read from their first record; they are discovered within
    /// [`ClientBuilder::topics_refresh`](crate::ClientBuilder::topics_refresh).
    pub fn patterns(mut self, patterns: impl IntoIterator<Item = impl Into<String>>) -> Self {
        self.patterns.extend(patterns.into_iter().map(Into::into));
        self
    }

    /// Sets where to start in each partition that exists now. Default: [`Position::End`], which returns only new
    /// records.
    pub fn from(self, position: impl Into<Position>) -> Self {
        Self { from: position.into(), ..self }
    }

    /// Sets how many bytes the server may send ahead for each topic. Default: as for [`ReaderBuilder::prefetch_bytes`].
    pub fn prefetch_bytes(self, bytes: usize) -> Self {
        Self { prefetch_bytes: Some(bytes), ..self }
    }

    /// Sets whether the broadcast may read from followers. Default: false.
    pub fn from_follower(self, may_follow: bool) -> Self {
        Self { may_follow, ..self }
    }

    /// Looks up the topics, and starts to read.
    ///
    /// # Errors
    /// Fails if neither a topic nor a pattern was given, if a topic does not exist, or if the topics or positions cannot
    /// be looked up.
    pub async fn build(self) -> Result<Broadcast, ReadError> {
        if self.topics.is_empty() && self.patterns.is_empty() {
            return Err(ReadError::Nothing);
        }
        Broadcast::open(self).await
    }

    /// The same as [`build`](Self::build).
    ///
    /// # Errors
    /// The same as for [`build`](Self::build).
    #[deprecated = "use `build`, which is the same"]
    #[doc(hidden)]
    pub async fn open(self) -> Result<Broadcast, ReadError> {
        self.build().await
    }

    pub(super) fn reader(&self, topic: &str, from: Position) -> ReaderBuilder {
        let reader = self.client.reader().topic(topic).from(from).from_follower(self.may_follow);
        match self.prefetch_bytes {
            Some(bytes) => reader.prefetch_bytes(bytes),
            None => reader,
        }
    }
}
