//! The requests and answers of the classic group protocol, in which one member assigns the partitions, and their
//! conversion to the commands of the coordinator. Texts are as the client sent them; the conversion checks them.

use bytes::Bytes;
use highwater_api_core::{ApiError, Rejection, Result, Subject};
use highwater_groups::consumer::command::{self, Identity, InvalidJoin, JoinError, Leaver};
use highwater_groups::consumer::consumer_protocol::{CONSUMERS, read_subscription, write_assignment};
use highwater_groups::consumer::limits::MEMBER_BYTES_MAX;
use highwater_groups::consumer::{
    Assignment, Client, ClientHost, ClientId, GenerationId, GroupId, IdError, InstanceId, MemberId, Protocol,
    ProtocolName, ProtocolType,
};
use highwater_metadata::MetadataImage;
use highwater_types::{ErrorCode, TopicId};

use crate::consumers::named;

/// The ids by which a request names a member.
#[derive(Clone, Debug, Default)]
pub struct MemberIds {
    /// The id that the coordinator gave it; empty for none.
    pub member: String,
    /// The instance id of a static member.
    pub instance: Option<String>,
}

/// The member that sends a request.
#[derive(Clone, Debug, Default)]
pub struct Membership {
    /// Its ids. It must have a member id.
    pub ids: MemberIds,
    /// The generation that it believes to be in.
    pub generation: i32,
}

/// A request to join the next generation of a group.
#[derive(Debug, Default)]
pub struct JoinGroup {
    pub group: String,
    /// The ids that the member has so far.
    pub ids: MemberIds,
    /// The name that the client gives itself, for display.
    pub client_id: String,
    /// The host of the client, for display.
    pub client_host: String,
    /// The session timeout, in milliseconds.
    pub session_timeout_ms: u32,
    /// The time in which the member has to join again in a rebalance, in milliseconds.
    pub rebalance_timeout_ms: u32,
    /// The type of the group, such as `consumer`.
    pub protocol_type: String,
    /// The protocols that the member offers, each with its metadata; the preferred one first.
    pub protocols: Vec<(String, Bytes)>,
    /// True if the client understands [`JoinOutcome::IdRequired`].
    pub can_repeat_with_id: bool,
    /// True if the client understands [`Generation::skips_assignment`].
    pub can_skip_assignment: bool,
}

/// The answer to a [`JoinGroup`].
#[derive(Debug)]
pub enum JoinOutcome {
    /// The member is part of this generation.
    Joined(Generation),
    /// The client has to repeat the request with this member id.
    IdRequired(String),
}

/// A generation of a group, as one of its members sees it.
#[derive(Debug)]
pub struct Generation {
    pub number: i32,
    pub protocol_type: Option<String>,
    /// The protocol that the members agreed on.
    pub protocol: Option<String>,
    /// The member that assigns.
    pub leader: Option<String>,
    /// The id of the member that joined.
    pub member: String,
    /// True if the member is the leader but must not assign, because the assignments of this generation stand.
    pub skips_assignment: bool,
    /// For the leader: all members, each with its metadata for the protocol.
    pub members: Vec<(MemberIds, Bytes)>,
}

/// A request for the assignment of a member.
#[derive(Debug, Default)]
pub struct SyncGroup {
    pub group: String,
    /// The member.
    pub by: Membership,
    /// The type that it believes the group to have.
    pub protocol_type: Option<String>,
    /// The protocol that it believes to be selected.
    pub protocol: Option<String>,
    /// From the leader: the assignments of all members, by member id.
    pub assignments: Vec<(String, Bytes)>,
}

/// The answer to a [`SyncGroup`].
#[derive(Debug)]
pub struct MemberAssignment {
    pub protocol_type: Option<String>,
    /// The protocol that the members agreed on.
    pub protocol: Option<String>,
    /// The assignment, as the leader encoded it.
    pub assignment: Bytes,
}

/// A group in a list.
#[derive(Debug, Default)]
pub struct GroupOverview {
    /// Its id.
    pub group: String,
    /// The protocol by which its members join, such as `classic` or `consumer`.
    pub kind: &'static str,
    /// The name of its state, such as `Stable`.
    pub state: String,
    /// The type of its current or last members; empty if it never had any.
    pub protocol_type: String,
}

#[derive(Debug)]
pub struct GroupMembers {
    pub overview: GroupOverview,
    /// The protocol that the members agreed on.
    pub protocol: Option<String>,
    /// The members, sorted by id.
    pub members: Vec<GroupMember>,
}

#[derive(Debug)]
pub struct GroupMember {
    pub ids: MemberIds,
    /// The name that its client gives itself.
    pub client_id: String,
    pub client_host: String,
    /// Its metadata for the selected protocol.
    pub metadata: Bytes,
    pub assignment: Bytes,
}

impl MemberIds {
    pub(crate) fn new(member: Option<&MemberId>, instance: Option<&InstanceId>) -> Self {
        Self {
            member: member.map(ToString::to_string).unwrap_or_default(),
            instance: instance.map(ToString::to_string),
        }
    }

    pub(crate) fn instance(&self) -> Result<Option<InstanceId>> {
        Ok(self.instance.as_deref().map(InstanceId::new).transpose()?)
    }

    pub(crate) fn leaver(&self) -> Result<Leaver> {
        Ok(Leaver { member: member_id(&self.member)?, instance: self.instance()? })
    }
}

impl Membership {
    pub fn identity(&self) -> Result<Identity> {
        let nobody = || ApiError::new(ErrorCode::UnknownMember, "the request must specify a member");
        let member = member_id(&self.ids.member)?.ok_or_else(nobody)?;
        Ok(Identity { member, instance: self.ids.instance()?, generation: GenerationId::new(self.generation) })
    }
}

impl JoinGroup {
    /// Returns the topics that a consumer reads, from the metadata that it sends to the assignor; `None` if the metadata
    /// has another format.
    pub fn subscribed_topics(&self) -> Option<Vec<String>> {
        let (_, metadata) = self.protocols.first().filter(|_| self.protocol_type == CONSUMERS)?;
        // The coordinator refuses such a member, whose names would take many times their size.
        if metadata.len() > MEMBER_BYTES_MAX {
            return None;
        }
        read_subscription(metadata).map(|(topics, _)| topics)
    }

    pub(crate) fn command(self, group: GroupId, subscription: Option<Vec<TopicId>>) -> Result<command::JoinGroup> {
        let instance = self.ids.instance()?;
        // An invalid protocol type is replaced by an empty list of protocols, which the coordinator rejects after its
        // other checks.
        let (protocol_type, protocols) = match ProtocolType::new(&self.protocol_type) {
            Ok(protocol_type) => (protocol_type, self.protocols.iter().map(protocol).collect::<Result<_>>()?),
            Err(_) => (ProtocolType::new(CONSUMERS)?, Vec::new()),
        };
        Ok(command::JoinGroup {
            group,
            member: member_id(&self.ids.member)?,
            client: client_of(&self.client_id, &self.client_host)?,
            session_timeout_ms: self.session_timeout_ms,
            rebalance_timeout_ms: self.rebalance_timeout_ms,
            subscription,
            protocol_type,
            protocols,
            owned: Vec::new(),
            needs_known_id: self.can_repeat_with_id && instance.is_none(),
            can_skip_assignment: self.can_skip_assignment,
            instance,
        })
    }
}

impl JoinOutcome {
    pub(crate) fn of(answer: Result<command::Joined, JoinError>) -> Result<Self, Rejection> {
        let joined = match answer {
            Ok(joined) => joined,
            Err(JoinError::MemberIdRequired { member, .. }) => return Ok(Self::IdRequired(member.to_string())),
            Err(error @ JoinError::Invalid { reason: InvalidJoin::NoProtocol, .. }) => {
                return Err(Subject::Group.with(ApiError::new(ErrorCode::InconsistentProtocol, error.to_string())));
            }
            Err(error @ JoinError::InvalidSessionTimeout { .. }) => {
                return Err(Subject::SessionTimeout.with(error.into()));
            }
            Err(error) => return Err(Subject::Group.with(error.into())),
        };
        let member = |one: command::JoinedMember| (MemberIds::new(Some(&one.id), one.instance.as_ref()), one.metadata);
        Ok(Self::Joined(Generation {
            number: joined.generation.get(),
            protocol_type: joined.protocol_type.map(|kind| kind.to_string()),
            protocol: joined.protocol.map(|name| name.to_string()),
            leader: joined.leader.map(|id| id.to_string()),
            member: joined.member.to_string(),
            skips_assignment: joined.skip_assignment,
            members: joined.members.into_iter().map(member).collect(),
        }))
    }
}

impl SyncGroup {
    pub(crate) fn command(self, group: GroupId) -> Result<command::SyncGroup> {
        let mut assignments = Vec::with_capacity(self.assignments.len());
        for (member, given) in self.assignments {
            // Copied, because it is kept as long as the generation, and a slice would keep the whole request in memory.
            assignments.extend(member_id(&member)?.map(|member| (member, Bytes::copy_from_slice(&given))));
        }
        Ok(command::SyncGroup {
            group,
            by: self.by.identity()?,
            protocol_type: self.protocol_type.as_deref().map(ProtocolType::new).transpose()?,
            protocol: self.protocol.as_deref().map(ProtocolName::new).transpose()?,
            assignments,
        })
    }
}

impl MemberAssignment {
    pub(crate) fn of(synced: command::Synced, image: &MetadataImage) -> Self {
        Self {
            protocol_type: synced.protocol_type.map(|kind| kind.to_string()),
            protocol: synced.protocol.map(|name| name.to_string()),
            assignment: encoded(synced.assignment, image),
        }
    }
}

impl GroupOverview {
    /// Groups of Highwater's own sessions are reported as consumer groups, because Kafka's tools show no others.
    pub(crate) fn new(group: &GroupId, state: command::GroupState, kind: Option<&ProtocolType>) -> Self {
        let is_incremental = kind.is_some_and(ProtocolType::is_incremental);
        let members =
            kind.map_or("", |kind| if kind.is_session() || is_incremental { CONSUMERS } else { kind.as_str() });
        let kind = if is_incremental { "consumer" } else { "classic" };
        Self { group: group.to_string(), kind, state: state.to_string(), protocol_type: members.to_owned() }
    }
}

/// Returns the client of a member. A name that cannot be shown is left out.
pub(crate) fn client_of(id: &str, host: &str) -> Result<Client> {
    Ok(Client { id: ClientId::new(id).or_else(|_| ClientId::new(""))?, host: ClientHost::new(host)? })
}

/// Returns an assignment as the leader of a group of Kafka's consumers encodes it.
pub(crate) fn encoded(assignment: Assignment, image: &MetadataImage) -> Bytes {
    match assignment {
        Assignment::Opaque(bytes) => bytes,
        Assignment::Partitions(partitions) => {
            let topics = named(&partitions, image).into_iter().map(|(_, name, partitions)| {
                (name.to_string(), partitions.iter().map(|one| one.get().cast_signed()).collect())
            });
            write_assignment(&topics.collect()).into()
        }
    }
}

/// Converts a member id; an empty one means none.
fn member_id(text: &str) -> Result<Option<MemberId>> {
    let unknown = |error: IdError| ApiError::new(ErrorCode::UnknownMember, error.to_string());
    (!text.is_empty()).then(|| MemberId::new(text).map_err(unknown)).transpose()
}

fn protocol((name, metadata): &(String, Bytes)) -> Result<Protocol> {
    let inconsistent = |error: IdError| ApiError::new(ErrorCode::InconsistentProtocol, error.to_string());
    // Copied, because it is kept as long as the member, and a slice would keep the whole request in memory.
    Ok(Protocol { name: ProtocolName::new(name).map_err(inconsistent)?, metadata: Bytes::copy_from_slice(metadata) })
}
