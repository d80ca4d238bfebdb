//! Metrics of the consumer groups that this node coordinates: their members and their lag.
//!
//! Never: shows more partitions than a scrape can handle. A metric of its own counts the omitted ones.

use futures_util::future::BoxFuture;
use highwater_api_groups::GroupLag;

use crate::AdminService;
use crate::metrics::{Family, Labels, Source};

/// The most partitions of consumer groups on one page.
const PARTITIONS_MAX: usize = 100_000;

/// The consumer groups that this node coordinates.
#[derive(Clone, Debug)]
pub(crate) struct GroupSource(AdminService);

impl GroupSource {
    pub(crate) const fn new(service: AdminService) -> Self {
        Self(service)
    }
}

impl Source for GroupSource {
    fn name(&self) -> &'static str {
        "groups"
    }

    fn gather(&self) -> BoxFuture<'_, Vec<Family>> {
        Box::pin(async {
            let coordinated = self.0.coordinated_groups();
            let (partitions, lags) = self.0.group_lags(PARTITIONS_MAX).await;
            let mut members =
                Family::gauge("group_members", "Members of each consumer group that this node coordinates");
            for (group, count) in &coordinated {
                members.push(Labels::new([("group", group.to_string())]), *count);
            }
            let groups = Family::gauge("groups", "Consumer groups that this node coordinates").of(coordinated.len());
            let left_out = partitions.saturating_sub(PARTITIONS_MAX);
            let left_out = Family::gauge("group_partitions_omitted", "Consumer group partitions whose lag is omitted")
                .of(left_out);
            let mut families = lag_families(&lags);
            families.extend([groups, members, left_out]);
            families
        })
    }
}

fn lag_families(lags: &[GroupLag]) -> Vec<Family> {
    let mut records = Family::gauge("group_lag_records", "Records that the consumer group has not read yet");
    let mut seconds = Family::gauge("group_lag_seconds", "Time since the first unread record was stored");
    let mut offsets = Family::gauge("group_committed_offset", "The offset of the next record that the group reads");
    for lag in lags {
        let labels = Labels::new([
            ("group", lag.group.to_string()),
            ("topic", lag.topic.to_string()),
            ("partition", lag.at.partition.to_string()),
        ]);
        records.push(labels.clone(), lag.records);
        if let Some(committed) = lag.committed {
            offsets.push(labels.clone(), committed.get());
        }
        if let Some(ms) = lag.ms {
            seconds.push(labels, std::time::Duration::from_millis(ms).as_secs_f64());
        }
    }
    vec![records, seconds, offsets]
}
