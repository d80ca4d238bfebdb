//! Misbehaviour of members: they leave, die, stay silent for too long, and commit with an old identity.

use highwater_groups::consumer::GenerationId;
use highwater_groups::consumer::command::Identity;
use highwater_types::TopicPartition;

use super::member::{End, Member};
use crate::workload::pause;

impl Member {
    /// Misbehaves now and then.
    pub async fn misbehave(&mut self) -> Result<(), End> {
        match self.dice.between(0..=119) {
            0..=1 => {
                let end = self.leave().await;
                return Err(end);
            }
            2..=3 => return Err(End::Died),
            4..=6 => pause(&mut self.dice, 500..=3_000).await,
            // With an old generation. If this were accepted, the group would go back.
            7..=12 => {
                let Some(by) = self.identity().filter(|by| by.generation.get() > 1) else { return Ok(()) };
                let generation = GenerationId::new(by.generation.get() - 1);
                self.commit_stale(self.reader, Identity { generation, ..by }).await;
            }
            // As the last life on this seat.
            13..=22 => {
                let Some(ghost) = self.ghost.as_ref().filter(|ghost| ghost.is_gone) else { return Ok(()) };
                let (reader, by) = (ghost.reader, ghost.by.clone());
                self.commit_stale(reader, by).await;
            }
            _ => {}
        }
        Ok(())
    }

    async fn commit_stale(&mut self, reader: u32, by: Identity) {
        let partitions: Vec<TopicPartition> = self.held.keys().copied().collect();
        if !partitions.is_empty() {
            let partition = *self.dice.pick(&partitions);
            let _refused = self.group.commit(&mut self.leaders, reader, by, &[(partition, 0)]).await;
        }
    }
}
