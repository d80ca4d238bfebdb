//! Keeps the many requests of one user from holding up other users.
//!
//! A read verifies the checksums of its batches on the thread of its request, and a list is built there. Neither holds
//! much memory, so no budget of memory limits how many of them run before the thread looks at another connection.
//!
//! Invariant: a request has no place while it waits, such as for records, for the disk or for another node.

use std::future::poll_fn;
use std::pin::Pin;
use std::task::Poll;
use std::time::Duration;

use crate::answer_places::Places;
use crate::{Budget, Service};

/// A step of this length costs much more than a look at the other connections.
const LONG_STEP: Duration = Duration::from_micros(100);

impl Service {
    /// Runs each step of some work with one of the user's places. A long step keeps its place until other tasks have run.
    pub async fn in_turn<T>(&self, kind: Places, mut work: Pin<&mut impl Future<Output = T>>) -> T {
        let Some(user) = self.original_holder() else { return work.await };
        let places = self.budgets.share(Budget::FetchedAnswers, Some(&kind.holder(&user)));
        loop {
            let place = places.acquire(1).await;
            let began = self.clock.instant();
            let progress = poll_fn(|context| Poll::Ready(work.as_mut().poll(context))).await;
            let is_long = self.clock.instant() >= began + LONG_STEP;
            if is_long {
                tokio::task::yield_now().await;
            }
            drop(place);
            if let Poll::Ready(found) = progress {
                return found;
            }
            if is_long {
                // The work may have woken its task during the pause.
                continue;
            }
            woken().await;
        }
    }
}

/// Resolves when the task is polled again. Another future must have registered its waker.
fn woken() -> impl Future<Output = ()> {
    let mut has_waited = false;
    poll_fn(move |_| if std::mem::replace(&mut has_waited, true) { Poll::Ready(()) } else { Poll::Pending })
}
