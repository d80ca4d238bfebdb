//! The client of a request, and the calls that routes make for it. Each call is checked against the table of permissions.

use std::net::IpAddr;
use std::sync::Arc;

use axum::extract::FromRequestParts;
use axum::http::HeaderMap;
use axum::http::request::Parts;
use futures_util::future::BoxFuture;
use highwater_broker::service::login::Login;
use highwater_broker::service::permissions::Needs;
use highwater_broker::service::{Answer, ApiError, Caller, Origin, Publish, Published, Result, Service};
use highwater_broker::traces::TRACEPARENT;
use highwater_proto::v1;
use highwater_types::ErrorCode;

use crate::Context;
use crate::problem::Problem;

/// [`Client::redrive`] or [`Client::drop_dead`].
pub(crate) type MoveDead = fn(&Client, v1::MoveDeadRequest) -> BoxFuture<'_, Result<v1::MoveDeadResponse>>;

/// A client that the gate has let in. Cheap to clone.
#[derive(Clone)]
pub(crate) struct Client {
    /// The service, which does only what this client may.
    pub(crate) service: Arc<Service>,
    pub(crate) caller: Caller,
    pub(crate) login: Login,
    pub(crate) context: Arc<Context>,
}

impl<S: Sync> FromRequestParts<S> for Client {
    type Rejection = Problem;

    async fn from_request_parts(head: &mut Parts, _: &S) -> Result<Self, Problem> {
        Self::of(head)
    }
}

impl Client {
    pub(crate) fn new(context: Arc<Context>, login: Login, address: Option<IpAddr>, headers: &HeaderMap) -> Self {
        let service = match login == Login::Anonymous && !context.service.is_audited() {
            true => Arc::clone(&context.service),
            false => Arc::new(context.service.for_client(login.clone(), address)),
        };
        let span = service.traces.of_call(|| headers.get(TRACEPARENT)?.to_str().ok());
        Self { service, caller: Caller { address, origin: Origin::Client, span }, login, context }
    }

    pub(crate) fn of(head: &Parts) -> Result<Self, Problem> {
        let missing = || ApiError::new(ErrorCode::Unauthenticated, "this path needs a login").into();
        head.extensions.get().cloned().ok_or_else(missing)
    }

    /// Ends a call that waits as soon as the client loses a permission that the request needs.
    pub(crate) async fn while_allowed<T>(&self, request: &impl Needs, call: BoxFuture<'_, Result<T>>) -> Result<T> {
        self.service.check_in_stream(request)?;
        tokio::select! {
            biased;
            answer = call => answer,
            withdrawn = self.service.until_withdrawn() => Err(withdrawn),
        }
    }

    pub(crate) fn publish(&self, request: Publish) -> BoxFuture<'_, Result<Vec<Result<Published>>>> {
        Box::pin(self.service.publish(self.caller, request))
    }

    /// Publishes a request with a single message.
    pub(crate) async fn publish_one(&self, request: Publish) -> Result<Published> {
        self.service.publish_one(self.caller, request).await
    }
}

/// Gives the client a method for each of these functions of the service. Boxed, so that each is compiled once.
macro_rules! calls {
    ($($function:ident($Request:ident) -> $Answer:ty;)+) => {
        impl Client {$(
            pub(crate) fn $function(&self, request: v1::$Request) -> BoxFuture<'_, Result<$Answer>> {
                Box::pin(async move {
                    self.service.check_request(&request)?;
                    Arc::clone(&self.service).$function(self.caller, request).await
                })
            }
        )+}
    };
}

calls! {
    read(ReadRequest) -> Answer<v1::ReadResponse>;
    lookup_offsets(LookupOffsetsRequest) -> v1::LookupOffsetsResponse;
    describe_group(DescribeGroupRequest) -> v1::DescribeGroupResponse;
    seek_group(SeekGroupRequest) -> v1::SeekGroupResponse;
    commit_offsets(CommitOffsetsRequest) -> v1::CommitOffsetsResponse;
    receive_messages(ReceiveRequest) -> v1::ReceiveResponse;
    settle_messages(SettleRequest) -> v1::SettleResponse;
    set_queue(SetQueueRequest) -> v1::SetQueueResponse;
    delete_queue(DeleteQueueRequest) -> v1::DeleteQueueResponse;
    describe_queue(DescribeQueueRequest) -> v1::DescribeQueueResponse;
    describe_message(DescribeMessageRequest) -> v1::DescribeMessageResponse;
    peek_queue(PeekQueueRequest) -> v1::PeekQueueResponse;
    pause_queue(PauseQueueRequest) -> v1::PauseQueueResponse;
    resume_queue(ResumeQueueRequest) -> v1::ResumeQueueResponse;
    list_dead(ListDeadRequest) -> v1::ListDeadResponse;
    redrive(MoveDeadRequest) -> v1::MoveDeadResponse;
    drop_dead(MoveDeadRequest) -> v1::MoveDeadResponse;
    create_topic(CreateTopicRequest) -> v1::CreateTopicResponse;
    alter_topic(AlterTopicRequest) -> v1::AlterTopicResponse;
    delete_topic(DeleteTopicRequest) -> v1::DeleteTopicResponse;
    describe_topic(DescribeTopicRequest) -> v1::DescribeTopicResponse;
    describe_cluster(DescribeClusterRequest) -> v1::DescribeClusterResponse;
    cluster_health(ClusterHealthRequest) -> v1::ClusterHealthResponse;
    set_node_state(SetNodeStateRequest) -> v1::SetNodeStateResponse;
    balance(BalanceRequest) -> v1::BalanceResponse;
    move_replicas(MoveReplicasRequest) -> v1::MoveReplicasResponse;
    create_user(CreateUserRequest) -> v1::CreateUserResponse;
    set_password(SetPasswordRequest) -> v1::SetPasswordResponse;
    set_roles(SetRolesRequest) -> v1::SetRolesResponse;
    delete_user(DeleteUserRequest) -> v1::DeleteUserResponse;
    list_users(ListUsersRequest) -> v1::ListUsersResponse;
    add_rules(AddRulesRequest) -> v1::AddRulesResponse;
    remove_rules(RemoveRulesRequest) -> v1::RemoveRulesResponse;
    list_rules(ListRulesRequest) -> v1::ListRulesResponse;
}
