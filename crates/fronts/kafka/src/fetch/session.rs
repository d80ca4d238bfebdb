//! Fetch sessions (KIP-227): their ids and epochs, and the limits on their memory.
//!
//! A session belongs to its connection, which has at most one. No other client can name it, it needs no lock, and it
//! ends with the connection. A client that does not find its session sends a full request.

use std::convert::Infallible;
use std::sync::atomic::{AtomicI32, Ordering};
use std::time::Duration;

use highwater_runtime::admission::{ByteBudget, BytePermit, Holder};
use highwater_service::{Budget, Budgets, FetchSession, FetchTopic, ReaderRack};
use tokio::time::{Instant, sleep_until};

use super::request::Request;
use crate::error::KafkaCode;

/// The id in requests and answers without a session.
pub(super) const NO_SESSION: i32 = 0;
/// The epoch of a full request that asks for a session.
const OPENING_EPOCH: i32 = 0;
/// The epoch of a full request that wants no session.
pub(super) const CLOSING_EPOCH: i32 = -1;

/// No topic has a longer name, and a session does not keep one.
const NAME_BYTES_MAX: usize = 255;
/// A session without a fetch for this long is closed. It would keep the logs of deleted topics open.
const IDLE_TIMEOUT: Duration = Duration::from_secs(120);

/// What the sessions of a node share.
#[derive(Debug)]
pub(crate) struct SessionLimits {
    sessions: ByteBudget,
    partitions: ByteBudget,
    opened: AtomicI32,
}

impl SessionLimits {
    pub(crate) fn of(budgets: &Budgets) -> Self {
        let [sessions, partitions] =
            [Budget::FetchSessions, Budget::FetchPartitions].map(|it| budgets.whole(it).clone());
        Self { sessions, partitions, opened: AtomicI32::new(0) }
    }
}

/// An open session.
pub(super) struct CachedFetchSession {
    pub(super) id: i32,
    pub(super) partitions: FetchSession,
    next_epoch: i32,
    user: Option<Holder>,
    has_topic_ids: bool,
    used_at: Instant,
    partitions_budget: ByteBudget,
    reserved_partitions: BytePermit,
    _reserved: BytePermit,
}

impl CachedFetchSession {
    /// Returns `None` if the request has no partitions, or the node has no room for them.
    fn open(request: &Request, user: Option<&Holder>, limits: &SessionLimits, now: Instant) -> Option<Box<Self>> {
        let count = request.fetch.topics.iter().map(|(_, partitions)| partitions.len()).sum();
        let partitions_budget = limits.partitions.share_of(user);
        let session = Self {
            _reserved: limits.sessions.share_of(user).try_acquire(1)?,
            reserved_partitions: partitions_budget.try_acquire(count)?,
            partitions_budget,
            id: limits.opened.fetch_add(1, Ordering::Relaxed).rem_euclid(i32::MAX) + 1,
            partitions: FetchSession::default(),
            next_epoch: OPENING_EPOCH,
            user: user.cloned(),
            has_topic_ids: request.has_topic_ids,
            used_at: now,
        };
        Box::new(session).apply(request, now).filter(|session| !session.partitions.is_empty())
    }

    /// Applies the changes of a request. Returns `None` if the node has no room for them.
    fn apply(mut self: Box<Self>, request: &Request, now: Instant) -> Option<Box<Self>> {
        for (topic, partitions) in &request.fetch.topics {
            if matches!(topic, FetchTopic::Name(name) if name.len() > NAME_BYTES_MAX) {
                return None;
            }
            self.partitions.set(topic, partitions);
        }
        // A full request has nothing to forget, and is answered for all its partitions.
        for (topic, partitions) in request.forgotten.iter().filter(|_| request.session_epoch != OPENING_EPOCH) {
            self.partitions.forget(topic, partitions);
        }
        let missing = self.partitions.capacity().saturating_sub(self.reserved_partitions.bytes());
        self.partitions_budget.try_grow(&mut self.reserved_partitions, missing).then_some(())?;
        self.next_epoch = self.next_epoch.checked_add(1).unwrap_or(1);
        self.used_at = now;
        Some(self)
    }
}

/// What a connection keeps between fetches: its session and its rack, if it has them.
#[derive(Default)]
pub(crate) struct SessionSlot {
    session: Option<Box<CachedFetchSession>>,
    pub(super) rack: Option<ReaderRack>,
}

impl SessionSlot {
    /// Opens, continues or closes the session, as a request says. Returns the session in which to answer the request.
    pub(super) fn enter(
        &mut self,
        request: &Request,
        user: Option<&Holder>,
        limits: &SessionLimits,
        now: Instant,
    ) -> Result<Option<&mut CachedFetchSession>, KafkaCode> {
        self.session.take_if(|session| session.user.as_ref() != user);
        match request.session_epoch {
            CLOSING_EPOCH => {
                self.session.take_if(|session| session.id == request.session_id);
                return Ok(None);
            }
            OPENING_EPOCH => {
                // The new session may need the room of the old one.
                self.session = None;
                self.session = CachedFetchSession::open(request, user, limits, now);
            }
            _ => {
                self.check(request)?;
                let session = self.session.take().and_then(|session| session.apply(request, now));
                let session = session.ok_or(KafkaCode::FETCH_SESSION_ID_NOT_FOUND)?;
                self.session = Some(session).filter(|session| !session.partitions.is_empty());
            }
        }
        Ok(self.session.as_deref_mut())
    }

    /// Checks that an incremental request is the next one of the session.
    fn check(&self, request: &Request) -> Result<(), KafkaCode> {
        match self.session.as_ref().filter(|session| session.id == request.session_id) {
            None => Err(KafkaCode::FETCH_SESSION_ID_NOT_FOUND),
            Some(session) if session.next_epoch != request.session_epoch => Err(KafkaCode::INVALID_FETCH_SESSION_EPOCH),
            Some(session) if session.has_topic_ids != request.has_topic_ids => {
                Err(KafkaCode::FETCH_SESSION_TOPIC_ID_ERROR)
            }
            Some(_) => Ok(()),
        }
    }

    /// Closes the session once it has been idle for too long. Never resolves. Cancel-safe.
    pub(crate) async fn expire(&mut self) -> Infallible {
        if let Some(used_at) = self.session.as_ref().map(|session| session.used_at) {
            sleep_until(used_at + IDLE_TIMEOUT).await;
            self.session = None;
        }
        std::future::pending().await
    }
}

#[cfg(test)]
mod tests {
    use std::ops::Range;

    use highwater_runtime::clock::Clock;
    use highwater_service::{Fetch, FetchPartition};

    use super::*;

    fn limits(sessions: usize, partitions: usize) -> SessionLimits {
        let [sessions, partitions] = [sessions, partitions].map(ByteBudget::new);
        SessionLimits { sessions, partitions, opened: AtomicI32::new(0) }
    }

    /// Sends a request that adds partitions, and returns the session id of the answer.
    fn add(slot: &mut SessionSlot, limits: &SessionLimits, at: (i32, i32), new: Range<i32>) -> Result<i32, KafkaCode> {
        let partitions = new.map(|partition| FetchPartition { partition, ..FetchPartition::default() }).collect();
        let fetch = Fetch { topics: vec![(FetchTopic::Name("t".to_owned()), partitions)], ..Fetch::default() };
        let request = Request { fetch, session_id: at.0, session_epoch: at.1, forgotten: vec![], has_topic_ids: false };
        Ok(slot.enter(&request, None, limits, Clock::system().instant())?.map_or(NO_SESSION, |session| session.id))
    }

    #[test]
    fn a_fetch_beyond_a_limit_has_no_session_until_another_session_ends() {
        let limits = limits(2, 10);
        let [first, second, third] = &mut <[SessionSlot; 3]>::default();
        assert_eq!(add(first, &limits, (0, 0), 0..8), Ok(1));
        assert_eq!(add(second, &limits, (0, 0), 0..3), Ok(NO_SESSION), "too many partitions");
        assert_eq!(add(second, &limits, (0, 0), 0..1), Ok(2));
        assert_eq!(add(third, &limits, (0, 0), 0..1), Ok(NO_SESSION), "too many sessions");
        assert_eq!(add(first, &limits, (1, 1), 0..9), Ok(1));
        assert_eq!(add(first, &limits, (1, 2), 9..10), Err(KafkaCode::FETCH_SESSION_ID_NOT_FOUND));
        assert_eq!(add(third, &limits, (0, 0), 0..9), Ok(3));
        assert_eq!(add(third, &limits, (3, 0), 0..9), Ok(4), "a session makes room for its successor");
    }

    #[test]
    fn the_epoch_after_the_largest_is_one() {
        let (limits, mut slot) = (limits(1, 1), SessionSlot::default());
        assert_eq!(add(&mut slot, &limits, (0, 0), 0..1), Ok(1));
        slot.session.as_mut().unwrap().next_epoch = i32::MAX;
        assert_eq!(add(&mut slot, &limits, (1, i32::MAX), 0..0), Ok(1));
        assert_eq!(add(&mut slot, &limits, (1, 1), 0..0), Ok(1));
    }
}
