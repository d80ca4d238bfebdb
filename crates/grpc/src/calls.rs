//! The calls of `highwater.v1`. Each is answered by one function of the service.

use std::future::ready;
use std::sync::Arc;

use highwater_broker::service::login::{Login, RemoteClient};
use highwater_broker::service::{ApiError, Caller, Origin, ProduceCall, Result};
use highwater_broker::traces::TRACEPARENT;
use highwater_proto::{PROXIED_METADATA_KEY, REDIRECT_METADATA_KEY, v1};
use highwater_types::QuotaKind;
use prost::Message as _;
use tonic::body::Body;
use tonic::codegen::{BoxFuture, http};

use crate::context::Context;
use crate::local::LocalClient;
use crate::plain_records;
use crate::wire::{
    self, Message, encode, encode_acks, encode_read, encode_session, encode_work, one_message, unknown_method,
};

/// The maximum size of a request on a read stream, which either opens the stream or grants credit.
const READ_STREAM_REQUEST_BYTES_MAX: usize = 4 * 1024;

type Answer = BoxFuture<http::Response<Body>, std::convert::Infallible>;

/// Answers a call if its client may use the node.
pub(super) fn call(context: Arc<Context>, request: http::Request<Body>) -> Answer {
    let authorization = request.headers().get(http::header::AUTHORIZATION).cloned();
    if request.extensions().get::<LocalClient>().is_some() {
        return answer(context.for_client(Login::Local, None), request);
    }
    let service = &context.service;
    // Quotas and the audit distinguish also clients without a login.
    if authorization.is_none() && !service.needs_login() && !service.has_quotas() && !service.is_audited() {
        return answer(context, request);
    }
    Box::pin(async move {
        let client = request.extensions().get::<RemoteClient>().cloned().unwrap_or_default();
        let authorization = authorization.as_ref().map(http::HeaderValue::as_bytes);
        match context.service.login_by_header(authorization, &client).await {
            Ok(login) => {
                let context = context.for_client(login, client.address);
                context.service.pay(QuotaKind::RequestRate, 1).await;
                answer(context, request).await
            }
            Err(error) => Ok(context.answer(Err(error)).await),
        }
    })
}

/// Answers a call, chosen by the path of its method.
fn answer(context: Arc<Context>, request: http::Request<Body>) -> Answer {
    let caller = caller_of(&context, &request);
    let control_bytes_max = context.control_messages.bytes_max;
    let stream = match request.uri().path() {
        "/highwater.v1.ProduceService/Produce" => {
            return Box::pin(
                async move { Ok(context.answer(produce(&context, caller, request.into_body()).await).await) },
            );
        }
        "/highwater.v1.ReadService/Read" => {
            return Box::pin(
                async move { Ok(context.answer(read(&context, caller, request.into_body()).await).await) },
            );
        }
        "/highwater.v1.ProduceService/ProduceStream" => {
            let requests = wire::requests(request.into_body(), context.data_messages.clone(), produce_call);
            context.stream(encode_acks, |service, answers| service.produce_stream(caller, requests, answers))
        }
        "/highwater.v1.ReadService/ReadStream" => {
            let kind = |request: v1::ReadStreamRequest| request.kind;
            let unknown = "a read stream request must be `open` or `credit`";
            let bytes_max = READ_STREAM_REQUEST_BYTES_MAX;
            let requests = context.requests(request.into_body(), bytes_max, "read stream", kind, unknown);
            context.stream(encode_read, |service, answers| service.read_stream(caller, requests, answers))
        }
        "/highwater.v1.GroupService/Session" => {
            let kind = |request: v1::SessionRequest| request.kind;
            let unknown = "unknown session request; upgrade all nodes to the client's version";
            let requests = context.requests(request.into_body(), control_bytes_max, "session", kind, unknown);
            context.stream(encode_session, |service, answers| service.group_session(caller, requests, answers))
        }
        "/highwater.v1.QueueService/Work" => {
            let kind = |request: v1::WorkRequest| request.kind;
            let unknown = "unknown worker request; upgrade all nodes to the client's version";
            let requests = context.requests(request.into_body(), control_bytes_max, "worker", kind, unknown);
            context.stream(encode_work, |service, answers| service.work(caller, requests, answers))
        }
        _ => return call_once(context, caller, request),
    };
    Box::pin(ready(Ok(stream)))
}

/// Lists the calls with one request and one answer that carry no batches, with the function of the service that answers
/// each.
macro_rules! calls {
    ($($path:literal => $function:ident,)+) => {
        fn call_once(context: Arc<Context>, caller: Caller, request: http::Request<Body>) -> Answer {
            match request.uri().path() {
                $($path => Box::pin(async move {
                    let answer = async {
                        let request = context.request(request.into_body()).await?;
                        context.service.check_request(&request)?;
                        Ok(encode(Arc::clone(&context.service).$function(caller, request).await?.into()))
                    };
                    Ok(context.answer(answer.await).await)
                }),)+
                path => Box::pin(ready(Ok(unknown_method(path)))),
            }
        }
    };
}

calls! {
    "/highwater.v1.ProduceService/InitProducer" => init_producer,
    "/highwater.v1.ReadService/LookupOffsets" => lookup_offsets,
    "/highwater.v1.GroupService/CommitOffsets" => commit_offsets,
    "/highwater.v1.GroupService/ListGroups" => list_groups,
    "/highwater.v1.GroupService/DescribeGroup" => describe_group,
    "/highwater.v1.GroupService/SeekGroup" => seek_group,
    "/highwater.v1.GroupService/DeleteGroup" => delete_group,
    "/highwater.v1.GroupService/DeleteOffsets" => delete_offsets,
    "/highwater.v1.GroupService/FenceMember" => fence_member,
    "/highwater.v1.QueueService/Receive" => receive_messages,
    "/highwater.v1.QueueService/Settle" => settle_messages,
    "/highwater.v1.QueueService/SetQueue" => set_queue,
    "/highwater.v1.QueueService/DeleteQueue" => delete_queue,
    "/highwater.v1.QueueService/ListQueues" => list_queues,
    "/highwater.v1.QueueService/DescribeQueue" => describe_queue,
    "/highwater.v1.QueueService/PeekQueue" => peek_queue,
    "/highwater.v1.QueueService/PauseQueue" => pause_queue,
    "/highwater.v1.QueueService/ResumeQueue" => resume_queue,
    "/highwater.v1.QueueService/Reschedule" => reschedule_message,
    "/highwater.v1.QueueService/Cancel" => cancel_message,
    "/highwater.v1.QueueService/ListDead" => list_dead,
    "/highwater.v1.QueueService/Redrive" => redrive,
    "/highwater.v1.QueueService/DropDead" => drop_dead,
    "/highwater.v1.QueueService/Locate" => locate_messages,
    "/highwater.v1.QueueService/DescribeMessage" => describe_message,
    "/highwater.v1.AdminService/CreateTopic" => create_topic,
    "/highwater.v1.AdminService/DeleteTopic" => delete_topic,
    "/highwater.v1.AdminService/AlterTopic" => alter_topic,
    "/highwater.v1.AdminService/ListTopics" => list_topics,
    "/highwater.v1.AdminService/DescribeTopic" => describe_topic,
    "/highwater.v1.AdminService/DescribeCluster" => describe_cluster,
    "/highwater.v1.AdminService/NodeUsage" => node_usage,
    "/highwater.v1.AdminService/ClusterHealth" => cluster_health,
    "/highwater.v1.AdminService/SetNodeState" => set_node_state,
    "/highwater.v1.AdminService/ReplaceNode" => replace_node,
    "/highwater.v1.AdminService/RemoveNode" => remove_node,
    "/highwater.v1.AdminService/Balance" => balance,
    "/highwater.v1.AdminService/TransferLeader" => transfer_leader,
    "/highwater.v1.AdminService/MoveReplicas" => move_replicas,
    "/highwater.v1.AdminService/CreateUser" => create_user,
    "/highwater.v1.AdminService/SetPassword" => set_password,
    "/highwater.v1.AdminService/SetRoles" => set_roles,
    "/highwater.v1.AdminService/DeleteUser" => delete_user,
    "/highwater.v1.AdminService/ListUsers" => list_users,
    "/highwater.v1.AdminService/AddRules" => add_rules,
    "/highwater.v1.AdminService/RemoveRules" => remove_rules,
    "/highwater.v1.AdminService/ListRules" => list_rules,
    "/highwater.v1.AdminService/CreateToken" => create_token,
    "/highwater.v1.AdminService/DeleteToken" => delete_token,
    "/highwater.v1.AdminService/ListTokens" => list_tokens,
    "/highwater.v1.AdminService/ListTransactions" => list_transactions,
    "/highwater.v1.AdminService/DescribeTransaction" => describe_transaction,
    "/highwater.v1.AdminService/AbortTransaction" => abort_transaction,
    "/highwater.v1.AdminService/AlterQuota" => alter_quota,
    "/highwater.v1.AdminService/ListQuotas" => list_quotas,
}

async fn produce(context: &Context, caller: Caller, body: Body) -> Result<wire::Encoded> {
    let call = produce_call(one_message(body, context.data_messages.clone()).await?)?;
    Ok(encode(context.service.produce(caller, call).await?.into()))
}

async fn read(context: &Context, caller: Caller, body: Body) -> Result<wire::Encoded> {
    let request = context.request(body).await?;
    context.service.check_request(&request)?;
    Ok(encode_read(context.service.read(caller, request).await?))
}

fn produce_call(message: Message) -> Result<ProduceCall> {
    plain_records::check(&message.bytes)?;
    let request = v1::ProduceRequest::decode(message.bytes)
        .map_err(|error| ApiError::invalid(format!("invalid produce request: {error}")))?;
    Ok(ProduceCall { request, permit: message.permit })
}

fn caller_of(context: &Context, request: &http::Request<Body>) -> Caller {
    let headers = request.headers();
    let origin = match (headers.contains_key(PROXIED_METADATA_KEY), headers.contains_key(REDIRECT_METADATA_KEY)) {
        (true, _) => Origin::Node,
        (false, true) => Origin::LeaderAwareClient,
        (false, false) => Origin::Client,
    };
    let span = context.service.traces.of_call(|| headers.get(TRACEPARENT)?.to_str().ok());
    Caller { address: request.extensions().get::<RemoteClient>().and_then(|client| client.address), origin, span }
}
