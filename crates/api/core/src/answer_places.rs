//! Bounds the answers of a user that exist before they have their memory, because their size is not known in advance.

use std::pin::{Pin, pin};
use std::time::Duration;

use futures_util::FutureExt as _;
use highwater_runtime::admission::{ByteBudget, BytePermit, Holder};
use tokio::time::timeout;

use crate::{Budget, Result, Service};

/// The longest time for which a list keeps its place without an answer.
const PLACE_TIMEOUT: Duration = Duration::from_millis(500);

/// The answers that take turns with each other. A user has places for each kind, so that a slow kind delays no other.
#[derive(Clone, Copy, Debug)]
pub enum Places {
    /// Messages of queues, and lists of them.
    Messages,
    /// Descriptions and lists of groups, which keep their places however long a coordinator takes.
    Groups,
    /// Committed offsets, which a consumer needs before it can read.
    Offsets,
    /// Entries of streams.
    Entries,
    /// Assignments of such entries to consumers.
    Assignments,
    /// Reads of logs, which have their places only while they run.
    Reads,
    /// Whole requests, which also have their places only while they run.
    Calls,
    /// Operations that describe or manage something, of which each may ask every partition.
    Management,
}

impl Places {
    pub(crate) fn holder(self, user: &Holder) -> Holder {
        match self {
            Self::Messages => user.clone(),
            Self::Groups => user.part("groups"),
            Self::Offsets => user.part("offsets"),
            Self::Entries => user.part("entries"),
            Self::Assignments => user.part("assignments"),
            Self::Reads => user.part("reads"),
            Self::Calls => user.part("calls"),
            Self::Management => user.part("management"),
        }
    }
}

impl Service {
    /// Returns the client's places of a kind, or `None` if the request needs no further place.
    fn places(&self, kind: Places) -> Option<ByteBudget> {
        if self.request.answer_place.initialized() {
            return None;
        }
        let holder = kind.holder(self.holder()?);
        Some(self.budgets.share(Budget::FetchedAnswers, Some(&holder)))
    }

    /// Waits until the client may fetch one more answer that has no memory yet. Returns `None` if it needs no place.
    pub async fn answer_place(&self, kind: Places) -> Result<Option<BytePermit>> {
        let Some(places) = self.places(kind) else { return Ok(None) };
        let mut acquiring = pin!(places.acquire(1));
        if let Some(place) = acquiring.as_mut().now_or_never() {
            return Ok(Some(place?));
        }
        let place = acquiring.await?;
        // A front notices that its client has gone only while the request waits. Without this pause, thousands of
        // abandoned requests would pass one place on, and each would begin its work before other users get the thread.
        tokio::task::yield_now().await;
        Ok(Some(place))
    }

    /// Keeps a place until the request ends, by when its front has counted the answer.
    pub fn keep_answer_place(&self, place: Option<BytePermit>) {
        let _has_one = self.request.answer_place.set(place);
    }

    /// Waits for a place, and keeps it until the request ends.
    pub async fn take_answer_place(&self, kind: Places) -> Result<()> {
        self.keep_answer_place(self.answer_place(kind).await?);
        Ok(())
    }

    /// Fetches an answer, and returns it with its place. A fetch that waits for the bucket or for a frozen node gives its
    /// place up, so that it does not delay the user's other requests.
    pub async fn once_with_answer_place<T>(
        &self,
        kind: Places,
        mut fetching: Pin<&mut (impl Future<Output = Result<T>> + ?Sized)>,
    ) -> Result<(T, Option<BytePermit>)> {
        if let Some(place) = self.answer_place(kind).await?
            && let Ok(answer) = timeout(PLACE_TIMEOUT, &mut fetching).await
        {
            return Ok((answer?, Some(place)));
        }
        Ok((fetching.await?, None))
    }

    /// Does the same for an operation that describes or manages something, and gives the place back.
    pub async fn with_management_place<T>(
        &self,
        work: Pin<&mut (dyn Future<Output = Result<T>> + Send + '_)>,
    ) -> Result<T> {
        let (answer, _place) = self.once_with_answer_place(Places::Management, work).await?;
        Ok(answer)
    }

    /// Does the same for a list of messages, and keeps the place. If the list has given its place up and finds none free
    /// afterwards, it waits for one and is fetched again.
    pub async fn with_answer_place<T, F: Future<Output = Result<T>>>(&self, fetch: impl Fn() -> F) -> Result<T> {
        let mut fetching = pin!(fetch());
        let (answer, place) = self.once_with_answer_place(Places::Messages, fetching.as_mut()).await?;
        let Some(places) = self.places(Places::Messages) else { return Ok(answer) };
        if let Some(place) = place.or_else(|| places.try_acquire(1)) {
            self.keep_answer_place(Some(place));
            return Ok(answer);
        }
        drop(answer);
        self.take_answer_place(Places::Messages).await?;
        fetching.set(fetch());
        fetching.await
    }

    /// Returns the permit for records of another node, which have one already if they are large and for a user.
    pub async fn memory_for(&self, permit: Option<BytePermit>, bytes: usize) -> Result<Option<BytePermit>> {
        if permit.is_some() || bytes == 0 {
            return Ok(permit);
        }
        Ok(Some(self.reader_memory().acquire(bytes).await?))
    }
}
