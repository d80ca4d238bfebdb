//! Carries out one node's part of a [`Plan`].
//!
//! Invariant: the new members are the last entry that a log gets, and the metadata is the last log. So nothing can serve
//! without its gap, and a repeated run finds what is left to do.

use bytes::Bytes;
use highwater_metadata::record;
use highwater_storage::{EntryKind, LogKey, LogOptions, NewEntry};
use highwater_types::{EntryId, NodeId, OffsetRange};

use super::examine::{Condition, Depth};
use super::plan::{Choice, Plan};
use super::rebuild::gaps;
use super::scan::Scan;
use super::{Group, Mode, Outcome, RecoverError, Result, StoppedNode, partition_of};
use crate::controller::METADATA_LOG;
use crate::partition::log_key;
use crate::raft::offline;

const NO_MAJORITY: &str = "most replicas are lost";
const NOT_USED: &str = "this node's log is not used any more";

impl StoppedNode {
    /// Continues the logs of which this node has the newest copy, and sets aside those that it no longer holds.
    ///
    /// # Errors
    /// When the plan lacks the current survey of this node, or the disk or the bucket fails.
    pub fn recover_cluster(&self, plan: &Plan, mode: Mode) -> Result<Vec<Outcome>> {
        self.check_survey(plan)?;
        self.check_surveyed_logs(plan)?;
        let (node, mut outcomes) = (self.identity.node, Vec::new());
        if !plan.is_needed() {
            return Ok(outcomes);
        }
        for (id, topic, _) in plan.image.partitions() {
            let (group, choice) = (Group { key: log_key(id), topic: Some(topic) }, plan.choose(id));
            if let Some(note) = self.note_about_quarantine(group.key)?.filter(|_| !choice.has_majority) {
                outcomes.push(Outcome { is_changed: false, ..changed(group, "this replica was being rebuilt", &note) });
            }
            if choice.source == node && !choice.has_majority && !self.is_done(plan, group.key)? {
                outcomes.push(self.continue_partition(group, &choice, mode)?);
            }
        }
        for key in self.data.logs()?.into_iter().filter(|key| *key != METADATA_LOG) {
            if !plan.keeps(node, partition_of(key)) {
                let mut outcome = self.set_aside(Group::of(key, &plan.image), mode)?;
                outcome.notes.extend(self.note_about_newer_entries(plan, key));
                outcomes.push(outcome);
            }
        }
        outcomes.insert(0, self.continue_metadata(plan, mode)?);
        Ok(outcomes)
    }

    fn check_survey(&self, plan: &Plan) -> Result<()> {
        let node = self.identity.node;
        let text = match plan.surveys.get(&node).filter(|survey| survey.cluster == self.identity.cluster) {
            Some(survey) if survey.start == self.last_start()? => return Ok(()),
            Some(_) => {
                format!("node {node} has run since its file was saved; stop all nodes, and save all files again")
            }
            None => format!("no file is from node {node}, whose directory this is; give the same files on every node"),
        };
        Err(RecoverError::Surveys(text))
    }

    /// Refuses a survey from before a log was put back or taken away. An earlier run with the same surveys has only set
    /// logs aside, or ended them in a new term.
    fn check_surveyed_logs(&self, plan: &Plan) -> Result<()> {
        let node = self.identity.node;
        for (id, surveyed) in plan.surveys.get(&node).into_iter().flat_map(|survey| &survey.logs) {
            let key = log_key(*id);
            let is_same = match self.survey_log(key)?.last {
                last if last == surveyed.last => true,
                Some((term, _)) => term > surveyed.term,
                None => !plan.keeps(node, *id),
            };
            if !is_same {
                let folder = self.data.log_path(key);
                return Err(RecoverError::Surveys(format!(
                    "{} has changed since the file of node {node} was saved; save new files, and use them on every node",
                    folder.display()
                )));
            }
        }
        Ok(())
    }

    /// Tells how to continue from a damaged log that has later entries than the undamaged one that was chosen.
    fn note_about_newer_entries(&self, plan: &Plan, key: LogKey) -> Option<String> {
        let (id, choice) = (partition_of(key), plan.choose(partition_of(key)));
        let is_newer = plan.log(self.identity.node, id)?.last > plan.log(choice.source, id)?.last;
        (is_newer && !choice.has_majority).then(|| {
            format!(
                "it is damaged, but has later entries than the log of node {}; to continue from it, move logs/{key} out of \
                 the data directories of the other nodes, and save new files",
                choice.source
            )
        })
    }

    /// Returns whether an earlier run with the same surveys has continued a log.
    fn is_done(&self, plan: &Plan, key: LogKey) -> Result<bool> {
        let (node, now) = (self.identity.node, self.survey_log(key)?);
        Ok(now.is_complete
            && now.voters == [node]
            && now.incoming == [node]
            && plan.log(node, partition_of(key)) != Some(&now))
    }

    /// Appends to the log where that suffices, because a copy of all records would need as much space again.
    fn continue_partition(&self, group: Group<'_>, choice: &Choice, mode: Mode) -> Result<Outcome> {
        let manifest = self.manifest(group)?.unwrap_or_default();
        let end = match self.examine(group.key, Depth::Start)? {
            Condition::Intact(log)
                if group.has_records()
                    && manifest.catalog.end() <= Some(log.state().log_end)
                    && self.covers_its_state(&log)? =>
            {
                log.state().log_end
            }
            Condition::Intact(_) => return self.rebuild_unended(group, choice, NO_MAJORITY.to_owned(), mode),
            Condition::Damaged(cause) if self.data.has_log(group.key)? => {
                return self.rebuild_unended(group, choice, cause, mode);
            }
            Condition::Damaged(_) => {
                return self.rebuild_unended(group, choice, "all replicas are lost".to_owned(), mode);
            }
        };
        let gap = OffsetRange::new(end, end.max(manifest.committed).saturating_add(self.options.skip));

        if mode == Mode::Change {
            let entries = gaps(gap, self.options.now).map(|(batch, _)| (EntryKind::Data, batch)).collect();
            self.take_over(group.key, choice.term.max(manifest.term), entries, &[])?;
        }
        Ok(Outcome { skipped: Some(gap), ..changed(group, NO_MAJORITY, group.state_loss()) })
    }

    /// A replica that is being filled gets the leader's state first, and would ignore new entries up to there.
    fn covers_its_state(&self, log: &highwater_storage::Log) -> Result<bool> {
        let seen = offline::read_checkpoint(&self.data, log.key())?.and_then(|saved| saved.seen);
        Ok(seen <= log.state().last)
    }

    fn continue_metadata(&self, plan: &Plan, mode: Mode) -> Result<Outcome> {
        let (group, choice) = (Group::METADATA, plan.metadata());
        if choice.source != self.identity.node {
            if mode == Mode::Change {
                // By the old members, the other nodes might elect a second leader.
                self.data.begin_recovery(group.key, "the cluster continues from the metadata of another node")?;
            }
            return Ok(changed(
                group,
                &format!("node {} has the newest", choice.source),
                "this node gets it from there",
            ));
        }
        let outcome = match self.examine(group.key, Depth::AllEntries)? {
            Condition::Damaged(cause) => self.rebuild_unended(group, &choice, cause, mode)?,
            Condition::Intact(log) if !self.covers_its_state(&log)? => {
                self.rebuild_unended(group, &choice, NO_MAJORITY.to_owned(), mode)?
            }
            Condition::Intact(_) if choice.has_majority => {
                changed(group, "it has a majority", "no change of it is lost")
            }
            Condition::Intact(_) => changed(group, NO_MAJORITY, group.state_loss()),
        };
        if mode == Mode::Change {
            let entries = vec![(EntryKind::Metadata, record::encode(&plan.records()))];
            self.take_over(group.key, choice.term, entries, &plan.survivors())?;
        }
        Ok(outcome)
    }

    /// Rebuilds a log after whose end other replicas may have had entries.
    fn rebuild_unended(&self, group: Group<'_>, choice: &Choice, cause: String, mode: Mode) -> Result<Outcome> {
        let mut scan = Scan::of(&self.data, group.key)?;
        scan.remains.is_end_known = false;
        Ok(Outcome { cause, ..self.rebuild(group, &scan, choice.term, mode)?.0 })
    }

    /// Appends entries in a new term, and then makes this node the only voter.
    fn take_over(
        &self,
        key: LogKey,
        known_term: u64,
        mut entries: Vec<(EntryKind, Bytes)>,
        learners: &[NodeId],
    ) -> Result<()> {
        let (log, _) = self.data.open_log(key, LogOptions::default())?;
        let mut id = log.state().last.unwrap_or_default();
        let term = self.new_term(key, known_term.max(id.term.get()))?;
        offline::begin_term(&self.data, key, term, self.identity.node)?;
        entries.push((EntryKind::Membership, offline::sole_membership(self.identity.node, learners)));
        for (kind, payload) in entries {
            id = EntryId { term, index: id.index.next() };
            log.append(&[NewEntry { id, kind, payload, expected_base_offset: None }], self.options.now, None)?;
        }
        log.close()?;
        Ok(self.data.accept_log(key)?)
    }

    fn set_aside(&self, group: Group<'_>, mode: Mode) -> Result<Outcome> {
        if mode == Mode::Change {
            self.data.quarantine_log(group.key, NOT_USED)?;
            self.data.delete_log(group.key)?;
        }
        Ok(changed(group, NOT_USED, "it moves to quarantine"))
    }
}

fn changed(group: Group<'_>, cause: &str, note: &str) -> Outcome {
    let (name, cause, notes) = (group.name(), cause.to_owned(), vec![note.to_owned()]);
    Outcome { name, cause, notes, is_changed: true, ..Outcome::default() }
}
