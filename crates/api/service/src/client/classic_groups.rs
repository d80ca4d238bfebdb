//! The operations of the classic group protocol. Only the coordinator of a group answers them; the operations on groups in
//! `calls` are forwarded to it.

use futures_util::future::BoxFuture;
use highwater_api_core::coordinators;
use highwater_api_groups::CoordinatedGroup;
use highwater_metadata::Access;
use highwater_types::{NodeId, Operation, TopicId};

use super::Client;
use super::lookups::{group_id, of_group};
use crate::{
    GroupMembers, GroupOverview, JoinGroup, JoinOutcome, MemberAssignment, MemberIds, Membership, Rejection, Result,
    SyncGroup,
};

/// The members that were to leave a group, each with its result.
pub type LeftMembers = Vec<(MemberIds, Result<()>)>;

impl Client {
    /// Returns the node that coordinates a group; `None` while there is none.
    pub fn find_group_coordinator<'a>(&'a self, group: &'a str) -> BoxFuture<'a, Result<Option<NodeId>, Rejection>> {
        Box::pin(async move {
            self.permitted_group("find_group_coordinator", Operation::Describe, group)?;
            coordinators::node_of(&self.0, group).await.map_err(of_group)
        })
    }

    /// Joins the next generation of a group. Waits for the other members, or until the permission is withdrawn.
    pub fn join_group(&self, request: JoinGroup) -> BoxFuture<'_, Result<JoinOutcome, Rejection>> {
        const ACTION: &str = "join_group";
        Box::pin(async move {
            let id = group_id(&request.group)?;
            let join = async {
                self.0.hold_access(ACTION, &Access::group(Operation::Read, id.as_str()))?;
                let group = self.0.coordinated_group(id).await?;
                let subscription = request.subscribed_topics().map(|names| self.subscription_of(ACTION, &names));
                group.join(request, subscription).await
            };
            self.0.while_allowed(join).await.map_err(of_group)?
        })
    }

    /// Returns the assignment of a member. Waits for the leader of the group, which sends the assignments of all members,
    /// or until the permission is withdrawn.
    pub fn sync_group(&self, request: SyncGroup) -> BoxFuture<'_, Result<MemberAssignment, Rejection>> {
        Box::pin(async move {
            let id = group_id(&request.group)?;
            let sync = async {
                self.0.hold_access("sync_group", &Access::group(Operation::Read, id.as_str()))?;
                self.0.coordinated_group(id).await?.sync(request).await
            };
            self.0.while_allowed(sync).await.map_err(of_group)
        })
    }

    /// Keeps a member alive. The error says whether it has to join again.
    pub fn heartbeat<'a>(&'a self, group: &'a str, by: &'a Membership) -> BoxFuture<'a, Result<(), Rejection>> {
        Box::pin(async move {
            self.permitted_coordinator("heartbeat", Operation::Read, group).await?.heartbeat(by).await.map_err(of_group)
        })
    }

    /// Removes members from a group.
    pub fn leave_group<'a>(
        &'a self,
        group: &'a str,
        members: &'a [MemberIds],
    ) -> BoxFuture<'a, Result<LeftMembers, Rejection>> {
        Box::pin(async move {
            let group = self.permitted_coordinator("leave_group", Operation::Read, group).await?;
            group.leave(members).await.map_err(of_group)
        })
    }

    /// Lists the groups that this node coordinates and the client may see, sorted by name.
    pub fn list_coordinated_groups(&self) -> BoxFuture<'_, Result<Vec<GroupOverview>, Rejection>> {
        Box::pin(async move { self.0.group_overviews().await.map_err(of_group) })
    }

    pub fn describe_coordinated_group<'a>(&'a self, group: &'a str) -> BoxFuture<'a, Result<GroupMembers, Rejection>> {
        Box::pin(async move {
            let group = self.permitted_coordinator("describe_coordinated_group", Operation::Describe, group).await?;
            group.describe().await.map_err(of_group)
        })
    }

    /// Deletes a group without members, and its committed offsets or, for a share group, its queues.
    pub fn delete_coordinated_group<'a>(&'a self, group: &'a str) -> BoxFuture<'a, Result<(), Rejection>> {
        Box::pin(async move {
            let id = group_id(group)?;
            let needs = [Access::group(Operation::Delete, group)];
            let grant = self.0.authorize("delete_coordinated_group", &needs, &String::new).map_err(of_group)?;
            let delete = async { self.0.coordinated_group(id).await?.delete_of_any_kind().await };
            grant.end(delete.await).map_err(of_group)
        })
    }

    /// Returns a group with its coordinator, if the client may do this to the group and this node leads the coordinator.
    pub(super) async fn permitted_coordinator(
        &self,
        action: &'static str,
        operation: Operation,
        group: &str,
    ) -> Result<CoordinatedGroup<'_>, Rejection> {
        self.0.coordinated_group(self.permitted_group(action, operation, group)?).await.map_err(of_group)
    }

    /// Returns the ids of those topics that the client may see. Topics that do not exist yet are part of the next join.
    fn subscription_of(&self, action: &'static str, names: &[String]) -> Vec<TopicId> {
        let visible = names.iter().filter_map(|name| self.permitted_name(action, Operation::Describe, name).ok());
        let mut topics: Vec<TopicId> = visible.filter_map(|name| Some(self.0.router.topic(&name).ok()?.id)).collect();
        topics.sort_unstable();
        topics.dedup();
        topics
    }
}
