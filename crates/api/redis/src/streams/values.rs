//! The lock and the sorted set of a name, from any node.

use std::pin::pin;
use std::sync::Arc;

use bytes::Bytes;
use futures_util::future::BoxFuture;
use highwater_api_core::answer_places::Places;
use highwater_api_core::{ApiError, Result};
use highwater_api_relay::Proto;
use highwater_types::Operation::{Describe, Read, Write};
use highwater_types::{ErrorCode, Operation, QuotaKind};

use super::calls::{
    Add, Additions, CountMembers, Counted, ExtendLock, FindKind, FindMember, InsertMembers, Members, PopLowest,
    ReadLock, ReadLockReply, ReleaseLock, RemoveMembers, StreamCall, TakeLock,
};
use super::{IdChoice, Kind, Lock, MemberRange, NewEntry, Stream, ValueKind};

/// The most bytes of a token, or of the members in one request or answer.
pub(super) const VALUE_BYTES_MAX: usize = 1 << 20;

/// Returns how much a member counts towards that limit.
pub(super) const fn member_bytes(member: &[u8]) -> usize {
    member.len() + 64
}

fn check_size(bytes: usize) -> Result<()> {
    if bytes > VALUE_BYTES_MAX {
        let text = format!("the values have {bytes} bytes, and the limit is {VALUE_BYTES_MAX}; send less at once");
        return Err(ApiError::invalid(text));
    }
    Ok(())
}

impl Stream {
    pub fn value_kind(&self) -> BoxFuture<'_, Result<Option<ValueKind>>> {
        Box::pin(async move { Ok(self.ask_values("describe_stream", Describe, FindKind {}).await?.kind) })
    }

    /// Takes the lock for so many milliseconds, or until it is released. Returns false if somebody has it.
    pub fn lock(&self, token: Bytes, ms: Option<u64>) -> BoxFuture<'_, Result<bool>> {
        Box::pin(async move { Ok(self.store("lock", token.len(), TakeLock { token, ms }).await?.is_done) })
    }

    /// Returns the lock, unless it is free.
    pub fn held_lock(&self) -> BoxFuture<'_, Result<Option<Lock>>> {
        let bytes_of = |reply: &ReadLockReply| reply.lock.as_ref().map_or(0, |lock| lock.token.len());
        Box::pin(async move { Ok(self.read_values("read_lock", ReadLock {}, bytes_of).await?.lock) })
    }

    /// Keeps the lock for so many milliseconds from now, or with `is_added` from its present end. Returns false unless it is
    /// held with this token.
    pub fn extend_lock(&self, token: Bytes, ms: u64, is_added: bool) -> BoxFuture<'_, Result<bool>> {
        Box::pin(async move {
            check_size(token.len())?;
            let reply = self.ask_values("lock", Write, ExtendLock { token, ms, is_added }).await?;
            Ok(reply.is_done)
        })
    }

    /// Releases the lock if it was taken with this token.
    pub fn unlock(&self, token: Bytes) -> BoxFuture<'_, Result<bool>> {
        Box::pin(async move { Ok(self.ask_values("unlock", Write, ReleaseLock { token }).await?.is_done) })
    }

    /// Adds members with their scores to the sorted set, and returns how many are new. The others get their new scores, unless
    /// it `keeps_scores`.
    pub fn insert_members(&self, members: Vec<(u64, Bytes)>, keeps_scores: bool) -> BoxFuture<'_, Result<u64>> {
        let bytes = members.iter().map(|(_, member)| member_bytes(member)).sum();
        let call = InsertMembers { members, keeps_scores };
        Box::pin(async move {
            let Counted { count } = self.store("insert_members", bytes, call.clone()).await?;
            // A restored set may still have a member from before its removal, with the score of that time.
            let are_all_new = count == call.members.len() as u64;
            let record = InsertMembers { keeps_scores: keeps_scores && !are_all_new, ..call }.to_record();
            // Also if nothing has changed, because the client may repeat a command that has failed at this point.
            match self.add_record(record).await {
                Ok(()) => Ok(count),
                Err(error) if keeps_scores && count == 0 => Err(error),
                Err(error) => {
                    let text = format!("the set has the members, but a restore or a failover may lose them: {error}");
                    Err(ApiError::new(ErrorCode::OutcomeUnknown, text))
                }
            }
        })
    }

    /// Adds a record to the topic of the set. This is a call of its own, so that it follows a change of the leader.
    async fn add_record(&self, value: Bytes) -> Result<()> {
        let entry = NewEntry { id: IdChoice::Nothing {}, value, header: None, key: None };
        let additions = Arc::new(Additions { entries: vec![entry], trim: None });
        let reply = self.call_with(InsertMembers::RULES, None, Add { additions }).await?;
        match reply.and_then(|reply| reply.failure) {
            Some(Proto(failure)) => Err(ApiError::from_message(failure)),
            None => Ok(()),
        }
    }

    /// Returns the number of members with scores from `min` to `max`.
    pub fn count_members(&self, min: u64, max: u64) -> BoxFuture<'_, Result<u64>> {
        Box::pin(async move { Ok(self.ask_values("count_members", Read, CountMembers { min, max }).await?.count) })
    }

    /// Returns members with their scores.
    pub fn select_members(&self, range: MemberRange) -> BoxFuture<'_, Result<Vec<(u64, Bytes)>>> {
        let bytes_of = |reply: &Members| reply.members.iter().map(|(_, member)| member_bytes(member)).sum();
        Box::pin(async move { Ok(self.read_values("read_members", range, bytes_of).await?.members) })
    }

    /// Returns the score of a member.
    pub fn score_of(&self, member: Bytes) -> BoxFuture<'_, Result<Option<u64>>> {
        Box::pin(async move {
            check_size(member_bytes(&member))?;
            let reply = self.ask_values("read_members", Read, FindMember { member }).await?;
            Ok(reply.members.first().map(|(score, _)| *score))
        })
    }

    /// Removes members, and returns how many of them the set had.
    pub fn remove_members(&self, members: Vec<Bytes>) -> BoxFuture<'_, Result<u64>> {
        Box::pin(async move {
            check_size(members.iter().map(|member| member_bytes(member)).sum())?;
            Ok(self.ask_values("remove_members", Write, RemoveMembers { members }).await?.count)
        })
    }

    /// Removes and returns the members with the lowest scores.
    pub fn pop_lowest(&self, count: usize) -> BoxFuture<'_, Result<Vec<(u64, Bytes)>>> {
        Box::pin(async move { Ok(self.ask_values("pop_members", Read, PopLowest { count }).await?.members) })
    }

    /// Fetches an answer that can be large, and waits until the client has the memory and the quota for it.
    async fn read_values<C: StreamCall<Reply: Default>>(
        &self,
        action: &'static str,
        call: C,
        bytes_of: fn(&C::Reply) -> usize,
    ) -> Result<C::Reply> {
        let call = pin!(self.ask_values(action, Read, call));
        let (reply, place) = self.service.once_with_answer_place(Places::Entries, call).await?;
        let bytes = bytes_of(&reply);
        if bytes > 0 {
            let _memory = self.service.reader_memory().acquire(bytes).await?;
            drop(place);
            self.service.pay(QuotaKind::ConsumerByteRate, || bytes).await;
        }
        Ok(reply)
    }

    /// A key without a topic has the default reply.
    pub(super) async fn ask_values<C: StreamCall<Reply: Default>>(
        &self,
        action: &'static str,
        operation: Operation,
        call: C,
    ) -> Result<C::Reply> {
        Ok(self.ask(action, operation, call).await?.unwrap_or_default())
    }

    async fn store<C: StreamCall + Clone>(&self, action: &'static str, bytes: usize, call: C) -> Result<C::Reply> {
        self.service.check(action, &self.access(Write))?;
        check_size(bytes)?;
        self.service.pay(QuotaKind::ProducerByteRate, || bytes).await;
        self.creating(Kind::Values, || self.call(None, call.clone())).await
    }
}
