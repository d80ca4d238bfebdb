//! The hosts of this node. A host starts with its first link, or when its queue needs one without any client, and ends when
//! it has nothing to do, so that an idle queue costs no task.

mod attached;
mod consumers;
mod duplicates;
mod full_queues;
mod groups;
mod held_back;
mod length;
mod partition;
mod queue;
mod rates;
mod search;
mod selections;
mod store;
mod writer;

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use futures_util::future::BoxFuture;
use highwater_api_core::{ApiError, Budget, Result, Service, locked};
use highwater_api_queues::{Declared, LocalQueue};
use highwater_api_relay::mailbox::Mailbox;
use highwater_api_relay::protocol::{Address, Inbound, turn_away};
use highwater_broker::partition::PartitionHandle;
use highwater_broker::planted::{self, Site};
use highwater_broker::router::Held;
use highwater_metadata::MetadataImage;
use highwater_routing::topology::{Home, Queue, QueueKind};
use highwater_runtime::admission::{ByteBudget, Holder};
use highwater_types::{ErrorCode, PartitionId, TopicPartition};
use tokio::time::{sleep, timeout};

use self::attached::Attached;
pub(super) use self::full_queues::FullQueues;
use self::queue::QueueHost;
use crate::AmqpService;

/// The interval at which queues are checked for work that no channel has announced, such as records of other protocols.
const CHECK_INTERVAL: Duration = Duration::from_secs(1);
/// With more partitions of queues than this, the checks are spaced out, so that they do not keep an idle node busy.
const PARTITIONS_PER_INTERVAL: u32 = 2_000;
/// The least time between two searches for deleted queues.
const CHANGE_PAUSE: Duration = Duration::from_millis(20);
/// A search visits every running host, so with more hosts than this the pause grows.
const HOSTS_PER_PAUSE: usize = 250;

/// The mailboxes of the running hosts.
#[derive(Debug, Default)]
pub(super) struct Hosts(Mutex<BTreeMap<Address, Mailbox<Inbound>>>);

/// Leads the links that the relay brings to their hosts.
#[derive(Debug)]
pub struct LocalHosts;

impl highwater_api_relay::Hosts for LocalHosts {
    fn attach(&self, service: &Service, address: Address, attachment: Inbound) -> Mailbox<Inbound> {
        AmqpService::of(service).start_host(address, None, Some(attachment))
    }

    fn until_drained(&self, service: &Service) -> BoxFuture<'static, ()> {
        let service = AmqpService::of(service);
        Box::pin(async move { service.until_drained().await })
    }
}

impl AmqpService {
    /// Returns the memory for the messages of a queue, which is the share of the user who has declared it. So a user whose
    /// consumer is slow takes nothing from those who publish to it.
    fn memory_of(&self, queue: &Queue) -> ByteBudget {
        self.budgets.share(Budget::MessagesInMemory, queue.creator.0.clone().map(Holder::User).as_ref())
    }

    /// Starts a host unless it runs. `replies` is the definition of a queue that is not in the metadata.
    pub(super) fn start_host(
        &self,
        address: Address,
        replies: Option<Arc<Queue>>,
        first: Option<Inbound>,
    ) -> Mailbox<Inbound> {
        let mut hosts = locked(&self.state().messaging.hosts.0);
        let mailbox = hosts.entry(address).or_insert_with(|| {
            let mailbox = Mailbox::default();
            self.shutdown.spawn(self.as_node().run_host(address, replies, mailbox.clone()));
            mailbox
        });
        // Under the lock, so that a host that is ending finds it.
        first.into_iter().for_each(|first| mailbox.push(first));
        mailbox.clone()
    }

    async fn run_host(self, address: Address, replies: Option<Arc<Queue>>, mailbox: Mailbox<Inbound>) {
        let mut links = Attached::new(mailbox.clone(), self.budgets.whole(Budget::MessageCopies));
        let ended = tokio::select! {
            biased;
            ended = self.host_in_scope(address, replies, &mut links) => ended,
            () = self.until_drained() => Err(ApiError::shutting_down()),
        };
        let reason = ended.map_or_else(|error| error.message, |()| "it was closed on its node".to_owned());
        locked(&self.state().messaging.hosts.0).remove(&address);
        links.detach_all(&reason);
        turn_away(&mailbox, &reason);
    }

    /// A panic stops the replica of the queue on this node. A queue in memory ends with its messages, as if its node had.
    async fn host_in_scope(&self, address: Address, replies: Option<Arc<Queue>>, links: &mut Attached) -> Result<()> {
        let partition = self.relay().partition_at(address);
        if let Some(stopped) = partition.and_then(|id| self.router.stopped_error(id)) {
            return Err(stopped.into());
        }
        let scope = partition.map(|id| self.router.scope_of(id)).unwrap_or_default();
        if let Some(ended) = scope.run(self.host(address, replies, links)).await {
            return ended;
        }
        if let Address::Queue { id, .. } = address
            && let Some(queue) = self.router.image().topology().queue_by_id(id)
            && queue.topic().is_none()
        {
            tracing::error!(%queue, reason = scope.failure(), "a bug has ended a queue in memory, so it is deleted");
            Box::pin(self.topology().drop_queue(id)).await?;
        }
        Err(ApiError::new(ErrorCode::Internal, "it has stopped because of a bug"))
    }

    async fn host(&self, address: Address, replies: Option<Arc<Queue>>, links: &mut Attached) -> Result<()> {
        let (queue, partition) = match address {
            Address::Partition { id } => return Box::pin(partition::serve(self, id, links)).await,
            Address::Queue { id, partition } => (self.router.image().topology().queue_by_id(id).cloned(), partition),
            Address::Replies { .. } => (replies, PartitionId::new(0)),
        };
        let queue = queue.ok_or_else(not_here)?;
        planted::pass(Site::Host, &queue.name);
        Box::pin(QueueHost::open(self, queue, partition, links)).await?.run().await
    }

    /// Starts the hosts that have work without a client, and stops those of deleted queues.
    pub async fn supervise_hosts(self) {
        let mut check_at = self.clock.instant();
        let mut images = self.controller.every_image();
        let mut image = self.announce_changes(&self.router.image());
        let mut round = 0;
        let mut intervals = 1;
        loop {
            if image.revision() != self.router.image().revision() {
                image = self.announce_changes(&image);
            }
            if self.clock.instant() >= check_at {
                let mut partitions = 0;
                for (number, queue) in (0..).zip(image.topology().queues()) {
                    // A queue without rules needs a host only to finish an interrupted declaration, so these take turns.
                    let is_due = has_rules(queue) || queue.options.expires_ms.is_some() || number % intervals == round;
                    if is_due {
                        self.start_needed_hosts(&image, queue);
                    }
                    partitions += image.partition_count_of(queue);
                }
                intervals = 1 + partitions / PARTITIONS_PER_INTERVAL;
                (check_at, round) = (self.clock.instant() + CHECK_INTERVAL * intervals, (round + 1) % intervals);
            }
            let _unchanged = timeout(CHECK_INTERVAL, images.changed()).await;
            let pauses =
                u32::try_from(1 + locked(&self.state().messaging.hosts.0).len() / HOSTS_PER_PAUSE).unwrap_or(u32::MAX);
            sleep(CHECK_INTERVAL.min(CHANGE_PAUSE * pauses)).await;
        }
    }

    fn start_needed_hosts(&self, image: &MetadataImage, queue: &Arc<Queue>) {
        for partition in 0..image.partition_count_of(queue) {
            if self.needs_host(queue, PartitionId::new(partition)) {
                self.start_host(Address::of(queue.id, partition), None, None);
            }
        }
    }

    /// Tells hosts that their queues are deleted, or have other options or partitions than `before`. Returns the metadata that it has used.
    fn announce_changes(&self, before: &MetadataImage) -> Arc<MetadataImage> {
        // The lock comes first, so that no host is newer than the image.
        let hosts = locked(&self.state().messaging.hosts.0);
        let image = self.router.image();
        for (address, mailbox) in hosts.iter() {
            let Address::Queue { id, .. } = address else { continue };
            match (image.topology().queue_by_id(*id), before.topology().queue_by_id(*id)) {
                (None, _) => mailbox.push(Inbound::Stop),
                (Some(now), Some(old))
                    if Arc::ptr_eq(now, old) && image.partition_count_of(now) == before.partition_count_of(old) => {}
                (Some(_), _) => mailbox.push(Inbound::Wake),
            }
        }
        image
    }

    /// Returns whether a partition of a queue of this node has to be looked after even if no channel uses it.
    fn needs_host(&self, queue: &Arc<Queue>, partition: PartitionId) -> bool {
        let options = &queue.options;
        let topic = match queue.home {
            Home::Memory { node, .. } => return node == self.router.node() && options.expires_ms.is_some(),
            Home::Topic(topic) if options.kind == QueueKind::Stream || self.router.image().is_on_standby(topic) => {
                return false;
            }
            Home::Topic(topic) => topic,
        };
        let id = TopicPartition { topic, partition };
        let handle = match self.router.held_partition(id) {
            Some(Held::Open(handle)) => Some(handle),
            // A dormant partition has no messages. It is opened only to let its queue expire, or to create the queue's group.
            Some(Held::Dormant(summary)) if !summary.has_group(queue.group()) => self.router.open_partition(id),
            _ if options.expires_ms.is_some() => self.router.open_partition(id),
            _ => None,
        };
        let Some(handle) = handle.filter(|handle| handle.leadership().serves_writes) else { return false };
        handle.scope().call(|| has_work(&self.router.image(), queue, handle.clone())).unwrap_or(false)
    }
}

fn has_work(image: &MetadataImage, queue: &Arc<Queue>, handle: PartitionHandle) -> bool {
    let Some(declared) = Declared::of_named(image, queue) else { return false };
    let end = handle.last_stable();
    let Ok(local) = LocalQueue::of_node(handle, queue.group()) else { return false };
    queue.options.expires_ms.is_some()
        || local.start().is_none_or(|start| has_rules(queue) && start < end)
        || local.config().is_some_and(|now| declared.config(image, Some(now)) != now)
}

fn has_rules(queue: &Queue) -> bool {
    queue.options.dead_letter_exchange.is_some() || length::is_limited(&queue.options)
}

fn not_here() -> ApiError {
    ApiError::new(ErrorCode::LeaderUnavailable, "its node does not serve it at the moment")
}
