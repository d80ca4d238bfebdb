//! Metrics of mirrors. Each node reports the partitions that it leads, summed by topic.

use std::time::Duration;

use futures_util::future::BoxFuture;
use highwater_api_core::metrics::{Family, Labels, Source};

use crate::MirrorService;
use crate::status::lag_records;

#[derive(Clone, Debug)]
pub struct MirrorSource(MirrorService);

impl MirrorSource {
    pub const fn new(service: MirrorService) -> Self {
        Self(service)
    }
}

impl Source for MirrorSource {
    fn name(&self) -> &'static str {
        "mirrors"
    }

    fn gather(&self) -> BoxFuture<'_, Vec<Family>> {
        let mut records = Family::gauge("mirror_lag_records", "Records of the source that are not copied");
        let mut seconds = Family::gauge("mirror_lag_seconds", "Time since the copy was last as complete as its source");
        let mut failed = Family::gauge("mirror_failed_topics", "Topics that the mirror has stopped copying");
        let image = self.0.router.image();
        for mirror in image.mirrors() {
            let status = self.0.local_status(&image, mirror);
            let count = status.topics.iter().filter(|topic| topic.state == "failed").count();
            failed.push(Labels::new([("mirror", mirror.name.clone())]), count);
            for topic in status.topics {
                let labels = Labels::new([("mirror", mirror.name.clone()), ("topic", topic.name)]);
                if let Some(lag) = topic.partitions.iter().filter_map(lag_records).reduce(u64::saturating_add) {
                    records.push(labels.clone(), lag);
                }
                if let Some(lag_ms) = topic.partitions.iter().filter_map(|it| it.lag_ms).max() {
                    seconds.push(labels, Duration::from_millis(lag_ms).as_secs_f64());
                }
            }
        }
        Box::pin(std::future::ready(vec![records, seconds, failed]))
    }
}
