//! Group records: the only persisted form of changes to consumer groups. The records of one decision are persisted
//! together.
//!
//! Owns: the kinds of records, their encoding and their text form.
//!
//! Invariants:
//! - A record carries absolute values, so replaying it twice has the same effect as replaying it once.
//! - Decisions run ahead of the image by the records that are not committed yet. So the two records that remove unused
//!   data name their condition, and replay evaluates it at their place in the log: data that was committed in between
//!   stays.

use std::fmt;
use std::sync::Arc;

use bytes::Bytes;
use highwater_types::{Timestamp, TopicId, TopicPartition, UserName, message, oneof, wire};

use super::columns::{by_topic, offsets_of_record};
use super::ids::{GenerationId, GroupId, MemberId, ProtocolName, ProtocolType};
use super::member::{Assignment, Member};
use super::offsets::CommittedOffset;
use crate::transaction::{Status, Transaction, TransactionalId};

pub use highwater_types::wire::DecodeError;

/// A change to the consumer groups of a coordinator.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum GroupRecord {
    /// A consumer group starts a new generation with exactly these members. Without members it is empty.
    GenerationStarted(Generation),
    /// The leader assigned these partitions to the members of a generation. Members that are not listed got nothing.
    Assigned {
        group: GroupId,
        /// The generation. If the consumer group is in another one, the record has no effect.
        generation: GenerationId,
        /// The assignment of each member.
        assignments: Vec<(MemberId, Bytes)>,
    },
    /// Members are gone. The remaining ones stay in the same generation until they have rebalanced.
    MembersRemoved {
        group: GroupId,
        /// The removed members.
        members: Vec<MemberId>,
    },
    /// A static member returned under a new id, or changed its metadata, and continues in the same generation.
    MemberReplaced {
        group: GroupId,
        /// Its previous id.
        old: MemberId,
        /// The member as it is now. It keeps its place in the order of members, and remains the leader if it was.
        member: Member,
    },
    /// An incremental group starts a new generation. Its members stay in their epochs.
    GenerationRaised {
        group: GroupId,
        generation: GenerationId,
        /// The assignor that computed its targets.
        protocol: Option<ProtocolName>,
    },
    /// A member joined an incremental group, or changed.
    MemberChanged {
        group: GroupId,
        /// The member as it is now.
        member: Member,
    },
    /// The consumer group starts reading at these offsets, except where it has a committed offset at this place in the
    /// log.
    OffsetsBegun {
        group: GroupId,
        /// The time of the decision; the same for all offsets.
        committed_at: Timestamp,
        /// The offsets; their `committed_at` equals the field above.
        offsets: Vec<(TopicPartition, CommittedOffset)>,
    },
    OffsetsCommitted {
        group: GroupId,
        /// The time of the decision; the same for all offsets.
        committed_at: Timestamp,
        /// The offsets; their `committed_at` equals the field above.
        offsets: Vec<(TopicPartition, CommittedOffset)>,
    },
    /// Committed offsets are deleted.
    OffsetsDeleted { group: GroupId, partitions: Vec<TopicPartition> },
    /// Committed offsets are expired. One that was committed again after `committed_until` stays.
    OffsetsExpired {
        group: GroupId,
        /// The commit time of the newest of these offsets.
        committed_until: Timestamp,
        partitions: Vec<TopicPartition>,
    },
    /// The consumer group is deleted, with its offsets.
    GroupDeleted { group: GroupId },
    /// The consumer group is deleted unless it has members or offsets at this place in the log.
    GroupExpired { group: GroupId },
    /// A consumer group or a share group counts against the share of a user, unless it is gone or has a creator.
    CreatorSet { group: GroupId, user: UserName },
    /// A share group changes.
    Share(crate::share::Record),
    /// The status of a transactional id changed.
    TransactionChanged {
        id: TransactionalId,
        /// Its new status; `None` if the id is forgotten.
        status: Option<Arc<Status>>,
    },
    /// Offsets were committed in a transaction, and count once that is committed.
    OffsetsPending {
        group: GroupId,
        /// The time of the commit.
        committed_at: Timestamp,
        offsets: Vec<(TopicPartition, CommittedOffset)>,
        transaction: Transaction,
    },
    /// The marker of a transaction that may have pending offsets here.
    TransactionEnded {
        transaction: Transaction,
        /// False if it was aborted.
        is_commit: bool,
    },
    /// A topic is deleted, with all offsets in it.
    TopicDeleted { topic: TopicId },
}

/// The start of a generation of a consumer group.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Generation {
    pub group: GroupId,
    pub generation: GenerationId,
    /// The type of its members; `None` when it never had any.
    pub protocol_type: Option<ProtocolType>,
    /// The protocol that the members agreed on.
    pub protocol: Option<ProtocolName>,
    /// The member that assigns; `None` where the server does, and where all members have to join again first.
    pub leader: Option<MemberId>,
    /// `true` if the assignments are final already.
    pub is_assigned: bool,
    /// The time of the decision. A consumer group without members has been empty since then.
    pub started_at: Timestamp,
    /// The members, in the order in which they joined.
    pub members: Vec<Member>,
}

oneof! {
    GroupRecord {
        GenerationStarted(generation) = 1,
        Assigned { group = 1, generation = 2, assignments = 3 } = 2,
        MembersRemoved { group = 1, members = 2 } = 3,
        MemberReplaced { group = 1, old = 2, member = 3 } = 4,
        OffsetsCommitted { group = 1, committed_at = 2, offsets = 3 with offsets_of_record } = 5,
        OffsetsDeleted { group = 1, partitions = 3 with by_topic } = 6,
        OffsetsExpired { group = 1, committed_until = 2, partitions = 3 with by_topic } = 7,
        GroupDeleted { group = 1 } = 8,
        GroupExpired { group = 1 } = 9,
        TopicDeleted { topic = 1 } = 10,
        OffsetsBegun { group = 1, committed_at = 2, offsets = 3 with offsets_of_record } = 11,
        TransactionChanged { id = 1, status = 2 } = 12,
        OffsetsPending { group = 1, committed_at = 2, offsets = 3 with offsets_of_record, transaction = 4 } = 13,
        TransactionEnded { transaction = 1, is_commit = 2 } = 14,
        GenerationRaised { group = 1, generation = 2, protocol = 3 } = 15,
        MemberChanged { group = 1, member = 2 } = 16,
        CreatorSet { group = 1, user = 2 } = 17,
        Share(record) = 20,
    }
}

message! {
    Generation {
        group = 1, generation = 2, protocol_type = 3, protocol = 4, leader = 5, is_assigned = 6, started_at = 7,
        members = 8,
    }
}

/// The newest format of log entries and images. A change that older versions must not ignore increments it.
pub(super) const FORMAT: u8 = 1;

/// Encodes records as one payload for the log. Records of several decisions may share a payload, in their order.
pub fn encode(records: &[GroupRecord]) -> Bytes {
    wire::encode_entry(FORMAT, records)
}

/// Decodes the records of one payload.
///
/// # Errors
/// [`DecodeError`] when this version does not understand every part.
pub fn decode(payload: &[u8]) -> Result<Vec<GroupRecord>, DecodeError> {
    wire::decode_entry(FORMAT, payload)
}

impl fmt::Display for GroupRecord {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::GenerationStarted(generation) => generation.fmt(f),
            Self::Assigned { group, generation, assignments } => {
                write!(f, "assigned group={group} generation={generation}")?;
                assignments
                    .iter()
                    .try_for_each(|(member, bytes)| write!(f, " {member}={}", Assignment::Opaque(bytes.clone())))
            }
            Self::MembersRemoved { group, members } => write!(f, "members-removed group={group}{}", Words(members)),
            Self::GenerationRaised { group, generation, .. } => {
                write!(f, "generation-raised group={group} generation={generation}")
            }
            Self::MemberChanged { group, member } => write!(f, "member-changed group={group} {member}"),
            Self::MemberReplaced { group, old, member } => {
                write!(f, "member-replaced group={group} old={old} new={member}")
            }
            Self::OffsetsBegun { group, committed_at, offsets }
            | Self::OffsetsCommitted { group, committed_at, offsets } => {
                let what = if matches!(self, Self::OffsetsBegun { .. }) { "begun" } else { "committed" };
                write!(f, "offsets-{what} group={group} at={committed_at}")?;
                offsets.iter().try_for_each(|(at, committed)| write!(f, " {at}={committed}"))
            }
            Self::OffsetsDeleted { group, partitions } => {
                write!(f, "offsets-deleted group={group}{}", Words(partitions))
            }
            Self::OffsetsExpired { group, committed_until, partitions } => {
                write!(f, "offsets-expired group={group} committed_until={committed_until}{}", Words(partitions))
            }
            Self::TransactionChanged { id, status: None } => write!(f, "transactional-id-forgotten id={id}"),
            Self::TransactionChanged { status: Some(status), .. } => {
                write!(
                    f,
                    "transaction-changed {} state={}{}",
                    status.transaction,
                    status.phase.name(),
                    Words(&status.participants)
                )
            }
            Self::OffsetsPending { group, offsets, transaction, .. } => {
                write!(f, "offsets-pending group={group} {transaction}")?;
                offsets.iter().try_for_each(|(at, committed)| write!(f, " {at}={committed}"))
            }
            Self::TransactionEnded { transaction, is_commit } => {
                write!(f, "transaction-ended {transaction} is_commit={is_commit}")
            }
            Self::CreatorSet { group, user } => write!(f, "creator-set group={group} user={user:?}"),
            Self::Share(record) => record.fmt(f),
            Self::GroupDeleted { group } => write!(f, "group-deleted group={group}"),
            Self::GroupExpired { group } => write!(f, "group-expired group={group}"),
            Self::TopicDeleted { topic } => write!(f, "topic-deleted topic={topic}"),
        }
    }
}

impl fmt::Display for Generation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { group, generation, protocol, leader, is_assigned, started_at, members, .. } = self;
        write!(f, "generation-started group={group} generation={generation}")?;
        protocol.as_ref().map_or(Ok(()), |protocol| write!(f, " protocol={protocol}"))?;
        leader.as_ref().map_or(Ok(()), |leader| write!(f, " leader={leader}"))?;
        write!(f, " is_assigned={is_assigned} at={started_at}{}", Words(members))
    }
}

impl fmt::Display for Member {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.id.fmt(f)?;
        self.progress.epoch.map_or(Ok(()), |epoch| write!(f, "@{epoch}"))?;
        match &self.assignment {
            Assignment::Opaque(bytes) if bytes.is_empty() => Ok(()),
            Assignment::Partitions(partitions) if partitions.is_empty() => Ok(()),
            assignment => write!(f, "={assignment}"),
        }
    }
}

impl fmt::Display for Assignment {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Opaque(bytes) => write!(f, "{}", bytes.escape_ascii()),
            Self::Partitions(partitions) => {
                let texts: Vec<_> = partitions.iter().map(ToString::to_string).collect();
                write!(f, "[{}]", texts.join(","))
            }
        }
    }
}

impl fmt::Display for CommittedOffset {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}", self.offset)?;
        self.leader_epoch.map_or(Ok(()), |epoch| write!(f, "@{epoch}"))?;
        if !self.metadata.is_empty() {
            write!(f, ":{:?}", self.metadata)?;
        }
        self.expires_at.map_or(Ok(()), |at| write!(f, ":until:{at}"))
    }
}

/// Formats each item after a space.
pub(crate) struct Words<'a, T>(pub(crate) &'a [T]);

impl<T: fmt::Display> fmt::Display for Words<'_, T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.iter().try_for_each(|word| write!(f, " {word}"))
    }
}
