//! The requests and answers of Kafka's consumer protocol (KIP-848), and their conversion to and from those of the
//! coordinator. Texts are as the client sent them; the conversion checks them.

use highwater_api_core::{ApiError, Rejection, Result, Subject};
use highwater_groups::consumer::command::{self, ConsumerChanges, MemberDescription};
use highwater_groups::consumer::{GenerationId, GroupId, MemberId, RackId, ServerAssignor};
use highwater_metadata::{GroupConfig, MetadataImage};
use highwater_types::{PartitionId, TopicId, TopicName, TopicPartition};

use crate::classic::{MemberIds, Membership, client_of};

/// A heartbeat, with which a member also joins and leaves. `None` stands for a value that has not changed.
#[derive(Debug, Default)]
pub struct ConsumerHeartbeat {
    pub group: String,
    /// The member. It joins with the generation 0, leaves with -1, and keeps its place as a static member with -2.
    pub by: Membership,
    /// True if a member that joins without an id expects to get one.
    pub may_lack_id: bool,
    /// The name that the client gives itself, for display.
    pub client_id: String,
    /// The host of the client, for display.
    pub client_host: String,
    /// The rack of the client, for display.
    pub rack: Option<String>,
    /// The time in which the member has to release a partition, in milliseconds.
    pub rebalance_timeout_ms: Option<u32>,
    /// The topics that it reads.
    pub topics: Option<Vec<String>>,
    /// A regular expression for further topics; empty for none.
    pub pattern: Option<String>,
    /// The assignor for which it votes.
    pub assignor: Option<String>,
    /// The partitions that it reads.
    pub owned: Option<Vec<(TopicId, Vec<i32>)>>,
}

/// The answer to a [`ConsumerHeartbeat`].
#[derive(Debug, Default)]
pub struct ConsumerState {
    /// The id of the member.
    pub member: String,
    pub epoch: i32,
    /// The time until its next heartbeat, in milliseconds.
    pub interval_ms: u32,
    /// The partitions that it may read; `None` if it knows them.
    pub assignment: Option<Vec<(TopicId, Vec<PartitionId>)>>,
}

/// A group of the consumer protocol.
#[derive(Debug, Default)]
pub struct ConsumerGroup {
    /// The name of its state, such as `Reconciling`.
    pub state: String,
    /// Its generation.
    pub epoch: i32,
    /// The name of its assignor.
    pub assignor: String,
    /// Its members, sorted by id.
    pub members: Vec<ConsumerMember>,
}

/// Partitions, with the id and the name of each topic.
pub type NamedPartitions = Vec<(TopicId, TopicName, Vec<PartitionId>)>;

#[derive(Debug)]
pub struct ConsumerMember {
    /// Its ids and its epoch.
    pub membership: Membership,
    /// True if it speaks the classic protocol.
    pub is_classic: bool,
    /// The name that its client gives itself.
    pub client_id: String,
    pub client_host: String,
    /// The rack of its client.
    pub rack: Option<String>,
    /// The topics that it names.
    pub topics: Vec<String>,
    /// Its regular expression.
    pub pattern: Option<String>,
    /// The partitions that it may read.
    pub assignment: NamedPartitions,
    /// The partitions that it is going to have.
    pub target: NamedPartitions,
}

impl ConsumerHeartbeat {
    /// Returns the command, still without the matches of the member's expression.
    pub(crate) fn command(self, group: GroupId, config: &GroupConfig) -> Result<command::ConsumerHeartbeat, Rejection> {
        let unknown =
            || Subject::Assignor.with(ApiError::invalid("the assignor is not supported; use uniform or range"));
        let assignor = self.assignor.map(|name| ServerAssignor::from_name(&name).ok_or_else(unknown)).transpose()?;
        let member = Some(self.by.ids.member.as_str()).filter(|id| !(self.may_lack_id && id.is_empty()));
        Ok(command::ConsumerHeartbeat {
            group,
            member: member.map(MemberId::new).transpose().map_err(ApiError::from)?,
            instance: self.by.ids.instance()?,
            epoch: GenerationId::new(self.by.generation),
            client: client_of(&self.client_id, &self.client_host)?,
            session_timeout_ms: config.consumer_session_timeout_ms(),
            interval_ms: config.consumer_heartbeat_interval_ms(),
            changes: ConsumerChanges {
                rebalance_timeout_ms: self.rebalance_timeout_ms,
                topics: self.topics,
                pattern: self.pattern,
                matched: Vec::new(),
                assignor,
                rack: self.rack.as_deref().map(RackId::new).transpose().map_err(ApiError::from)?,
                owned: self.owned.map(partitions_of),
            },
        })
    }
}

impl ConsumerState {
    pub(crate) fn of(answer: command::ConsumerAnswer) -> Self {
        let assignment = answer.assignment.map(|partitions| by_topic(&partitions).collect());
        Self {
            member: answer.member.to_string(),
            epoch: answer.epoch.get(),
            interval_ms: answer.interval_ms,
            assignment,
        }
    }
}

impl ConsumerGroup {
    pub(crate) fn of(found: command::Description, image: &MetadataImage) -> Self {
        let member = |member: MemberDescription| ConsumerMember {
            membership: Membership {
                ids: MemberIds::new(Some(&member.id), member.instance.as_ref()),
                generation: member.epoch.get(),
            },
            is_classic: member.is_classic,
            client_id: member.client.id.to_string(),
            client_host: member.client.host.to_string(),
            rack: member.interest.rack.map(|rack| rack.to_string()),
            topics: member.interest.topics,
            pattern: member.interest.pattern,
            assignment: named(member.assignment.partitions(), image),
            target: named(&member.target, image),
        };
        Self {
            state: found.state.to_string(),
            epoch: found.generation.get(),
            assignor: found.protocol.map_or_else(|| ServerAssignor::Uniform.to_string(), |name| name.to_string()),
            members: found.members.into_iter().map(member).collect(),
        }
    }
}

/// A negative number becomes one that no partition has.
fn partitions_of(topics: Vec<(TopicId, Vec<i32>)>) -> Vec<TopicPartition> {
    let at = |topic, number: i32| TopicPartition { topic, partition: PartitionId::new(number.cast_unsigned()) };
    topics.into_iter().flat_map(|(topic, numbers)| numbers.into_iter().map(move |number| at(topic, number))).collect()
}

fn by_topic(sorted: &[TopicPartition]) -> impl Iterator<Item = (TopicId, Vec<PartitionId>)> {
    let runs = sorted.chunk_by(|a, b| a.topic == b.topic);
    runs.filter_map(|run| Some((run.first()?.topic, run.iter().map(|at| at.partition).collect())))
}

/// Adds the names to sorted partitions, and leaves out those of deleted topics.
pub(crate) fn named(sorted: &[TopicPartition], image: &MetadataImage) -> NamedPartitions {
    by_topic(sorted)
        .filter_map(|(id, partitions)| Some((id, image.topic_by_id(id)?.name.clone(), partitions)))
        .collect()
}
