//! Redis's streams: topics with one partition whose clients name records by ids, and delete single ones. A consumer group is
//! a queue group, and its pending entries are assigned to consumers. A key may also stand for a lock or a small sorted set.
//!
//! ```text
//!   Stream ──call, here or over the relay──► Leader ─┬─► writer ──► the partition
//!                                                    ├─► the log, for reads and searches by id
//!                                                    └─► the queue engine: assignments, erasures and notes
//! ```
//!
//! Owns: the topics of names, other topics among them, and their permissions; the order of ids; expiry.
//!
//! Never: keeps state beside the partition's. The reasons are in `docs/adr/144`.

mod calls;
mod entries;
mod groups;
mod keys;
mod leader;
mod named_queues;
mod other_topics;
mod survey;
mod turns;
mod types;
mod values;
mod writer;

use std::sync::Arc;

use highwater_api_core::{ApiError, Result};
pub use highwater_api_log::stream_topics::{NAME_BYTES_MAX, topic_of_key};
use highwater_api_log::stream_topics::{key_of, name_of, partition_named, topic_of};
use highwater_api_queues::{Manner, Worker};
pub use highwater_groups::queue::assignment::{Assigned, Assignee, Count, Selection, Transfer};
use highwater_groups::queue::{GroupId, WorkerId};
pub use highwater_metadata::queue_names::OF_PARTITION;
use highwater_metadata::queue_names::OF_VALUES;
pub use highwater_metadata::stream_names::{DATABASES, escape, split_database, unescape};
use highwater_metadata::{Access, MetadataImage, Topic, known_names};
use highwater_types::{ErrorCode, Operation, TopicId, TopicName};

pub(crate) use self::calls::register_calls;
use self::calls::{Action, Enclosed, OnStream, Rules, StreamCall};
pub use self::entries::{Entries, Limits};
pub use self::groups::{Group, PENDING_MAX, Pending, Placement};
use self::other_topics::no_stream;
pub use self::other_topics::{NewRecord, OtherTopic};
pub use self::survey::{Survey, Wanted};
pub use self::types::{
    Added, Condition, Entry, GroupState, IdChoice, Keep, LastId, Lock, MemberRange, NewEntry, References, Refused,
    Removal, Span, Summary, Trim, ValueKind,
};
pub use self::writer::Order;
pub(crate) use self::writer::Writers;
use crate::RedisService;

/// A name as one client uses it. Each operation checks its permissions, and returns `None` if there is no such stream.
#[derive(Clone, Debug)]
pub struct Stream {
    service: RedisService,
    name: String,
    /// The name of its topic.
    topic: TopicName,
    /// Set if the name stands for this partition of another topic.
    partition: Option<u32>,
}

/// What a name stands for. Each kind has a topic of its own, so neither has to be asked about the other.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Kind {
    Entries,
    Values,
}

impl RedisService {
    pub fn stream_named(&self, name: String) -> Result<Stream> {
        if name.is_empty()
            || name.len() > NAME_BYTES_MAX
            || name.contains(|it: char| it.is_control() || it.is_whitespace())
        {
            return Err(ApiError::invalid(format!("a name must have 1 to {NAME_BYTES_MAX} bytes, and no spaces")));
        }
        let (topic, partition) = match partition_named(&name) {
            Some((topic, number)) => (topic, Some(number)),
            None => (TopicName::new(&topic_of(&name))?, None),
        };
        Ok(Stream { service: self.clone(), name, topic, partition })
    }

    /// Returns the names of the streams that the client may see, as far as this node has learnt of them.
    pub fn stream_names(&self) -> Result<Vec<String>> {
        self.check_contact("list_streams")?;
        let topics = self.visible_topics();
        Ok(topics.iter().filter_map(|topic| key_of(topic)).map(str::to_owned).collect())
    }
}

impl Stream {
    /// Fails as a read would for the permissions or the kind of the name, without asking its leader.
    pub fn check_readable(&self) -> Result<()> {
        self.service.check("read_stream", &self.access(Operation::Read))?;
        self.find_entries().map(drop)
    }

    /// Does the same for a deletion.
    pub fn check_deletable(&self) -> Result<()> {
        self.service.check("delete_stream", &self.access(Operation::Delete))?;
        self.own_topics().map(drop)
    }

    /// Returns the share of the memory for answers that the client has.
    pub fn reader_memory(&self) -> highwater_api_core::ReaderMemory {
        self.service.reader_memory()
    }

    /// Returns the time of this node.
    pub fn now(&self) -> highwater_types::Timestamp {
        self.service.clock.now()
    }

    fn access(&self, operation: Operation) -> Access<'_> {
        let is_rewritten = self.partition.is_none() && self.name != self.topic.as_str();
        let known = is_rewritten.then(|| known_names::of_stream(&self.name));
        Access { known, ..Access::topic(operation, self.topic.as_str()) }
    }

    /// Returns the topic for a kind. Fails if another topic has its name, which no client of streams may change or delete.
    fn find(&self, kind: Kind) -> Result<Option<Arc<Topic>>> {
        let image = self.service.router.image();
        let (name, found) = match kind {
            Kind::Entries => (None, image.topic(&self.topic)),
            Kind::Values if self.partition.is_some() => return Ok(None),
            Kind::Values => {
                let name = self.name_for(kind);
                let found = image.topic(&TopicName::new(&topic_of(&name))?);
                (Some(name), found)
            }
        };
        let name = name.as_deref().unwrap_or(&self.name);
        match found {
            Some(topic) if topic.settings.stream_name() != Some(name) && name_of(topic) != Some(name) => {
                Err(no_stream(&topic.name, Some(topic)))
            }
            found => Ok(found.cloned()),
        }
    }

    /// Returns the topics that a deletion of the name removes. Beside a topic that is not its stream, that is only the one of its
    /// lock and sorted set.
    fn own_topics(&self) -> Result<Vec<Arc<Topic>>> {
        let of_values = self.find(Kind::Values)?;
        let of_entries = match self.find(Kind::Entries) {
            Err(_) if of_values.is_some() => None,
            found => found?,
        };
        Ok(of_entries.into_iter().chain(of_values).collect())
    }

    fn name_for(&self, kind: Kind) -> String {
        [self.name.as_str(), if kind == Kind::Values { OF_VALUES } else { "" }].concat()
    }

    /// Returns the topic and the partition whose leader answers a call.
    fn find_target(&self, action: Action) -> Result<Option<(Arc<Topic>, u32)>> {
        match action.own_topic() {
            Some(kind) => Ok(self.find(kind)?.map(|topic| (topic, 0))),
            None => self.find_entries(),
        }
    }

    /// Checks a permission, and has the leader answer a call.
    async fn ask<C: StreamCall>(
        &self,
        action: &'static str,
        operation: Operation,
        call: C,
    ) -> Result<Option<C::Reply>> {
        self.service.hold_access(action, &self.access(operation))?;
        self.call(None, call).await
    }

    /// Has the leader answer a call, for a queue group and a worker if there are names.
    fn call<C: StreamCall>(
        &self,
        names: Option<(GroupId, WorkerId)>,
        call: C,
    ) -> impl Future<Output = Result<Option<C::Reply>>> {
        self.call_with(C::RULES, names, call)
    }

    /// Does so by other rules than the call's own, which may choose another topic of the name.
    async fn call_with<C: StreamCall>(
        &self,
        rules: Rules,
        names: Option<(GroupId, WorkerId)>,
        call: C,
    ) -> Result<Option<C::Reply>> {
        let Some((worker, partition)) = self.prepare_call(names, rules).await? else { return Ok(None) };
        match worker.call(partition, OnStream(call)).await {
            Ok(Enclosed(reply)) => Ok(Some(reply)),
            Err(error) => Box::pin(self.unless_deleted(worker.topic().id, error)).await.map(|()| None),
        }
    }

    /// Checks a call, and returns the worker that makes it, with the number of the partition.
    async fn prepare_call(&self, names: Option<(GroupId, WorkerId)>, rules: Rules) -> Result<Option<(Worker, u32)>> {
        let mut found = self.find_target(rules.action)?;
        if found.is_none() {
            self.service.confirm_topics().await?;
            found = self.find_target(rules.action)?;
        }
        let Some((topic, partition)) = found else { return Ok(None) };
        if let Some((level, what)) = rules.later_level {
            self.service.require(level, what)?;
        }
        if rules.action.manner() == Manner::Change {
            self.service.note_write(topic.replicas);
        }
        if let Some((group, _)) = &names {
            named_queues::check_call(&self.service.router.image(), &topic, group, rules.action)?;
        }
        let worker = Worker::of_stream(&self.service, topic, names, rules.action == Action::Take)?;
        Ok(Some((worker, partition)))
    }

    /// Fails with the error of a call, unless its reason is that the topic has been deleted.
    async fn unless_deleted(&self, topic: TopicId, error: ApiError) -> Result<()> {
        let router = &self.service.router;
        let is_deleted = |image: &MetadataImage| image.topic_by_id(topic).is_none();
        if error.code != ErrorCode::UnknownTopic && !is_deleted(&router.image()) {
            return Err(error);
        }
        // The leader has deleted an expired stream, and the client may create the next one at once.
        let _behind = tokio::time::timeout(keys::METADATA_TIMEOUT, router.until(is_deleted)).await;
        Ok(())
    }
}
