//! The client's requests on an open stream.

use highwater_api_core::error::{ApiError, Result};
use highwater_proto::v1;
use highwater_proto::v1::session_request::Kind as Request;
use highwater_proto::v1::session_response::Kind;
use highwater_runtime::admission::BytePermit;
use highwater_types::{ErrorCode, Offset, OffsetRange, TopicPartition};

use super::{FoundPosition, Member};
use crate::GroupService;
use crate::offsets::refused_of;
use crate::session::assigned::{AssignedPartition, Feeding, Stage};
use crate::session::commits::Commit;
use crate::session::subscription::Subscription;

impl Member {
    pub(super) async fn take(&mut self, request: Request) -> Result<()> {
        // A request that is done at once is not refused for lack of memory.
        let memory = self.service.admit_to_session(&request);
        match request {
            Request::Open(_) => return Err(ApiError::invalid("the session is already open; start a new one")),
            Request::Heartbeat(v1::SessionHeartbeat {}) => {
                self.heard_at = self.service.clock.instant();
                self.send_heartbeat();
            }
            Request::Credit(credit) => self.credit.give(credit.bytes),
            Request::Commit(commit) => {
                self.heard_at = self.service.clock.instant();
                match memory {
                    Ok(memory) => self.commit(commit, memory).await?,
                    Err(error) => self.refuse_commit(commit.request, &error),
                }
            }
            Request::Released(released) => self.release(&released.partitions),
            Request::Pause(names) => self.set_paused(&names.partitions, true),
            Request::Resume(names) => self.set_paused(&names.partitions, false),
            Request::Seek(seek) => self.seek(seek),
            Request::Subscribe(subscription) => {
                self.subscription_memory = memory?;
                self.opening.subscription = Subscription::of(subscription)?;
                self.check_topics();
            }
            Request::Leave(v1::SessionLeave {}) => self.is_leaving = true,
        }
        Ok(())
    }

    fn refuse_commit(&mut self, request: u64, error: &ApiError) {
        let error = Some(error.to_message());
        self.send(Kind::Committed(v1::SessionCommitted { request, refused: Vec::new(), error }));
    }

    async fn commit(&mut self, commit: v1::SessionCommit, memory: Option<BytePermit>) -> Result<()> {
        let v1::SessionCommit { request, offsets: commits } = commit;
        if let Err(error) = self.learn_ends(&commits).await {
            self.refuse_commit(request, &error);
            return Ok(());
        }
        let mut offsets = Vec::with_capacity(commits.len());
        let mut refused = Vec::new();
        for commit in &commits {
            let checked = self.known(&commit.topic, commit.partition).and_then(|(_, known)| {
                let range = OffsetRange::new(Offset::ZERO, known.end);
                self.service.new_offset(commit, Some(range))
            });
            match checked {
                Ok(offset) => offsets.push(offset),
                Err(error) => refused.push(refused_of(&commit.topic, commit.partition, &error)),
            }
        }
        match self.identity().filter(|_| !offsets.is_empty()) {
            Some(by) => {
                let commit = Commit { request, offsets, refused, memory };
                self.commits.send(&self.coordinator, &self.group, &by, commit).await
            }
            None => {
                self.send_holding(Kind::Committed(v1::SessionCommitted { request, refused, error: None }), memory);
                Ok(())
            }
        }
    }

    /// Asks the leaders for the ends of the partitions in which the client commits more than the member has read.
    async fn learn_ends(&mut self, commits: &[v1::OffsetCommit]) -> Result<()> {
        let is_unread = |commit: &&v1::OffsetCommit| {
            let known = self.known(&commit.topic, commit.partition);
            known.is_ok_and(|(_, known)| commit.offset > known.end.to_wire())
        };
        let unread: Vec<_> = commits.iter().filter(is_unread).cloned().collect();
        for ((topic, partition), range) in self.service.ends_of(&unread).await? {
            let at = self.service.client_partition(&topic, partition)?;
            if let Some(assigned) = self.partitions.0.get_mut(&at) {
                assigned.end = assigned.end.max(range.end);
            }
        }
        Ok(())
    }

    /// Returns an assigned partition that the client knows of.
    fn known(&self, topic: &str, partition: u32) -> Result<(TopicPartition, &AssignedPartition)> {
        let at = self.service.client_partition(topic, partition)?;
        let known = self.partitions.0.get(&at).filter(|known| !matches!(known.stage, Stage::Starting));
        Ok((at, known.ok_or_else(|| not_assigned(topic, partition))?))
    }

    fn release(&mut self, partitions: &[v1::PartitionName]) {
        let mut is_any = false;
        for name in partitions {
            if let Ok(at) = self.service.client_partition(&name.topic, name.partition) {
                is_any |= self.partitions.release(at);
            }
        }
        // The client cannot release partitions of deleted topics by name.
        is_any |= self.partitions.forget_deleted(&self.images.borrow());
        if is_any && !self.partitions.is_revoking() {
            self.join();
        }
    }

    /// Pauses or resumes partitions. Records of a paused partition that were read but not sent are dropped, so that
    /// they do not block other partitions; they are read again later.
    fn set_paused(&mut self, partitions: &[v1::PartitionName], is_paused: bool) {
        for name in partitions {
            let Ok(at) = self.service.client_partition(&name.topic, name.partition) else { continue };
            let Some(assigned) = self.partitions.0.get_mut(&at) else { continue };
            assigned.is_paused = is_paused;
            match &assigned.stage {
                Stage::Reading(Feeding::By(_)) if is_paused => assigned.stage = Stage::Reading(Feeding::Paused),
                Stage::Reading(Feeding::Paused) if !is_paused => self.feed(at),
                _ => {}
            }
        }
    }

    fn seek(&mut self, seek: v1::SessionSeek) {
        let v1::SessionSeek { request, topic, partition, to } = seek;
        let (at, assignment_serial) = match self.known(&topic, partition) {
            Ok((at, known)) => (at, known.assignment_serial),
            Err(error) => return self.answer_seek(request, topic, partition, Err(error)),
        };
        let service = self.service.clone();
        self.seeks.push(Box::pin(async move {
            let offset = service.offset_to_seek(&topic, partition, to).await;
            FoundPosition { request, at, assignment_serial, offset }
        }));
    }

    /// Finishes a seek. The client got all records from before the seek before this answer.
    pub(super) fn finish_seek(&mut self, found: FoundPosition) {
        let FoundPosition { request, at, assignment_serial, mut offset } = found;
        let v1::PartitionName { topic, partition } = self.service.partition_name(at);
        let is_read = self.partitions.0.get(&at).is_some_and(|assigned| {
            assigned.assignment_serial == assignment_serial && matches!(assigned.stage, Stage::Reading(_))
        });
        match offset {
            Ok(offset) if is_read => self.jump(at, offset),
            Ok(_) => offset = Err(not_assigned(&topic, partition)),
            Err(_) => {}
        }
        self.answer_seek(request, topic, partition, offset);
    }

    fn answer_seek(&mut self, request: u64, topic: String, partition: u32, offset: Result<Offset>) {
        self.send(Kind::Sought(v1::SessionSought {
            request,
            topic,
            partition,
            offset: offset.as_ref().ok().map(|offset| offset.to_wire()),
            error: offset.err().map(|error| error.to_message()),
        }));
    }
}

fn not_assigned(topic: &str, partition: u32) -> ApiError {
    ApiError::new(
        ErrorCode::NotAssigned,
        format!("partition {partition} of topic '{topic}' is not assigned to this member"),
    )
}

impl GroupService {
    /// Rejects a commit for a partition that is not assigned to the member.
    pub(super) fn not_assigned(&self, at: TopicPartition) -> v1::RefusedOffset {
        let v1::PartitionName { topic, partition } = self.partition_name(at);
        refused_of(&topic, partition, &not_assigned(&topic, partition))
    }

    async fn offset_to_seek(&self, topic: &str, partition: u32, to: Option<v1::Position>) -> Result<Offset> {
        let to = to.ok_or_else(|| ApiError::invalid("the seek must specify a position"))?;
        if let Some(v1::position::At::Offset(offset)) = to.at {
            // An offset that is out of range is reported or skipped when it is read.
            return Offset::from_wire(offset).ok_or_else(|| ApiError::invalid(format!("offset {offset} is negative")));
        }
        let found = self.offsets_at(topic, [partition], to).await?;
        let found = found.first().and_then(|found| Offset::from_wire(found.offset));
        found.ok_or_else(|| ApiError::new(ErrorCode::Internal, "a position lookup returned no offset; this is a bug"))
    }
}
