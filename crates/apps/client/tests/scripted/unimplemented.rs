//! Methods of the API that a test server does not support.

/// Implements methods of a service that only return the status `UNIMPLEMENTED`: `method(Request) -> Response;`.
///
/// The signature is the one to which `tonic::async_trait` expands an `async fn`, because that attribute does not see
/// into macros.
macro_rules! unimplemented_methods {
    ($($method:ident($Request:ident) -> $Response:ident;)*) => {$(
        fn $method<'life0, 'async_trait>(
            &'life0 self,
            _: tonic::Request<v1::$Request>,
        ) -> std::pin::Pin<
            Box<dyn Future<Output = Result<tonic::Response<v1::$Response>, tonic::Status>> + Send + 'async_trait>,
        >
        where
            'life0: 'async_trait,
            Self: 'async_trait,
        {
            Box::pin(async { Err(tonic::Status::unimplemented("not in this server")) })
        }
    )*};
}

/// Implements the methods for the nodes of a cluster.
macro_rules! unimplemented_operator_methods {
    () => {
        unimplemented_methods! {
            node_usage(NodeUsageRequest) -> NodeUsageResponse;
            restore_topic(RestoreTopicRequest) -> RestoreTopicResponse;
            list_deleted_topics(ListDeletedTopicsRequest) -> ListDeletedTopicsResponse;
            cluster_health(ClusterHealthRequest) -> ClusterHealthResponse;
            set_node_state(SetNodeStateRequest) -> SetNodeStateResponse;
            replace_node(ReplaceNodeRequest) -> ReplaceNodeResponse;
            remove_node(RemoveNodeRequest) -> RemoveNodeResponse;
            balance(BalanceRequest) -> BalanceResponse;
            stop_balance(StopBalanceRequest) -> StopBalanceResponse;
            set_autopilot(SetAutopilotRequest) -> SetAutopilotResponse;
            transfer_leader(TransferLeaderRequest) -> TransferLeaderResponse;
            move_replicas(MoveReplicasRequest) -> MoveReplicasResponse;
            cancel_move(CancelMoveRequest) -> CancelMoveResponse;
            create_user(CreateUserRequest) -> CreateUserResponse;
            set_password(SetPasswordRequest) -> SetPasswordResponse;
            set_roles(SetRolesRequest) -> SetRolesResponse;
            delete_user(DeleteUserRequest) -> DeleteUserResponse;
            list_users(ListUsersRequest) -> ListUsersResponse;
            add_rules(AddRulesRequest) -> AddRulesResponse;
            remove_rules(RemoveRulesRequest) -> RemoveRulesResponse;
            list_rules(ListRulesRequest) -> ListRulesResponse;
            create_token(CreateTokenRequest) -> CreateTokenResponse;
            delete_token(DeleteTokenRequest) -> DeleteTokenResponse;
            list_tokens(ListTokensRequest) -> ListTokensResponse;
            create_access_key(CreateAccessKeyRequest) -> CreateAccessKeyResponse;
            delete_access_key(DeleteAccessKeyRequest) -> DeleteAccessKeyResponse;
            list_access_keys(ListAccessKeysRequest) -> ListAccessKeysResponse;
            list_transactions(ListTransactionsRequest) -> ListTransactionsResponse;
            describe_transaction(DescribeTransactionRequest) -> DescribeTransactionResponse;
            abort_transaction(AbortTransactionRequest) -> AbortTransactionResponse;
            alter_quota(AlterQuotaRequest) -> AlterQuotaResponse;
            list_quotas(ListQuotasRequest) -> ListQuotasResponse;
            set_webhook(SetWebhookRequest) -> SetWebhookResponse;
            delete_webhook(DeleteWebhookRequest) -> DeleteWebhookResponse;
            list_webhooks(ListWebhooksRequest) -> ListWebhooksResponse;
            describe_webhook(DescribeWebhookRequest) -> DescribeWebhookResponse;
            list_webhook_calls(ListWebhookCallsRequest) -> ListWebhookCallsResponse;
            test_webhook(TestWebhookRequest) -> TestWebhookResponse;
            rotate_webhook_secret(RotateWebhookSecretRequest) -> RotateWebhookSecretResponse;
        }
    };
}

pub(crate) use {unimplemented_methods, unimplemented_operator_methods};
