//! The queue groups of a stream, from any node. Their messages are assigned to names, which outlive connections.

use std::pin::pin;

use futures_util::future::BoxFuture;
use highwater_api_core::answer_places::Places;
use highwater_api_core::{ApiError, Result};
use highwater_groups::queue::{GroupId, QueueConfig, WorkerId, limits};
use highwater_metadata::Access;
use highwater_runtime::admission::BytePermit;
use highwater_runtime::step_aside;
use highwater_types::Operation::{AlterConfigs, Delete, Describe, Read};
use highwater_types::{ErrorCode, Operation, RecordId};

use super::calls::{
    Ack, Claim, CreateConsumer, DeleteConsumer, DeleteEntries, DeleteGroup, Fetch, ListGroups, ListPending, PlaceGroup,
    StreamCall, Take, WaitForMessage,
};
use super::{Assigned, Assignee, Entries, GroupState, Kind, Limits, References, Removal, Span, Stream, Transfer};

/// The most assigned messages in one list.
pub const PENDING_MAX: usize = 100_000;

/// A queue group of a stream, and the name under which a client works in it. Its operations fail with
/// [`ErrorCode::UnknownTopic`] if there is no such stream, and with [`ErrorCode::UnknownGroup`] if that lacks the group.
#[derive(Clone, Debug)]
pub struct Group {
    pub stream: Stream,
    pub(super) name: GroupId,
    pub(super) worker: WorkerId,
}

/// Where a group is to continue.
#[derive(Clone, Copy, Debug)]
pub struct Placement {
    /// The id after which it delivers; `None` for the last one of the stream.
    pub after: Option<RecordId>,
    /// The number of entries up to there, which is shown until the group reads.
    pub entries_read: Option<u64>,
}

/// A group with some of its assigned messages.
#[derive(Debug)]
pub struct Pending {
    pub state: GroupState,
    pub assignees: Vec<Assignee>,
    pub messages: Vec<Assigned>,
    _place: Option<BytePermit>,
}

impl Pending {
    /// The most messages that are encoded on a thread for requests.
    const SHORT_MAX: usize = 2_000;

    /// Lets a front encode the list without holding up other clients, and then frees its place.
    pub fn encode(self, encode: impl FnOnce(&Self)) {
        step_aside(self.messages.len() > Self::SHORT_MAX, || encode(&self));
    }
}

impl Stream {
    /// Returns a group. Without a `worker`, the client neither takes messages nor stands for an assignee.
    pub fn group(self, name: &str, worker: Option<&str>) -> Result<Group> {
        Ok(Group { stream: self, name: GroupId::new(name)?, worker: WorkerId::new(worker.unwrap_or(name))? })
    }

    /// Returns the queue groups that the client may see.
    pub fn groups(&self) -> BoxFuture<'_, Result<Option<Vec<GroupState>>>> {
        Box::pin(async move {
            let reply = self.ask("describe_stream", Describe, ListGroups {}).await?;
            Ok(reply.map(|it| it.groups.into_iter().filter(|it| self.service.sees_group(it.name.as_str())).collect()))
        })
    }
}

impl Group {
    fn needs(&self, of_group: Operation, of_topic: Operation) -> [Access<'_>; 2] {
        [Access::group(of_group, self.name.as_str()), self.stream.access(of_topic)]
    }

    async fn try_call<C: StreamCall>(&self, call: C) -> Result<Option<C::Reply>> {
        self.stream.call(Some((self.name.clone(), self.worker.clone())), call).await
    }

    async fn call<C: StreamCall>(&self, call: C) -> Result<C::Reply> {
        let missing = || ApiError::new(ErrorCode::UnknownTopic, format!("there is no stream '{}'", self.stream.name));
        self.try_call(call).await?.ok_or_else(missing)
    }

    /// Checks the same permission for the group and for its topic.
    pub(super) fn hold_access(&self, action: &'static str, operation: Operation) -> Result<()> {
        self.needs(operation, operation).iter().try_for_each(|access| self.stream.service.hold_access(action, access))
    }

    /// Makes a call that needs it.
    async fn ask<C: StreamCall>(&self, action: &'static str, operation: Operation, call: C) -> Result<C::Reply> {
        self.hold_access(action, operation)?;
        self.call(call).await
    }

    /// Does the same for a list of assigned messages, which can be long, and returns its place.
    async fn ask_for_list<C: StreamCall>(
        &self,
        action: &'static str,
        operation: Operation,
        call: C,
    ) -> Result<(C::Reply, Option<BytePermit>)> {
        let call = pin!(self.ask(action, operation, call));
        self.stream.service.once_with_answer_place(Places::Assignments, call).await
    }

    /// Makes a call that the audit records.
    async fn change<C: StreamCall>(&self, action: &'static str, needs: [Access<'_>; 2], call: C) -> Result<C::Reply> {
        let about = || format!("topic:{}", self.stream.topic);
        self.stream.service.authorize(action, &needs, &about)?.end(self.call(call).await)
    }

    /// Creates the group, and with `creates_stream` its stream. Returns false if it exists, and so stays as it is.
    pub fn create(&self, at: Placement, creates_stream: bool) -> BoxFuture<'_, Result<bool>> {
        Box::pin(async move {
            let service = &self.stream.service;
            self.needs(Read, Read).iter().try_for_each(|access| service.check("set_queue", access))?;
            let creator = service.with_creator(QueueConfig::default()).creator;
            let call = || PlaceGroup { after: at.after, messages_before: at.entries_read, creates: true, creator };
            let reply = match creates_stream {
                true => self.stream.creating(Kind::Entries, || self.try_call(call())).await?,
                false => self.call(call()).await?,
            };
            Ok(reply.is_done)
        })
    }

    /// Moves the group. Messages behind that place are delivered again, and those before it not at all.
    pub fn seek(&self, at: Placement) -> BoxFuture<'_, Result<()>> {
        let call = PlaceGroup { after: at.after, messages_before: at.entries_read, creates: false, creator: None };
        Box::pin(async move { self.change("seek_queue", self.needs(AlterConfigs, Read), call).await.map(drop) })
    }

    pub fn delete(&self) -> BoxFuture<'_, Result<()>> {
        Box::pin(async move {
            let needs = self.needs(Delete, Describe);
            needs.iter().try_for_each(|access| self.stream.service.check("delete_queue", access))?;
            self.stream.service.check_no_webhook(self.stream.topic.as_str(), self.name.as_str())?;
            self.change("delete_queue", needs, DeleteGroup {}).await
        })
    }

    /// Returns the messages that are deliverable now. They are assigned to the worker, or without `assigns` acked.
    pub fn take(&self, limits: Limits, assigns: bool) -> BoxFuture<'_, Result<Entries>> {
        Box::pin(async move {
            let service = &self.stream.service;
            let mut taken = Entries::default();
            service.check_consumer_quota()?;
            let take = Take { max: limits.count.min(limits::ACQUIRE_MAX), bytes_max: limits.bytes, assigns };
            let call = pin!(self.ask("receive", Read, take));
            let (reply, place) = self.stream.fetch_page(&taken, call).await?;
            if let Ok(Some((topic, _))) = self.stream.find_entries() {
                service.note_poll(topic.id, self.name.as_str(), self.worker.as_str());
            }
            self.stream.deliver(Some(self.name.as_str()), reply, place, &mut taken).await.map(|()| taken)
        })
    }

    /// Returns when there may be a message. Cancel-safe.
    pub fn wait(&self) -> BoxFuture<'_, Result<()>> {
        let wait = self.ask("receive", Read, WaitForMessage {});
        Box::pin(self.stream.service.while_allowed(self.stream.while_readable(wait)))
    }

    /// Acks messages, whoever has them. Returns for each whether it was delivered and not acked before.
    pub fn ack(&self, ids: Vec<RecordId>) -> BoxFuture<'_, Result<Vec<bool>>> {
        Box::pin(async move { Ok(self.ask("settle", Read, Ack { ids }).await?.flags) })
    }

    /// Does the same, and then deletes the entries of those.
    pub fn ack_and_delete(&self, ids: Vec<RecordId>, references: References) -> BoxFuture<'_, Result<Vec<Removal>>> {
        Box::pin(async move {
            self.stream.service.check("delete_entries", &self.stream.access(Delete))?;
            Ok(self.ask("settle", Read, DeleteEntries { ids, references, acks: true }).await?.removals)
        })
    }

    /// Passes messages to the worker, or with `is_release` to nobody. Returns them as they were, and where a search has
    /// stopped. With `is_forced`, the entries that are named need not be assigned.
    pub fn claim(
        &self,
        transfer: Transfer,
        is_release: bool,
        is_forced: bool,
    ) -> BoxFuture<'_, Result<(Vec<Assigned>, Option<RecordId>)>> {
        Box::pin(async move {
            if matches!(&transfer.selection, super::Selection::Ids { ids } if ids.len() > limits::ACQUIRE_MAX) {
                return Err(ApiError::invalid(format!(
                    "at most {} messages can be named at once",
                    limits::ACQUIRE_MAX
                )));
            }
            let transfer = Transfer { to: (!is_release).then(|| self.worker.clone()), ..transfer };
            let (reply, _place) = self.ask_for_list("receive", Read, Claim { transfer, is_forced }).await?;
            Ok((reply.claimed, reply.next))
        })
    }

    /// Returns the entries of assigned messages in their order, as far as they exist.
    pub fn fetch<'a>(&'a self, messages: &'a [Assigned]) -> BoxFuture<'a, Result<Entries>> {
        Box::pin(async move {
            let _listed = self.stream.service.reader_memory().overdraw(size_of_val(messages));
            let mut offsets: Vec<_> = messages.iter().filter(|it| !it.is_gone).map(|it| it.offset).collect();
            let mut found = Entries::default();
            while !offsets.is_empty() {
                let call = pin!(self.ask("receive", Read, Fetch { offsets: offsets.clone() }));
                let (reply, place) = self.stream.fetch_page(&found, call).await?;
                offsets.drain(..reply.covered.clamp(1, offsets.len()));
                self.stream.deliver(Some(self.name.as_str()), reply.page, place, &mut found).await?;
            }
            Ok(found)
        })
    }

    /// Returns the state of the group with its assignees, and the first `max` assigned messages.
    pub fn describe(&self, max: usize) -> BoxFuture<'_, Result<Pending>> {
        Box::pin(self.list(Span::from(RecordId::MIN, max), None, 0, true))
    }

    /// Returns the assigned messages in a span that have been idle for long enough, with `is_own` only those of the worker.
    pub fn pending(&self, span: Span, is_own: bool, idle_ms_min: u64) -> BoxFuture<'_, Result<Pending>> {
        let assignee = is_own.then(|| self.worker.clone());
        Box::pin(self.list(span, assignee, idle_ms_min, false))
    }

    async fn list(
        &self,
        span: Span,
        assignee: Option<WorkerId>,
        idle_ms_min: u64,
        has_assignees: bool,
    ) -> Result<Pending> {
        let span = Span { max: span.max.min(PENDING_MAX + 1), ..span };
        let call = ListPending { span, assignee, idle_ms_min, has_assignees };
        let (reply, place) = self.ask_for_list("describe_queue", Describe, call).await?;
        if reply.assigned.len() > PENDING_MAX {
            return Err(ApiError::invalid(format!(
                "an answer has at most {PENDING_MAX} pending entries; ask for fewer"
            )));
        }
        Ok(Pending { state: reply.state, assignees: reply.assignees, messages: reply.assigned, _place: place })
    }

    /// Makes the worker an assignee without messages. Returns false if it is one already.
    pub fn create_consumer(&self) -> BoxFuture<'_, Result<bool>> {
        Box::pin(async move { Ok(self.ask("receive", Read, CreateConsumer {}).await?.is_done) })
    }

    /// Forgets the worker, acks its messages, and returns their number.
    pub fn delete_consumer(&self) -> BoxFuture<'_, Result<u64>> {
        Box::pin(async move { Ok(self.ask("settle", Read, DeleteConsumer {}).await?.count) })
    }
}
