//! Bounds the answers of a user that exist before they have their memory, because their size is not known in advance.

use std::pin::{Pin, pin};
use std::time::Duration;

use highwater_runtime::admission::BytePermit;
use tokio::time::timeout;

use crate::{Budget, Result, Service};

/// The longest time for which a list keeps its place without an answer.
const PLACE_TIMEOUT: Duration = Duration::from_millis(500);

impl Service {
    /// Waits until the client may fetch one more answer that has no memory yet. Returns `None` if it needs no place.
    pub(crate) async fn answer_place(&self) -> Result<Option<BytePermit>> {
        if self.holder().is_none() || self.request.answer_place.initialized() {
            return Ok(None);
        }
        Ok(Some(self.budget(Budget::FetchedAnswers).acquire(1).await?))
    }

    /// Keeps a place until the request ends, by when its front has counted the answer.
    pub(crate) fn keep_answer_place(&self, place: Option<BytePermit>) {
        let _has_one = self.request.answer_place.set(place);
    }

    /// Takes a place for a request that describes groups. These have places of their own, because they keep them however long
    /// a coordinator takes.
    pub(crate) async fn keep_place_for_groups(&self) -> Result<()> {
        if !self.request.answer_place.initialized() {
            self.keep_answer_place(self.place_of_kind("groups").await?);
        }
        Ok(())
    }

    async fn place_of_kind(&self, kind: &str) -> Result<Option<BytePermit>> {
        let Some(holder) = self.holder() else { return Ok(None) };
        Ok(Some(self.budgets.share(Budget::FetchedAnswers, Some(&holder.part(kind))).acquire(1).await?))
    }

    /// Fetches an answer that can be fetched again. One that waits for the bucket or for a frozen node gives its place up, so that
    /// it does not delay the user's receives. If no place is free afterwards, it is fetched once more, and keeps its place then.
    pub(crate) async fn with_answer_place<T, F: Future<Output = Result<T>>>(&self, fetch: impl Fn() -> F) -> Result<T> {
        let (mut place, mut fetching) = (self.answer_place().await?, pin!(fetch()));
        if place.is_none() {
            return fetching.await;
        }
        let mut answer = timeout(PLACE_TIMEOUT, &mut fetching).await.ok().transpose()?;
        if answer.is_none() {
            drop(place);
            let late = fetching.as_mut().await?;
            place = self.budget(Budget::FetchedAnswers).try_acquire(1);
            answer = place.is_some().then_some(late);
        }
        if let Some(answer) = answer {
            self.keep_answer_place(place);
            return Ok(answer);
        }
        self.keep_answer_place(self.answer_place().await?);
        fetching.set(fetch());
        fetching.await
    }

    /// Fetches an answer that cannot be fetched again, and returns its place unless it has waited as long as described above.
    /// Each `kind` has places of its own.
    pub(crate) async fn once_with_answer_place<T>(
        &self,
        kind: &str,
        mut fetching: Pin<&mut impl Future<Output = Result<T>>>,
    ) -> Result<(T, Option<BytePermit>)> {
        if let Some(place) = self.place_of_kind(kind).await?
            && let Ok(answer) = timeout(PLACE_TIMEOUT, &mut fetching).await
        {
            return Ok((answer?, Some(place)));
        }
        Ok((fetching.await?, None))
    }

    /// Returns the permit for records of another node, which have one already if they are large and for a user.
    pub(crate) async fn memory_for(&self, permit: Option<BytePermit>, bytes: usize) -> Result<Option<BytePermit>> {
        if permit.is_some() || bytes == 0 {
            return Ok(permit);
        }
        Ok(Some(self.reader_memory().acquire(bytes).await?))
    }
}
