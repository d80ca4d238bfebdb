//! `JoinGroup`: joins the next generation of a consumer group, and waits for the other members.

use bytes::Bytes;
use highwater_service::consumer_protocol::{CONSUMERS, subscribed_topics};
use highwater_service::error::ApiError;
use highwater_service::kafka_groups::{
    Client, ClientHost, ClientId, IdError, InstanceId, InvalidJoin, JoinError, JoinGroupRequest, JoinGroupResponse,
    MemberId, Protocol, ProtocolName, ProtocolType,
};
use highwater_service::topics;
use highwater_types::{Operation, TopicId};

use super::{coordinator, instance_id, member_id, refused};
use crate::call::Call;
use crate::context::Context;
use crate::error::{KafkaCode, Refusal};
use crate::wire::{Malformed, Reader, Writer};

/// The request, before its texts are checked.
struct Fields {
    group: String,
    session_timeout_ms: i32,
    rebalance_timeout_ms: i32,
    member: String,
    instance: Option<String>,
    protocol_type: String,
    protocols: Vec<(String, Bytes)>,
}

/// The refusal of a join, with the member id to use in the next attempt if only that was missing.
struct Refused {
    refusal: Refusal,
    member: Option<MemberId>,
}

impl<R: Into<Refusal>> From<R> for Refused {
    fn from(refusal: R) -> Self {
        Self { refusal: refusal.into(), member: None }
    }
}

pub(crate) async fn answer(mut call: Call, context: &Context) -> Result<Writer, Malformed> {
    let version = call.version;
    let fields = read(&mut call.body, version)?;
    let member = fields.member.clone();
    let joined = join(fields, &call, context).await;
    Ok(write(call.writer(), version, &member, joined))
}

fn read(body: &mut Reader, version: i16) -> Result<Fields, Malformed> {
    let (group, session_timeout_ms) = (body.text()?, body.i32()?);
    let rebalance_timeout_ms = if version >= 1 { body.i32()? } else { session_timeout_ms };
    let member = body.text()?;
    let instance = if version >= 5 { body.nullable_text()? } else { None };
    let protocol_type = body.text()?;
    let protocols = body.structs(|body| Ok((body.text()?, body.bytes()?)))?;
    if version >= 8 {
        let _reason = body.nullable_text()?;
    }
    body.tags()?;
    Ok(Fields { group, session_timeout_ms, rebalance_timeout_ms, member, instance, protocol_type, protocols })
}

async fn join(fields: Fields, call: &Call, context: &Context) -> Result<JoinGroupResponse, Refused> {
    let (group, coordinator) = coordinator(context, Operation::Read, &fields.group).await?;
    let instance = instance_id(fields.instance.as_deref())?;
    let subscription = subscription(&fields, context);
    // An invalid protocol type is replaced by an empty list of protocols, which the coordinator rejects after its other
    // checks.
    let (protocol_type, protocols) = match ProtocolType::new(&fields.protocol_type) {
        Ok(protocol_type) => (protocol_type, protocols(fields.protocols)?),
        Err(_) => (ProtocolType::new(CONSUMERS).map_err(inconsistent)?, Vec::new()),
    };
    let request = JoinGroupRequest {
        group,
        member: member_id(&fields.member)?,
        client: client_of(call)?,
        session_timeout_ms: u32::try_from(fields.session_timeout_ms).unwrap_or(0),
        rebalance_timeout_ms: u32::try_from(fields.rebalance_timeout_ms).unwrap_or(0),
        subscription,
        protocol_type,
        protocols,
        owned: Vec::new(),
        needs_known_id: call.version >= 4 && instance.is_none(),
        can_skip_assignment: call.version >= 9,
        instance,
    };
    coordinator.join(request).await.map_err(refused)?.map_err(refusal_of)
}

fn inconsistent(error: IdError) -> Refusal {
    Refusal::new(KafkaCode::INCONSISTENT_GROUP_PROTOCOL, error.to_string())
}

fn protocols(offered: Vec<(String, Bytes)>) -> Result<Vec<Protocol>, Refusal> {
    let protocol = |(name, metadata): (String, Bytes)| {
        // Copied, because it is kept as long as the member, and a slice would keep the whole request in memory.
        let metadata = Bytes::copy_from_slice(&metadata);
        Ok(Protocol { name: ProtocolName::new(&name).map_err(inconsistent)?, metadata })
    };
    offered.into_iter().map(protocol).collect()
}

/// Describes the client, as far as it identifies itself.
fn client_of(call: &Call) -> Result<Client, ApiError> {
    let id = ClientId::new(call.client_id.as_deref().unwrap_or_default()).or_else(|_| ClientId::new(""))?;
    Ok(Client { id, host: ClientHost::new(&format!("/{}", call.peer))? })
}

/// Returns the topics that a consumer reads, from the metadata that it sends to the assignor; `None` if the metadata
/// has another format.
fn subscription(fields: &Fields, context: &Context) -> Option<Vec<TopicId>> {
    if fields.protocol_type != CONSUMERS {
        return None;
    }
    let (_, metadata) = fields.protocols.first()?;
    let names = subscribed_topics(metadata)?;
    // Topics that do not exist yet are part of the next join.
    let mut topics: Vec<TopicId> = names
        .iter()
        .filter_map(|name| topics::find(&context.service, Operation::Describe, name).ok())
        .map(|topic| topic.id)
        .collect();
    topics.sort_unstable();
    topics.dedup();
    Some(topics)
}

fn refusal_of(error: JoinError) -> Refused {
    let message = error.to_string();
    match error {
        JoinError::MemberIdRequired { member, .. } => {
            Refused { refusal: Refusal::new(KafkaCode::MEMBER_ID_REQUIRED, message), member: Some(member) }
        }
        JoinError::Invalid { reason: InvalidJoin::NoProtocol, .. } => {
            Refusal::new(KafkaCode::INCONSISTENT_GROUP_PROTOCOL, message).into()
        }
        JoinError::InvalidSessionTimeout { .. } => Refusal::new(KafkaCode::INVALID_SESSION_TIMEOUT, message).into(),
        other => refused(other).into(),
    }
}

fn write(mut body: Writer, version: i16, requested: &str, joined: Result<JoinGroupResponse, Refused>) -> Writer {
    let (code, joined, member) = match joined {
        Ok(joined) => (KafkaCode::NONE, Some(joined), None),
        Err(Refused { refusal, member }) => (refusal.code, None, member),
    };
    let joined = joined.as_ref();
    if version >= 2 {
        body.i32(0);
    }
    body.i16(code.number());
    body.i32(joined.map_or(-1, |joined| joined.generation.get()));
    let protocol = joined.and_then(|joined| joined.protocol.as_ref()).map(ProtocolName::as_str);
    if version >= 7 {
        body.nullable_text(joined.and_then(|joined| joined.protocol_type.as_ref()).map(ProtocolType::as_str));
        body.nullable_text(protocol);
    } else {
        body.text(protocol.unwrap_or_default());
    }
    body.text(joined.and_then(|joined| joined.leader.as_ref()).map_or("", MemberId::as_str));
    if version >= 9 {
        body.bool(joined.is_some_and(|joined| joined.skip_assignment));
    }
    let member = joined.map(|joined| &joined.member).or(member.as_ref());
    body.text(member.map_or(requested, MemberId::as_str));
    body.structs(joined.map_or(&[][..], |joined| &joined.members), |body, member| {
        body.text(member.id.as_str());
        if version >= 5 {
            body.nullable_text(member.instance.as_ref().map(InstanceId::as_str));
        }
        body.bytes(&member.metadata);
    });
    body.tags();
    body
}
