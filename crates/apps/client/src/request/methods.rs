//! The requests with one answer, and the method of the API that each of them calls.

use std::sync::Arc;

use highwater_proto::untyped::AnyRequest;
use highwater_proto::{Method, methods, v1};
use prost::Message;

/// A request with one answer.
pub(crate) trait UnaryRequest {
    type Answer: Message + Default;
    /// The method's name, for error texts.
    const METHOD: &'static str;
    /// The method's path in HTTP/2.
    const PATH: &'static str;

    fn erased(self) -> AnyRequest;
}

macro_rules! methods {
    ($($method:ident, $CONSTANT:ident($Request:ident) -> $Answer:ident;)*) => {$(
        impl UnaryRequest for v1::$Request {
            type Answer = v1::$Answer;
            const METHOD: &'static str = stringify!($method);
            // The annotation makes a row with the wrong messages a compile error.
            const PATH: &'static str = Method::<Self, v1::$Answer>::path(methods::$CONSTANT);

            fn erased(self) -> AnyRequest {
                Arc::new(self)
            }
        }
    )*};
}

methods! {
    create_topic, CREATE_TOPIC(CreateTopicRequest) -> CreateTopicResponse;
    delete_topic, DELETE_TOPIC(DeleteTopicRequest) -> DeleteTopicResponse;
    restore_topic, RESTORE_TOPIC(RestoreTopicRequest) -> RestoreTopicResponse;
    list_deleted_topics, LIST_DELETED_TOPICS(ListDeletedTopicsRequest) -> ListDeletedTopicsResponse;
    alter_topic, ALTER_TOPIC(AlterTopicRequest) -> AlterTopicResponse;
    list_topics, LIST_TOPICS(ListTopicsRequest) -> ListTopicsResponse;
    describe_topic, DESCRIBE_TOPIC(DescribeTopicRequest) -> DescribeTopicResponse;
    describe_cluster, DESCRIBE_CLUSTER(DescribeClusterRequest) -> DescribeClusterResponse;
    node_usage, NODE_USAGE(NodeUsageRequest) -> NodeUsageResponse;
    cluster_health, CLUSTER_HEALTH(ClusterHealthRequest) -> ClusterHealthResponse;
    set_node_state, SET_NODE_STATE(SetNodeStateRequest) -> SetNodeStateResponse;
    replace_node, REPLACE_NODE(ReplaceNodeRequest) -> ReplaceNodeResponse;
    remove_node, REMOVE_NODE(RemoveNodeRequest) -> RemoveNodeResponse;
    balance, BALANCE(BalanceRequest) -> BalanceResponse;
    transfer_leader, TRANSFER_LEADER(TransferLeaderRequest) -> TransferLeaderResponse;
    move_replicas, MOVE_REPLICAS(MoveReplicasRequest) -> MoveReplicasResponse;
    cancel_move, CANCEL_MOVE(CancelMoveRequest) -> CancelMoveResponse;
    create_user, CREATE_USER(CreateUserRequest) -> CreateUserResponse;
    set_password, SET_PASSWORD(SetPasswordRequest) -> SetPasswordResponse;
    set_roles, SET_ROLES(SetRolesRequest) -> SetRolesResponse;
    delete_user, DELETE_USER(DeleteUserRequest) -> DeleteUserResponse;
    list_users, LIST_USERS(ListUsersRequest) -> ListUsersResponse;
    add_rules, ADD_RULES(AddRulesRequest) -> AddRulesResponse;
    remove_rules, REMOVE_RULES(RemoveRulesRequest) -> RemoveRulesResponse;
    list_rules, LIST_RULES(ListRulesRequest) -> ListRulesResponse;
    create_token, CREATE_TOKEN(CreateTokenRequest) -> CreateTokenResponse;
    delete_token, DELETE_TOKEN(DeleteTokenRequest) -> DeleteTokenResponse;
    list_tokens, LIST_TOKENS(ListTokensRequest) -> ListTokensResponse;
    create_access_key, CREATE_ACCESS_KEY(CreateAccessKeyRequest) -> CreateAccessKeyResponse;
    delete_access_key, DELETE_ACCESS_KEY(DeleteAccessKeyRequest) -> DeleteAccessKeyResponse;
    list_access_keys, LIST_ACCESS_KEYS(ListAccessKeysRequest) -> ListAccessKeysResponse;
    set_webhook, SET_WEBHOOK(SetWebhookRequest) -> SetWebhookResponse;
    delete_webhook, DELETE_WEBHOOK(DeleteWebhookRequest) -> DeleteWebhookResponse;
    list_webhooks, LIST_WEBHOOKS(ListWebhooksRequest) -> ListWebhooksResponse;
    describe_webhook, DESCRIBE_WEBHOOK(DescribeWebhookRequest) -> DescribeWebhookResponse;
    list_webhook_calls, LIST_WEBHOOK_CALLS(ListWebhookCallsRequest) -> ListWebhookCallsResponse;
    test_webhook, TEST_WEBHOOK(TestWebhookRequest) -> TestWebhookResponse;
    rotate_webhook_secret, ROTATE_WEBHOOK_SECRET(RotateWebhookSecretRequest) -> RotateWebhookSecretResponse;
    list_transactions, LIST_TRANSACTIONS(ListTransactionsRequest) -> ListTransactionsResponse;
    describe_transaction, DESCRIBE_TRANSACTION(DescribeTransactionRequest) -> DescribeTransactionResponse;
    abort_transaction, ABORT_TRANSACTION(AbortTransactionRequest) -> AbortTransactionResponse;
    alter_quota, ALTER_QUOTA(AlterQuotaRequest) -> AlterQuotaResponse;
    list_quotas, LIST_QUOTAS(ListQuotasRequest) -> ListQuotasResponse;
    commit_offsets, COMMIT_OFFSETS(CommitOffsetsRequest) -> CommitOffsetsResponse;
    list_groups, LIST_GROUPS(ListGroupsRequest) -> ListGroupsResponse;
    describe_group, DESCRIBE_GROUP(DescribeGroupRequest) -> DescribeGroupResponse;
    seek_group, SEEK_GROUP(SeekGroupRequest) -> SeekGroupResponse;
    delete_group, DELETE_GROUP(DeleteGroupRequest) -> DeleteGroupResponse;
    delete_offsets, DELETE_OFFSETS(DeleteOffsetsRequest) -> DeleteOffsetsResponse;
    fence_member, FENCE_MEMBER(FenceMemberRequest) -> FenceMemberResponse;
    init_producer, INIT_PRODUCER(InitProducerRequest) -> InitProducerResponse;
    init_transactions, INIT_TRANSACTIONS(InitTransactionsRequest) -> InitTransactionsResponse;
    add_partitions_to_transaction, ADD_PARTITIONS_TO_TRANSACTION(AddPartitionsToTransactionRequest)
        -> AddPartitionsToTransactionResponse;
    add_offsets_to_transaction, ADD_OFFSETS_TO_TRANSACTION(AddOffsetsToTransactionRequest)
        -> AddOffsetsToTransactionResponse;
    end_transaction, END_TRANSACTION(EndTransactionRequest) -> EndTransactionResponse;
    receive, RECEIVE(ReceiveRequest) -> ReceiveResponse;
    settle, SETTLE(SettleRequest) -> SettleResponse;
    set_queue, SET_QUEUE(SetQueueRequest) -> SetQueueResponse;
    delete_queue, DELETE_QUEUE(DeleteQueueRequest) -> DeleteQueueResponse;
    list_queues, LIST_QUEUES(ListQueuesRequest) -> ListQueuesResponse;
    describe_queue, DESCRIBE_QUEUE(DescribeQueueRequest) -> DescribeQueueResponse;
    peek_queue, PEEK_QUEUE(PeekQueueRequest) -> PeekQueueResponse;
    pause_queue, PAUSE_QUEUE(PauseQueueRequest) -> PauseQueueResponse;
    resume_queue, RESUME_QUEUE(ResumeQueueRequest) -> ResumeQueueResponse;
    purge_queue, PURGE_QUEUE(PurgeQueueRequest) -> PurgeQueueResponse;
    reschedule, RESCHEDULE(RescheduleRequest) -> RescheduleResponse;
    cancel, CANCEL(CancelRequest) -> CancelResponse;
    list_dead, LIST_DEAD(ListDeadRequest) -> ListDeadResponse;
    redrive, REDRIVE(MoveDeadRequest) -> MoveDeadResponse;
    locate, LOCATE(LocateRequest) -> LocateResponse;
    describe_message, DESCRIBE_MESSAGE(DescribeMessageRequest) -> DescribeMessageResponse;
    lookup_offsets, LOOKUP_OFFSETS(LookupOffsetsRequest) -> LookupOffsetsResponse;
    list_virtual_hosts, LIST_VIRTUAL_HOSTS(ListVirtualHostsRequest) -> ListVirtualHostsResponse;
    declare_virtual_host, DECLARE_VIRTUAL_HOST(DeclareVirtualHostRequest) -> RoutingChange;
    remove_virtual_host, REMOVE_VIRTUAL_HOST(RemoveVirtualHostRequest) -> RoutingChange;
    list_policies, LIST_POLICIES(ListPoliciesRequest) -> ListPoliciesResponse;
    set_policy, SET_POLICY(Policy) -> SetPolicyResponse;
    remove_policy, REMOVE_POLICY(RemovePolicyRequest) -> RoutingChange;
    list_exchanges, LIST_EXCHANGES(ListExchangesRequest) -> ListExchangesResponse;
    declare_exchange, DECLARE_EXCHANGE(Exchange) -> RoutingChange;
    remove_exchange, REMOVE_EXCHANGE(RemoveExchangeRequest) -> RoutingChange;
    list_bindings, LIST_BINDINGS(ListBindingsRequest) -> ListBindingsResponse;
    declare_binding, DECLARE_BINDING(Binding) -> RoutingChange;
    remove_binding, REMOVE_BINDING(RemoveBindingRequest) -> RoutingChange;
    lookup_route, LOOKUP_ROUTE(LookupRouteRequest) -> LookupRouteResponse;
    list_named_queues, LIST_NAMED_QUEUES(ListNamedQueuesRequest) -> ListNamedQueuesResponse;
    list_connections, LIST_CONNECTIONS(ListConnectionsRequest) -> ListConnectionsResponse;
    export_definitions, EXPORT_DEFINITIONS(ExportDefinitionsRequest) -> ExportDefinitionsResponse;
    declare_named_queue, DECLARE_NAMED_QUEUE(DeclareNamedQueueRequest) -> RoutingChange;
    remove_named_queue, REMOVE_NAMED_QUEUE(RemoveNamedQueueRequest) -> RoutingChange;
    publish_to_exchange, PUBLISH_TO_EXCHANGE(PublishToExchangeRequest) -> PublishToExchangeResponse;
    lookup_queue, LOOKUP_QUEUE(LookupQueueRequest) -> QueueListing;
    describe_queue_setup, DESCRIBE_QUEUE_SETUP(DescribeQueueSetupRequest) -> QueueSetup;
    set_queue_history, SET_QUEUE_HISTORY(SetQueueHistoryRequest) -> SetQueueHistoryResponse;
    replay, REPLAY(ReplayRequest) -> ReplayResponse;
    locate_anywhere, LOCATE_ANYWHERE(LocateAnywhereRequest) -> LocateAnywhereResponse;
    list_clients, LIST_CLIENTS(ListClientsRequest) -> ListClientsResponse;
    close_client, CLOSE_CLIENT(CloseClientRequest) -> CloseClientResponse;
    create_mirror, CREATE_MIRROR(CreateMirrorRequest) -> MirrorPlan;
    update_mirror, UPDATE_MIRROR(UpdateMirrorRequest) -> MirrorPlan;
    delete_mirror, DELETE_MIRROR(DeleteMirrorRequest) -> DeleteMirrorResponse;
    steer_mirror, STEER_MIRROR(SteerMirrorRequest) -> SteerMirrorResponse;
    list_mirrors, LIST_MIRRORS(ListMirrorsRequest) -> ListMirrorsResponse;
    read_mirror_comparison, READ_MIRROR_COMPARISON(ReadMirrorComparisonRequest) -> MirrorComparison;
    import_definitions, IMPORT_DEFINITIONS(ImportDefinitionsRequest) -> ImportDefinitionsResponse;
}

/// Drops dead messages. It has its own type, because the request to redrive them has the same message.
#[derive(Clone, Debug)]
pub(crate) struct DropDead(pub(crate) v1::MoveDeadRequest);

impl UnaryRequest for DropDead {
    type Answer = v1::MoveDeadResponse;
    const METHOD: &'static str = "drop_dead";
    const PATH: &'static str = methods::DROP_DEAD.path();

    fn erased(self) -> AnyRequest {
        Arc::new(self.0)
    }
}
