//! Keeps the list of damaged segments: has them repaired one after the other, and reports those that are not.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use highwater_storage::LogKey;
use highwater_storage::log::{CheckPlace, Corrupt, DamagedSegment, RepairState, SegmentNumber};
use tokio::time::{Instant, sleep};

use super::repair::Obstacle;
use super::{Scrub, seal_and_note};
use crate::controller::health::NodeProblem;
use crate::raft::Replica;

const PAUSE: Duration = Duration::from_millis(500);
/// The pause after an attempt that may have written most of a segment, and would do so again.
const LONG_PAUSE: Duration = Duration::from_mins(1);
/// The most segments that health lists for each kind of problem.
const LISTED_MAX: usize = 10;

/// A segment whose repair has failed.
struct Stuck {
    text: String,
    place: CheckPlace,
    obstacle: Obstacle,
    retry_at: Instant,
}

impl Scrub {
    pub(super) async fn watch(&self) {
        let mut stuck: BTreeMap<(LogKey, SegmentNumber), Stuck> = BTreeMap::new();
        let (mut keys, mut unsealed) = (BTreeSet::new(), BTreeMap::new());
        loop {
            sleep(PAUSE).await;
            self.seal_damaged(&mut unsealed).await;
            keys.append(&mut self.data.background().take_damaged_logs());
            if keys.is_empty() && self.progress.borrow().damaged.is_empty() {
                continue;
            }
            let mut before = std::mem::take(&mut stuck);
            for key in std::mem::take(&mut keys) {
                let Some(replica) = self.logs.replica(key) else { continue };
                for segment in replica.log().damaged_segments() {
                    let id = (key, segment.number);
                    let attempted = replica.scope().run(self.attempt(&replica, &segment, before.remove(&id))).await;
                    stuck.extend(attempted.flatten().map(|left| (id, left)));
                    keys.insert(key);
                }
            }
            self.publish(&stuck);
        }
    }

    /// Seals the active segments in which reads have passed over damage, so that they can be repaired. Those for which the
    /// disk is too full stay in `unsealed`.
    async fn seal_damaged(&self, unsealed: &mut BTreeMap<LogKey, Corrupt>) {
        unsealed.append(&mut self.data.background().take_unsealed_damage());
        for (key, damage) in std::mem::take(unsealed) {
            if let Some(replica) = self.logs.replica(key)
                && seal_and_note(&replica, &damage).await.is_none()
            {
                unsealed.insert(key, damage);
            }
        }
    }

    async fn attempt(&self, replica: &Replica, segment: &DamagedSegment, before: Option<Stuck>) -> Option<Stuck> {
        let (group, DamagedSegment { damage, offsets, .. }) = (replica.group(), segment);
        let file = damage.file.display();
        let text = format!(
            "{group}: {file}, with offsets {offsets}, is damaged at byte {}: {}",
            damage.position, damage.cause
        );
        match &before {
            Some(stuck) if self.clock.instant() < stuck.retry_at => return before,
            Some(_) => {}
            None => tracing::warn!("{text}; check the disk"),
        }
        let obstacle =
            match self.repair(replica, segment, before.as_ref().and_then(|stuck| stuck.obstacle.missing())).await {
                Ok(false) => return None,
                Ok(true) => {
                    tracing::info!(group, %file, "the damaged segment is repaired");
                    self.counts.send_modify(|counts| counts.repaired += 1);
                    return None;
                }
                Err(obstacle) => obstacle,
            };
        let text = format!("{text}; {obstacle}");
        if before.is_none_or(|before| std::mem::discriminant(&before.obstacle) != std::mem::discriminant(&obstacle)) {
            tracing::error!(group, %file, reason = %obstacle, "the damaged segment is not repaired");
        }
        let members = replica.members();
        let (state, pause) = match obstacle {
            // The others are a majority without this replica.
            Obstacle::Purged(_) if members.voters.len() >= 3 && members.incoming.is_none() => {
                (RepairState::PurgedElsewhere, PAUSE)
            }
            // These pass quickly after a start, so readers keep waiting.
            Obstacle::Behind | Obstacle::NoCopy(..) => (RepairState::Due, PAUSE),
            Obstacle::Log(_) | Obstacle::Mismatch => (RepairState::Stuck, LONG_PAUSE),
            _ => (RepairState::Stuck, 4 * PAUSE),
        };
        replica.log().set_repair_state(segment.number, state);
        Some(Stuck { text, place: segment.place, obstacle, retry_at: self.clock.instant() + pause })
    }

    fn publish(&self, stuck: &BTreeMap<(LogKey, SegmentNumber), Stuck>) {
        for problem in [NodeProblem::ONLY_COPY_DAMAGED, NodeProblem::SEGMENT_DAMAGED, NodeProblem::EXPIRED_DAMAGED] {
            let listed =
                stuck.values().filter(|stuck| problem_of(&stuck.obstacle).kind == problem.kind).take(LISTED_MAX);
            self.description.set_problems(&problem, listed.map(|stuck| stuck.text.clone()).collect());
        }
        self.counts.send_modify(|counts| counts.damaged = stuck.len());
        let damaged: Vec<_> = stuck.iter().map(|((key, _), stuck)| (*key, stuck.place)).collect();
        self.progress
            .send_if_modified(|progress| std::mem::replace(&mut progress.damaged, damaged) != progress.damaged);
    }
}

const fn problem_of(obstacle: &Obstacle) -> NodeProblem {
    match obstacle {
        Obstacle::OnlyCopy(_) => NodeProblem::ONLY_COPY_DAMAGED,
        Obstacle::Purged(_) => NodeProblem::EXPIRED_DAMAGED,
        _ => NodeProblem::SEGMENT_DAMAGED,
    }
}
