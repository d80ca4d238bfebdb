//! Metrics of the bucket: requests, bytes, problems, and the cache.

use futures_util::future::BoxFuture;
use highwater_bucket::Operation;
use highwater_service::metrics::{Family, Labels, Source};
use highwater_tier::Tier;

/// The bucket of a node, and its cache.
#[derive(Debug)]
pub(crate) struct BucketSource(pub(crate) Tier);

impl Source for BucketSource {
    fn name(&self) -> &'static str {
        "bucket"
    }

    fn gather(&self) -> BoxFuture<'_, Vec<Family>> {
        let bucket = self.0.bucket();
        let mut requests = Family::counter("bucket_requests", "Requests to the bucket, without immediate retries");
        let mut failures = Family::counter("bucket_failures", "Requests to the bucket that failed or timed out");
        for (operation, name) in Operation::ALL {
            let (labels, counts) = (Labels::new([("operation", name.to_owned())]), bucket.counts(operation));
            requests.push(labels.clone(), counts.requests);
            failures.push(labels, counts.failures);
        }
        let [sent, received] = [Operation::Put, Operation::Get].map(|operation| bucket.counts(operation).bytes);
        Box::pin(std::future::ready(vec![
            requests,
            failures,
            Family::counter("bucket_uploaded_bytes", "Bytes written to the bucket").of(sent),
            Family::counter("bucket_downloaded_bytes", "Bytes read from the bucket, also to verify uploads")
                .of(received),
            Family::gauge("bucket_cache_bytes", "Memory with records from the bucket").of(self.0.cached_bytes()),
            Family::gauge("bucket_problems", "Problems of the bucket that health reports").of(bucket.problems().len()),
        ]))
    }
}
