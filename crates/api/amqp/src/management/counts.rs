//! The messages and consumers of named queues, for lists of any length.

use std::collections::BTreeMap;
use std::time::Duration;

use futures_util::stream::{self, StreamExt as _};
use highwater_api_core::Result;
use highwater_metadata::{Access, Thing};
use highwater_proto::v1;
use highwater_routing::refusal::RefusalKind;
use highwater_types::Operation;

use crate::AmqpService;

/// The longest list for which each durable queue is asked. That wakes the queue, and may take a call to another node.
const ASKED_MAX: usize = 500;
const ASKED_AT_ONCE: usize = 32;
const ASK_TIMEOUT: Duration = Duration::from_secs(5);

impl AmqpService {
    /// Adds the counts to queues. A queue stays without them if its node does not answer.
    pub async fn count_named_queues(&self, queues: &mut [v1::NamedQueue]) -> Result<()> {
        if queues.len() > ASKED_MAX {
            self.count_from_summary(queues).await?;
        }
        let mut asked: Vec<_> = queues.iter_mut().filter(|queue| queue.counts.is_none()).collect();
        // Those in memory come first, because durable ones without a leader may use up the time.
        asked.sort_by_key(|queue| queue.topic.is_some());
        let asked: Vec<_> = asked.into_iter().map(|queue| self.ask_queue(queue)).collect();
        let all = stream::iter(asked).buffer_unordered(ASKED_AT_ONCE).boxed().count();
        let _late = tokio::time::timeout(ASK_TIMEOUT, all).await;
        Ok(())
    }

    async fn ask_queue(&self, queue: &mut v1::NamedQueue) {
        let Ok(host) = self.managed_host(&queue.vhost) else { return };
        let status = match host.queue_status(&queue.name).await {
            // It was deleted after it was listed.
            Err(refusal) if refusal.kind == RefusalKind::NotFound => Some(Default::default()),
            status => status.ok(),
        };
        queue.counts = status.map(|status| v1::NamedQueueCounts {
            ready: status.ready,
            unacked: status.unacked,
            consumers: status.consumers,
            traffic: Some(v1::NamedQueueTraffic {
                published: status.published,
                delivered: status.delivered,
                acked: status.acked,
                publish_rate: status.publish_rate,
                deliver_rate: status.deliver_rate,
            }),
        });
    }

    /// Counts all durable queues that have a leader, with two calls to each node.
    async fn count_from_summary(&self, queues: &mut [v1::NamedQueue]) -> Result<()> {
        // Whoever may see a queue may see its counts, also without a rule for its queue group.
        let node = self.as_node();
        let (summary, listed) = tokio::join!(node.summary_of_counts(false), node.list_connections(Default::default()));
        let mut consumers: BTreeMap<(String, String), u32> = BTreeMap::new();
        for connection in listed?.connections {
            for consumer in connection.consumers {
                *consumers.entry((connection.vhost.clone(), consumer.queue)).or_default() += 1;
            }
        }
        let image = self.router.image();
        for queue in queues {
            let Some(declared) = image.topology().queue(&queue.vhost, &queue.name) else { continue };
            let topic = summary.topics.get_key_value(queue.topic()).filter(|(_, topic)| topic.leaderless == 0);
            let seeing = |name| Access { thing: Thing::Queue, ..Access::topic(Operation::Describe, name) };
            let Some((name, topic)) = topic.filter(|(name, _)| self.may(&seeing(name.as_str()))) else {
                continue;
            };
            // A stream has no queue group, and a queue gets it when it is first used.
            let group =
                summary.queues.get(&(name.clone(), declared.group().to_owned())).filter(|_| queue.kind != "stream");
            let (ready, unacked) = group.map_or((topic.records, 0), |group| (group.due(), group.leased));
            let consumers = consumers.get(&(queue.vhost.clone(), queue.name.clone())).copied().unwrap_or(0);
            queue.counts = Some(v1::NamedQueueCounts { ready, unacked, consumers, traffic: None });
        }
        Ok(())
    }
}
