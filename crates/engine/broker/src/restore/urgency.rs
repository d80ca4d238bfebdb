//! Makes a task upload everything that waits, without regard to the bucket's interval.

use tokio::sync::watch;

/// The requests to one task, which are numbered. Cheap to clone; clones share state.
#[derive(Clone, Debug, Default)]
pub(crate) struct Urgency {
    asked: watch::Sender<u64>,
    /// The last request that is done, and the reason if something was not uploaded.
    done: watch::Sender<(u64, Option<String>)>,
}

impl Urgency {
    /// Waits until the task has tried to upload what waits now. Returns at once if the task does not run.
    pub(crate) async fn ask(&self) -> Result<(), String> {
        let (mut number, mut done) = (0, self.done.subscribe());
        self.asked.send_modify(|last| {
            *last += 1;
            number = *last;
        });
        tokio::select! {
            biased;
            Ok(done) = done.wait_for(|(last, _)| *last >= number) => done.1.clone().map_or(Ok(()), Err),
            () = self.asked.closed() => Ok(()),
        }
    }

    /// Returns the number of the last request, for the task. It counts as running while it has this watch.
    pub(crate) fn requests(&self) -> watch::Receiver<u64> {
        self.asked.subscribe()
    }

    /// Ends a request, and all earlier ones.
    pub(crate) fn finish(&self, number: u64, failure: Option<String>) {
        self.done.send_replace((number, failure));
    }
}
