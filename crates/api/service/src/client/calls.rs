//! The operations with one request and one answer of `highwater.v1`. The table `permissions::needs` says what each needs.

use std::pin::{Pin, pin};

use futures_util::future::BoxFuture;
use highwater_proto::v1;
use highwater_types::QuotaKind;
use prost::Message;

use super::Client;
use crate::permissions::Needs as _;
use crate::{Answer, Result};

/// An estimate of the memory of an operation, which no budget counts while it runs.
const CALL_BYTES: usize = 32 << 10;
/// The operations that a program makes for each message. Many of them have to share one sync of the disk.
const FOR_EACH_MESSAGE: [&str; 8] = [
    "settle_messages",
    "commit_offsets",
    "publish_to_exchange",
    "reschedule_message",
    "cancel_message",
    "add_transaction_partitions",
    "add_transaction_offsets",
    "finish_transaction",
];

impl Client {
    async fn run<T: Send>(
        &self,
        action: &str,
        work: Pin<&mut (dyn Future<Output = Result<T>> + Send + '_)>,
    ) -> Result<T> {
        if FOR_EACH_MESSAGE.contains(&action) {
            return self.0.unless_isolated(action, work).await;
        }
        self.0.unless_isolated(action, pin!(self.0.with_management_place(work))).await
    }
}

/// Defines operations that run to their end, even if a permission is withdrawn meanwhile: a change that was interrupted
/// would have an unknown outcome, and nothing here waits for long, unless the node is cut off from its cluster.
macro_rules! calls {
    ($($(#[$doc:meta])* $name:ident($Request:ident) -> $Response:ident;)+) => {
        impl Client {$(
            $(#[$doc])*
            pub fn $name(&self, request: v1::$Request) -> BoxFuture<'_, Result<v1::$Response>> {
                Box::pin(async move {
                    let action = match request.is_validate_only() {
                        true => concat!("validate_", stringify!($name)),
                        false => stringify!($name),
                    };
                    let grant = self.0.authorize_request(action, &request)?;
                    let work = pin!(async {
                        let _running = self.0.reader_memory().overdraw(CALL_BYTES);
                        // In a box, so that an operation takes no memory while it waits for its place.
                        Box::pin(self.0.$name(request)).await
                    });
                    grant.end(self.run(stringify!($name), work).await)
                })
            }
        )+}

        #[cfg(test)]
        pub(super) const CALLS: &[super::tests::Row] = &[$((stringify!($name), |client, _| {
            Box::pin(async move { format!("{:?}", client.$name(v1::$Request::default()).await) })
        }),)+];
    };
}

/// Defines operations whose answers carry records, which count against the quota of consumers. They change nothing that
/// lasts, and some of them wait, so they end as soon as a permission is withdrawn.
macro_rules! deliveries {
    ($($(#[$doc:meta])* $name:ident($Request:ident $(, $size:ident)?) -> $Response:ty, $bytes:expr;)+) => {
        impl Client {$(
            $(#[$doc])*
            pub fn $name(&self, request: v1::$Request) -> BoxFuture<'_, Result<$Response>> {
                Box::pin(async move {
                    self.0.hold(stringify!($name), &request)?;
                    self.0.check_consumer_quota()?;
                    $(let mut request = request; self.0.limit_answers(&mut request.$size);)?
                    let answer = self.0.while_allowed(self.0.$name(request)).await?;
                    let bytes: fn(&$Response) -> usize = $bytes;
                    self.0.pay(QuotaKind::ConsumerByteRate, || bytes(&answer)).await;
                    Ok(answer)
                })
            }
        )+}

        #[cfg(test)]
        pub(super) const DELIVERIES: &[super::tests::Row] = &[$((stringify!($name), |client, _| {
            Box::pin(async move { format!("{:?}", client.$name(v1::$Request::default()).await) })
        }),)+];
    };
}

deliveries! {
    /// Reads records once.
    read(ReadRequest, bytes_max) -> Answer<v1::ReadResponse>, |answer| answer.message.encoded_len();
    /// Returns the messages of a queue that are available now, or the first ones that arrive.
    receive_messages(ReceiveRequest) -> v1::ReceiveResponse, Message::encoded_len;
    /// Returns messages of a queue without leasing them.
    peek_queue(PeekQueueRequest) -> v1::PeekQueueResponse, Message::encoded_len;
    /// Lists dead letters.
    list_dead(ListDeadRequest) -> v1::ListDeadResponse, Message::encoded_len;
    /// Returns the status of a message in a queue, and the result that its worker left. May wait for its end.
    describe_message(DescribeMessageRequest) -> v1::DescribeMessageResponse, Message::encoded_len;
}

calls! {
    /// Allocates the id of a producer whose retries are stored once.
    init_producer(InitProducerRequest) -> InitProducerResponse;
    /// Starts an instance of a transactional producer, and fences the earlier one.
    init_transactional_producer(InitTransactionsRequest) -> InitTransactionsResponse;
    /// Adds partitions of one topic to a transaction.
    add_transaction_partitions(AddPartitionsToTransactionRequest) -> AddPartitionsToTransactionResponse;
    /// Adds offsets of a consumer group to a transaction.
    add_transaction_offsets(AddOffsetsToTransactionRequest) -> AddOffsetsToTransactionResponse;
    /// Commits or aborts a transaction, and returns the producer of the next one.
    finish_transaction(EndTransactionRequest) -> EndTransactionResponse;
    /// Returns the offsets of positions in partitions of a topic.
    lookup_offsets(LookupOffsetsRequest) -> LookupOffsetsResponse;
    /// Commits offsets for a consumer group without members.
    commit_offsets(CommitOffsetsRequest) -> CommitOffsetsResponse;
    /// Lists the consumer groups of all coordinators, or of the one that another node requests.
    list_groups(ListGroupsRequest) -> ListGroupsResponse;
    /// Describes a consumer group: its members, its committed offsets and its lag.
    describe_group(DescribeGroupRequest) -> DescribeGroupResponse;
    /// Sets the committed offsets of a consumer group to a position, or shifts them.
    seek_group(SeekGroupRequest) -> SeekGroupResponse;
    /// Deletes a consumer group without members.
    delete_group(DeleteGroupRequest) -> DeleteGroupResponse;
    /// Deletes committed offsets of a consumer group.
    delete_offsets(DeleteOffsetsRequest) -> DeleteOffsetsResponse;
    /// Removes a member from its consumer group.
    fence_member(FenceMemberRequest) -> FenceMemberResponse;
    /// Settles messages, whether they came from [`Client::receive_messages`] or from a worker's stream.
    settle_messages(SettleRequest) -> SettleResponse;
    /// Creates a queue group or changes its settings. All partitions get the settings of the first partition, with the
    /// changes.
    set_queue(SetQueueRequest) -> SetQueueResponse;
    /// Deletes a queue group.
    delete_queue(DeleteQueueRequest) -> DeleteQueueResponse;
    /// Lists the queue groups of one topic or of all topics, as known to the first partition unless the request names
    /// another.
    list_queues(ListQueuesRequest) -> ListQueuesResponse;
    /// Describes a queue group: its settings, and the state of each partition.
    describe_queue(DescribeQueueRequest) -> DescribeQueueResponse;
    /// Stops the delivery of messages.
    pause_queue(PauseQueueRequest) -> PauseQueueResponse;
    /// Starts the delivery of messages again.
    resume_queue(ResumeQueueRequest) -> ResumeQueueResponse;
    /// Cancels all messages that wait in a queue group.
    purge_queue(PurgeQueueRequest) -> PurgeQueueResponse;
    /// Changes the time at which a message is delivered.
    reschedule_message(RescheduleRequest) -> RescheduleResponse;
    cancel_message(CancelRequest) -> CancelResponse;
    /// Has dead letters delivered again.
    redrive(MoveDeadRequest) -> MoveDeadResponse;
    /// Drops dead letters.
    drop_dead(MoveDeadRequest) -> MoveDeadResponse;
    /// Finds messages by offset, key or id, with their status in each queue group.
    locate_messages(LocateRequest) -> LocateResponse;
    /// Lists all topics that the client may see.
    list_topics(ListTopicsRequest) -> ListTopicsResponse;
    /// Describes a topic: its settings, and the status of each replica.
    describe_topic(DescribeTopicRequest) -> DescribeTopicResponse;
    /// Describes the cluster and its nodes.
    describe_cluster(DescribeClusterRequest) -> DescribeClusterResponse;
    /// Returns the resource usage of a node.
    node_usage(NodeUsageRequest) -> NodeUsageResponse;
    /// Lists the problems of the cluster, or those that it would have without one of its nodes.
    cluster_health(ClusterHealthRequest) -> ClusterHealthResponse;
    /// Sets the state of a node: active, draining or decommissioning.
    set_node_state(SetNodeStateRequest) -> SetNodeStateResponse;
    /// Moves all replicas of a node to another one.
    replace_node(ReplaceNodeRequest) -> ReplaceNodeResponse;
    /// Removes a node that holds no replicas.
    remove_node(RemoveNodeRequest) -> RemoveNodeResponse;
    /// Starts to balance replicas and leaders over the nodes, and returns the first steps.
    balance(BalanceRequest) -> BalanceResponse;
    /// Changes the preferred leader of a partition.
    transfer_leader(TransferLeaderRequest) -> TransferLeaderResponse;
    /// Moves the replicas of a partition to other nodes.
    move_replicas(MoveReplicasRequest) -> MoveReplicasResponse;
    /// Cancels the move of a partition.
    cancel_move(CancelMoveRequest) -> CancelMoveResponse;
    create_user(CreateUserRequest) -> CreateUserResponse;
    /// Replaces the password of a user.
    set_password(SetPasswordRequest) -> SetPasswordResponse;
    /// Gives a user these roles, and no others.
    set_roles(SetRolesRequest) -> SetRolesResponse;
    delete_user(DeleteUserRequest) -> DeleteUserResponse;
    list_users(ListUsersRequest) -> ListUsersResponse;
    remove_rules(RemoveRulesRequest) -> RemoveRulesResponse;
    /// Creates a token, and returns it. The cluster keeps only its hash.
    create_token(CreateTokenRequest) -> CreateTokenResponse;
    /// Withdraws a token.
    delete_token(DeleteTokenRequest) -> DeleteTokenResponse;
    /// Lists the tokens, sorted by name.
    list_tokens(ListTokensRequest) -> ListTokensResponse;
    /// Creates an access key, and returns it with its secret.
    create_access_key(CreateAccessKeyRequest) -> CreateAccessKeyResponse;
    /// Withdraws an access key.
    delete_access_key(DeleteAccessKeyRequest) -> DeleteAccessKeyResponse;
    /// Lists the access keys, sorted by name.
    list_access_keys(ListAccessKeysRequest) -> ListAccessKeysResponse;
    /// Brings back a deleted topic from the bucket.
    restore_topic(RestoreTopicRequest) -> RestoreTopicResponse;
    /// Lists the topics that can be restored, the last deleted one first.
    list_deleted_topics(ListDeletedTopicsRequest) -> ListDeletedTopicsResponse;
    /// Creates or replaces a webhook, and creates its queue group if that is missing.
    set_webhook(SetWebhookRequest) -> SetWebhookResponse;
    /// Deletes a webhook. Its queue group stays.
    delete_webhook(DeleteWebhookRequest) -> DeleteWebhookResponse;
    /// Makes a test call from the node that runs a webhook, and waits for up to the webhook's timeout.
    test_webhook(TestWebhookRequest) -> TestWebhookResponse;
    /// Replaces the secret of a webhook. Earlier secrets also sign until the end of the overlap.
    rotate_webhook_secret(RotateWebhookSecretRequest) -> RotateWebhookSecretResponse;
    /// Lists the transactions of the cluster that have not ended.
    list_transactions(ListTransactionsRequest) -> ListTransactionsResponse;
    /// Describes the newest transaction of an id.
    describe_transaction(DescribeTransactionRequest) -> DescribeTransactionResponse;
    /// Aborts the open transaction of an id in all its partitions.
    abort_transaction(AbortTransactionRequest) -> AbortTransactionResponse;
    list_virtual_hosts(ListVirtualHostsRequest) -> ListVirtualHostsResponse;
    /// Creates a virtual host unless it exists.
    declare_virtual_host(DeclareVirtualHostRequest) -> RoutingChange;
    /// Deletes an existing virtual host with everything in it.
    remove_virtual_host(RemoveVirtualHostRequest) -> RoutingChange;
    list_policies(ListPoliciesRequest) -> ListPoliciesResponse;
    /// Creates or replaces a policy.
    set_policy(Policy) -> SetPolicyResponse;
    /// Deletes an existing policy.
    remove_policy(RemovePolicyRequest) -> RoutingChange;
    list_exchanges(ListExchangesRequest) -> ListExchangesResponse;
    /// Creates an exchange unless it exists.
    declare_exchange(Exchange) -> RoutingChange;
    /// Deletes an existing exchange with its bindings.
    remove_exchange(RemoveExchangeRequest) -> RoutingChange;
    list_bindings(ListBindingsRequest) -> ListBindingsResponse;
    /// Creates a binding unless it exists.
    declare_binding(Binding) -> RoutingChange;
    /// Deletes an existing binding.
    remove_binding(RemoveBindingRequest) -> RoutingChange;
    /// Returns where a message would go.
    lookup_route(LookupRouteRequest) -> LookupRouteResponse;
    list_named_queues(ListNamedQueuesRequest) -> ListNamedQueuesResponse;
    /// Lists the AMQP connections of all nodes, or those of this one for another node.
    list_connections(ListConnectionsRequest) -> ListConnectionsResponse;
    /// Creates a durable queue of AMQP unless it exists.
    declare_named_queue(DeclareNamedQueueRequest) -> RoutingChange;
    remove_named_queue(RemoveNamedQueueRequest) -> RoutingChange;
    publish_to_exchange(PublishToExchangeRequest) -> PublishToExchangeResponse;
    /// Returns the one queue that a name stands for.
    lookup_queue(LookupQueueRequest) -> QueueListing;
    /// Returns the consumers of a queue, its bindings, its declaration and its dead-letter target.
    describe_queue_setup(DescribeQueueSetupRequest) -> QueueSetup;
    /// Has the topic of a queue keep finished messages, or free them.
    set_queue_history(SetQueueHistoryRequest) -> SetQueueHistoryResponse;
    /// Delivers finished messages again, for about a second.
    replay(ReplayRequest) -> ReplayResponse;
    /// Searches all topics that the client may read for a message id.
    locate_anywhere(LocateAnywhereRequest) -> LocateAnywhereResponse;
    list_queue_conditions(ListQueueConditionsRequest) -> ListQueueConditionsResponse;
    /// Lists the connections of all protocols.
    list_clients(ListClientsRequest) -> ListClientsResponse;
    close_client(CloseClientRequest) -> CloseClientResponse;
    create_mirror(CreateMirrorRequest) -> MirrorPlan;
    update_mirror(UpdateMirrorRequest) -> MirrorPlan;
    delete_mirror(DeleteMirrorRequest) -> DeleteMirrorResponse;
    steer_mirror(SteerMirrorRequest) -> SteerMirrorResponse;
    list_mirrors(ListMirrorsRequest) -> ListMirrorsResponse;
    read_mirror_comparison(ReadMirrorComparisonRequest) -> MirrorComparison;
}
