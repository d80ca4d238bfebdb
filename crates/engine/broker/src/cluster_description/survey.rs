//! Measures what the planner needs beyond the metadata: the nodes' disks, and the sizes and the load of partitions.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use highwater_metadata::Member;
use highwater_metadata::plan::{Disk, Survey, Usage};
use highwater_proto::internal::v1::{DescribeReplicas, NodeDescription, ReplicasDescribed};
use highwater_types::{NodeId, TopicPartition};
use tokio::time::Instant;

use super::{ClusterDescription, wire};
use crate::disk_gate::DiskGate;

/// The load is an average over at least so long.
const LOAD_PERIOD_MIN: Duration = Duration::from_secs(1);
/// The average begins anew after so long. Until then it gets steadier, so that a balance does not chase bursts.
const LOAD_PERIOD_MAX: Duration = Duration::from_mins(30);

pub(super) type SharedBaseline = Arc<Mutex<Option<Arc<Baseline>>>>;

/// The ends of the partitions at an earlier time.
#[derive(Debug)]
pub(super) struct Baseline {
    at: Instant,
    ends: BTreeMap<TopicPartition, u64>,
}

#[derive(Clone, Debug)]
pub struct Surveyed {
    pub survey: Survey,
    /// False if a node that is not fenced has not answered. It counts as one without room.
    pub is_complete: bool,
}

impl ClusterDescription {
    /// Asks all nodes. Measuring the load may take a second.
    pub async fn survey(&self, with_load: bool) -> Surveyed {
        let baseline = if with_load { Some(self.baseline().await) } else { None };
        let described = self.described_with(None, DescribeReplicas { with_unopened: true, ..Default::default() }).await;
        let mut survey = survey_of(&described);
        if let Some(baseline) = baseline {
            add_load(&mut survey, &described, &baseline, self.clock.instant());
        }
        let image = self.router.image();
        let silent: Vec<&Member> =
            image.members().filter(|member| !survey.disks.contains_key(&member.node())).collect();
        // A repair waits for a fenced node if the racks need it, so its disk must not rule it out.
        let unknown = silent.iter().filter(|member| !member.is_fenced).map(|member| (member.node(), Disk::default()));
        survey.disks.extend(unknown);
        Surveyed { survey, is_complete: silent.iter().all(|member| member.is_fenced) }
    }

    /// Returns a baseline once it is old enough.
    async fn baseline(&self) -> Arc<Baseline> {
        let known = self.baseline.lock().unwrap_or_else(PoisonError::into_inner).clone();
        let baseline = match known.filter(|known| self.clock.instant() < known.at + LOAD_PERIOD_MAX) {
            Some(known) => known,
            None => {
                let ends = ends_in(&self.described(None).await).into_iter().map(|(id, (end, _))| (id, end)).collect();
                let taken = Arc::new(Baseline { at: self.clock.instant(), ends });
                *self.baseline.lock().unwrap_or_else(PoisonError::into_inner) = Some(Arc::clone(&taken));
                taken
            }
        };
        tokio::time::sleep_until(baseline.at + LOAD_PERIOD_MIN).await;
        baseline
    }
}

/// Returns the survey that follows from the reports of some nodes, without the load.
pub fn survey_of(described: &[(NodeId, ReplicasDescribed)]) -> Survey {
    let nodes = described.iter().filter_map(|(_, report)| report.node.as_ref());
    let is_upgrading = is_upgrading(nodes.map(|node| (node.version.as_str(), node.feature_level)));
    let mut survey = Survey { is_upgrading, ..Survey::default() };
    for (node, report) in described {
        // A replica that is opened during the report is in it twice.
        let mut sizes = BTreeMap::new();
        for replica in &report.replicas {
            let Some(id) = wire::partition(&replica.key) else { continue };
            let usage = survey.partitions.entry(id).or_default();
            usage.bytes = usage.bytes.max(replica.size_bytes);
            sizes.insert(id, replica.size_bytes);
        }
        let stored_bytes = sizes.values().sum();
        survey.disks.extend(report.node.as_ref().map(|description| (*node, disk_of(description, stored_bytes))));
    }
    survey
}

/// Returns whether the versions and the feature levels of some nodes differ.
pub fn is_upgrading<'a>(versions: impl Iterator<Item = (&'a str, u32)>) -> bool {
    versions.collect::<BTreeSet<_>>().len() > 1
}

fn disk_of(node: &NodeDescription, stored_bytes: u64) -> Disk {
    let floor_bytes = node.data_floor_bytes.unwrap_or_else(|| DiskGate::default_floor_bytes(node.data_total_bytes));
    Disk::new(stored_bytes, node.data_free_bytes, floor_bytes)
}

/// Returns the end of each partition, and the average size of its records.
fn ends_in(described: &[(NodeId, ReplicasDescribed)]) -> BTreeMap<TopicPartition, (u64, u64)> {
    let mut ends = BTreeMap::new();
    for replica in described.iter().flat_map(|(_, report)| &report.replicas) {
        let Some(id) = wire::partition(&replica.key) else { continue };
        let on_disk = replica.log_end.saturating_sub(replica.log_start.max(replica.local_start));
        let found = (replica.high_watermark, replica.size_bytes / on_disk.max(1));
        ends.entry(id).and_modify(|known| *known = found.max(*known)).or_insert(found);
    }
    ends
}

fn add_load(survey: &mut Survey, described: &[(NodeId, ReplicasDescribed)], baseline: &Baseline, now: Instant) {
    let elapsed_ms = u64::try_from(now.duration_since(baseline.at).as_millis()).unwrap_or(u64::MAX).max(1);
    for (id, (end, record_bytes)) in ends_in(described) {
        let records = end.saturating_sub(baseline.ends.get(&id).copied().unwrap_or(0));
        let bytes_per_second = records.saturating_mul(record_bytes).saturating_mul(1_000) / elapsed_ms;
        survey.partitions.entry(id).and_modify(|usage| *usage = Usage { bytes_per_second, ..*usage });
    }
}
