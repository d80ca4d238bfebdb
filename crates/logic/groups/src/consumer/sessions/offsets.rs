//! Committed offsets: commit, fetch, seek, delete. Checks who may change them and how many a consumer group may have.
//!
//! A commit does not depend on the offsets that exist already, so the committed image is sufficient. The caps count the
//! offsets in the image, so the commits in flight may exceed them once.

use highwater_types::TopicPartition;

use super::Sessions;
use super::live::{LiveGroup, Phase};
use super::step::Step;
use super::{incremental, member, rebalance};
use crate::consumer::command::{
    Answer, CommitError, CommitOffsets, Committed, DeleteOffsetsError, FetchError, Identity, NewOffset, OffsetError,
    Refused, SeekError, SeekOffsets,
};
use crate::consumer::ids::{GroupId, Ticket};
use crate::consumer::image::GroupsImage;
use crate::consumer::limits;
use crate::consumer::offsets::CommittedOffset;
use crate::consumer::record::GroupRecord;
use crate::planted::{Bug, is_planted};
use crate::transaction::Transaction;

type NewOffsets = Vec<(TopicPartition, NewOffset)>;

impl Sessions {
    pub(super) fn commit(
        &mut self,
        image: &GroupsImage,
        step: &mut Step<'_>,
        ticket: Ticket,
        command: CommitOffsets,
        within: Option<Transaction>,
    ) {
        let CommitOffsets { group, by, retention_ms, offsets, is_beginning } = command;
        if let Err(refused) = check_size(&offsets) {
            return step.answer_now(ticket, Answer::Commit(Err(refused)));
        }
        let may_commit = match self.may_commit(step, &group, by.as_ref(), &offsets) {
            // Older producers do not name the member for which they commit, and none expects to hear of a rebalance.
            Err(CommitError::NotEmpty(_) | CommitError::RebalanceInProgress(_)) if within.is_some() => Ok(()),
            may_commit => may_commit,
        };
        if let Err(refused) = may_commit.and_then(|()| self.has_room(image, &group, &offsets)) {
            return step.answer(ticket, Answer::Commit(Err(refused)));
        }
        let (offsets, refused) = split(offsets, step.config.offset_metadata_bytes_max);
        if !offsets.is_empty() {
            self.revive(&group);
            step.record(match (committed(step, group, retention_ms, offsets), within) {
                (GroupRecord::OffsetsCommitted { group, committed_at, offsets }, Some(transaction)) => {
                    GroupRecord::OffsetsPending { group, committed_at, offsets, transaction }
                }
                (GroupRecord::OffsetsCommitted { group, committed_at, offsets }, None) if is_beginning => {
                    GroupRecord::OffsetsBegun { group, committed_at, offsets }
                }
                (committed, _) => committed,
            });
        }
        step.answer(ticket, Answer::Commit(Ok(Committed { refused })));
    }

    pub(super) fn seek(&mut self, image: &GroupsImage, step: &mut Step<'_>, ticket: Ticket, command: SeekOffsets) {
        let SeekOffsets { group: id, offsets, is_forced } = command;
        if offsets.len() > limits::REQUEST_PARTITIONS_MAX {
            let refused = SeekError::TooManyPartitions(offsets.len());
            return step.answer_now(ticket, Answer::Seek(Err(refused)));
        }
        let new = |(at, offset)| (at, NewOffset { offset, ..NewOffset::default() });
        let offsets: NewOffsets = offsets.into_iter().map(new).collect();
        let has_members = self.live.get(&id).is_some_and(LiveGroup::has_members);
        let result = match self.has_room(image, &id, &offsets) {
            _ if has_members && !is_forced => Err(SeekError::NotEmpty(id.clone())),
            Err(CommitError::TooManyGroups) => Err(SeekError::TooManyGroups),
            Err(_) => Err(SeekError::GroupFull(id.clone())),
            Ok(()) => Ok(()),
        };
        if result.is_ok() {
            // The fence precedes the offsets, so that no commit of the old generation follows them.
            let has_fence = has_members && !is_planted(Bug::SeekWithoutFence);
            if let Some(group) = self.live.get_mut(&id).filter(|_| has_fence) {
                rebalance::fence(group, step);
            }
            self.revive(&id);
            self.reschedule(&id);
            step.record(committed(step, id, None, offsets));
        }
        step.answer(ticket, Answer::Seek(result));
    }

    pub(super) fn delete_offsets(
        &mut self,
        image: &GroupsImage,
        step: &mut Step<'_>,
        ticket: Ticket,
        id: &GroupId,
        partitions: Vec<TopicPartition>,
    ) {
        if partitions.len() > limits::REQUEST_PARTITIONS_MAX {
            let refused = DeleteOffsetsError::TooManyPartitions(partitions.len());
            return step.answer_now(ticket, Answer::DeleteOffsets(Err(refused)));
        }
        let live = self.live.get(id);
        if live.map_or(image.group(id).is_none(), |live| live.phase == Phase::Dead) {
            let refused = DeleteOffsetsError::GroupNotFound(id.clone());
            return step.answer(ticket, Answer::DeleteOffsets(Err(refused)));
        }
        let is_read = |at: &TopicPartition| {
            live.is_some_and(|live| live.members.values().any(|entry| entry.member.may_read(at.topic)))
        };
        let (read, unread): (Vec<_>, Vec<_>) = partitions.into_iter().partition(is_read);
        if !unread.is_empty() {
            step.record(GroupRecord::OffsetsDeleted { group: id.clone(), partitions: unread });
        }
        let refused = |at: TopicPartition| Refused { at, error: OffsetError::Subscribed(at.topic) };
        step.answer(ticket, Answer::DeleteOffsets(Ok(read.into_iter().map(refused).collect())));
    }

    /// Checks whether the sender may commit. Except in an incremental group, a commit also restarts the session timeout.
    fn may_commit(
        &mut self,
        step: &Step<'_>,
        id: &GroupId,
        by: Option<&Identity>,
        offsets: &NewOffsets,
    ) -> Result<(), CommitError> {
        match (self.live.get_mut(id), by) {
            (Some(live), None) if live.has_members() => Err(CommitError::NotEmpty(id.clone())),
            (_, None) => Ok(()),
            (Some(live), Some(by)) if live.is_incremental() => {
                Ok(incremental::check_commit(live, by, offsets.iter().map(|(at, _)| *at))?)
            }
            (Some(live), Some(by)) => {
                let forgotten = Identity { generation: live.generation, ..by.clone() };
                let by = if is_planted(Bug::CommitOfOldGeneration) { &forgotten } else { by };
                let member = live.member_of(by)?;
                member.restart_session(step.now());
                // A member that is still joining has read nothing in this generation, even if it guesses the number.
                let is_in_it = member.is_recorded && live.phase != Phase::Completing;
                is_in_it.then_some(()).ok_or_else(|| CommitError::RebalanceInProgress(id.clone()))
            }
            (None, Some(by)) => Err(member::unknown(id, by).into()),
        }
    }

    fn has_room(&self, image: &GroupsImage, id: &GroupId, offsets: &NewOffsets) -> Result<(), CommitError> {
        let Some(known) = image.group(id) else {
            let is_full = !self.live.contains_key(id) && image.len() >= limits::COORDINATOR_GROUPS_MAX;
            return if is_full { Err(CommitError::TooManyGroups) } else { Ok(()) };
        };
        let texts = offsets.iter().map(|(_, new)| new.metadata.len()).sum::<usize>();
        let is_new = |at: &TopicPartition| !known.offsets.contains(*at);
        // Counting the new offsets takes a lookup for each, so it is done only close to the cap.
        let count = known.offsets.len();
        let is_full = count + offsets.len() > limits::GROUP_OFFSETS_MAX
            && count + offsets.iter().filter(|(at, _)| is_new(at)).count() > limits::GROUP_OFFSETS_MAX;
        let is_too_large = texts > 0 && known.offsets.metadata_bytes() + texts > limits::GROUP_METADATA_BYTES_MAX;
        match is_full || is_too_large {
            true => Err(CommitError::GroupFull(id.clone())),
            false => Ok(()),
        }
    }

    /// Revives a deleted consumer group when offsets are committed after the deletion.
    fn revive(&mut self, id: &GroupId) {
        if let Some(live) = self.live.get_mut(id) {
            live.is_recorded = true;
            if live.phase == Phase::Dead {
                live.phase = Phase::Empty;
            }
        }
    }
}

/// Returns the committed offsets of the requested partitions, or of all.
pub(super) fn fetch(
    image: &GroupsImage,
    id: &GroupId,
    partitions: Option<Vec<TopicPartition>>,
) -> Result<Vec<(TopicPartition, Option<CommittedOffset>)>, FetchError> {
    let offsets = image.group(id).map(|group| &group.offsets);
    let Some(partitions) = partitions else {
        let all = offsets.into_iter().flat_map(|offsets| offsets.iter());
        return Ok(all.map(|(at, committed)| (at, Some(committed))).collect());
    };
    if partitions.len() > limits::REQUEST_PARTITIONS_MAX {
        return Err(FetchError::TooManyPartitions(partitions.len()));
    }
    Ok(partitions.into_iter().map(|at| (at, offsets.and_then(|offsets| offsets.get(at)))).collect())
}

fn check_size(offsets: &NewOffsets) -> Result<(), CommitError> {
    if offsets.len() > limits::REQUEST_PARTITIONS_MAX {
        return Err(CommitError::TooManyPartitions(offsets.len()));
    }
    let bytes = offsets.iter().map(|(_, new)| new.metadata.len()).sum();
    match bytes > limits::COMMIT_METADATA_BYTES_MAX {
        true => Err(CommitError::TooLarge(bytes)),
        false => Ok(()),
    }
}

fn split(offsets: NewOffsets, max: usize) -> (NewOffsets, Vec<Refused>) {
    let (good, bad): (NewOffsets, NewOffsets) = offsets.into_iter().partition(|(_, new)| new.metadata.len() <= max);
    let refused = |(at, new): (TopicPartition, NewOffset)| Refused {
        at,
        error: OffsetError::MetadataTooLarge { bytes: new.metadata.len(), max },
    };
    (good, bad.into_iter().map(refused).collect())
}

fn committed(step: &Step<'_>, group: GroupId, retention_ms: Option<u64>, offsets: NewOffsets) -> GroupRecord {
    let committed_at = step.wall();
    let expires_at = retention_ms.map(|ms| committed_at.plus_ms(ms));
    let committed = |(at, new): (TopicPartition, NewOffset)| {
        let NewOffset { offset, leader_epoch, metadata } = new;
        (at, CommittedOffset { offset, leader_epoch, metadata, committed_at, expires_at })
    };
    GroupRecord::OffsetsCommitted { group, committed_at, offsets: offsets.into_iter().map(committed).collect() }
}
