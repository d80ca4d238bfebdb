//! Continues the logs that have no other replica past their damage.
//!
//! Never: changes a log that another node has too. The two would have different entries under the same ids.

use super::examine::{Condition, Depth};
use super::scan::Scan;
use super::{Group, Mode, Outcome, Result, StoppedNode};
use crate::partition::log_key;

const HAS_REPLICAS: &str = "it is left as it is, because the node copies it from the other replicas; if those are lost, \
    use `highwater recover cluster`";

impl StoppedNode {
    /// Reads all logs, and rebuilds the damaged ones that have no other replica.
    ///
    /// # Errors
    /// When the disk or the bucket fails. The logs before the failure are done.
    pub fn recover_logs(&self, mode: Mode) -> Result<Vec<Outcome>> {
        let node = self.identity.node;
        let held = self.image.partitions().filter(|(_, _, assignment)| assignment.holds(node));
        let partitions = held.map(|(id, topic, assignment)| {
            (Group { key: log_key(id), topic: Some(topic) }, assignment.is_only_source(node))
        });
        let mut outcomes = Vec::new();
        for (group, is_alone) in [(Group::METADATA, self.image.nodes().len() == 1)].into_iter().chain(partitions) {
            let Condition::Damaged(cause) = self.examine(group.key, Depth::AllEntries)? else { continue };
            let scan = Scan::of(&self.data, group.key)?;
            if scan.last.is_none() && self.data.votes().get(group.key).is_none() {
                // The replica has not begun yet.
                continue;
            }
            let is_only_voter = scan.is_only_voter(node)?;
            let is_alone = is_alone && is_only_voter.map_or_else(|| self.is_alone_without_members(group), Ok)?;
            let earlier = self.note_about_quarantine(group.key)?.filter(|_| is_alone);
            let mut outcome = match is_alone {
                true => self.rebuild(group, &scan, 0, mode)?.0,
                false => Outcome { name: group.name(), notes: vec![HAS_REPLICAS.to_owned()], ..Outcome::default() },
            };
            outcome.notes.extend(earlier);
            outcomes.push(Outcome { cause, ..outcome });
        }
        Ok(outcomes)
    }

    /// Judges a log that has lost its members. If it is the metadata, only their starts may still tell of other nodes.
    fn is_alone_without_members(&self, group: Group<'_>) -> Result<bool> {
        Ok(group.topic.is_some() || self.starts()?.others().next().is_none())
    }
}
