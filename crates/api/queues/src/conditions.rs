//! What only the leader knows about a queue beyond its counts: the age of its oldest message, its role, and the workers
//! that have messages.
//!
//! Never: creates a lease table, so that looking at thousands of idle queues takes no memory.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use highwater_api_core::{Result, locked};
use highwater_broker::queues::message_of;
use highwater_groups::queue::lease_table::Holder;
use highwater_groups::queue::{EntryState, GroupId, Queue};
use highwater_proto::{methods, v1};
use highwater_routing::topology::QUEUE_GROUP;
use highwater_types::batch::Record;
use highwater_types::{FeatureLevel, NodeId, Offset, OffsetRange, Timestamp, TopicName, TopicPartition};

use crate::partitions::LedPartition;
use crate::records::stored_within;
use crate::roles::{Past, Targets, Use};
use crate::{Declared, QueueService};

/// A list reads the oldest records of so many queues in any case, and further ones only within this time.
const READS_MIN: usize = 100;
const READ_TIME_MAX: Duration = Duration::from_millis(300);
const NODE_TIMEOUT: Duration = Duration::from_secs(2);
/// A worker is stuck when it has settled nothing for two leases, and for this long.
const SILENCE_MS_MIN: u64 = 10_000;

/// The conditions of the queues of all nodes that have answered.
#[derive(Debug, Default)]
pub(crate) struct Conditions {
    pub(crate) queues: Vec<v1::QueueCondition>,
    pub(crate) is_incomplete: bool,
}

/// What the record of a queue's oldest message says.
#[derive(Debug)]
struct Head {
    offset: Offset,
    due: Timestamp,
    /// The newest message, if it may decide the role.
    newest: Option<Offset>,
    /// That of the newest message, if only that one has died.
    past: Past,
}

/// The oldest messages that the last list has seen. That of an idle queue stays the same, so it is read once.
#[derive(Debug, Default)]
pub(crate) struct Oldest(Mutex<BTreeMap<(TopicPartition, GroupId), Arc<Head>>>);

impl QueueService {
    /// Returns the conditions of the queues that this node leads, or that of one queue in each of its partitions.
    pub async fn list_queue_conditions(
        &self,
        request: v1::ListQueueConditionsRequest,
    ) -> Result<v1::ListQueueConditionsResponse> {
        if request.topic.is_empty() {
            let Conditions { queues, is_incomplete } = self.led_conditions().await;
            return Ok(v1::ListQueueConditionsResponse { conditions: queues, is_incomplete });
        }
        let group = &GroupId::new(&request.group)?;
        let image = self.router.image();
        let topic = &self.router.topic(&TopicName::new(&request.topic)?)?;
        let targets = &Targets::of(&image);
        let declared = &Declared::of(&image, topic.id, group.as_str());
        let examine = |led: LedPartition| async move {
            let examined = led.examine(group, declared.as_ref(), targets, (None, true), self.clock.now()).await;
            let named = |(it, _)| v1::QueueCondition { topic: topic.name.to_string(), ..it };
            Ok(v1::ListQueueConditionsResponse {
                conditions: examined.map(named).into_iter().collect(),
                is_incomplete: false,
            })
        };
        let join = |all: Vec<v1::ListQueueConditionsResponse>| v1::ListQueueConditionsResponse {
            conditions: all.into_iter().flat_map(|it| it.conditions).collect(),
            is_incomplete: false,
        };
        self.at_partitions(methods::LIST_QUEUE_CONDITIONS, &request, examine, join).await
    }

    /// Returns the conditions of all queues with open messages, whether the client may see them or not.
    pub(crate) async fn all_conditions(&self) -> Conditions {
        let node = self.as_node();
        let request = v1::ListQueueConditionsRequest::default();
        let others =
            node.ask_other_nodes(FeatureLevel::SIXTEEN, methods::LIST_QUEUE_CONDITIONS, &request, NODE_TIMEOUT);
        let (mut all, (answers, silent)) = tokio::join!(self.led_conditions(), others);
        // The partitions of a fenced node have other leaders, or count as having none.
        let image = self.router.image();
        all.is_incomplete |= silent.into_iter().any(|node| image.is_available(NodeId::new(node)));
        all.is_incomplete |= answers.iter().any(|answer| answer.is_incomplete);
        all.is_incomplete |= image.feature_level() < FeatureLevel::SIXTEEN && image.nodes().count() > 1;
        all.queues.extend(answers.into_iter().flat_map(|answer| answer.conditions));
        all
    }

    /// Does the same for this node. Of the workers of a queue, only the one that has been silent longest is included.
    pub(crate) async fn led_conditions(&self) -> Conditions {
        let image = self.router.image();
        let known = locked(&self.state().oldest.0).clone();
        let targets = Targets::of(&image);
        let deadline = self.clock.instant() + READ_TIME_MAX;
        let mut all = Conditions::default();
        let mut seen = BTreeMap::new();
        let mut reads = 0;
        for (at, handle) in self.router.open_partitions() {
            let Some(topic) = image.topic_by_id(at.topic).filter(|_| handle.leadership().serves_writes) else {
                continue;
            };
            let queues = handle.queues().image();
            let led = LedPartition { number: at.partition, handle };
            let scope = led.handle.scope();
            let has_messages = |queue| scope.call(|| led.handle.open_messages(queue) > 0).unwrap_or(false);
            for (group, _) in queues.queues().filter(|(_, queue)| has_messages(*queue)) {
                let key = (at, group.clone());
                let declared = Declared::of(&image, at.topic, group.as_str());
                let old = known.get(&key);
                let may_read = reads < READS_MIN || self.clock.instant() < deadline;
                let examined = led.examine(group, declared.as_ref(), &targets, (old, may_read), self.clock.now());
                let Some((mut condition, head)) = scope.run(examined).await.flatten() else { continue };
                reads += usize::from(head.as_ref().map(Arc::as_ptr) != old.map(Arc::as_ptr));
                all.is_incomplete |= head.is_none() && !may_read;
                seen.extend(head.map(|head| (key, head)));
                condition.holders = condition.holders.into_iter().max_by_key(|it| it.silent_ms).into_iter().collect();
                all.queues.push(v1::QueueCondition { topic: topic.name.to_string(), ..condition });
            }
            tokio::task::coop::consume_budget().await;
        }
        *locked(&self.state().oldest.0) = seen;
        all
    }
}

impl LedPartition {
    /// Returns whether the messages that wait in a queue are the dead letters of other queues.
    pub(crate) async fn holds_dead_letters(
        &self,
        service: &QueueService,
        group: &GroupId,
        declared: &Declared,
    ) -> bool {
        let image = service.router.image();
        let examined =
            self.examine(group, Some(declared), &Targets::of(&image), (None, true), service.clock.now()).await;
        examined.is_some_and(|(condition, _)| condition.role() == v1::QueueRole::DeadLetters)
    }

    pub(crate) fn use_of(&self, group: &GroupId) -> Use {
        let has_acks = self.handle.queues().image().queue(group).is_some_and(|queue| queue.counts().0 > 0);
        Use { has_workers: self.handle.queues().activity().workers(group).all > 0, has_acks }
    }

    /// Returns a condition without its topic; `None` if there is no such queue group.
    async fn examine(
        &self,
        group: &GroupId,
        declared: Option<&Declared>,
        targets: &Targets<'_>,
        (known, may_read): (Option<&Arc<Head>>, bool),
        now: Timestamp,
    ) -> Option<(v1::QueueCondition, Option<Arc<Head>>)> {
        let image = self.handle.queues().image();
        let queue = image.queue(group)?;
        let (oldest, holders) = self.oldest_and_holders(group, queue).await;
        // Without workers, one message that was published straight to a dead-letter queue would stay its oldest.
        let used = self.use_of(group);
        let last = self.handle.last_stable().saturating_sub(1);
        let serves_amqp = declared.is_some_and(|declared| targets.serves_amqp(declared));
        let newest = (serves_amqp && !used.has_workers).then_some(last);
        let newest = newest.filter(|last| oldest != Some(*last) && !queue.is_done(*last));
        let head = match (oldest, known) {
            (Some(offset), Some(head)) if (head.offset, head.newest) == (offset, newest) => Some(Arc::clone(head)),
            (Some(offset), _) if may_read => self.read_head(offset, newest, declared, targets).await,
            _ => None,
        };
        let role = declared.zip(head.as_ref()).map(|(declared, head)| targets.role(declared, &head.past, used));
        let due = head.as_ref().map(|head| match queue.entry(head.offset) {
            Some(entry) => match entry.state {
                EntryState::Scheduled(at) => at,
                // Its first time in the queue is over.
                EntryState::Retry(at) if entry.is_redriven => at.min(now),
                _ => head.due,
            },
            None => head.due,
        });
        let silence_ms_max = queue.config().lease_ms.saturating_mul(2).max(SILENCE_MS_MIN);
        let consumer = |Holder { name, messages, silent_ms }| {
            let is_stuck = silent_ms > silence_ms_max;
            v1::QueueConsumer { name, unacked: messages as u64, silent_ms, is_stuck, connections: Vec::new() }
        };
        let condition = v1::QueueCondition {
            topic: String::new(),
            group: group.to_string(),
            partition: self.number.get(),
            oldest_age_ms: due.filter(|due| *due <= now).map(|due| now.ms_since(due)),
            role: role.unwrap_or_default().into(),
            holders: holders.into_iter().map(consumer).collect(),
            is_limited: self.handle.queues().activity().is_limited(group),
        };
        Some((condition, head))
    }

    /// Returns the first open message that is not known to be delayed, and the clients that have messages.
    async fn oldest_and_holders(&self, group: &GroupId, queue: &Queue) -> (Option<Offset>, Vec<Holder>) {
        let queues = self.handle.queues();
        let open = OffsetRange::new(queue.first_open(), self.handle.last_stable());
        let first = self.offsets_in(open, 1, |offset| queue.first_unfinished(offset)).first().copied();
        let Some(load) = queues.activity().load(group).filter(|load| load.delayed > 0 || load.leased > 0) else {
            return (first, Vec::new());
        };
        let look = queues.inspect(group, |leases, queue, context| {
            let due = leases.peek_by_delay(queue, false, Offset::ZERO, 1, context);
            (due.first().map(|(offset, ..)| *offset), leases.holders(context))
        });
        let Ok((first_due, mut holders)) = look.await else { return (first, Vec::new()) };
        let borrowers = queues.activity().borrowers(group);
        // The host of a named queue leases under this name.
        holders.retain(|holder| borrowers.is_empty() || holder.name != QUEUE_GROUP);
        holders.extend(borrowers);
        (if load.delayed > 0 { first_due } else { first }, holders)
    }

    async fn read_head(
        &self,
        offset: Offset,
        newest: Option<Offset>,
        declared: Option<&Declared>,
        targets: &Targets<'_>,
    ) -> Option<Arc<Head>> {
        let record = self.read_now(offset).await?;
        let due = message_of(&record).deliver_at.unwrap_or_default().max(record.timestamp);
        let mut past = declared.map(|it| targets.past_of(it, &record)).unwrap_or_default();
        if let Some((newest, declared)) = newest.zip(declared).filter(|_| !past.has_died()) {
            let of_newest = self.read_now(newest).await.map(|record| targets.past_of(declared, &record));
            past = of_newest.filter(Past::has_died).unwrap_or(past);
        }
        Some(Arc::new(Head { offset, due, newest, past }))
    }

    /// Does not wait for the bucket.
    async fn read_now(&self, offset: Offset) -> Option<Record> {
        stored_within(&self.handle, &[offset], 1, Duration::ZERO).await.ok()?.0.pop()
    }
}
