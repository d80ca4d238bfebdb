//! Keeps the many large reads of one user from holding up other users.
//!
//! A read verifies the checksums of its batches on the thread of its request. Its answer is a slice of the log, so no
//! budget of memory limits how many reads run before the thread looks at another connection.
//!
//! Invariant: a read has no place while it waits for records, for the disk or for the bucket.

use std::future::poll_fn;
use std::pin::{Pin, pin};
use std::task::Poll;

use highwater_broker::partition::{PartitionHandle, ReadError, ReadFrom, ReadResult};

use crate::answer_places::Places;
use crate::{Budget, Service};

/// A read of this size takes longer than the rest of its request.
const LARGE_BYTES: usize = 128 << 10;

impl Service {
    /// Reads a partition of this node in turn with the user's other reads.
    pub(super) async fn read_log(&self, handle: &PartitionHandle, from: ReadFrom) -> Result<ReadResult, ReadError> {
        self.read_in_turn(pin!(handle.read(from)), |result| result.as_ref().map_or(0, |found| found.bytes)).await
    }

    /// Runs a read whenever it has one of the user's places. A large one keeps its place until other tasks have run.
    pub(crate) async fn read_in_turn<T>(
        &self,
        mut reading: Pin<&mut impl Future<Output = T>>,
        bytes_of: fn(&T) -> usize,
    ) -> T {
        let Some(user) = self.original_holder() else { return reading.await };
        let places = self.budgets.share(Budget::FetchedAnswers, Some(&Places::Reads.holder(&user)));
        loop {
            let place = places.acquire(1).await;
            let progress = poll_fn(|context| Poll::Ready(reading.as_mut().poll(context))).await;
            if let Poll::Ready(found) = progress {
                if bytes_of(&found) >= LARGE_BYTES {
                    tokio::task::yield_now().await;
                }
                return found;
            }
            drop(place);
            woken().await;
        }
    }
}

/// Resolves when the task is polled again. Another future must have registered its waker.
fn woken() -> impl Future<Output = ()> {
    let mut has_waited = false;
    poll_fn(move |_| if std::mem::replace(&mut has_waited, true) { Poll::Ready(()) } else { Poll::Pending })
}
