//! The operations on a queue that need its host: counting, publishing, purging, and deleting on conditions.

use std::sync::Arc;

use futures_util::future::BoxFuture;
use highwater_api_core::ApiError;
use highwater_api_queues::DeadLetterWait;
use highwater_api_relay::links::Links;
use highwater_api_relay::protocol::{Address, Answer, Call, Publication, QueueStatus, Stamp, Stored, WhenFull};
use highwater_api_relay::router::{Delay, route_message};
use highwater_routing::message::Message;
use highwater_routing::misuse::Misuse;
use highwater_routing::refusal::{Refusal, RefusalKind};
use highwater_routing::topology::{DeclareQueue, Queue, QueueKind, no_queue};
use highwater_types::{ErrorCode, FeatureLevel, Operation, QuotaKind, TopicId, TopicPartition};

use super::Result;
use super::series::Series;
use crate::AmqpService;
use crate::virtual_host::VirtualHost;

impl VirtualHost {
    /// Returns the counts of a queue.
    pub fn queue_status<'a>(&'a self, name: &'a str) -> BoxFuture<'a, Result<QueueStatus>> {
        Box::pin(async move {
            let queue = self.queue_for("queue_status", Operation::Describe, name)?;
            self.status(&mut self.new_links(), &queue, false).await
        })
    }

    /// Removes the messages that wait in a queue, and returns their number.
    pub fn purge_queue<'a>(&'a self, name: &'a str) -> BoxFuture<'a, Result<u64>> {
        Box::pin(async move { self.purge(&mut self.new_links(), name).await })
    }

    /// Deletes a queue if it exists, and returns the number of messages that waited in it.
    pub fn delete_queue<'a>(&'a self, name: &'a str, if_unused: bool, if_empty: bool) -> BoxFuture<'a, Result<u64>> {
        Box::pin(async move { self.delete(&mut self.new_links(), name, if_unused, if_empty).await })
    }

    /// Checks and routes a message of the client. Returns where it goes, and its delay.
    pub(super) async fn route_publication(&self, message: &mut Message, turn: u64) -> Result<(Vec<Address>, Delay)> {
        self.check_publish(&message.exchange, &message.routing_key, message.properties.headers.as_ref())?;
        let routed =
            route_message(self.service.router.image(), self.service.matching(), self.name(), message, false, turn)
                .await??;
        // The host of an earlier release would show them to consumers.
        if message.has_hidden_keys() && !self.service.is_at(FeatureLevel::SEVENTEEN) {
            message.remove_hidden_keys();
        }
        Ok(routed)
    }

    /// Publishes a message without a channel, and returns the outcome at each queue or topic that it is routed to.
    pub(crate) async fn publish(&self, mut message: Message) -> Result<Vec<Stored>> {
        let mut links = self.new_links();
        let (addresses, delay) = self.route_publication(&mut message, links.owner).await?;
        self.service.pay(QuotaKind::ProducerByteRate, || message.size()).await;
        let message = Arc::new(message);
        let count = addresses.len();
        let stamp = Stamp { id: (links.owner, 0), since: self.service.clock.now(), is_repeated: false };
        for (sequence, address) in (0..).zip(addresses) {
            let message = Arc::clone(&message);
            let delay_ms = delay.ms_at(address);
            let when_full = WhenFull::Refuse;
            links.publish(
                address,
                Publication { sequence, message, delay_ms, is_dead_letter: false, stamp, when_full, staging: None },
            );
        }
        Ok(links.outcomes(count).await)
    }

    fn new_links(&self) -> Links {
        Links::new(&self.service, String::new())
    }

    pub(super) async fn declare(
        &self,
        links: &mut Links,
        series: &mut Series,
        request: DeclareQueue,
    ) -> Result<(Arc<Queue>, QueueStatus)> {
        loop {
            let (queue, is_new) = self.record_queue(request.clone()).await?;
            if is_new && queue.topic().is_none() {
                if queue.options.expires_ms.is_some() {
                    self.service.start_host(Address::of(queue.id, 0), None, None);
                }
                return Ok((queue, QueueStatus::default()));
            }
            if is_new && !queue.is_adopted() && series.admit(self.service.clock.instant()).await {
                series.add(self.service.shutdown.spawn_background(self.clone().start_queue(Arc::clone(&queue))));
                return Ok((queue, QueueStatus::default()));
            }
            if is_new {
                self.until_led(&queue).await;
            }
            match self.status(links, &queue, true).await {
                // The queue was just expiring, or had lost its last consumer.
                Err(refusal) if refusal.kind == RefusalKind::NotFound && !is_new => tokio::task::yield_now().await,
                status => return Ok((queue, status?)),
            }
        }
    }

    /// Has the host of a new queue create its queue group. If that fails, its first use or the check of hosts does it.
    async fn start_queue(self, queue: Arc<Queue>) {
        self.until_led(&queue).await;
        let _repeated_later = self.status(&mut self.new_links(), &queue, true).await;
    }

    async fn status(&self, links: &mut Links, queue: &Queue, is_use: bool) -> Result<QueueStatus> {
        let Some(topic) = queue.topic().filter(|_| queue.options.kind == QueueKind::Stream) else {
            return Ok(call_all(links, queue, Call::Status { is_use }).await?.status);
        };
        let found = self.service.router.image().topic_by_id(topic).cloned();
        let mut sum = QueueStatus::default();
        for (partition, _) in found.ok_or_else(|| no_queue(&queue.vhost, &queue.name))?.numbered_partitions() {
            let address = Address::Partition { id: TopicPartition { topic, partition } };
            let part = links.call(address, Call::Status { is_use }).await?.unwrap_or_default().status;
            (sum.ready, sum.published) = (sum.ready + part.ready, sum.published + part.published);
        }
        Ok(sum)
    }

    pub(super) async fn purge(&self, links: &mut Links, name: &str) -> Result<u64> {
        let queue = self.queue_for("purge_queue", Operation::Read, name)?;
        check_not_stream(&queue, Misuse::PurgeOnStream)?;
        // As in RabbitMQ, who may consume may purge. The audit records it as the deletion that it is.
        let grant =
            self.service.grant("purge_queue", self.queue_access(Operation::Delete, name).as_slice(), &String::new);
        let purged = call_all(links, &queue, Call::Purge {}).await;
        let _recorded =
            grant.end(purged.as_ref().map_err(|refusal| ApiError::new(ErrorCode::OutcomeUnknown, &refusal.text)));
        Ok(purged?.status.ready)
    }

    async fn has_stopped_partition(&self, queue: &Queue) -> bool {
        let Some(topic) = queue.topic() else { return false };
        !self.service.cluster_description.stopped_partitions(topic).await.is_empty()
    }

    pub(super) async fn delete(&self, links: &mut Links, name: &str, if_unused: bool, if_empty: bool) -> Result<u64> {
        let deleted = async {
            let queue = self.queue_for("delete_queue", Operation::Delete, name)?;
            let status = match self.status(links, &queue, false).await {
                // Its messages cannot be counted, and deleting it is the way out.
                Err(_) if !if_unused && !if_empty && self.has_stopped_partition(&queue).await => QueueStatus::default(),
                status => status?,
            };
            if if_unused && status.consumers > 0 {
                return Err(Misuse::InUse(&queue).into());
            }
            if if_empty {
                check_empty(&queue, &status)?;
                return self.delete_if_still_empty(links, &queue).await.map(|()| 0);
            }
            self.service.remove_declared_queue(self, &queue).await.map(|()| status.ready)
        };
        deleted.await.or_else(|refusal| if refusal.kind == RefusalKind::NotFound { Ok(0) } else { Err(refusal) })
    }

    /// Lets no message be confirmed between the last count and the deletion.
    async fn delete_if_still_empty(&self, links: &mut Links, queue: &Queue) -> Result<()> {
        let deletion = async || self.service.remove_declared_queue(self, queue).await;
        let is_stream = queue.options.kind == QueueKind::Stream;
        if !self.service.is_at(FeatureLevel::SHARED_QUEUES) {
            let can_check = !is_stream && self.service.is_at(FeatureLevel::DELETION_RULE);
            if can_check && call_all(links, queue, Call::CheckOthers {}).await?.is_refused {
                return Err(Misuse::NotEmpty(queue).into());
            }
            return deletion().await;
        }
        let owns_topic = self.service.router.image().owns_topic(queue);
        match queue.topic() {
            Some(topic) if owns_topic => self.delete_with_sealed_topic(queue, topic).await,
            _ if is_stream => deletion().await,
            _ => self.delete_with_sealed_hosts(links, queue).await,
        }
    }

    /// The topic is deleted with the queue, so the writers of all protocols have to wait.
    async fn delete_with_sealed_topic(&self, queue: &Queue, topic: TopicId) -> Result<()> {
        let seal = self.service.seal_topic(topic, queue.group()).await?;
        let owes_dead_letters = seal.contents.dead > 0 && queue.options.dead_letter_exchange.is_some();
        if seal.contents.waiting > 0 || owes_dead_letters || seal.contents.others_have_messages {
            return Err(Misuse::NotEmpty(queue).into());
        }
        seal.delete(self.service.remove_declared_queue(self, queue)).await
    }

    /// The queue has no topic, or one that outlives it and must go on taking records.
    async fn delete_with_sealed_hosts(&self, links: &mut Links, queue: &Queue) -> Result<()> {
        let deleted = async {
            check_empty(queue, &call_all(links, queue, Call::Seal {}).await?.status)?;
            self.service.remove_declared_queue(self, queue).await
        };
        let result = deleted.await;
        // A deletion with an unknown outcome may still take effect, so its seals end by themselves.
        if result.as_ref().is_err_and(|refusal| refusal.kind != RefusalKind::Unavailable) {
            let _or_they_expire = call_all(links, queue, Call::Unseal {}).await;
        }
        result
    }
}

impl AmqpService {
    /// Lets the host of each queue look at its deadlines, and waits until the dead letters have left.
    pub async fn await_hosts(&self) {
        let queues: Vec<_> = self.router.image().topology().queues().cloned().collect();
        for queue in queues {
            if queue.options.kind != QueueKind::Stream {
                // The queue may have expired, and one that has stopped has no deadlines.
                let _gone = self.await_host(&queue).await;
            }
        }
    }

    async fn await_host(&self, queue: &Queue) -> Result<()> {
        let mut links = Links::new(&self.as_node(), String::new());
        call_all(&mut links, queue, Call::Drain {}).await?;
        if queue.options.dead_letter_exchange.is_none() {
            return Ok(());
        }
        // That call waits for a second at most, which is too short for many dead letters.
        let mut wait = DeadLetterWait::default();
        loop {
            let status = call_all(&mut links, queue, Call::Status { is_use: false }).await?.status;
            if !wait.goes_on(status.dead.saturating_sub(status.stalled), &self.clock).await {
                return Ok(());
            }
        }
    }
}

/// Calls the hosts of all partitions, and adds up their answers.
async fn call_all(links: &mut Links, queue: &Queue, request: Call) -> Result<Answer> {
    let mut sum = Answer::default();
    let partitions = links.service().router.image().partition_count_of(queue);
    for partition in 0..partitions {
        let answer = match links.call_queue(queue, partition, request.clone()).await {
            Err(refusal) if partition > 0 && matches!(request, Call::Purge {}) => {
                let text =
                    format!("{partition} of {partitions} partitions are purged, and the rest may not be: {refusal}");
                return Err(Refusal::new(refusal.kind, text));
            }
            answer => answer?,
        };
        sum.status.add(&answer.status);
        sum.is_refused |= answer.is_refused;
    }
    Ok(sum)
}

pub(super) fn check_not_stream<'a>(queue: &'a Queue, misuse: fn(&'a Queue) -> Misuse<'a>) -> Result<()> {
    if queue.options.kind == QueueKind::Stream { Err(misuse(queue).into()) } else { Ok(()) }
}

fn check_empty(queue: &Queue, status: &QueueStatus) -> Result<()> {
    if status.ready + status.delayed > 0 || status.owes_dead_letters {
        return Err(Misuse::NotEmpty(queue).into());
    }
    Ok(())
}
