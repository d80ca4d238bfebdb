//! Finds [`UploadedUntil`] by asking all nodes how far the partitions that they lead are in the bucket.
//!
//! Answers contain ages, so the clocks of the nodes need not agree. A partition whose leader does not answer keeps its last
//! time, because it may have taken records since.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use futures_util::future::join_all;
use highwater_metadata::{MetadataImage, Topic};
use highwater_proto::internal::v1::control_request::Kind as Ask;
use highwater_proto::internal::v1::control_response::Kind as Answer;
use highwater_proto::internal::v1::{ControlRequest, DescribeUploads, UploadsDescribed};
use highwater_types::{NodeId, TopicPartition};
use tokio::sync::watch;
use tokio::time::{Instant, sleep, timeout};

use super::contact::{NodeContact, connected_others};
use crate::clock::Clock;
use crate::cluster_description::wire;
use crate::decisions::SharedImage;
use crate::peer::Peers;
use crate::restore::UploadedUntil;
use crate::router::Router;

/// A frozen node must not delay the last uploads of a stop for long.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(1);
const ROUNDS_PER_INTERVAL: u32 = 10;
/// A partition is named in the log when its upload is so many intervals old, and at least [`LATE_MIN`].
const LATE_INTERVALS: u32 = 3;
const LATE_MIN: Duration = Duration::from_secs(30);

/// Cheap to clone; clones share state.
#[derive(Clone, Debug)]
pub(super) struct UploadReports {
    router: Router,
    peers: Peers,
    contact: NodeContact,
    clock: Clock,
    known: SharedImage<Known>,
    until: watch::Sender<UploadedUntil>,
}

/// The time up to which each partition is uploaded.
#[derive(Debug, Default)]
struct Known {
    partitions: BTreeMap<TopicPartition, Option<Instant>>,
    /// The beginning of the round that has found these partitions.
    asked_at: Option<Instant>,
}

impl UploadReports {
    pub(super) fn new(router: Router, peers: Peers, contact: NodeContact, clock: Clock) -> Self {
        Self { router, peers, contact, clock, known: SharedImage::default(), until: watch::Sender::default() }
    }

    pub(super) fn uploaded_until(&self) -> watch::Receiver<UploadedUntil> {
        self.until.subscribe()
    }

    /// Asks the nodes several times in each `interval` of the bucket, with pauses of at least `pause_min`.
    pub(super) async fn run(self, interval: Duration, pause_min: Duration) {
        let pause = pause_min.max(interval / ROUNDS_PER_INTERVAL);
        let age_max = LATE_MIN.max(LATE_INTERVALS * interval);
        let began = self.clock.instant();
        let mut was_late = false;
        loop {
            sleep(pause).await;
            self.refresh().await;
            let until = self.until.borrow().0.unwrap_or(began);
            let is_late = self.clock.instant().saturating_duration_since(until) > age_max;
            if is_late && !was_late {
                self.warn_about_slowest();
            } else if was_late && !is_late {
                tracing::info!("positions and deletions are stored in the bucket again");
            }
            was_late = is_late;
        }
    }

    fn warn_about_slowest(&self) {
        // A node that is out of contact reports that, and does not know which partition is the slowest.
        if !self.contact.has_current_metadata() {
            return;
        }
        let Some(id) = self.known.lock().slowest() else { return };
        let image = self.router.image();
        let Some(topic) = image.topic_by_id(id.topic) else { return };
        tracing::warn!(
            topic = %topic.name,
            partition = %id.partition,
            "the bucket gets no newer positions and deletions until it has the records of this partition; \
            check cluster health, and look for an open transaction"
        );
    }

    /// Asks the nodes once.
    pub(super) async fn refresh(&self) {
        let asked_at = self.clock.instant();
        if !self.contact.has_current_metadata() {
            return;
        }
        let expected = uploading_partitions(&self.router.image());
        let mut answers = Vec::new();
        if !expected.is_empty() {
            answers.push(Some(self.answer()));
            let others = connected_others(&self.router, &self.peers);
            answers.extend(join_all(others.into_iter().map(|node| self.ask(node))).await);
        }
        let reports = answers.iter().flatten().flat_map(|answer| times(answer, asked_at));
        let mut known = self.known.lock();
        known.update(asked_at, &expected, reports);
        // A round that has begun earlier may end later.
        self.until.send_modify(|until| *until = known.until().max(*until));
    }

    async fn ask(&self, node: NodeId) -> Option<UploadsDescribed> {
        let request = ControlRequest { kind: Some(Ask::DescribeUploads(DescribeUploads {})) };
        let response = timeout(ANSWER_TIMEOUT, self.peers.ask(node, request)).await.ok()?.ok()?;
        let Some(Answer::UploadsDescribed(answer)) = response.kind else { return None };
        Some(answer)
    }

    /// Describes the partitions that this node leads.
    pub(super) fn answer(&self) -> UploadsDescribed {
        let asked_at = self.clock.instant();
        let image = self.router.image();
        let is_wanted = |id: TopicPartition| image.topic_by_id(id.topic).is_some_and(|topic| is_uploaded(topic));
        let mut answer = UploadsDescribed::default();
        for (id, handle) in self.router.open_partitions_where(|id, _| is_wanted(id)) {
            let Some(until) = handle.listed_until() else { continue };
            let age = asked_at.saturating_duration_since(until);
            answer.keys.push(wire::key(id));
            answer.ages_ns.push(u64::try_from(age.as_nanos()).unwrap_or(u64::MAX));
        }
        answer
    }
}

fn is_uploaded(topic: &Topic) -> bool {
    !topic.is_internal() && topic.settings.is_uploaded()
}

fn uploading_partitions(image: &MetadataImage) -> BTreeSet<TopicPartition> {
    let mut partitions = BTreeSet::new();
    for topic in image.topics().filter(|topic| is_uploaded(topic)) {
        partitions
            .extend(topic.numbered_partitions().map(|(partition, _)| TopicPartition { topic: topic.id, partition }));
    }
    partitions
}

/// Counts the ages from the request, which came before the answer. So no time is too late.
fn times(answer: &UploadsDescribed, asked_at: Instant) -> impl Iterator<Item = (TopicPartition, Instant)> {
    answer.keys.iter().zip(&answer.ages_ns).filter_map(move |(key, age_ns)| {
        let until = asked_at.checked_sub(Duration::from_nanos(*age_ns))?;
        Some((wire::partition(key)?, until))
    })
}

impl Known {
    fn update(
        &mut self,
        asked_at: Instant,
        expected: &BTreeSet<TopicPartition>,
        reports: impl Iterator<Item = (TopicPartition, Instant)>,
    ) {
        self.partitions.retain(|id, _| expected.contains(id));
        for id in expected {
            // Without this time, a steady flow of new topics would keep all positions waiting.
            self.partitions.entry(*id).or_insert(self.asked_at);
        }
        for (id, until) in reports {
            if let Some(known) = self.partitions.get_mut(&id) {
                *known = Some(until).max(*known);
            }
        }
        self.asked_at = Some(asked_at);
    }

    fn until(&self) -> UploadedUntil {
        UploadedUntil(self.partitions.values().copied().fold(self.asked_at, Option::min))
    }

    fn slowest(&self) -> Option<TopicPartition> {
        self.partitions.iter().min_by_key(|(_, until)| **until).map(|(id, _)| *id)
    }
}

#[cfg(test)]
mod tests {
    use highwater_types::{PartitionId, TopicId};

    use super::*;

    #[test]
    fn the_slowest_partition_decides_whether_or_not_its_leader_answers() {
        let began = highwater_bucket::now();
        let at = |seconds| began + Duration::from_secs(seconds);
        let id = |number| TopicPartition { topic: TopicId::from_bytes([1; 16]), partition: PartitionId::new(number) };
        let mut known = Known::default();
        let mut round = |now, expected: &[u32], reports: &[(u32, u64)]| {
            let expected = expected.iter().copied().map(id).collect();
            known.update(at(now), &expected, reports.iter().map(|(number, until)| (id(*number), at(*until))));
            known.until().0
        };
        assert_eq!(round(10, &[0, 1], &[(0, 10)]), None);
        assert_eq!(round(20, &[0, 1], &[(0, 20), (1, 15)]), Some(at(15)));
        assert_eq!(round(30, &[0, 1], &[(0, 30)]), Some(at(15)));
        assert_eq!(round(40, &[0, 2], &[(0, 40)]), Some(at(30)), "a new partition had no records in the last round");
        assert_eq!(round(50, &[], &[]), Some(at(50)));
    }
}
