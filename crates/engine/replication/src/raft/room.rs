//! Decides whether the disks of a Raft group have room for records, at its leader and at a follower.

use std::collections::BTreeSet;

use highwater_types::{FeatureLevel, NodeId, TopicId};

use super::raft_group::RaftGroup;
use super::replica::Replica;
use super::status::Members;
use crate::disk_gate::NoRoom;

impl Replica {
    /// Returns how many of these bytes of records the next [`Replica::check_room`] holds for. May measure the disk.
    pub fn take_credit(&self, wanted: u64) -> u64 {
        self.raft_group().take_credit(wanted)
    }

    /// Checks whether this node and a majority have room for new records.
    ///
    /// # Errors
    /// [`NoRoom`] if they do not.
    pub fn check_room(&self) -> Result<(), NoRoom> {
        let group = self.raft_group();
        group.disk_gate.check_topic(group.topic())?;
        group.admit_at_others(None)
    }

    /// Takes the room for messages that leave another log once they are stored in this one.
    ///
    /// # Errors
    /// [`NoRoom`] if there is none even for these.
    pub fn admit_move(&self, bytes: u64) -> Result<(), NoRoom> {
        // An older follower takes nothing below its floor.
        if self.feature_level() < FeatureLevel::FIFTEEN {
            return self.check_room();
        }
        let group = self.raft_group();
        group.admit_at_others(Some(bytes))?;
        group.disk_gate.admit_move(group.topic(), bytes)
    }
}

impl RaftGroup {
    /// Checks whether this follower takes records. Returns true if it does so only because its leader needs it.
    pub(super) fn admit_records(&self, bytes: u64) -> Result<bool, NoRoom> {
        self.take_credit(bytes);
        let Err(refusal) = self.disk_gate.check_topic(self.topic()) else { return Ok(false) };
        let voters = self.voters();
        let is_needed =
            voters.contains(&self.view.read(|view| view.node)) && self.disk_gate.is_needed(&voters, self.topic());
        if is_needed && self.disk_gate.admit_for_majority(bytes) { Ok(true) } else { Err(refusal) }
    }

    fn take_credit(&self, wanted: u64) -> u64 {
        self.disk_gate.take_credit(wanted, || self.log.disk_space())
    }

    fn admit_at_others(&self, moved: Option<u64>) -> Result<(), NoRoom> {
        if !self.disk_gate.knows_full_others() {
            return Ok(());
        }
        self.disk_gate.admit_at_others(&self.voters(), self.topic(), moved)
    }

    fn voters(&self) -> BTreeSet<NodeId> {
        self.view.read(|view| Members::of(&view.members).voters)
    }

    fn topic(&self) -> TopicId {
        TopicId::from_bytes(self.log.key().group())
    }
}
