//! The failure detector: decides which nodes to fence because they are silent, and which to unfence.
//!
//! Invariant: silence counts only while this node was able to receive heartbeats. A controller that was paused, or has
//! just become the leader, starts anew; otherwise it would fence all nodes for its own absence.

use std::time::Duration;

use highwater_metadata::{Command, MetadataImage};
use highwater_types::{NodeId, Term};
use tokio::time::Instant;

use super::heartbeats::Heartbeats;

/// The silence after which a node is fenced.
pub(super) const SILENCE_MAX: Duration = Duration::from_secs(3);

/// The maximum age of a heartbeat that unfences a node.
pub(super) const FRESH: Duration = Duration::from_millis(1_500);

/// The delay of a check which means that this node did not run.
const PAUSE_MIN: Duration = Duration::from_millis(1_500);

/// The controller's decision which nodes are alive.
#[derive(Debug, Default)]
pub(super) struct FailureDetector {
    /// The term in which this node leads, the time since which it receives heartbeats, and the time of its last check.
    listening: Option<(Term, Instant, Instant)>,
}

impl FailureDetector {
    /// Notes that this node does not lead.
    pub(super) fn reset(&mut self) {
        self.listening = None;
    }

    /// Returns the commands that fence and unfence nodes, and the one that raises the feature level if it can rise.
    pub(super) fn check(
        &mut self,
        image: &MetadataImage,
        heartbeats: &Heartbeats,
        term: Term,
        now: Instant,
    ) -> Vec<Command> {
        let since = match self.listening {
            Some((of, since, last)) if of == term && now.saturating_duration_since(last) < PAUSE_MIN => since,
            _ => now,
        };
        self.listening = Some((term, since, now));
        heartbeats.keep_members(image);
        let verdict = |node: NodeId, is_fenced: bool| {
            let heard = heartbeats.heard_at(node);
            let silence = now.saturating_duration_since(heard.map_or(since, |heard| heard.max(since)));
            let is_fresh = heard.is_some_and(|heard| heard >= since && now.saturating_duration_since(heard) < FRESH);
            match is_fenced {
                false if silence > SILENCE_MAX => Some(Command::FenceNode { node }),
                true if is_fresh => Some(Command::UnfenceNode { node }),
                _ => None,
            }
        };
        let mut commands: Vec<Command> =
            image.members().filter_map(|member| verdict(member.node(), member.is_fenced)).collect();
        if image.level_known_by_all(&heartbeats.levels(now)) > image.feature_level() {
            commands.push(Command::RaiseFeatureLevel);
        }
        commands
    }
}

#[cfg(test)]
mod tests {
    use highwater_metadata::{MetadataRecord, NodeRegistration};
    use highwater_proto::internal::v1::NodeHeartbeat;
    use highwater_types::{NodeUuid, Timestamp};

    use super::*;
    use crate::controller::heartbeats::HEARTBEAT_INTERVAL as STEP;

    fn image(fenced: &[u64]) -> MetadataImage {
        let mut image = MetadataImage::default();
        for number in 1..=2 {
            let (node, uuid) = (NodeId::new(number), NodeUuid::from_bytes([1; 16]));
            image.replay(&MetadataRecord::NodeRegistered(NodeRegistration::new(node, uuid)));
        }
        for number in fenced {
            image.replay(&MetadataRecord::NodeFenced { node: NodeId::new(*number) });
        }
        image
    }

    /// Checks every half second. Node 1 sends a heartbeat each time, node 2 when `hears` returns `true`. Returns the
    /// commands, each with the number of its check.
    fn watch(
        detector: &mut FailureDetector,
        fenced: &[u64],
        checks: u32,
        hears: impl Fn(u32) -> bool,
    ) -> Vec<(u32, Command)> {
        let (heartbeats, start) = (Heartbeats::default(), crate::clock::Clock::system().instant());
        let mut decided = Vec::new();
        for check in 0..checks {
            let now = start + STEP * check;
            heartbeats.note(NodeId::new(1), NodeHeartbeat::default(), now);
            if hears(check) {
                heartbeats.note(NodeId::new(2), NodeHeartbeat::default(), now);
            }
            let commands = detector.check(&image(fenced), &heartbeats, Term::new(1), now);
            decided.extend(commands.into_iter().map(|command| (check, command)));
        }
        decided
    }

    #[tokio::test]
    async fn one_wrong_clock_does_not_move_the_middle() {
        let (heartbeats, now) = (Heartbeats::default(), crate::clock::Clock::system().instant());
        let middle = |node, clock_ms| {
            heartbeats.note(NodeId::new(node), NodeHeartbeat { clock_ms, ..NodeHeartbeat::default() }, now);
            heartbeats.median_clock(now).map(Timestamp::as_ms)
        };
        assert_eq!(middle(1, 5_000), None);
        assert_eq!(middle(2, 0), None, "an older node does not send its clock");
        assert_eq!(middle(2, 900_000_000), Some(5_000));
        assert_eq!(middle(3, 5_010), Some(5_010));
        assert_eq!(heartbeats.median_clock(now + Duration::from_secs(2)).map(Timestamp::as_ms), Some(7_010));
        assert_eq!(heartbeats.median_clock(now + SILENCE_MAX), None);
    }

    #[tokio::test]
    async fn a_silent_node_is_fenced_after_three_seconds() {
        let node = NodeId::new(2);
        let decided = watch(&mut FailureDetector::default(), &[], 9, |check| check < 2);
        assert_eq!(decided, [(8, Command::FenceNode { node })]);
        let decided = watch(&mut FailureDetector::default(), &[], 8, |_| false);
        assert_eq!(decided, [(7, Command::FenceNode { node })], "a node that was never heard gets as much time");
    }

    #[tokio::test]
    async fn a_node_that_is_heard_again_is_unfenced() {
        let node = NodeId::new(2);
        let decided = watch(&mut FailureDetector::default(), &[2], 3, |check| check == 2);
        assert_eq!(decided, [(2, Command::UnfenceNode { node })]);
    }

    #[tokio::test]
    async fn a_controller_that_was_paused_fences_no_node_for_it() {
        let (mut detector, heartbeats, start) =
            (FailureDetector::default(), Heartbeats::default(), crate::clock::Clock::system().instant());
        heartbeats.note(NodeId::new(1), NodeHeartbeat::default(), start);
        assert_eq!(detector.check(&image(&[]), &heartbeats, Term::new(1), start), []);
        let later = start + Duration::from_secs(60);
        assert_eq!(detector.check(&image(&[]), &heartbeats, Term::new(1), later), []);
        let stale = detector.check(&image(&[2]), &heartbeats, Term::new(1), later + STEP);
        assert_eq!(stale, [], "what was heard before the pause says nothing");
        assert_eq!(
            detector.check(&image(&[]), &heartbeats, Term::new(2), later + 7 * STEP),
            [],
            "nor does another term"
        );
    }
}
