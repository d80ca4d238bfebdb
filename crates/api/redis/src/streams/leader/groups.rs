//! The calls about the queue groups of a stream.

use highwater_api_core::{ApiError, Result};
use highwater_api_log::produce::plain::bytes_at_most;
use highwater_api_queues::{Body, LocalQueue, Records, Taken, Taking};
use highwater_broker::partition::View;
use highwater_groups::queue::assignment::Selection;
use highwater_groups::queue::{Assignment, Backoff, Lease, Mark, Outcome, QueueConfig, Stall, Terms, WorkerId};
use highwater_proto::v1;
use highwater_types::queue::settings::ATTEMPTS_MAX;
use highwater_types::{ErrorCode, Offset, RecordId};

use super::Leader;
use super::log::PAGE_BYTES;
use crate::streams::calls::{
    Ack, Claim, ClaimReply, Counted, CreateConsumer, DeleteConsumer, DeleteGroup, Done, Fetch, FetchReply, Flags,
    ListGroups, ListGroupsReply, ListPending, ListPendingReply, Page, PlaceGroup, Take, WaitForMessage,
};
use crate::streams::{GroupState, Span};

/// The length of a lease until it becomes an assignment.
const READ_MS: u64 = 10_000;
/// How often a request for messages waits for the queue to read more of the log.
const SCANS_MAX: usize = 3;
/// The same while it has none, because an empty answer tells the client that the stream has ended.
const FIRST_SCANS_MAX: usize = 100;
/// The limit of assigned messages with which a group begins.
const ASSIGNED_MAX: usize = 1_000_000;
/// The largest answer to a request for messages, unless it has only one.
const TAKEN_BYTES_MAX: usize = 4 * PAGE_BYTES;

/// Returns the settings of a new group. It delivers strictly in order, and gives no message up until an operator sets a limit.
fn first_config(creator: Option<u64>) -> QueueConfig {
    QueueConfig {
        attempts_max: u32::try_from(ATTEMPTS_MAX.max).unwrap_or(u32::MAX),
        retries_without_limit: true,
        backoff: Backoff::None,
        breaker: None,
        oldest_every: 0,
        in_flight_max: ASSIGNED_MAX,
        worker_in_flight_max: ASSIGNED_MAX,
        entries_max: 2 * ASSIGNED_MAX,
        creator,
        ..QueueConfig::default()
    }
}

impl Leader<'_> {
    pub(in crate::streams) async fn place(&self, call: &PlaceGroup) -> Result<Done> {
        let _turn = if call.creates { None } else { Some(self.own_group().await) };
        self.queue.confirm_leader().await?;
        let id = match call.after {
            Some(id) => id,
            None => self.log().last_id(false).await?,
        };
        let offset = match id.next() {
            Some(next) => self.log().seek(next).await?,
            None => self.log().offsets().end,
        };
        let mark = Mark { id, offset, messages_before: call.messages_before };
        if call.creates {
            return Ok(Done { is_done: self.queue.create_with_mark(first_config(call.creator), mark).await? });
        }
        self.queue.seek(mark).await?;
        Ok(Done { is_done: true })
    }

    pub(in crate::streams) async fn delete_group(&self, _: &DeleteGroup) -> Result<()> {
        self.queue.delete().await
    }

    pub(in crate::streams) async fn wait_for_message(&self, _: &WaitForMessage) -> Result<()> {
        let ready = async {
            // The caller learns from its next call why the queue has ended the wait.
            let _ready_or_ended = self.queue.next_ready().await?.await;
            Ok(())
        };
        self.waiting(ready).await
    }

    pub(in crate::streams) async fn take(&self, call: &Take) -> Result<Page> {
        let _turn = self.share_group().await;
        let mark = self.queue.mark();
        let ids = self.log().ids;
        let mut take = *call;
        let mut messages = Vec::new();
        // A group may have been placed ahead of entries that were added afterwards.
        let is_passed =
            |(lease, record): &mut (Lease, v1::Record)| lease.offset >= mark.offset && ids.of(record) <= mark.id;
        while take.max > 0 && take.bytes_max > 0 {
            let mut leased = self.lease(take).await?;
            let passed: Vec<_> =
                leased.extract_if(.., is_passed).map(|(lease, _)| (lease.token, Outcome::Cancel)).collect();
            take.max -= leased.len();
            take.bytes_max =
                take.bytes_max.saturating_sub(leased.iter().map(|(_, record)| bytes_at_most(record)).sum());
            messages.append(&mut leased);
            if passed.is_empty() {
                break;
            }
            self.queue.settle(passed).await?.await?;
        }
        let mut assigned: Vec<_> = messages.iter().map(|(lease, record)| (lease.token, ids.of(record))).collect();
        let last = assigned.iter().map(|(_, id)| *id).max();
        let acks = if take.assigns {
            Vec::new()
        } else {
            assigned.drain(..).map(|(token, _)| (token, Outcome::Ack)).collect()
        };
        let assignment = Assignment::Assign { to: self.queue.worker.clone(), messages: assigned, last };
        self.queue.assign(assignment).await?;
        if !acks.is_empty() {
            self.queue.settle(acks).await?.await?;
        }
        Ok(self.page_of(messages.into_iter().map(|(_, record)| record)))
    }

    /// Leases and reads what was stored before the request, as far as the limits allow.
    async fn lease(&self, Take { max, bytes_max, .. }: Take) -> Result<Vec<(Lease, v1::Record)>> {
        let terms = Terms { lease_ms: Some(READ_MS), ..Terms::default() };
        let mut taking = Taking::default();
        let mut records = Records::within(bytes_max.min(TAKEN_BYTES_MAX), "");
        for round in 0..FIRST_SCANS_MAX {
            if round >= SCANS_MAX && !taking.is_empty() {
                break;
            }
            let wanted = max - taking.len();
            self.queue.take_more(&mut taking, wanted, &terms, &mut records).await?;
            match (taking.len(), taking.awaited.take(), taking.stall) {
                (0, Some(offset), _) => self.await_readable(offset).await?,
                (0, ..) if records.next_bytes > 0 => records = Records::within(records.next_bytes, ""),
                (_, None, Some(Stall::Unscanned)) if taking.len() < max => self.queue.until_scanned().await?,
                _ => break,
            }
        }
        let Taken { leases, stall, .. } = self.queue.confirm(taking).await?;
        if leases.is_empty() {
            self.check_stall(stall)?;
            self.queue.confirm_leader().await?;
        }
        Ok(leases.into_iter().zip(records.take().into_iter().filter_map(Body::into_record)).collect())
    }

    async fn await_readable(&self, offset: Offset) -> Result<()> {
        match self.queue.download(offset).await {
            true => Ok(()),
            false => Err(ApiError::new(
                ErrorCode::Overloaded,
                "the next message has not arrived from the bucket, or is damaged; try again, and see 'highwater cluster \
                 health' if that lasts",
            )),
        }
    }

    /// Fails if a limit of the group keeps messages back, which would otherwise look like an empty stream.
    fn check_stall(&self, stall: Option<Stall>) -> Result<()> {
        let advice = match stall {
            Some(Stall::GroupCap | Stall::WorkerCap | Stall::WindowFull) => {
                "pending messages; ack some, or see 'highwater queue set'"
            }
            Some(Stall::DeadFull) => "dead letters; see 'highwater dlq'",
            _ => return Ok(()),
        };
        Err(ApiError::new(
            ErrorCode::Overloaded,
            format!("group '{}' has reached its limit of {advice}", self.queue.group),
        ))
    }

    pub(in crate::streams) async fn ack(&self, call: &Ack) -> Result<Flags> {
        let _turn = self.share_group().await;
        Ok(Flags { flags: self.ack_ids(&call.ids).await? })
    }

    /// Returns for each id whether its message was pending.
    pub(super) async fn ack_ids(&self, ids: &[RecordId]) -> Result<Vec<bool>> {
        let mut results = Vec::with_capacity(ids.len());
        for ids in ids.chunks(highwater_groups::queue::limits::REQUEST_OUTCOMES_MAX) {
            let mut acked = self.queue.assign(Assignment::Ack { ids: ids.to_vec(), inherited: Vec::new() }).await?;
            if acked.results.contains(&false) {
                self.queue.confirm_leader().await?;
            }
            // An earlier leader may have assigned the others.
            let mut inherited = Vec::new();
            let mut places = Vec::new();
            let others = ids.iter().zip(&mut acked.results).filter(|(_, is_acked)| acked.has_inherited && !**is_acked);
            for (id, result) in others.collect::<Vec<_>>() {
                if let Some(offset) = self.log().find(*id).await? {
                    inherited.push(offset);
                    places.push(result);
                }
            }
            if !inherited.is_empty() {
                let late = self.queue.assign(Assignment::Ack { ids: Vec::new(), inherited }).await?;
                places.into_iter().zip(late.results).for_each(|(result, is_acked)| *result = is_acked);
            }
            results.extend(acked.results);
        }
        Ok(results)
    }

    pub(in crate::streams) async fn claim(&self, Claim { transfer, is_forced }: &Claim) -> Result<ClaimReply> {
        let _turn = self.share_group().await;
        self.queue.confirm_leader().await?;
        let mut forced = Vec::new();
        if *is_forced && let Selection::Ids { ids } = &transfer.selection {
            for id in ids {
                forced.extend(self.log().find(*id).await?.map(|offset| (*id, offset)));
            }
        }
        let erased = self.replica.handle.erased();
        let log_start = self.replica.log_start();
        let moved =
            self.queue.assign(Assignment::Transfer { transfer: transfer.clone(), forced, erased, log_start }).await?;
        Ok(ClaimReply { claimed: moved.messages, next: moved.next })
    }

    pub(in crate::streams) async fn fetch(&self, Fetch { offsets }: &Fetch) -> Result<FetchReply> {
        let mut reader = Records::within(usize::MAX, "");
        let mut records = Vec::new();
        let mut covered = 0;
        let mut bytes = 0;
        for &offset in offsets {
            let body = match reader.read(self.queue, offset, &[]).await {
                Err(error) if error.is_unreadable() => {
                    self.await_readable(offset).await?;
                    reader.read(self.queue, offset, &[]).await?
                }
                body => body?,
            };
            let record = body.and_then(Body::into_record);
            bytes += record.as_ref().map_or(0, bytes_at_most);
            records.extend(record);
            covered += 1;
            if bytes >= PAGE_BYTES {
                break;
            }
        }
        Ok(FetchReply { covered, page: self.page_of(records) })
    }

    pub(in crate::streams) async fn groups(&self, _: &ListGroups) -> Result<ListGroupsReply> {
        let mut groups = Vec::new();
        for queue in self.queue.siblings() {
            match self.list(&queue, Span::from(RecordId::MIN, 0), None, 0).await {
                Err(error) if error.code == ErrorCode::UnknownGroup => {}
                reply => groups.push(reply?.state),
            }
        }
        Ok(ListGroupsReply { groups })
    }

    pub(in crate::streams) async fn pending(&self, call: &ListPending) -> Result<ListPendingReply> {
        let mut reply = self.list(self.queue, call.span, call.assignee.clone(), call.idle_ms_min).await?;
        if !call.has_assignees {
            reply.assignees.clear();
        }
        Ok(reply)
    }

    async fn list(
        &self,
        queue: &LocalQueue,
        span: Span,
        of: Option<WorkerId>,
        idle_ms_min: u64,
    ) -> Result<ListPendingReply> {
        let seen = queue.assignments(span.first..=span.last, span.max, of, idle_ms_min).await?;
        let stats = seen.stats;
        let mark = queue.mark();
        let lag = stats.undelivered();
        let has_read = seen.last.is_some() || seen.next > mark.offset && stats.acked > 0;
        let last = match seen.last {
            None if has_read => match self.log().before(View::Committed, seen.next, 1).await?.first() {
                None if seen.next >= self.log().offsets().end => Some(self.log().last_id(false).await?),
                record => record.map(|record| self.log().ids.of(record)),
            },
            last => last,
        };
        let state = GroupState {
            name: queue.group.clone(),
            assignees: seen.assignees.len(),
            assigned: seen.count,
            span: seen.span,
            last_id: last.unwrap_or_default().max(mark.id),
            entries_read: if has_read {
                Some(self.log().entries_added().saturating_sub(lag))
            } else {
                mark.messages_before
            },
            lag,
        };
        Ok(ListPendingReply { state, assigned: seen.messages, assignees: seen.assignees })
    }

    pub(in crate::streams) async fn create_consumer(&self, _: &CreateConsumer) -> Result<Done> {
        self.queue.confirm_leader().await?;
        let note = Assignment::Assign { to: self.queue.worker.clone(), messages: Vec::new(), last: None };
        Ok(Done { is_done: self.queue.assign(note).await?.results == [true] })
    }

    pub(in crate::streams) async fn delete_consumer(&self, _: &DeleteConsumer) -> Result<Counted> {
        let _turn = self.share_group().await;
        self.queue.confirm_leader().await?;
        let acked = self.queue.assign(Assignment::Dismiss { name: self.queue.worker.clone() }).await?;
        Ok(Counted { count: acked.results.len() as u64 })
    }
}
