//! Returns the messages of a dead-letter queue to the queues in which they died.
//!
//! Invariants:
//! - A message leaves the dead-letter queue only after its queue has stored it.
//! - Any publisher can claim a death in a header. So a message only returns to a queue whose dead letters can reach this one,
//!   and to which the client may write.

use std::collections::BTreeMap;
use std::sync::Arc;

use highwater_api_core::forward::done_in_part;
use highwater_api_core::{ApiError, Result};
use highwater_api_relay::links::Links;
use highwater_api_relay::protocol::{Address, Publication, Stamp, Stored, WhenFull, sender_of};
use highwater_api_topology::Declarations;
use highwater_metadata::Access;
use highwater_notation::shown::printable;
use highwater_proto::{methods, v1};
use highwater_routing::topology::Queue;
use highwater_types::{Operation, PartitionId, Timestamp};

use super::Move;
use crate::from_source::moved_message;
use crate::partitions::LedPartition;
use crate::records::stored_form;
use crate::room::Room;
use crate::sqs_queues::record::redriven;
use crate::{Declared, QueueService};

/// A redrive that is repeated within this time, as by a second click, stores no second copy in an AMQP queue.
const REPEAT_MS: i64 = 10_000;

impl QueueService {
    /// Redrives some dead letters of one partition of a declared queue.
    pub(super) async fn redrive_declared(
        &self,
        queue: &Declared,
        part: v1::MoveDeadRequest,
    ) -> Result<v1::MoveDeadResponse> {
        let v1::MoveDeadRequest { topic, group, filter, messages_max, validate_only, .. } = part.clone();
        let list =
            &v1::ListDeadRequest { topic, group, filter, messages_max, with_records: !validate_only, from: None };
        let here = |led: LedPartition| async move { led.list_dead(self, list).await };
        let partition = list.filter.as_ref().and_then(|filter| filter.partition).unwrap_or(0);
        let listed = self.at_partition(&list.topic, partition, methods::LIST_DEAD, list, here).await?;
        let mut by_origin = BTreeMap::<Option<String>, Vec<v1::DeadMessage>>::new();
        for dead in listed.messages {
            by_origin.entry(dead.status.as_ref().and_then(|it| it.died_in.clone())).or_default().push(dead);
        }
        let mut done = v1::MoveDeadResponse { has_more: listed.has_more, next: listed.next, ..Default::default() };
        for (origin, messages) in by_origin {
            let count = messages.len();
            let mut offsets = messages.iter().map(|dead| dead.offset).collect::<Vec<_>>();
            if let Some(name) = &origin {
                let queue = &queue.as_target_of(&self.router.image(), name);
                let (stored, refusal) = match self.origin_of(queue, &part.topic, name) {
                    Ok(_) if validate_only => (offsets, None),
                    Ok(origin) => self.store_returned(queue, PartitionId::new(partition), &origin, messages).await,
                    Err(refusal) => (Vec::new(), Some(refusal.message)),
                };
                (done.left, offsets) = (done.left + (count - stored.len()) as u64, stored);
                done.left_because = refusal.as_deref().map_or(done.left_because, printable);
            }
            let count = offsets.len() as u64;
            let what = if origin.is_some() { Move::Drop } else { Move::Redrive };
            if validate_only || count == 0 {
                done.messages += count;
                continue;
            }
            let filter = Some(v1::DeadFilter { partition: Some(partition), offsets, ..Default::default() });
            done.messages +=
                match self.move_at_leader(what, &v1::MoveDeadRequest { filter, ..part.clone() }, partition).await {
                    Ok(moved) => moved.messages,
                    Err(error) if origin.is_none() => return Err(error),
                    Err(error) => {
                        return Err(done_in_part(
                            &format!("{count} messages have returned, and may also still be listed"),
                            &error,
                        ));
                    }
                };
        }
        Ok(done)
    }

    /// Returns the queue in which a message of a dead-letter queue has died, if it may return there.
    fn origin_of(&self, queue: &Declared, topic: &str, name: &str) -> Result<Declared> {
        self.check("redrive", &Access::topic(Operation::Read, topic))?;
        if name.is_empty() {
            return Err(ApiError::invalid("a message does not say in which queue it died"));
        }
        let image = self.router.image();
        let access = match queue {
            Declared::Amqp(queue) => Declarations::new(self, &queue.vhost).queue_access(Operation::Write, name),
            Declared::Sqs(_) => Some(Access::topic(Operation::Write, name).into_owned()),
        };
        access.iter().try_for_each(|access| self.check("redrive", access))?;
        let origin = queue
            .neighbour(&image, name)
            .ok_or_else(|| ApiError::invalid(format!("the queue '{name}' no longer exists; declare it again")))?;
        if !origin.dies_into(&image, queue.name()) {
            let text = format!(
                "the dead letters of '{name}' do not go to '{}' now; restore its dead-letter target",
                queue.name()
            );
            return Err(ApiError::invalid(text));
        }
        Ok(origin)
    }

    /// Returns the offsets of the messages that their queue has stored, and why it has not stored the others.
    async fn store_returned(
        &self,
        from: &Declared,
        partition: PartitionId,
        to: &Declared,
        mut dead: Vec<v1::DeadMessage>,
    ) -> (Vec<i64>, Option<String>) {
        let mut room = match self.room_in(to).await {
            Ok(room) => room,
            Err(error) => return (Vec::new(), Some(format!("'{}' has not stored them: {error}", to.name()))),
        };
        let bytes =
            |dead: &v1::DeadMessage| dead.record.as_ref().and_then(|it| it.value.as_ref()).map_or(0, |it| it.len());
        let fitting = dead.iter().take_while(|dead| room.take(bytes(dead))).count();
        let is_full = !dead.split_off(fitting).is_empty();
        let count = dead.len();
        let records: Vec<v1::Record> = dead.into_iter().filter_map(|dead| dead.record).collect();
        let offsets: Vec<i64> = records.iter().map(|record| record.offset).collect();
        let outcomes = match (from, to) {
            (Declared::Amqp(from), Declared::Amqp(to)) => self.publish_revived(from, partition, to, records).await,
            (Declared::Sqs(from), Declared::Sqs(to)) => {
                self.as_node().store_each(from, partition, to, records.into_iter().map(redriven).collect()).await
            }
            _ => Vec::new(),
        };
        let refusal = outcomes.iter().find_map(|outcome| outcome.refusal());
        let refusal = refusal.or((offsets.len() < count).then_some("the topic no longer has their records"));
        let refusal = refusal.or(is_full.then_some("it is at its length limit"));
        let stored = offsets.into_iter().zip(&outcomes).filter(|(_, outcome)| outcome.refusal().is_none());
        (
            stored.map(|(offset, _)| offset).collect(),
            refusal.map(|why| format!("'{}' has not stored them: {why}", to.name())),
        )
    }

    /// Returns what a queue takes without dropping its oldest messages.
    async fn room_in(&self, queue: &Declared) -> Result<Room> {
        let image = self.router.image();
        let Some(topic) = queue.topic(&image).filter(|_| Room::is_limited(queue)) else { return Ok(Room::of(None, 0)) };
        let request =
            v1::DescribeQueueRequest { topic: topic.to_string(), group: queue.group().to_owned(), partition: None };
        let described = self.as_node().describe_queue(request).await?;
        Ok(Room::of(Some(queue), described.partitions.iter().map(|it| it.waiting + it.leased).sum()))
    }

    async fn publish_revived(
        &self,
        from: &Queue,
        partition: PartitionId,
        to: &Queue,
        records: Vec<v1::Record>,
    ) -> Vec<Stored> {
        let mut links = Links::new(&self.as_node(), String::new());
        let count = records.len();
        let since = Timestamp::from_ms(self.clock.now().as_ms().saturating_sub(REPEAT_MS));
        let image = self.router.image();
        for (sequence, record) in (0..).zip(records) {
            let record = stored_form(record);
            let mut message = moved_message(&record, &from.name).revived();
            message.properties.user_id.take_if(|_| from.is_adopted());
            let stamp = Stamp {
                id: (!sender_of(from.id.to_bytes(), partition), record.offset.get()),
                since,
                is_repeated: true,
            };
            let message = Arc::new(message);
            let when_full = WhenFull::Refuse;
            // As a dead letter, it is not dead-lettered again by a queue that is full.
            let copy =
                Publication { staging: None, sequence, message, delay_ms: 0, is_dead_letter: true, stamp, when_full };
            links.publish(Address::in_turn(&image, to, stamp.turn()), copy);
        }
        links.outcomes(count).await
    }
}
