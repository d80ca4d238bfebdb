//! Consumer groups as a whole: describing, listing, deleting.

use std::collections::BTreeMap;

use super::Sessions;
use super::live::{LiveGroup, LiveMember, Phase};
use super::step::Step;
use crate::consumer::command::{
    Answer, DeleteGroupError, DescribeError, Description, GroupState, Listing, MemberDescription,
};
use crate::consumer::ids::{GroupId, Ticket};
use crate::consumer::image::GroupsImage;
use crate::consumer::limits;
use crate::consumer::record::GroupRecord;

impl Sessions {
    pub(super) fn describe(&self, image: &GroupsImage, id: &GroupId) -> Result<Description, DescribeError> {
        match (self.live.get(id), image.group(id)) {
            (Some(live), _) if live.phase != Phase::Dead => Ok(description_of(live)),
            (None, Some(known)) => {
                Ok(description_of(&LiveGroup::new(id.clone(), known.generation, known.protocol_type.clone())))
            }
            _ => Err(DescribeError::GroupNotFound(id.clone())),
        }
    }

    /// Returns the consumer groups in the given states, sorted by id.
    pub(super) fn list(&self, image: &GroupsImage, states: &[GroupState]) -> Vec<Listing> {
        let empty = image.groups().map(|(id, group)| (id, (GroupState::Empty, &group.protocol_type)));
        let live = self.live.iter().map(|(id, group)| (id, (group.state(), &group.protocol_type)));
        let groups: BTreeMap<_, _> = empty.chain(live).collect();
        let is_wanted = |state: GroupState| {
            state != GroupState::Dead && (states.is_empty() || states.contains(&state.in_classic_terms()))
        };
        let wanted = groups.into_iter().filter(|(_, (state, _))| is_wanted(*state));
        wanted.map(|(id, (state, kind))| Listing { group: id.clone(), state, protocol_type: kind.clone() }).collect()
    }

    pub(super) fn delete(&mut self, image: &GroupsImage, step: &mut Step<'_>, ticket: Ticket, id: &GroupId) {
        let result = match self.live.get(id) {
            Some(live) if live.has_members() => Err(DeleteGroupError::NotEmpty(id.clone())),
            Some(live) if live.phase == Phase::Dead || !live.is_recorded => {
                Err(DeleteGroupError::GroupNotFound(id.clone()))
            }
            None if image.group(id).is_none() => Err(DeleteGroupError::GroupNotFound(id.clone())),
            _ => Ok(()),
        };
        if result.is_ok() {
            let check_at = step.now().plus_ms(limits::SETTLE_MS);
            let live = self.make_live(image, id);
            live.reserved.clear();
            (live.phase, live.is_recorded, live.check_at) = (Phase::Dead, false, check_at);
            step.record(GroupRecord::GroupDeleted { group: id.clone() });
            self.reschedule(id);
        }
        step.answer(ticket, Answer::DeleteGroup(result));
    }
}

fn description_of(live: &LiveGroup) -> Description {
    let member = |LiveMember { member, target, .. }: &LiveMember| MemberDescription {
        id: member.id.clone(),
        instance: member.instance.clone(),
        client: member.client.clone(),
        subscription: member.subscription.clone(),
        metadata: live.protocol.as_ref().map(|name| member.metadata(name)).unwrap_or_default(),
        assignment: member.assignment.clone(),
        epoch: member.progress.epoch.unwrap_or(live.generation),
        is_classic: member.is_classic(),
        interest: member.interest.clone(),
        target: target.clone(),
    };
    Description {
        state: live.state(),
        generation: live.generation,
        protocol_type: live.protocol_type.clone(),
        protocol: live.protocol.clone(),
        leader: live.leader.clone(),
        members: live.members.values().map(member).collect(),
    }
}
