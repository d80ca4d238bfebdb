//! The SQS queues of the image.

use std::sync::Arc;

use highwater_types::TopicId;

use super::MetadataImage;
use crate::{MoveProgress, SqsQueue};

impl MetadataImage {
    pub fn sqs_queue(&self, name: &str) -> Option<&Arc<SqsQueue>> {
        self.sqs_queues.get(name)
    }

    /// Returns the SQS queue whose messages are in this topic.
    pub fn sqs_queue_of_topic(&self, topic: TopicId) -> Option<&Arc<SqsQueue>> {
        self.sqs_queue(self.topic_by_id(topic)?.name.as_str())
    }

    /// Returns the SQS queues, sorted by name.
    pub fn sqs_queues(&self) -> impl Iterator<Item = &Arc<SqsQueue>> {
        self.sqs_queues.values()
    }

    pub(super) fn set_sqs_queue(&mut self, queue: &Arc<SqsQueue>) {
        if self.by_id.contains_key(&queue.topic) {
            self.sqs_queues.insert_mut(queue.name.to_string(), Arc::clone(queue));
        }
    }

    pub(super) fn advance_sqs_move(&mut self, progress: &MoveProgress) {
        if let Some(queue) = self.sqs_queues.get_mut(progress.queue.as_str()).map(Arc::make_mut)
            && let Some(task) = queue.move_task_mut(&progress.task).filter(|task| task.moved < progress.moved)
        {
            task.moved = progress.moved;
            queue.version += 1;
        }
    }
}
