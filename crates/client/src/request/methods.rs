//! The requests with one answer, and the method of the API that each of them calls.

use highwater_proto::v1;
use highwater_proto::v1::admin_service_client::AdminServiceClient;
use highwater_proto::v1::group_service_client::GroupServiceClient;
use highwater_proto::v1::produce_service_client::ProduceServiceClient;
use highwater_proto::v1::read_service_client::ReadServiceClient;
use tonic::{Response, Status};

use crate::channel::Channel;
use crate::queue::queue_service;

/// A request with one answer.
pub(crate) trait UnaryRequest: Clone + Send + Sync {
    type Answer: Send;
    /// The method's name, for error texts.
    const METHOD: &'static str;

    fn send(self, channel: Channel) -> impl Future<Output = Result<Response<Self::Answer>, Status>> + Send;
}

macro_rules! methods {
    ($($client:expr => { $($method:ident($Request:ident) -> $Answer:ident;)* })*) => {$($(
        impl UnaryRequest for v1::$Request {
            type Answer = v1::$Answer;
            const METHOD: &'static str = stringify!($method);

            async fn send(self, channel: Channel) -> Result<Response<v1::$Answer>, Status> {
                $client(channel).$method(self).await
            }
        }
    )*)*};
}

methods! {
    AdminServiceClient::new => {
        create_topic(CreateTopicRequest) -> CreateTopicResponse;
        delete_topic(DeleteTopicRequest) -> DeleteTopicResponse;
        alter_topic(AlterTopicRequest) -> AlterTopicResponse;
        list_topics(ListTopicsRequest) -> ListTopicsResponse;
        describe_topic(DescribeTopicRequest) -> DescribeTopicResponse;
        describe_cluster(DescribeClusterRequest) -> DescribeClusterResponse;
        node_usage(NodeUsageRequest) -> NodeUsageResponse;
        cluster_health(ClusterHealthRequest) -> ClusterHealthResponse;
        set_node_state(SetNodeStateRequest) -> SetNodeStateResponse;
        replace_node(ReplaceNodeRequest) -> ReplaceNodeResponse;
        remove_node(RemoveNodeRequest) -> RemoveNodeResponse;
        balance(BalanceRequest) -> BalanceResponse;
        transfer_leader(TransferLeaderRequest) -> TransferLeaderResponse;
        move_replicas(MoveReplicasRequest) -> MoveReplicasResponse;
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
        list_transactions(ListTransactionsRequest) -> ListTransactionsResponse;
        describe_transaction(DescribeTransactionRequest) -> DescribeTransactionResponse;
        abort_transaction(AbortTransactionRequest) -> AbortTransactionResponse;
        alter_quota(AlterQuotaRequest) -> AlterQuotaResponse;
        list_quotas(ListQuotasRequest) -> ListQuotasResponse;
    }
    GroupServiceClient::new => {
        commit_offsets(CommitOffsetsRequest) -> CommitOffsetsResponse;
        list_groups(ListGroupsRequest) -> ListGroupsResponse;
        describe_group(DescribeGroupRequest) -> DescribeGroupResponse;
        seek_group(SeekGroupRequest) -> SeekGroupResponse;
        delete_group(DeleteGroupRequest) -> DeleteGroupResponse;
        delete_offsets(DeleteOffsetsRequest) -> DeleteOffsetsResponse;
        fence_member(FenceMemberRequest) -> FenceMemberResponse;
    }
    ProduceServiceClient::new => {
        init_producer(InitProducerRequest) -> InitProducerResponse;
    }
    queue_service => {
        receive(ReceiveRequest) -> ReceiveResponse;
        settle(SettleRequest) -> SettleResponse;
        set_queue(SetQueueRequest) -> SetQueueResponse;
        delete_queue(DeleteQueueRequest) -> DeleteQueueResponse;
        list_queues(ListQueuesRequest) -> ListQueuesResponse;
        describe_queue(DescribeQueueRequest) -> DescribeQueueResponse;
        peek_queue(PeekQueueRequest) -> PeekQueueResponse;
        pause_queue(PauseQueueRequest) -> PauseQueueResponse;
        resume_queue(ResumeQueueRequest) -> ResumeQueueResponse;
        reschedule(RescheduleRequest) -> RescheduleResponse;
        cancel(CancelRequest) -> CancelResponse;
        list_dead(ListDeadRequest) -> ListDeadResponse;
        redrive(MoveDeadRequest) -> MoveDeadResponse;
        locate(LocateRequest) -> LocateResponse;
    }
    ReadServiceClient::new => {
        lookup_offsets(LookupOffsetsRequest) -> LookupOffsetsResponse;
    }
}

/// Drops dead messages. It has its own type, because the request to redrive them has the same message.
#[derive(Clone, Debug)]
pub(crate) struct DropDead(pub(crate) v1::MoveDeadRequest);

impl UnaryRequest for DropDead {
    type Answer = v1::MoveDeadResponse;
    const METHOD: &'static str = "drop_dead";

    async fn send(self, channel: Channel) -> Result<Response<v1::MoveDeadResponse>, Status> {
        queue_service(channel).drop_dead(self.0).await
    }
}
