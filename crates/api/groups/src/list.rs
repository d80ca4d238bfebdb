//! Lists the consumer groups of all coordinators.

use futures_util::future::try_join_all;
use highwater_api_core::answer_places::Places;
use highwater_api_core::coordinators;
use highwater_api_core::error::{ApiError, Result};
use highwater_broker::coordinator::CoordinatorHandle;
use highwater_groups::consumer::command::{GroupState, Listing};
use highwater_groups::consumer::{Answer, Command, GroupId};
use highwater_proto::{methods, v1};
use highwater_types::{NodeId, PartitionId, TopicPartition};

use crate::{GroupService, mismatched};

impl GroupService {
    /// Lists the consumer groups of all coordinators, or of the one that another node requests.
    pub async fn list_groups(&self, request: v1::ListGroupsRequest) -> Result<v1::ListGroupsResponse> {
        self.take_answer_place(Places::Groups).await?;
        let count = coordinators::count(&self.router).unwrap_or(0);
        let partitions: Vec<u32> = request.coordinator.map_or_else(|| (0..count).collect(), |one| vec![one]);
        let lists = partitions.into_iter().map(|partition| self.groups_of(partition, &request.states));
        let mut groups: Vec<_> = try_join_all(lists).await?.into_iter().flatten().collect();
        groups.retain(|listing| self.sees_group(&listing.group));
        groups.sort_by(|a, b| a.group.cmp(&b.group));
        Ok(v1::ListGroupsResponse { groups })
    }

    /// Lists the consumer groups of one coordinator.
    async fn groups_of(&self, coordinator: u32, states: &[i32]) -> Result<Vec<v1::GroupListing>> {
        let topic = self.router.topic(&coordinators::topic_name()?)?.id;
        let id = TopicPartition { topic, partition: PartitionId::new(coordinator) };
        let request = v1::ListGroupsRequest { states: states.to_vec(), coordinator: Some(coordinator) };
        let list = |handle: CoordinatorHandle| async move {
            let states = states.iter().map(|state| state_of(*state)).collect::<Result<Vec<_>>>()?;
            let found = list_at(&handle, states).await?;
            Ok(v1::ListGroupsResponse { groups: listings(&handle, self.router.node(), found) })
        };
        Ok(self.at_coordinator(id, methods::LIST_GROUPS, &request, list).await?.groups)
    }
}

/// Lists the consumer groups of a coordinator that are in these states; none selects all.
pub(crate) async fn list_at(handle: &CoordinatorHandle, states: Vec<GroupState>) -> Result<Vec<Listing>> {
    handle.confirm().await?;
    match handle.ask(Command::ListGroups { states }).await? {
        Answer::List(found) => Ok(found),
        other => Err(mismatched(&other)),
    }
}

fn listings(handle: &CoordinatorHandle, node: NodeId, groups: Vec<Listing>) -> Vec<v1::GroupListing> {
    let image = handle.image();
    let members = |group: &GroupId| image.group(group).map_or(0, |group| group.members.len());
    let listing = |listing: Listing| v1::GroupListing {
        members: u32::try_from(members(&listing.group)).unwrap_or(u32::MAX),
        group: listing.group.to_string(),
        state: wire_state_of(listing.state).into(),
        protocol_type: listing.protocol_type.map(|kind| kind.to_string()).unwrap_or_default(),
        coordinator: node.get(),
    };
    groups.into_iter().map(listing).collect()
}

fn state_of(state: i32) -> Result<GroupState> {
    match v1::GroupState::try_from(state) {
        Ok(v1::GroupState::Empty) => Ok(GroupState::Empty),
        Ok(v1::GroupState::PreparingRebalance) => Ok(GroupState::PreparingRebalance),
        Ok(v1::GroupState::CompletingRebalance) => Ok(GroupState::CompletingRebalance),
        Ok(v1::GroupState::Stable) => Ok(GroupState::Stable),
        Ok(v1::GroupState::Dead) => Ok(GroupState::Dead),
        Ok(v1::GroupState::Unspecified) | Err(_) => {
            Err(ApiError::invalid(format!("{state} is not a valid group state")))
        }
    }
}

pub(crate) const fn wire_state_of(state: GroupState) -> v1::GroupState {
    match state {
        GroupState::Empty => v1::GroupState::Empty,
        GroupState::PreparingRebalance | GroupState::Assigning => v1::GroupState::PreparingRebalance,
        GroupState::CompletingRebalance | GroupState::Reconciling => v1::GroupState::CompletingRebalance,
        GroupState::Stable => v1::GroupState::Stable,
        GroupState::Dead => v1::GroupState::Dead,
    }
}
