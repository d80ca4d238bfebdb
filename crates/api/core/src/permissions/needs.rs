//! The table of permissions: what each request of `highwater.v1` needs. A call without a row does not compile.
//!
//! A request that lists things needs nothing, and its answer has only what the client may see.

use highwater_metadata::Access;
use highwater_proto::v1;
use highwater_types::Operation::{
    Alter, AlterConfigs, Create, Delete, Describe, DescribeConfigs, IdempotentWrite, Read, Write,
};

use super::rules;
use crate::quotas::entity_of;

/// A request, with the permissions that it needs.
pub trait Needs {
    /// Returns the permissions, all of which the client must have.
    fn needs(&self) -> Vec<Access<'_>>;

    /// Returns what the request changes, if that is more than its resource, for the audit.
    fn about(&self) -> String {
        String::new()
    }

    /// Returns whether the request only asks what it would change.
    fn is_validate_only(&self) -> bool {
        false
    }
}

macro_rules! needs {
    ($($Request:ident($request:pat) $([$validates:ident])? $(about($changed:pat) $about:expr)? => $needs:expr;)+) => {$(
        impl Needs for v1::$Request {
            fn needs(&self) -> Vec<Access<'_>> {
                let $request = self;
                $needs.into()
            }

            $(fn about(&self) -> String {
                let $changed = self;
                $about
            })?

            $(fn is_validate_only(&self) -> bool {
                self.$validates
            })?
        }
    )+};
}

/// Something that a client does to a queue: to a group, whose messages are those of a topic.
macro_rules! queue {
    ($of_group:ident, $of_topic:ident, $request:expr) => {
        [Access::group($of_group, &$request.group), Access::topic($of_topic, &$request.topic)]
    };
}

needs! {
    ProduceRequest(it) => match it.transactional_id.as_str() {
        "" => vec![Access::topic(Write, &it.topic)],
        id => vec![Access::topic(Write, &it.topic), Access::transactional_id(Write, id)],
    };
    InitProducerRequest(_) => [Access::cluster(IdempotentWrite)];

    InitTransactionsRequest(it) => [Access::transactional_id(Write, &it.transactional_id)];
    AddPartitionsToTransactionRequest(it)
        => [Access::topic(Write, &it.topic), Access::transactional_id(Write, &it.transactional_id)];
    AddOffsetsToTransactionRequest(it) => {
        let mut needs = in_group(Read, &it.group, it.offsets.iter().map(|offset| &offset.topic));
        needs.push(Access::transactional_id(Write, &it.transactional_id));
        needs
    };
    EndTransactionRequest(it) => [Access::transactional_id(Write, &it.transactional_id)];

    ReadRequest(it) => [Access::topic(Read, &it.topic)];
    ReadStreamRequest(it) => match &it.kind {
        Some(v1::read_stream_request::Kind::Open(open)) => vec![Access::topic(Read, &open.topic)],
        _ => Vec::new(),
    };
    LookupOffsetsRequest(it) => [Access::topic(Describe, &it.topic)];

    SessionRequest(it) => of_session(it);
    CommitOffsetsRequest(it) => in_group(Read, &it.group, it.offsets.iter().map(|offset| &offset.topic));
    ListGroupsRequest(_) => [];
    DescribeGroupRequest(it) => [Access::group(Describe, &it.group)];
    SeekGroupRequest(it) [validate_only] about(it) seeks_of(it)
        => in_group(Read, &it.group, it.targets.iter().map(|target| &target.topic));
    DeleteGroupRequest(it) => [Access::group(Delete, &it.group)];
    DeleteOffsetsRequest(it) => in_group(Delete, &it.group, it.partitions.iter().map(|partition| &partition.topic));
    FenceMemberRequest(it) => [Access::group(AlterConfigs, &it.group)];

    WorkRequest(it) => match &it.kind {
        Some(v1::work_request::Kind::Open(open)) => queue!(Read, Read, open).to_vec(),
        _ => Vec::new(),
    };
    ReceiveRequest(it) => queue!(Read, Read, it);
    SettleRequest(it) => queue!(Read, Read, it);
    // A worker that creates its queue by arriving needs no more than one that finds it.
    SetQueueRequest(it) about(it) format!("topic:{}", it.topic)
        => match (it.share_start_offset, it.if_missing) {
            // Any client can claim to be a node, and a new start discards the state of the queue.
            (Some(_), _) => queue!(Delete, Read, it),
            (None, true) => queue!(Read, Read, it),
            (None, false) => queue!(AlterConfigs, Describe, it),
        };
    SetTenantLimitsRequest(it) about(it) format!("topic:{}", it.topic) => queue!(AlterConfigs, Describe, it);
    DeleteQueueRequest(it) about(it) format!("topic:{}", it.topic) => queue!(Delete, Describe, it);
    PurgeQueueRequest(it) [validate_only] about(it) format!("topic:{}", it.topic) => queue!(Delete, Describe, it);
    ListQueuesRequest(it) => match it.topic.as_str() {
        "" => Vec::new(),
        topic => vec![Access::topic(Describe, topic)],
    };
    DescribeQueueRequest(it) => queue!(Describe, Describe, it);
    PeekQueueRequest(it) => queue!(Describe, Read, it);
    PauseQueueRequest(it) about(it) format!("topic:{}", it.topic) => queue!(AlterConfigs, Describe, it);
    ResumeQueueRequest(it) about(it) format!("topic:{}", it.topic) => queue!(AlterConfigs, Describe, it);
    RescheduleRequest(it) about(it) message_at(&it.topic, it.partition, it.offset)
        => queue!(AlterConfigs, Describe, it);
    CancelRequest(it) about(it) message_at(&it.topic, it.partition, it.offset)
        => queue!(AlterConfigs, Describe, it);
    ListDeadRequest(it) => queue!(Describe, Read, it);
    MoveDeadRequest(it) [validate_only] about(it) format!("topic:{}", it.topic) => queue!(AlterConfigs, Describe, it);
    DescribeMessageRequest(it) => queue!(Read, Describe, it);
    LocateRequest(it) => [Access::topic(Read, &it.topic)];
    LocateAnywhereRequest(_) => [];
    LookupQueueRequest(_) => [];
    DescribeQueueSetupRequest(it) => queue!(Describe, Describe, it);
    ListQueueConditionsRequest(it) => match it.topic.as_str() {
        // The answer is for other nodes, and has all queues.
        "" => vec![Access::cluster(Alter)],
        _ => queue!(Describe, Describe, it).to_vec(),
    };
    SetQueueHistoryRequest(it) about(it) format!("topic:{} history:{}ms", it.topic, it.keep_ms)
        => queue!(AlterConfigs, AlterConfigs, it);
    // Its conditions tell something about the records.
    ReplayRequest(it) [validate_only] about(it) format!("topic:{}", it.topic) => queue!(AlterConfigs, Read, it);
    ListClientsRequest(it) => match it.topic.as_str() {
        "" => Vec::new(),
        _ => queue!(Describe, Describe, it).to_vec(),
    };
    CloseClientRequest(_) about(it) format!("connection:{}", it.id) => [Access::cluster(Alter)];
    CreateMirrorRequest(_) [validate_only] about(it) format!("mirror:{}", it.name) => [Access::cluster(Alter)];
    UpdateMirrorRequest(_) [validate_only] about(it) format!("mirror:{}", it.name) => [Access::cluster(Alter)];
    DeleteMirrorRequest(_) about(it) format!("mirror:{}", it.name) => [Access::cluster(Alter)];
    SteerMirrorRequest(_) [validate_only] about(it) format!("mirror:{} {:?}", it.name, it.action())
        => [Access::cluster(Alter)];
    ListMirrorsRequest(_) => [Access::cluster(Describe)];
    ReadMirrorComparisonRequest(it) => [Access::cluster(Describe), Access::topic(Read, &it.topic)];

    CreateTopicRequest(it) => [Access::topic(Create, &it.name)];
    DeleteTopicRequest(it) => [Access::topic(Delete, &it.name)];
    // Under another name, other rules decide who reads the records.
    RestoreTopicRequest(it) about(it) format!("topic:{}", it.name) => [
        Access::cluster(Alter),
        Access::topic(Create, it.new_name.as_ref().unwrap_or(&it.name)),
    ];
    ListDeletedTopicsRequest(_) => [Access::cluster(Describe)];
    AlterTopicRequest(it) => {
        let has_settings = !it.set.is_empty() || !it.unset.is_empty();
        let has_size = it.partitions.is_some() || it.replicas.is_some();
        let operations = [(AlterConfigs, has_settings || !has_size), (Alter, has_size)];
        let needed = operations.into_iter().filter(|(_, is_needed)| *is_needed);
        needed.map(|(operation, _)| Access::topic(operation, &it.name)).collect::<Vec<_>>()
    };
    ListTopicsRequest(_) => [];
    DescribeTopicRequest(it) => [Access::topic(Describe, &it.name)];

    // Every client finds the nodes by it.
    DescribeClusterRequest(_) => [];
    NodeUsageRequest(_) => [Access::cluster(Describe)];
    ClusterHealthRequest(_) => [Access::cluster(Describe)];
    SetNodeStateRequest(_) about(it) format!("node:{}", it.node) => [Access::cluster(Alter)];
    ReplaceNodeRequest(_) about(it) format!("node:{}", it.node) => [Access::cluster(Alter)];
    RemoveNodeRequest(_) about(it) format!("node:{}", it.node) => [Access::cluster(Alter)];
    BalanceRequest(_) [validate_only] => [Access::cluster(Alter)];
    StopBalanceRequest(_) => [Access::cluster(Alter)];
    SetAutopilotRequest(_) about(it) format!("autopilot:{}", if it.is_on { "on" } else { "off" }) => [Access::cluster(Alter)];
    TransferLeaderRequest(_) about(it) format!("topic:{}", it.topic) => [Access::cluster(Alter)];
    MoveReplicasRequest(_) about(it) format!("topic:{}", it.topic) => [Access::cluster(Alter)];
    CancelMoveRequest(_) about(it) format!("topic:{}", it.topic) => [Access::cluster(Alter)];

    CreateUserRequest(_) about(it) format!("user:{}", it.name) => [Access::cluster(Alter)];
    SetPasswordRequest(_) about(it) format!("user:{}", it.name) => [Access::cluster(Alter)];
    SetRolesRequest(_) about(it) format!("user:{}", it.name) => [Access::cluster(Alter)];
    DeleteUserRequest(_) about(it) format!("user:{}", it.name) => [Access::cluster(Alter)];
    ListUsersRequest(_) => [Access::accounts()];
    AddRulesRequest(_) about(it) rules::shown(&it.rules) => [Access::cluster(Alter)];
    RemoveRulesRequest(_) about(it) rules::shown(&it.rules) => [Access::cluster(Alter)];
    ListRulesRequest(_) => [Access::accounts()];
    CreateTokenRequest(_) about(it) format!("token:{}", it.name) => [Access::cluster(Alter)];
    DeleteTokenRequest(_) about(it) format!("token:{}", it.name) => [Access::cluster(Alter)];
    ListTokensRequest(_) => [Access::accounts()];
    CreateAccessKeyRequest(_) about(it) format!("access-key:{} user:{}", it.name, it.user) => [Access::cluster(Alter)];
    DeleteAccessKeyRequest(_) about(it) format!("access-key:{}", it.name) => [Access::cluster(Alter)];
    ListAccessKeysRequest(_) => [Access::accounts()];

    SetWebhookRequest(it) about(it) format!("webhook:{}", it.name) => [
        Access::cluster(Alter),
        Access::group(Read, it.group.as_ref().unwrap_or(&it.name)),
        Access::topic(Read, &it.topic),
    ];
    DeleteWebhookRequest(_) about(it) format!("webhook:{}", it.name) => [Access::cluster(Alter)];
    TestWebhookRequest(_) about(it) format!("webhook:{}", it.name) => [Access::cluster(Alter)];
    RotateWebhookSecretRequest(_) about(it) format!("webhook:{}", it.name) => [Access::cluster(Alter)];

    // Changing the schedule of another user also takes `Alter`.
    SetScheduleRequest(it) about(it) format!("schedule:{}", it.name) => [Access::topic(Write, &it.topic)];
    PauseScheduleRequest(it) about(it) format!("schedule:{} paused:{}", it.name, !it.resume)
        => [Access::topic(Write, &it.topic)];
    DeleteScheduleRequest(it) about(it) format!("schedule:{}", it.name) => [Access::topic(Write, &it.topic)];
    DescribeScheduleRequest(it) => [Access::topic(Describe, &it.topic)];
    ListSchedulesRequest(it) => match it.topic.as_str() {
        "" => Vec::new(),
        topic => vec![Access::topic(Describe, topic)],
    };

    ListTransactionsRequest(_) => [];
    DescribeTransactionRequest(it) => [Access::transactional_id(Describe, &it.transactional_id)];
    AbortTransactionRequest(_) about(it) format!("abort the transaction of {}", it.transactional_id)
        => [Access::cluster(Alter)];
    AlterQuotaRequest(_) about(it) quota_of(it) => [Access::cluster(AlterConfigs)];
    ListQuotasRequest(_) => [Access::cluster(DescribeConfigs)];

    ExportDefinitionsRequest(_) => [Access::accounts()];
    ImportDefinitionsRequest(_) [validate_only] => [Access::cluster(Alter)];
    // A `VirtualHost` checks and audits the following, as it does for AMQP.
    ListVirtualHostsRequest(_) => [];
    DeclareVirtualHostRequest(_) => [];
    RemoveVirtualHostRequest(_) => [];
    ListPoliciesRequest(_) => [];
    Policy(_) => [];
    RemovePolicyRequest(_) => [];
    ListExchangesRequest(_) => [];
    Exchange(_) => [];
    RemoveExchangeRequest(_) => [];
    ListBindingsRequest(_) => [];
    Binding(_) => [];
    RemoveBindingRequest(_) => [];
    LookupRouteRequest(_) => [];
    ListNamedQueuesRequest(_) => [];
    DeclareNamedQueueRequest(_) => [];
    RemoveNamedQueueRequest(_) => [];
    PublishToExchangeRequest(_) => [];
    ListConnectionsRequest(_) => [];
}

/// Returns whether an action that is allowed by this permission changes something other than records. Seeking a group
/// does, although it needs only the permission to read, as in Kafka. So does binding an exchange, as in RabbitMQ.
pub(crate) fn is_change(action: &str, access: &Access<'_>) -> bool {
    let is_seek = access.resource == highwater_types::ResourceKind::Group
        && (action.ends_with("seek_group") || action == "alter_share_offsets");
    let is_binding = access.operation == Read && matches!(action, "bind" | "unbind");
    let is_of_schedule = access.operation == Write && action.ends_with("_schedule");
    is_seek || is_binding || is_of_schedule || matches!(access.operation, Alter | AlterConfigs | Create | Delete)
}

/// Returns what it takes to do something to a group's offsets in some topics.
fn in_group<'a>(
    operation: highwater_types::Operation,
    group: &'a str,
    topics: impl Iterator<Item = &'a String>,
) -> Vec<Access<'a>> {
    let mut needs = vec![Access::group(operation, group)];
    needs.extend(topics.map(|topic| Access::topic(Read, topic)));
    // A topic is often named once for each partition.
    needs.dedup();
    needs
}

fn of_session(request: &v1::SessionRequest) -> Vec<Access<'_>> {
    use v1::session_request::Kind;
    match &request.kind {
        Some(Kind::Open(open)) => {
            let mut needs = vec![Access::group(Read, &open.group)];
            needs.extend(open.subscription.iter().flat_map(of_subscription));
            needs
        }
        Some(Kind::Subscribe(subscription)) => of_subscription(subscription),
        Some(Kind::Commit(commit)) => {
            let mut needs: Vec<_> = commit.offsets.iter().map(|offset| Access::topic(Read, &offset.topic)).collect();
            needs.dedup();
            needs
        }
        Some(Kind::Seek(seek)) => vec![Access::topic(Read, &seek.topic)],
        _ => Vec::new(),
    }
}

/// A pattern needs a permission for every topic that it could ever match.
fn of_subscription(subscription: &v1::Subscription) -> Vec<Access<'_>> {
    let v1::Subscription { topics, patterns } = subscription;
    let of_pattern = |pattern: &str| {
        let start = pattern.split(['*', '?']).next().unwrap_or_default();
        Access { is_prefix: true, ..Access::topic(Read, start) }.into_owned()
    };
    let topics = topics.iter().map(|topic| Access::topic(Read, topic));
    topics.chain(patterns.iter().map(|pattern| of_pattern(pattern))).collect()
}

fn message_at(topic: &str, partition: u32, offset: i64) -> String {
    format!("topic:{topic} partition {partition} offset {offset}")
}

fn seeks_of(request: &v1::SeekGroupRequest) -> String {
    use v1::position::At;
    use v1::seek_target::To;
    let shown = |target: &v1::SeekTarget| {
        let partition = target.partition.map(|partition| format!(" partition {partition}")).unwrap_or_default();
        let to = match &target.to {
            Some(To::Shift(records)) => format!(" by {records}"),
            Some(To::Position(v1::Position { at: Some(at) })) => match at {
                At::Offset(offset) => format!(" to offset {offset}"),
                At::TimestampMs(ms) => format!(" to timestamp {ms}"),
                At::Start(_) => " to start".to_owned(),
                At::End(_) => " to end".to_owned(),
            },
            Some(To::Position(_)) | None => String::new(),
        };
        format!("topic:{}{partition}{to}", target.topic)
    };
    request.targets.iter().map(shown).collect::<Vec<_>>().join(", ")
}

fn quota_of(request: &v1::AlterQuotaRequest) -> String {
    format!("quota:{}", entity_of(request.entity.clone()))
}
