//! Passes on to the copy or the result of a message that the source of a mirror may have delivered it.
//!
//! A queue knows that by the offset, which a copy does not keep. So a record that is read for a move gets the header
//! [`FROM_SOURCE`], and every queue delivers a record with that header as a repetition.

use highwater_api_core::Result;
use highwater_api_log::read::message_of;
use highwater_groups::queue::FROM_SOURCE;
use highwater_metadata::Command;
use highwater_metadata::mirror::MirrorCommand;
use highwater_proto::v1;
use highwater_routing::message::Message;
use highwater_types::batch::Record;
use highwater_types::{Offset, TopicId};

use crate::records::stored_form;
use crate::sqs_queues::record::header;
use crate::{LocalQueue, QueueService};

impl LocalQueue {
    /// Returns a record of this queue as another queue has to get it.
    pub fn for_move(&self, mut record: v1::Record) -> v1::Record {
        if record.offset < self.delivered_below().to_wire() {
            mark(&mut record);
        }
        record
    }

    /// Does the same for the stored form, and converts only a record that needs the header.
    pub(crate) fn stored_for_move(&self, record: Record) -> Record {
        if record.offset < self.delivered_below() { stored_form(self.for_move(message_of(record))) } else { record }
    }

    /// Returns what is published with the ack of a message. The source may have published and delivered the same.
    pub(crate) async fn results_of(&self, offset: Offset, results: &[v1::Publication]) -> Result<Vec<v1::Publication>> {
        let mut results = results.to_vec();
        if self.is_from_source(offset).await? {
            results.iter_mut().filter_map(|result| result.record.as_mut()).for_each(mark);
        }
        Ok(results)
    }
}

fn mark(record: &mut v1::Record) {
    if record.headers.iter().all(|it| it.name != FROM_SOURCE) {
        record.headers.push(header(FROM_SOURCE, "true"));
    }
}

/// Returns the message of such a record. A property stands for the header until the message is stored again.
pub(crate) fn moved_message(record: &Record, queue: &str) -> Message {
    let mut message = Message::from_record(record, queue);
    message.properties.is_from_failover |= record.headers.iter().any(|it| it.name.as_str() == FROM_SOURCE);
    message
}

impl QueueService {
    /// Notes whether the queue of a mirrored share group stays as an operator sets it. Does nothing for other queues.
    pub async fn keep_from_mirror(&self, topic: TopicId, group: &str, is_kept: bool) -> Result<()> {
        let image = self.router.image();
        let Some(copy) = image.topic_by_id(topic).and_then(|topic| topic.as_copy()) else { return Ok(()) };
        let was_kept = copy.kept_queues.iter().any(|name| name == group);
        let is_mirrored = image.mirror(&copy.mirror).is_some_and(|mirror| mirror.groups.contains_key(group));
        if was_kept == is_kept || (is_kept && !is_mirrored) {
            return Ok(());
        }
        let command = MirrorCommand::KeepQueue { topic, group: group.to_owned(), is_kept };
        Box::pin(self.controller.submit(Command::Mirror { name: copy.mirror.clone(), command })).await?;
        Ok(())
    }
}
