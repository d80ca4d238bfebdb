//! The members of share groups: the requests and answers of clients, and the commands for the coordinator.

use std::collections::BTreeSet;

use highwater_api_core::{ApiError, Result};
use highwater_broker::coordinator::CoordinatorHandle;
use highwater_groups::consumer::{self, MemberId};
use highwater_groups::share::{ASSIGNOR, Answer, Assignment, Command, Heartbeat, MemberDescription, Rack, Request};
use highwater_metadata::MetadataImage;
use highwater_types::{PartitionId, TopicId, TopicName};

use crate::classic::client_of;
use crate::{
    ConsumerGroup, ConsumerMember, ConsumerState, CoordinatedGroup, GroupOverview, MemberIds, Membership, mismatched,
};

/// The type and the protocol type of a share group in lists.
const SHARE: &str = "share";

/// The heartbeat of a share consumer, as its client sent it.
#[derive(Debug, Default)]
pub struct ShareHeartbeat {
    pub group: String,
    /// The id that the member has chosen.
    pub member: String,
    /// The epoch of the last answer; 0 to join, and -1 to leave.
    pub epoch: i32,
    /// The rack of the client, unless it is unchanged.
    pub rack: Option<String>,
    /// The subscription, unless it is unchanged.
    pub topics: Option<Vec<String>>,
    /// The name that the client gives itself, for display.
    pub client_id: String,
    /// The host of the client, for display.
    pub client_host: String,
}

impl CoordinatedGroup<'_> {
    /// Adds a member, keeps it alive, or removes it. `topics` is the checked subscription of the request.
    pub async fn share_heartbeat(
        &self,
        request: &ShareHeartbeat,
        topics: Option<BTreeSet<TopicName>>,
    ) -> Result<ConsumerState> {
        let config = self.service.router.image().group_config(self.id.as_str());
        let heartbeat = Heartbeat {
            member: MemberId::new(&request.member)?,
            epoch: request.epoch,
            rack: request.rack.as_deref().map(Rack::new).transpose()?,
            topics,
            client: client_of(&request.client_id, &request.client_host)?,
            session_timeout_ms: config.share_session_timeout_ms(),
        };
        match self.ask_share(Request::Heartbeat(heartbeat)).await? {
            Answer::Heartbeat { epoch, assignment } => Ok(ConsumerState {
                member: request.member.clone(),
                epoch,
                interval_ms: config.share_heartbeat_interval_ms(),
                assignment: assignment.map(|all| by_topic(all).collect()),
            }),
            other => Err(unexpected(other)),
        }
    }

    pub async fn describe_share(&self) -> Result<ConsumerGroup> {
        self.handle.confirm().await?;
        let found = match self.ask_share(Request::Describe).await? {
            Answer::Describe(found) => found,
            other => return Err(unexpected(other)),
        };
        let image = self.service.router.image();
        let members = found.members.into_iter().map(|member| member_of(member, &image)).collect();
        Ok(ConsumerGroup { state: found.state.to_string(), epoch: found.epoch, assignor: ASSIGNOR.to_owned(), members })
    }

    /// Returns the topics in which the share group may have queues.
    pub async fn share_topics(&self, must_be_empty: bool) -> Result<BTreeSet<TopicId>> {
        self.handle.confirm().await?;
        match self.ask_share(Request::Topics { must_be_empty }).await? {
            Answer::Topics(topics) => Ok(topics),
            other => Err(unexpected(other)),
        }
    }

    pub(super) async fn ask_share(&self, request: Request) -> Result<Answer> {
        match self.ask(consumer::Command::Share(Command::Group(self.id.clone(), request))).await? {
            consumer::Answer::Share(Ok(answer)) => Ok(answer),
            other => Err(mismatched(&other)),
        }
    }
}

/// Lists the share groups of a coordinator whose leader is confirmed.
pub(crate) async fn list_at(handle: &CoordinatorHandle) -> Result<Vec<GroupOverview>> {
    let groups = match handle.ask(consumer::Command::Share(Command::List)).await? {
        consumer::Answer::Share(Ok(Answer::List(groups))) => groups.into_iter(),
        other => return Err(mismatched(&other)),
    };
    let overviews = groups.map(|(group, state)| GroupOverview {
        group: group.to_string(),
        state: state.to_string(),
        protocol_type: SHARE.to_owned(),
        kind: SHARE,
    });
    Ok(overviews.collect())
}

fn member_of(described: MemberDescription, image: &MetadataImage) -> ConsumerMember {
    let MemberDescription { member, epoch, assignment } = described;
    let named = |(topic, partitions)| Some((topic, image.topic_by_id(topic)?.name.clone(), partitions));
    ConsumerMember {
        membership: Membership { ids: MemberIds { member: member.id.to_string(), instance: None }, generation: epoch },
        rack: member.rack.map(|rack| rack.to_string()),
        client_id: member.client.id.to_string(),
        client_host: member.client.host.to_string(),
        topics: member.topics.iter().map(ToString::to_string).collect(),
        assignment: by_topic(assignment).filter_map(named).collect(),
        pattern: None,
        target: Vec::new(),
        is_classic: false,
    }
}

fn by_topic(assignment: Assignment) -> impl Iterator<Item = (TopicId, Vec<PartitionId>)> {
    assignment.into_iter().map(|(topic, numbers)| (topic, numbers.into_iter().map(PartitionId::new).collect()))
}

fn unexpected(answer: Answer) -> ApiError {
    mismatched(&consumer::Answer::Share(Ok(answer)))
}
