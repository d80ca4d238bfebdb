//! The state that the pages show: the stage of the server, and the sources of metrics.
//!
//! Owns: querying the sources, all concurrently and each with a time limit, and the slots for pages.
//!
//! Invariant: the lock is held only to read or change the state, never across a wait.

use std::fmt;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use futures_util::future::join_all;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio::time::timeout;

use highwater_broker::metrics::{Family, Labels, Source};

use crate::Context;

/// The time limit for one source.
const SOURCE_TIMEOUT: Duration = Duration::from_secs(2);
/// The maximum number of metrics pages in flight: with many partitions, a page has megabytes.
const PAGES_MAX: usize = 2;

/// The stage of the server.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Stage {
    /// The server does not serve clients yet.
    Starting,
    /// The server serves clients.
    Serving,
    /// The server no longer serves clients.
    Stopping,
}

/// The state of the pages, as described in the module's documentation.
pub(crate) struct PageState {
    shown: Mutex<Shown>,
    places: Arc<Semaphore>,
}

struct Shown {
    stage: Stage,
    sources: Vec<Arc<dyn Source>>,
    /// Set once the node runs.
    context: Option<Arc<Context>>,
}

impl fmt::Debug for PageState {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("PageState").field("stage", &self.stage()).finish_non_exhaustive()
    }
}

impl PageState {
    /// Creates the state of a starting server, without sources.
    pub(crate) fn new() -> Self {
        let shown = Shown { stage: Stage::Starting, sources: Vec::new(), context: None };
        Self { shown: Mutex::new(shown), places: Arc::new(Semaphore::new(PAGES_MAX)) }
    }

    pub(crate) fn stage(&self) -> Stage {
        self.shown().stage
    }

    pub(crate) fn set_stage(&self, stage: Stage) {
        self.shown().stage = stage;
    }

    pub(crate) fn add(&self, source: Arc<dyn Source>) {
        self.shown().sources.push(source);
    }

    pub(crate) fn set_context(&self, context: Arc<Context>) {
        self.shown().context = Some(context);
    }

    /// Returns what requests need of the node; `None` before it runs.
    pub(crate) fn context(&self) -> Option<Arc<Context>> {
        self.shown().context.clone()
    }

    /// Drops the sources and the context.
    pub(crate) fn clear(&self) {
        let mut shown = self.shown();
        shown.sources.clear();
        shown.context = None;
    }

    /// Waits for a slot for a page, which is held until the page is sent. Returns `None` if the server stops.
    pub(crate) async fn place(&self) -> Option<OwnedSemaphorePermit> {
        Arc::clone(&self.places).acquire_owned().await.ok()
    }

    /// Queries all sources. The last family says which of them answered.
    pub(crate) async fn gather(&self) -> Vec<Family> {
        let (stage, sources) = {
            let shown = self.shown();
            (shown.stage, shown.sources.clone())
        };
        let answers = sources.iter().map(|source| timeout(SOURCE_TIMEOUT, source.gather()));
        let ready = Family::gauge("ready", "1 while the node serves clients, as reported by /readyz");
        let mut families = vec![ready.of(stage == Stage::Serving)];
        let mut up = Family::gauge("metrics_source_up", "0 if a part of the node did not report its values in time");
        for (source, answer) in sources.iter().zip(join_all(answers).await) {
            up.push(Labels::new([("source", source.name().to_owned())]), answer.is_ok());
            families.extend(answer.unwrap_or_default());
        }
        families.push(up);
        families
    }

    fn shown(&self) -> MutexGuard<'_, Shown> {
        self.shown.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[cfg(test)]
mod tests {
    use futures_util::future::BoxFuture;

    use super::*;
    use highwater_broker::metrics::Value;

    /// A source that answers after the given time.
    struct Slow(&'static str, Duration);

    impl Source for Slow {
        fn name(&self) -> &'static str {
            self.0
        }

        fn gather(&self) -> BoxFuture<'_, Vec<Family>> {
            Box::pin(async {
                tokio::time::sleep(self.1).await;
                vec![Family::gauge(self.0, "").of(7_u64)]
            })
        }
    }

    #[tokio::test(start_paused = true)]
    async fn a_source_that_takes_long_is_missing_and_is_named() {
        let state = PageState::new();
        state.add(Arc::new(Slow("quick", SOURCE_TIMEOUT / 2)));
        state.add(Arc::new(Slow("stuck", SOURCE_TIMEOUT * 2)));
        let families = state.gather().await;
        let names: Vec<&str> = families.iter().map(|family| family.name).collect();
        assert_eq!(names, ["ready", "quick", "metrics_source_up"]);
        let up: Vec<Value> = families[2].samples.iter().map(|sample| sample.value).collect();
        assert_eq!(up, [Value::Whole(1), Value::Whole(0)]);
    }

    #[tokio::test]
    async fn cleared_state_holds_no_source() {
        let state = PageState::new();
        let source: Arc<dyn Source> = Arc::new(Slow("quick", Duration::ZERO));
        state.add(Arc::clone(&source));
        state.gather().await;
        state.clear();
        assert_eq!(Arc::strong_count(&source), 1);
    }
}
