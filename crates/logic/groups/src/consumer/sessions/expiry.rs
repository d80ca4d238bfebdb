//! Events that become due with time: sessions and join rounds end, empty consumer groups are forgotten, offsets of unused
//! groups expire.

use highwater_types::{Timestamp, TopicPartition};

use super::Sessions;
use super::live::{InitialDelay, JoinRound, LiveGroup, LiveMember, Phase};
use super::step::Step;
use super::{member, rebalance};
use crate::consumer::ids::{GroupId, Moment};
use crate::consumer::image::{Group, GroupsImage};
use crate::consumer::limits;
use crate::consumer::record::GroupRecord;

impl Sessions {
    /// Handles the deadlines of a consumer group that was whose timer was just removed.
    pub(super) fn expire_group(&mut self, image: &GroupsImage, step: &mut Step<'_>, id: &GroupId) {
        let Some(group) = self.live.get_mut(id) else { return };
        group.scheduled = None;
        expire(group, step);
        group.check_at = step.now().plus_ms(limits::SETTLE_MS);
        match is_settled(group, image.group(id)) {
            true => self.forget(image, id),
            false => self.reschedule(id),
        }
    }

    fn forget(&mut self, image: &GroupsImage, id: &GroupId) {
        let decided = self.live.remove(id).and_then(|group| group.decided);
        if let (None, Some(decided)) = (image.group(id), decided) {
            self.floor = self.floor.max(decided);
        }
    }

    /// Runs one part of the sweep: removes expired offsets, and consumer groups that have nothing left.
    pub(super) fn sweep(&mut self, image: &GroupsImage, step: &mut Step<'_>) {
        let mut room = limits::EXPIRY_PARTITIONS_MAX;
        let mut last = None;
        let mut groups = image.groups_after(self.swept.as_ref());
        for (id, group) in groups.by_ref().take(limits::SWEEP_GROUPS_MAX) {
            let is_unused = |live: &LiveGroup| live.is_idle() && live.is_caught_up(group);
            let is_unused = group.members.is_empty() && self.live.get(id).is_none_or(is_unused);
            if is_unused {
                room = room.saturating_sub(expire_offsets(step, id, group, room));
            }
            last = Some(id.clone());
            if room == 0 {
                break;
            }
        }
        let is_done = groups.next().is_none();
        drop(groups);
        self.swept = last.filter(|_| !is_done);
        let pause_ms = if is_done { step.config.sweep_interval_ms } else { limits::SWEEP_PAUSE_MS };
        self.sweep_at = step.now().plus_ms(pause_ms);
    }
}

fn expire(group: &mut LiveGroup, step: &mut Step<'_>) {
    let now = step.now();
    group.reserved.retain(|_, until| *until > now);
    let is_sync_over = group.sync_deadline.is_some_and(|deadline| deadline <= now);
    let is_overdue = |entry: &LiveMember| {
        entry.deadline().is_some_and(|deadline| deadline <= now) || (is_sync_over && !entry.has_synced)
    };
    let overdue = group.members.values().filter(|entry| is_overdue(entry));
    let overdue = overdue.map(|entry| entry.member.id.clone()).collect();
    if is_sync_over {
        group.sync_deadline = None;
    }
    member::remove_members(group, step, overdue);
    end_round(group, step, now);
}

fn end_round(group: &mut LiveGroup, step: &mut Step<'_>, now: Moment) {
    let Phase::Preparing(JoinRound { deadline, delay }) = group.phase else { return };
    match delay {
        Some(InitialDelay { until, .. }) if now < until => {}
        Some(InitialDelay { has_new: true, until }) if until < deadline => {
            let until = now.plus_ms(step.config.initial_rebalance_delay_ms).min(deadline);
            let delay = Some(InitialDelay { until, has_new: false });
            group.phase = Phase::Preparing(JoinRound { deadline, delay });
        }
        None if now < deadline => {}
        _ => rebalance::finish(group, step),
    }
}

/// Returns whether the image describes a consumer group completely, so that its live state can be dropped.
fn is_settled(group: &LiveGroup, known: Option<&Group>) -> bool {
    let is_caught_up = |known| group.phase != Phase::Dead && group.is_caught_up(known);
    group.is_idle() && known.is_none_or(is_caught_up)
}

/// Records the expired offsets of a consumer group. Returns their number.
fn expire_offsets(step: &mut Step<'_>, id: &GroupId, group: &Group, room: usize) -> usize {
    let expired = group.offsets.expired(step.context.trusted, group.empty_since(), step.config.offsets_retention_ms);
    let (partitions, times): (Vec<TopicPartition>, Vec<Timestamp>) = expired.take(room).unzip();
    let count = partitions.len();
    if let Some(committed_until) = times.into_iter().max() {
        step.record(GroupRecord::OffsetsExpired { group: id.clone(), committed_until, partitions });
    }
    if count == group.offsets.len() {
        step.record(GroupRecord::GroupExpired { group: id.clone() });
    }
    count
}
