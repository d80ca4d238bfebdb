//! The calls of `highwater.v1`. Each is answered by one operation of the service.

use std::pin::pin;
use std::sync::Arc;

use bytes::Bytes;
use futures_util::future::BoxFuture;
use highwater_proto::internal::SQS_STORE;
use highwater_proto::{PROXIED_METADATA_KEY, REDIRECT_METADATA_KEY, USER_METADATA_KEY, methods, v1};
use highwater_service::{ApiError, Client, Guest, Origin, ProduceCall, RequestHead, Result, TRACEPARENT};
use prost::Message as _;
use tonic::Status;
use tonic::body::Body;
use tonic::codegen::http::{self, HeaderMap, HeaderValue};

use crate::streams::stream_of;
use crate::wire::{self, Encoded, Message, encode, encode_read, one_message, unknown_method};
use crate::{Grpc, deadline, plain_records};

const PRODUCE: &str = "/highwater.v1.ProduceService/Produce";
/// An empty message in a list has two bytes, and up to 128 when it is decoded.
const DECODED_GROWTH: usize = 64;

/// Decodes the one request of a call, and returns its encoded answer.
type Call = for<'a> fn(&'a Client, Bytes) -> Result<BoxFuture<'a, Result<Encoded>>>;

/// Answers a call within its time limit.
pub(crate) async fn answer(grpc: Arc<Grpc>, guest: Guest, request: http::Request<Body>) -> http::Response<Body> {
    let limit = deadline::timeout_of(request.headers());
    let answer: BoxFuture<'_, _> = match request.uri().path().starts_with("/highwater.") {
        true => Box::pin(async { call(&grpc, &guest, request).await.unwrap_or_else(wire::failed) }),
        false => Box::pin(grpc.standard.answer(request)),
    };
    let Some(limit) = limit else { return answer.await };
    tokio::time::timeout(limit, answer).await.unwrap_or_else(|_| Status::cancelled("Timeout expired").into_http())
}

async fn call(grpc: &Grpc, guest: &Guest, request: http::Request<Body>) -> Result<http::Response<Body>> {
    if let Some(refusal) = wire::not_a_call(&request) {
        return Ok(refusal);
    }
    let (head, body) = request.into_parts();
    let (client, path) = (log_in(guest, &head.headers).await?, head.uri.path());
    let answer = if path == PRODUCE {
        let call = produce_call(one_message(body, grpc.data_messages(&client)).await?)?;
        encode(client.produce(call).await?.into())
    } else if path == SQS_STORE.path() {
        // Holds the permit for the records until they are stored.
        let message = one_message(body, grpc.data_messages(&client)).await?;
        encode(client.call_sqs_leader(decode(message.bytes.clone())?).await?.into())
    } else if let Some(stream) = stream_of(path) {
        return Ok(stream(grpc, client, body));
    } else {
        let Some(call) = call_of(path) else { return Ok(unknown_method(path)) };
        // A file of definitions may have megabytes.
        let limits = if path == methods::IMPORT_DEFINITIONS.path() {
            grpc.data_messages(&client)
        } else {
            grpc.control_messages(&client)
        };
        let Message { bytes, permit } = one_message(body, limits).await?;
        let _decoded = client.admit_decoded(bytes.len() * DECODED_GROWTH).await?;
        drop(permit);
        let answer = call(&client, bytes)?;
        let answer = client.in_turn(pin!(answer)).await?;
        // The service has counted the answer of a read.
        if path != methods::READ.path()
            && let Some(permit) = grpc.resources.reader_memory.admit_answer(client.holder(), &answer.pieces).await?
        {
            answer.holding(permit)
        } else {
            answer
        }
    };
    Ok(wire::single(&grpc.resources, answer))
}

/// Each call logs in by itself, before its body is read.
async fn log_in(guest: &Guest, headers: &HeaderMap) -> Result<Client> {
    let header = |name: &str| headers.get(name).map(HeaderValue::as_bytes);
    let forwarded = header(PROXIED_METADATA_KEY);
    let (guest, proxied) = guest.of_request(headers);
    let origin = match (forwarded, header(REDIRECT_METADATA_KEY)) {
        (Some(_), _) => Origin::Node,
        // A proxy chooses the node itself, so its clients cannot follow a redirect to the leader.
        (None, Some(_)) if proxied.is_none() => Origin::LeaderAwareClient,
        (None, _) => Origin::Client,
    };
    let session = guest.login_by_header(header("authorization")).await?;
    let (forwarded_user, traceparent) = (header(USER_METADATA_KEY), header(TRACEPARENT));
    let user_agent = headers.get(http::header::USER_AGENT).and_then(|name| name.to_str().ok()).unwrap_or_default();
    session.request(RequestHead { origin, client_id: "", user_agent, forwarded, forwarded_user, traceparent }).await
}

fn decode<Q: prost::Message + Default>(bytes: Bytes) -> Result<Q> {
    Q::decode(bytes).map_err(|error| ApiError::invalid(format!("invalid request: {error}")))
}

/// Lists the calls with one request and one answer that carry no batches, with the operation that answers each.
macro_rules! calls {
    ($($path:literal => $operation:path,)+) => {
        fn call_of(path: &str) -> Option<Call> {
            Some(match path {
                "/highwater.v1.ReadService/Read" => |client, bytes| {
                    let answer = client.read(decode(bytes)?);
                    Ok(Box::pin(async { answer.await.map(encode_read) }))
                },
                $($path => |client, bytes| {
                    let answer = $operation(client, decode(bytes)?);
                    Ok(Box::pin(async { Ok(encode(answer.await?.into())) }))
                },)+
                _ => return None,
            })
        }
    };
}

calls! {
    "/highwater.v1.ProduceService/InitProducer" => Client::init_producer,
    "/highwater.v1.TransactionService/InitTransactions" => Client::init_transactional_producer,
    "/highwater.v1.TransactionService/AddPartitionsToTransaction" => Client::add_transaction_partitions,
    "/highwater.v1.TransactionService/AddOffsetsToTransaction" => Client::add_transaction_offsets,
    "/highwater.v1.TransactionService/EndTransaction" => Client::finish_transaction,
    "/highwater.internal.v1.Sqs/Receive" => Client::call_sqs_leader,
    "/highwater.v1.ReadService/LookupOffsets" => Client::lookup_offsets,
    "/highwater.v1.GroupService/CommitOffsets" => Client::commit_offsets,
    "/highwater.v1.GroupService/ListGroups" => Client::list_groups,
    "/highwater.v1.GroupService/DescribeGroup" => Client::describe_group,
    "/highwater.v1.GroupService/SeekGroup" => Client::seek_group,
    "/highwater.v1.GroupService/DeleteGroup" => Client::delete_group,
    "/highwater.v1.GroupService/DeleteOffsets" => Client::delete_offsets,
    "/highwater.v1.GroupService/FenceMember" => Client::fence_member,
    "/highwater.v1.QueueService/Receive" => Client::receive_messages,
    "/highwater.v1.QueueService/Settle" => Client::settle_messages,
    "/highwater.v1.QueueService/SetQueue" => Client::set_queue,
    "/highwater.v1.QueueService/DeleteQueue" => Client::delete_queue,
    "/highwater.v1.QueueService/ListQueues" => Client::list_queues,
    "/highwater.v1.QueueService/DescribeQueue" => Client::describe_queue,
    "/highwater.v1.QueueService/PeekQueue" => Client::peek_queue,
    "/highwater.v1.QueueService/PauseQueue" => Client::pause_queue,
    "/highwater.v1.QueueService/ResumeQueue" => Client::resume_queue,
    "/highwater.v1.QueueService/PurgeQueue" => Client::purge_queue,
    "/highwater.v1.QueueService/Reschedule" => Client::reschedule_message,
    "/highwater.v1.QueueService/Cancel" => Client::cancel_message,
    "/highwater.v1.QueueService/ListDead" => Client::list_dead,
    "/highwater.v1.QueueService/Redrive" => Client::redrive,
    "/highwater.v1.QueueService/DropDead" => Client::drop_dead,
    "/highwater.v1.QueueService/Locate" => Client::locate_messages,
    "/highwater.v1.QueueService/DescribeMessage" => Client::describe_message,
    "/highwater.v1.AdminService/CreateTopic" => Client::create_topic,
    "/highwater.v1.AdminService/DeleteTopic" => Client::delete_topic,
    "/highwater.v1.AdminService/RestoreTopic" => Client::restore_topic,
    "/highwater.v1.AdminService/ListDeletedTopics" => Client::list_deleted_topics,
    "/highwater.v1.AdminService/AlterTopic" => Client::alter_topic,
    "/highwater.v1.AdminService/ListTopics" => Client::list_topics,
    "/highwater.v1.AdminService/DescribeTopic" => Client::describe_topic,
    "/highwater.v1.AdminService/DescribeCluster" => Client::describe_cluster,
    "/highwater.v1.AdminService/NodeUsage" => Client::node_usage,
    "/highwater.v1.AdminService/ClusterHealth" => Client::cluster_health,
    "/highwater.v1.AdminService/SetNodeState" => Client::set_node_state,
    "/highwater.v1.AdminService/ReplaceNode" => Client::replace_node,
    "/highwater.v1.AdminService/RemoveNode" => Client::remove_node,
    "/highwater.v1.AdminService/Balance" => Client::balance,
    "/highwater.v1.AdminService/TransferLeader" => Client::transfer_leader,
    "/highwater.v1.AdminService/MoveReplicas" => Client::move_replicas,
    "/highwater.v1.AdminService/CancelMove" => Client::cancel_move,
    "/highwater.v1.AdminService/CreateUser" => Client::create_user,
    "/highwater.v1.AdminService/SetPassword" => Client::set_password,
    "/highwater.v1.AdminService/SetRoles" => Client::set_roles,
    "/highwater.v1.AdminService/DeleteUser" => Client::delete_user,
    "/highwater.v1.AdminService/ListUsers" => Client::list_users,
    "/highwater.v1.AdminService/AddRules" => Client::add_rules,
    "/highwater.v1.AdminService/RemoveRules" => Client::remove_rules,
    "/highwater.v1.AdminService/ListRules" => Client::list_rules,
    "/highwater.v1.AdminService/CreateToken" => Client::create_token,
    "/highwater.v1.AdminService/DeleteToken" => Client::delete_token,
    "/highwater.v1.AdminService/ListTokens" => Client::list_tokens,
    "/highwater.v1.AdminService/CreateAccessKey" => Client::create_access_key,
    "/highwater.v1.AdminService/DeleteAccessKey" => Client::delete_access_key,
    "/highwater.v1.AdminService/ListAccessKeys" => Client::list_access_keys,
    "/highwater.v1.AdminService/ListTransactions" => Client::list_transactions,
    "/highwater.v1.AdminService/DescribeTransaction" => Client::describe_transaction,
    "/highwater.v1.AdminService/AbortTransaction" => Client::abort_transaction,
    "/highwater.v1.AdminService/AlterQuota" => Client::alter_quota,
    "/highwater.v1.AdminService/ListQuotas" => Client::list_quotas,
    "/highwater.v1.AdminService/SetWebhook" => Client::set_webhook,
    "/highwater.v1.AdminService/DeleteWebhook" => Client::delete_webhook,
    "/highwater.v1.AdminService/ListWebhooks" => Client::list_webhooks,
    "/highwater.v1.AdminService/DescribeWebhook" => Client::describe_webhook,
    "/highwater.v1.AdminService/ListWebhookCalls" => Client::list_webhook_calls,
    "/highwater.v1.AdminService/TestWebhook" => Client::test_webhook,
    "/highwater.v1.AdminService/RotateWebhookSecret" => Client::rotate_webhook_secret,
    "/highwater.v1.RoutingService/ListVirtualHosts" => Client::list_virtual_hosts,
    "/highwater.v1.RoutingService/DeclareVirtualHost" => Client::declare_virtual_host,
    "/highwater.v1.RoutingService/RemoveVirtualHost" => Client::remove_virtual_host,
    "/highwater.v1.RoutingService/ListPolicies" => Client::list_policies,
    "/highwater.v1.RoutingService/SetPolicy" => Client::set_policy,
    "/highwater.v1.RoutingService/RemovePolicy" => Client::remove_policy,
    "/highwater.v1.RoutingService/ListExchanges" => Client::list_exchanges,
    "/highwater.v1.RoutingService/DeclareExchange" => Client::declare_exchange,
    "/highwater.v1.RoutingService/RemoveExchange" => Client::remove_exchange,
    "/highwater.v1.RoutingService/ListBindings" => Client::list_bindings,
    "/highwater.v1.RoutingService/DeclareBinding" => Client::declare_binding,
    "/highwater.v1.RoutingService/RemoveBinding" => Client::remove_binding,
    "/highwater.v1.RoutingService/LookupRoute" => Client::lookup_route,
    "/highwater.v1.RoutingService/ListNamedQueues" => Client::list_named_queues,
    "/highwater.v1.RoutingService/ListConnections" => Client::list_connections,
    "/highwater.v1.RoutingService/ExportDefinitions" => highwater_definitions::export,
    "/highwater.v1.RoutingService/ImportDefinitions" => highwater_definitions::import,
    "/highwater.v1.RoutingService/DeclareNamedQueue" => Client::declare_named_queue,
    "/highwater.v1.RoutingService/RemoveNamedQueue" => Client::remove_named_queue,
    "/highwater.v1.RoutingService/PublishToExchange" => Client::publish_to_exchange,
    "/highwater.v1.OperatorService/LookupQueue" => Client::lookup_queue,
    "/highwater.v1.OperatorService/DescribeQueueSetup" => Client::describe_queue_setup,
    "/highwater.v1.OperatorService/SetQueueHistory" => Client::set_queue_history,
    "/highwater.v1.OperatorService/Replay" => Client::replay,
    "/highwater.v1.OperatorService/LocateAnywhere" => Client::locate_anywhere,
    "/highwater.v1.OperatorService/ListQueueConditions" => Client::list_queue_conditions,
    "/highwater.v1.OperatorService/ListClients" => Client::list_clients,
    "/highwater.v1.OperatorService/CloseClient" => Client::close_client,
    "/highwater.v1.MirrorService/CreateMirror" => Client::create_mirror,
    "/highwater.v1.MirrorService/UpdateMirror" => Client::update_mirror,
    "/highwater.v1.MirrorService/DeleteMirror" => Client::delete_mirror,
    "/highwater.v1.MirrorService/SteerMirror" => Client::steer_mirror,
    "/highwater.v1.MirrorService/ListMirrors" => Client::list_mirrors,
    "/highwater.v1.MirrorService/ReadMirrorComparison" => Client::read_mirror_comparison,
}

pub(crate) fn produce_call(message: Message) -> Result<ProduceCall> {
    plain_records::check(&message.bytes)?;
    let request = v1::ProduceRequest::decode(message.bytes)
        .map_err(|error| ApiError::invalid(format!("invalid produce request: {error}")))?;
    Ok(ProduceCall { request, permit: message.permit })
}
