//! Channels: a message goes to those who subscribe at that moment, on every node, and is stored nowhere.
//!
//! Owns: the subscriptions of this node, the permissions for channels, and the calls that ask all nodes.
//!
//! Invariants:
//! - A subscriber gets the messages of one publisher in order, and each at most once.
//! - No publisher waits for a subscriber. One that is too far behind loses its subscriptions, and is told so.

mod subscriptions;

use std::collections::BTreeMap;
use std::time::Duration;

use bytes::Bytes;
use futures_util::future::{BoxFuture, join_all};
use highwater_metadata::Access;
use highwater_types::{FeatureLevel, Operation, QuotaKind, codes, message, oneof, wire};

pub(crate) use self::subscriptions::Subscriptions;
pub use self::subscriptions::{BACKLOG_BYTES_MAX, Matcher, Notice, Subscriber};
use crate::forward::Effect;
use crate::{ApiError, Budget, Result, Service};

/// The first byte of the calls between nodes. Those to queues have a lower one. Needs feature level 18.
const FORMAT: u8 = 0x40;
/// The longest wait for another node, whose subscribers then may not get a message.
const CALL_TIMEOUT: Duration = Duration::from_secs(2);
/// The longest name of a channel, in bytes.
pub const NAME_BYTES_MAX: usize = 1_024;

/// What a subscription names.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Kind {
    Channel,
    /// All channels that match.
    Pattern,
    /// A channel in a namespace of its own, which no pattern matches.
    Separate,
}

codes! { Kind { Channel = 0, Pattern = 1, Separate = 2 } }

#[derive(Clone, Debug)]
pub struct Publication {
    pub kind: Kind,
    pub channel: Bytes,
    pub body: Bytes,
}

message! { Publication { kind = 1, channel = 2, body = 3 } }

#[derive(Debug)]
enum Call {
    Publish {
        publications: Vec<Publication>,
    },
    /// Counts the subscribers of these names, or of all.
    Count {
        kind: Kind,
        names: Option<Vec<Bytes>>,
    },
}

oneof! { Call { Publish { publications = 1 } = 1, Count { kind = 1, names = 2 } = 2 } }

#[derive(Debug, Default)]
struct Reply {
    receivers: Vec<u64>,
    subscribers: Vec<(Bytes, u64)>,
}

message! { Reply { receivers = 1, subscribers = 2 } }

/// The operations of one client.
#[derive(Clone, Debug)]
pub struct Broadcast(pub(crate) Service);

fn check_name(name: &[u8]) -> Result<()> {
    match name.len() <= NAME_BYTES_MAX {
        true => Ok(()),
        false => Err(ApiError::invalid(format!("the name of a channel has at most {NAME_BYTES_MAX} bytes"))),
    }
}

pub(crate) fn is_call(call: &[u8]) -> bool {
    call.first() == Some(&FORMAT)
}

impl Broadcast {
    /// Publishes messages in order, and returns for each how many subscriptions have got it.
    pub fn publish(&self, publications: Vec<Publication>) -> BoxFuture<'_, Vec<Result<u64>>> {
        Box::pin(async move {
            let service = &self.0;
            let check = |it: &Publication| {
                service.check("broadcast", &Access::channel(Operation::Write, &it.channel))?;
                service.require(FeatureLevel::EIGHTEEN, "a channel").and_then(|()| check_name(&it.channel)).map(|()| 0)
            };
            let mut results: Vec<Result<u64>> = publications.iter().map(check).collect();
            let allowed = publications.into_iter().zip(&results).filter(|(_, result)| result.is_ok());
            let publications: Vec<_> = allowed.map(|(publication, _)| publication).collect();
            let (bytes, budget) =
                (publications.iter().map(|it| it.body.len()).sum::<usize>(), service.budget(Budget::ProduceRequests));
            service.pay(QuotaKind::ProducerByteRate, || bytes).await;
            let _permit = budget.acquire(bytes.min(budget.total())).await;
            if !publications.is_empty() {
                for reply in service.ask_every_node(&Call::Publish { publications }).await {
                    results.iter_mut().flatten().zip(reply.receivers).for_each(|(sum, count)| *sum += count);
                }
            }
            results
        })
    }

    /// Returns the numbers of subscribers on all nodes, of these names or of all, as far as the client may see them.
    pub fn subscribers(&self, kind: Kind, names: Option<Vec<Bytes>>) -> BoxFuture<'_, Result<BTreeMap<Bytes, u64>>> {
        Box::pin(async move {
            let (service, mut counts) = (&self.0, BTreeMap::new());
            service.check_contact("count_subscribers")?;
            names
                .iter()
                .flatten()
                .try_for_each(|name| service.check("count_subscribers", &Access::channel(Operation::Describe, name)))?;
            for reply in service.ask_every_node(&Call::Count { kind, names }).await {
                reply.subscribers.into_iter().for_each(|(name, count)| *counts.entry(name).or_default() += count);
            }
            counts.retain(|name, _| service.may(&Access::channel(Operation::Describe, name)));
            Ok(counts)
        })
    }

    /// Returns a subscriber without subscriptions.
    pub fn subscriber(&self, matcher: Matcher) -> Subscriber {
        Subscriber::new(self.0.clone(), matcher)
    }
}

impl Service {
    /// Returns the answers of this node and of those that it reaches. The others have turned their clients away.
    async fn ask_every_node(&self, call: &Call) -> Vec<Reply> {
        let (image, own) = (self.router.image(), self.router.node());
        let others = image.nodes().map(|it| it.node).filter(|node| *node != own && self.peers.is_connected(*node));
        let others: Vec<_> = others.filter(|_| image.feature_level() >= FeatureLevel::EIGHTEEN).collect();
        let encoded = if others.is_empty() { Bytes::new() } else { wire::encode(FORMAT, call) };
        let calls: Vec<_> = others
            .into_iter()
            .map(|node| self.ask_at(node, encoded.clone(), Effect::Change, Some(CALL_TIMEOUT)))
            .collect();
        let mut replies = vec![self.answer_here(call)];
        replies.extend(join_all(calls).await.into_iter().filter_map(|reply| wire::decode(FORMAT, &reply.ok()?).ok()));
        replies
    }

    pub(crate) fn answer_broadcast(&self, call: &[u8]) -> Result<Bytes> {
        let call = wire::decode(FORMAT, call).map_err(|error| {
            ApiError::invalid(format!("cannot decode another node's message about a channel: {error}"))
        })?;
        Ok(wire::encode(FORMAT, &self.answer_here(&call)))
    }

    fn answer_here(&self, call: &Call) -> Reply {
        match call {
            Call::Publish { publications } => {
                let memory = self.budgets.whole(Budget::BroadcastMessages);
                Reply {
                    receivers: publications.iter().map(|it| self.subscriptions.deliver(it, memory)).collect(),
                    ..Reply::default()
                }
            }
            Call::Count { kind, names } => {
                Reply { subscribers: self.subscriptions.count(*kind, names.as_deref()), ..Reply::default() }
            }
        }
    }
}
