//! The sources of a server's metrics, and one reading of them all.

use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use futures_util::future::{BoxFuture, join_all};
use highwater_api_core::locked;
use tokio::time::timeout;

use super::{Family, Labels, Source};

/// The time limit for one source.
const SOURCE_TIMEOUT: Duration = Duration::from_secs(2);

/// The sources of a server, in the order of the page.
#[derive(Debug, Default)]
pub(crate) struct Sources(Mutex<Vec<Arc<dyn Source>>>);

/// The permission to read the metrics once, which [`Guest::scrape`](crate::Guest::scrape) returns.
#[derive(Clone, Debug)]
pub struct Scrape(Vec<Arc<dyn Source>>);

impl Sources {
    pub(crate) fn add(&self, source: Arc<dyn Source>) {
        self.lock().push(source);
    }

    pub(crate) fn clear(&self) {
        self.lock().clear();
    }

    pub(crate) fn scrape(&self) -> Scrape {
        Scrape(self.lock().clone())
    }

    fn lock(&self) -> MutexGuard<'_, Vec<Arc<dyn Source>>> {
        locked(&self.0)
    }
}

impl Scrape {
    /// Queries all sources at once, each with a time limit. The last family says which of them answered.
    pub fn gather(self) -> BoxFuture<'static, Vec<Family>> {
        Box::pin(async move {
            let answers = self.0.iter().map(|source| timeout(SOURCE_TIMEOUT, source.gather()));
            let mut families = Vec::new();
            let mut up =
                Family::gauge("metrics_source_up", "0 if a part of the node did not report its values in time");
            for (source, answer) in self.0.iter().zip(join_all(answers).await) {
                up.push(Labels::new([("source", source.name().to_owned())]), answer.is_ok());
                families.extend(answer.unwrap_or_default());
            }
            families.push(up);
            families
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::metrics::Value;

    /// A source that answers after the given time.
    #[derive(Debug)]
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
        let sources = Sources::default();
        sources.add(Arc::new(Slow("quick", SOURCE_TIMEOUT / 2)));
        sources.add(Arc::new(Slow("stuck", SOURCE_TIMEOUT * 2)));
        let families = sources.scrape().gather().await;
        let names: Vec<&str> = families.iter().map(|family| family.name).collect();
        assert_eq!(names, ["quick", "metrics_source_up"]);
        let up: Vec<Value> = families[1].samples.iter().map(|sample| sample.value).collect();
        assert_eq!(up, [Value::Whole(1), Value::Whole(0)]);
    }

    #[tokio::test]
    async fn cleared_sources_are_released() {
        let sources = Sources::default();
        let source: Arc<dyn Source> = Arc::new(Slow("quick", Duration::ZERO));
        sources.add(Arc::clone(&source));
        sources.scrape().gather().await;
        sources.clear();
        assert_eq!(Arc::strong_count(&source), 1);
    }
}
