//! What consumers note about a message when they return or reject it.

use highwater_api_core::Result;
use highwater_groups::queue::{Answer, Command, Queue};
use highwater_routing::table::Table;
use highwater_routing::table::encoding::Field;
use highwater_types::Offset;

use super::{LocalQueue, Medium};

impl LocalQueue {
    pub fn annotations(&self, offset: Offset) -> Option<Table> {
        let of = |queue: &Queue| Table::from_all(queue.entry(offset)?.annotations.as_deref()?).ok();
        match &self.medium {
            Medium::Log(_) => self.committed(of)?,
            Medium::Memory(memory) => memory.lock().inspect(|_, queue, _| of(queue)).ok()?,
        }
    }

    /// Adds to the annotations of a leased message. The result is false if there is no room for them.
    pub async fn annotate(&self, offset: Offset, added: &Table) -> Result<super::Pending<bool>> {
        let mut all = self.annotations(offset).unwrap_or_default();
        added.iter().for_each(|(name, value)| all.insert(name, value.clone()));
        let mut encoded = Vec::new();
        all.put(&mut encoded);
        let answer = self.send(Command::Annotate { offset, annotations: encoded.into() }).await?;
        Ok(Box::pin(async { Ok(answer.await? == Answer::Move(Ok(()))) }))
    }
}
