//! What a mirror asks of a broker of its source. Every call only reads.
//!
//! A call for several things returns one result for each, in the order of the request. Nothing in an answer is trusted.

use std::collections::BTreeMap;
use std::fmt::Debug;
use std::time::Duration;

use bytes::Bytes;
use futures_util::future::BoxFuture;
use highwater_types::{AccessRule, Offset, OffsetRange, ProducerId, Timestamp, TopicId};

use crate::{SourceLogin, SourceSetting};

/// The topic whose leaders coordinate the groups of a source.
const POSITIONS_TOPIC: &str = "__consumer_offsets";

pub type SourceResult<T> = Result<T, SourceError>;
/// A call to a broker. After an error its connection is not used again.
pub type SourceCall<'a, T> = BoxFuture<'a, SourceResult<T>>;

/// The part of a node that connects to sources.
pub trait Dialer: Debug + Send + Sync {
    /// Connects to a broker, and logs in.
    fn dial<'a>(&'a self, address: &'a str, login: &'a SourceLogin) -> SourceCall<'a, Box<dyn Broker>>;
}

/// A connection to one broker.
pub trait Broker: Debug + Send {
    /// Describes the cluster with these topics, or with all that the login may see.
    fn layout<'a>(&'a mut self, topics: Option<&'a [String]>) -> SourceCall<'a, Layout>;

    fn offsets<'a>(&'a mut self, bound: Bound, places: &'a [Place]) -> SourceCall<'a, Vec<SourceResult<Offset>>>;

    /// Reads what transactions have decided, from an offset of each partition on. Earlier partitions are served first.
    fn fetch<'a>(
        &'a mut self,
        from: &'a [(Place, Offset)],
        limits: FetchLimits,
    ) -> SourceCall<'a, Vec<SourceResult<Fetched>>>;

    /// Returns the size of each partition on this broker, in bytes.
    fn sizes<'a>(&'a mut self, places: &'a [Place]) -> SourceCall<'a, Vec<SourceResult<u64>>>;

    fn settings<'a>(&'a mut self, topics: &'a [String]) -> SourceCall<'a, Vec<SourceResult<Vec<SourceSetting>>>>;

    /// Lists the groups that this broker coordinates.
    fn groups(&mut self) -> SourceCall<'_, Vec<SourceGroup>>;

    /// Returns the members of such a group.
    fn members<'a>(&'a mut self, group: &'a SourceGroup) -> SourceCall<'a, SourceResult<Vec<SourceMember>>>;

    /// Returns the settings of any groups; none if the source has no such thing.
    fn group_settings<'a>(&'a mut self, groups: &'a [String]) -> SourceCall<'a, Vec<SourceResult<Vec<SourceSetting>>>>;

    /// Returns the committed positions of a coordinated group. With `needs_stable`, fails while a transaction replaces one.
    fn positions<'a>(
        &'a mut self,
        group: &'a SourceGroup,
        needs_stable: bool,
    ) -> SourceCall<'a, SourceResult<Vec<Position>>>;

    /// Returns the offsets that a share group has finished in the place of [`Position::state`], if this broker stores them.
    fn finished<'a>(&'a mut self, group: &'a str, place: &'a Place) -> SourceCall<'a, SourceResult<Vec<OffsetRange>>>;

    /// Lists the rules about permissions, and describes those that no rule here can express.
    fn rules(&mut self) -> SourceCall<'_, SourceResult<Vec<Result<AccessRule, String>>>>;

    /// Carries a request to `Client::answer_standby` of a Highwater node.
    fn ask_as_standby(&mut self, request: Bytes) -> SourceCall<'_, Bytes>;
}

#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{text}")]
pub struct SourceError {
    pub kind: Trouble,
    pub text: String,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Trouble {
    /// The connection has failed, or the broker does not answer.
    Unreachable,
    /// The source refuses the login, or one side refuses the certificate of the other.
    Login,
    /// The login lacks a permission.
    Denied,
    /// The broker does not serve this now; it or another one may do so soon.
    Moved,
    /// The offset lies outside the partition.
    OutOfRange,
    /// The broker has sent nothing, because the login has exceeded a quota. The call has waited, and can be repeated.
    Throttled,
    /// The answer cannot be used.
    Invalid,
    /// The source has an older state than it has shown before, or is another cluster.
    Reverted,
    /// Not the source has failed, but this cluster.
    Local,
}

impl Trouble {
    pub fn with(self, text: impl Into<String>) -> SourceError {
        SourceError { kind: self, text: text.into() }
    }
}

impl SourceError {
    pub fn lacking() -> Self {
        Trouble::Invalid.with("the answer lacks a part of what was asked")
    }
}

impl From<highwater_api_core::ApiError> for SourceError {
    fn from(error: highwater_api_core::ApiError) -> Self {
        Trouble::Local.with(error.message)
    }
}

/// The brokers and topics of a source.
#[derive(Clone, Debug, Default)]
pub struct Layout {
    pub cluster: String,
    /// The `HOST:PORT` of each broker.
    pub brokers: BTreeMap<i32, String>,
    /// A topic that does not exist is left out.
    pub topics: BTreeMap<String, SourceResult<TopicLayout>>,
}

#[derive(Clone, Debug, Default)]
pub struct TopicLayout {
    pub id: Option<TopicId>,
    /// True if the broker itself writes to it.
    pub is_internal: bool,
    /// True if the login is known to lack the permission to read it.
    pub is_forbidden: bool,
    /// The broker that leads each partition, with the epoch of that leadership.
    pub leaders: Vec<(i32, i32)>,
}

/// A partition under one leader.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Place {
    pub topic: String,
    pub id: Option<TopicId>,
    pub partition: u32,
    /// The broker refuses the call in another epoch, so a change of leader is always noticed. Negative if unknown.
    pub epoch: i32,
    /// Lets a fetch of deleted records begin at the start of the log instead of failing. Kafka ignores it.
    pub skips_deleted: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Bound {
    Start,
    /// The high watermark.
    End,
    /// The first record with at least this timestamp. The answer lacks a partition that has none.
    After(Timestamp),
}

#[derive(Clone, Copy, Debug)]
pub struct FetchLimits {
    pub bytes: usize,
    /// The longest wait for a first record.
    pub wait: Duration,
}

/// A part of a partition, as the source has stored it.
#[derive(Clone, Debug, Default)]
pub struct Fetched {
    /// The batches. The last one may be cut off.
    pub batches: Bytes,
    pub log_start: Offset,
    pub last_stable: Offset,
    pub high_watermark: Offset,
    /// The aborted transactions among the batches, each with its first offset.
    pub aborted: Vec<(Offset, ProducerId)>,
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct SourceGroup {
    pub name: String,
    pub is_share: bool,
    /// `None` if the list does not tell.
    pub has_members: Option<bool>,
}

/// A member of a group. What the source does not tell is empty.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct SourceMember {
    pub host: String,
    pub topics: Vec<String>,
}

/// The committed offset of a group in a partition, or the offset below which a share group has finished all records.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Position {
    pub topic: String,
    pub partition: u32,
    pub offset: Offset,
    /// The text that the reader has attached.
    pub metadata: String,
    /// How many later records a share group has not finished.
    pub unfinished: Option<u64>,
    /// For a share group: the partition, with the epoch under which its state is stored.
    pub state: Option<Place>,
    /// True if the source has not stored where a share group has begun. The offset is then zero, so that no job is missed.
    pub is_unknown: bool,
}

impl Position {
    /// Returns the position of a share group in a partition for which the source has stored none.
    pub fn unknown(topic: &str, partition: u32) -> Self {
        Self {
            topic: topic.to_owned(),
            partition,
            offset: Offset::ZERO,
            metadata: String::new(),
            unfinished: None,
            state: None,
            is_unknown: true,
        }
    }
}

fn moved(what: &str) -> SourceError {
    Trouble::Moved.with(format!("the source {what}"))
}

impl Layout {
    /// Fails if some groups are known to have no coordinator. No broker lists those, and none reports an error.
    pub(crate) fn check_coordinators(&self) -> SourceResult<()> {
        let mut leaders = self.topics.get(POSITIONS_TOPIC).into_iter().flatten().flat_map(|topic| &topic.leaders);
        match leaders.position(|(leader, _)| !self.brokers.contains_key(leader)) {
            Some(partition) => Err(moved(&format!(
                "has no leader for partition {partition} of {POSITIONS_TOPIC}, so its list of groups is incomplete; a \
                 mirror whose --group options name each group in full needs no list"
            ))),
            None => Ok(()),
        }
    }

    /// Returns the topic of a name, unless it has another id than the expected one.
    pub(crate) fn topic(&self, name: &str, id: Option<TopicId>) -> SourceResult<&TopicLayout> {
        let found = self
            .topics
            .get(name)
            .ok_or_else(|| moved("does not have the topic, or hides it from the login"))?
            .as_ref()
            .map_err(Clone::clone)?;
        if id.zip(found.id).is_some_and(|(expected, found)| expected != found) {
            return Err(moved("has another topic of that name"));
        }
        Ok(found)
    }

    /// Returns the address of a partition's leader, and the partition there. `id` is the topic that is expected.
    pub(crate) fn locate(&self, topic: &str, id: Option<TopicId>, partition: u32) -> SourceResult<(String, Place)> {
        let found = self.topic(topic, id)?;
        let (leader, epoch) =
            found.leaders.get(partition as usize).ok_or_else(|| moved("does not have the partition"))?;
        let address = self.brokers.get(leader).ok_or_else(|| moved("has no leader for the partition"))?;
        Ok((
            address.clone(),
            Place { topic: topic.to_owned(), id: found.id, partition, epoch: *epoch, skips_deleted: false },
        ))
    }
}
