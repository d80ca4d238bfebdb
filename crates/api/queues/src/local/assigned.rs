//! The assignments of a queue, its place in the log, and the other queues of its partition.

use std::ops::RangeInclusive;

use highwater_api_core::Result;
use highwater_broker::partition::PartitionHandle;
use highwater_groups::queue::{
    Answer, Assigned, Assignee, Assignment, Command, Mark, Queue, QueueConfig, QueuesImage, RangeSet, Reassigned,
    Stats, WorkerId,
};
use highwater_types::{ErrorCode, Offset, OffsetRange, RecordId};

use super::{LocalQueue, mismatched};

/// The name of the group and the worker in a call that concerns neither.
pub(crate) const NO_NAME: &str = "-";

/// What a queue says about its assignments at one moment.
pub struct Assignments {
    pub stats: Stats,
    /// The number of assigned messages, and their lowest and highest id.
    pub count: usize,
    pub span: Option<(RecordId, RecordId)>,
    /// Those that were asked for.
    pub messages: Vec<Assigned>,
    pub assignees: Vec<Assignee>,
    /// The highest id that was delivered, if this leader knows it.
    pub last: Option<RecordId>,
    /// The first message that was not delivered.
    pub next: Offset,
}

impl LocalQueue {
    /// Returns a handle for the operations that concern all queues of a partition.
    pub fn without_group(partition: PartitionHandle) -> Result<Self> {
        Self::of_node(partition, NO_NAME)
    }

    fn with_image<T: Default>(&self, look: impl FnOnce(&QueuesImage) -> T) -> T {
        self.partition().map(|partition| partition.queues().with_image(look)).unwrap_or_default()
    }

    /// Returns all queues of the partition.
    pub fn siblings(&self) -> Vec<Self> {
        self.with_image(|image| {
            image.queues().map(|(group, _)| Self { group: group.clone(), ..self.clone() }).collect()
        })
    }

    /// Returns those of some offsets that every queue of the partition has finished, and for which none has an assignment.
    /// An assignment outlasts a seek beyond its message, and can be forced for one that is acked. The records at the offsets
    /// have no id below `first`.
    pub async fn released_by_all(&self, offsets: RangeSet, first: RecordId) -> Result<RangeSet> {
        let mut released = self.with_image(|image| image.finished_by_all(offsets));
        for queue in self.siblings() {
            let Some(OffsetRange { end, .. }) = released.last() else { break };
            let assigned = queue.inspect(move |leases, _, context| {
                let all = leases.assigned_in(first..=RecordId::MAX, None, context.now);
                all.take_while(|it| it.offset < end).filter(|it| it.is_gone).map(|it| it.offset).collect::<Vec<_>>()
            });
            match assigned.await {
                Ok(offsets) => {
                    offsets.into_iter().for_each(|it| released.remove(OffsetRange::new(it, it.saturating_add(1))))
                }
                Err(error) if error.code == ErrorCode::UnknownGroup => {}
                Err(error) => return Err(error),
            }
        }
        Ok(released)
    }

    pub async fn assign(&self, command: Assignment) -> Result<Reassigned> {
        match self.ask(Command::Assignment(Box::new(command))).await? {
            Answer::Assignment(answer) => Ok(*answer),
            other => Err(mismatched(&other)),
        }
    }

    /// Does the same in every queue of the partition.
    pub async fn assign_in_all(&self, command: Assignment) -> Result<()> {
        for queue in self.siblings() {
            match queue.assign(command.clone()).await {
                Err(error) if error.code != ErrorCode::UnknownGroup => return Err(error),
                _ => {}
            }
        }
        Ok(())
    }

    /// Lists up to `max` assigned messages that have been idle for long enough, of one assignee or of all.
    pub async fn assignments(
        &self,
        ids: RangeInclusive<RecordId>,
        max: usize,
        of: Option<WorkerId>,
        idle_ms_min: u64,
    ) -> Result<Assignments> {
        let holes = self.holes();
        self.inspect(move |leases, queue, context| {
            let idle = leases.assigned_in(ids, of.as_ref(), context.now).filter(|it| it.idle_ms >= idle_ms_min);
            let (count, span) = leases.assigned_span();
            let (last, next) = leases.position(queue);
            let stats = leases.stats(queue, context, &holes);
            let assignees = leases.assignees(context);
            Assignments { stats, count, span, messages: idle.take(max).collect(), assignees, last, next }
        })
        .await
    }

    /// Waits until the queue has read what was stored before the call, as far as it looks ahead.
    pub async fn until_scanned(&self) -> Result<()> {
        self.inspect(|_, _, _| ()).await
    }

    /// Returns whether the queue exists and has finished every message, without a request to its engine.
    pub fn is_finished(&self) -> bool {
        let Some(partition) = self.partition() else { return false };
        self.start().is_some_and(|start| start >= partition.last_stable())
    }

    pub fn mark(&self) -> Mark {
        self.with_image(|image| image.queue(&self.group).map(Queue::mark).unwrap_or_default())
    }

    /// Creates the queue at a mark. Returns false if it exists, and so stays as it is.
    pub async fn create_with_mark(&self, config: QueueConfig, mark: Mark) -> Result<bool> {
        let is_new = self.engine()?.create_at(&self.group, config, Vec::new(), mark.offset).await?;
        if is_new && (mark.id, mark.messages_before) != (RecordId::MIN, None) {
            self.ask(Command::Mark { mark, rewinds: false }).await?;
        }
        Ok(is_new)
    }

    /// Cancels the messages that wait before a mark, and makes all behind it deliverable.
    pub async fn seek(&self, mark: Mark) -> Result<()> {
        self.purge_with(|| Command::Purge { end: mark.offset, holes: self.holes() }).await?;
        self.ask(Command::Mark { mark, rewinds: true }).await.map(drop)
    }

    pub async fn delete(&self) -> Result<()> {
        self.ask(Command::Delete).await.map(drop)
    }
}
