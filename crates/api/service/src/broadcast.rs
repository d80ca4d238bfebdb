//! Channels: a message goes to those who subscribe at that moment, on every node, and is stored nowhere.
//!
//! Owns: the subscriptions of this node, the permissions for channels, and the calls that ask all nodes.
//!
//! Invariants:
//! - A subscriber gets the messages of one publisher in order, and each at most once.
//! - No publisher waits for a subscriber. One that is too far behind loses its subscriptions, and is told so.
//! - A message that has reached this node is missed by no subscriber that stays connected.

mod patterns;
mod subscriptions;

use std::collections::BTreeMap;
use std::time::Duration;

use bytes::Bytes;
use futures_util::future::{BoxFuture, join_all};
use highwater_metadata::Access;
use highwater_runtime::admission::Holder;
use highwater_types::{ErrorCode, FeatureLevel, Operation, QuotaKind, codes, message, oneof, wire};
use tokio::time::{Instant, timeout};

pub(crate) use self::subscriptions::Subscriptions;
pub use self::subscriptions::{BACKLOG_BYTES_MAX, Matcher, Notice, Subscriber};
use crate::forward::Effect;
use crate::matching::{CHECK_STEPS, Matching, SLICE_STEPS};
use crate::{ApiError, Budget, Result, Service};

/// The first byte of the calls between nodes. Those to queues have a lower one. Needs feature level 18.
const FORMAT: u8 = 0x40;
/// The longest wait for another node, whose subscribers then may not get a message.
const CALL_TIMEOUT: Duration = Duration::from_secs(2);
/// The longest wait of another node's messages for earlier ones.
const TURN_TIMEOUT: Duration = Duration::from_secs(10);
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
        /// Empty for a client without a user, and from an earlier release.
        user: String,
    },
    /// Counts the subscribers of these names, or of all.
    Count { kind: Kind, names: Option<Vec<Bytes>> },
}

oneof! { Call { Publish { publications = 1, user = 2 } = 1, Count { kind = 1, names = 2 } = 2 } }

#[derive(Debug, Default)]
struct Reply {
    receivers: Vec<u64>,
    subscribers: Vec<(Bytes, u64)>,
}

message! { Reply { receivers = 1, subscribers = 2 } }

/// The operations of one client.
#[derive(Clone, Debug)]
pub struct Broadcast(pub(crate) Service);

/// Comes before the check of the permission, which makes several copies of a name.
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
                check_name(&it.channel)?;
                service.check("broadcast", &Access::channel(Operation::Write, &it.channel))?;
                service.require(FeatureLevel::EIGHTEEN, "a channel").map(|()| 0)
            };
            let mut results: Vec<Result<u64>> = publications.iter().map(check).collect();
            let allowed = publications.into_iter().zip(&results).filter(|(_, result)| result.is_ok());
            let publications: Vec<_> = allowed.map(|(publication, _)| publication).collect();
            let (bytes, budget) =
                (publications.iter().map(|it| it.body.len()).sum::<usize>(), service.budget(Budget::ProduceRequests));
            service.pay(QuotaKind::ProducerByteRate, || bytes).await;
            let _permit = budget.acquire(bytes.min(budget.total())).await;
            if !publications.is_empty() {
                let user = service.login().name().unwrap_or_default().to_owned();
                for reply in service.ask_every_node(&Call::Publish { publications, user }).await {
                    results.iter_mut().flatten().zip(reply.receivers).for_each(|(sum, count)| *sum += count);
                }
            }
            results
        })
    }

    /// Returns the numbers of subscribers on all nodes, of these names or of all, as far as the client may see them.
    pub fn subscribers(
        &self,
        kind: Kind,
        mut names: Option<Vec<Bytes>>,
    ) -> BoxFuture<'_, Result<BTreeMap<Bytes, u64>>> {
        Box::pin(async move {
            let (service, mut counts) = (&self.0, BTreeMap::new());
            service.check_contact("count_subscribers")?;
            if let Some(names) = &mut names {
                // Nobody can have subscribed to the others.
                names.retain(|name| check_name(name).is_ok());
            }
            let mut matching = service.matching();
            for name in names.iter().flatten() {
                service.check("count_subscribers", &Access::channel(Operation::Describe, name))?;
                matching.spend(CHECK_STEPS).await;
            }
            if names.is_none() {
                // The list of all may be long, so only few of a user's connections have one at a time.
                matching.pause().await;
            }
            for reply in service.ask_every_node(&Call::Count { kind, names }).await {
                for (name, count) in reply.subscribers {
                    if service.may(&Access::channel(Operation::Describe, &name)) {
                        *counts.entry(name).or_default() += count;
                    }
                    matching.spend(CHECK_STEPS).await;
                }
            }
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
        let mut replies = vec![self.answer_here(call, self.matching(), None).await];
        replies.extend(join_all(calls).await.into_iter().filter_map(|reply| wire::decode(FORMAT, &reply.ok()?).ok()));
        replies
    }

    pub(crate) async fn answer_broadcast(&self, call: &[u8]) -> Result<Bytes> {
        let call = wire::decode(FORMAT, call).map_err(|error| {
            ApiError::invalid(format!("cannot decode another node's message about a channel: {error}"))
        })?;
        let Call::Publish { user, publications } = &call else {
            return Ok(wire::encode(FORMAT, &self.answer_here(&call, self.matching(), None).await));
        };
        let holder = Holder::User(user.as_str().into()).part("forwarded");
        let mut matching = Matching::new(&self.budgets, Some(&holder));
        // A caller that gives up waiting sends the next messages, which must neither overtake these nor pile up.
        let late_at = self.clock.instant() + CALL_TIMEOUT;
        if timeout(TURN_TIMEOUT, matching.wait_for_earlier()).await.is_err() {
            tracing::warn!(%user, "dropped messages from another node that waited too long, and disconnected their subscribers");
            // Without a pause, so that no later message reaches these subscribers first.
            publications.iter().for_each(|publication| self.subscriptions.give_up(publication));
            return Err(ApiError::new(
                ErrorCode::Overloaded,
                "the earlier messages of this user are still being delivered",
            ));
        }
        Ok(wire::encode(FORMAT, &self.answer_here(&call, matching, Some(late_at)).await))
    }

    /// From `late_at` on, the publisher no longer waits, so costly patterns have to give way.
    async fn answer_here(&self, call: &Call, mut matching: Matching<'_>, late_at: Option<Instant>) -> Reply {
        match call {
            Call::Publish { publications, .. } => {
                let memory = self.budgets.whole(Budget::BroadcastMessages);
                let mut receivers = Vec::with_capacity(publications.len());
                for publication in publications {
                    if late_at.is_some_and(|late_at| self.clock.instant() >= late_at) {
                        matching.spend(self.subscriptions.shed(publication, SLICE_STEPS)).await;
                    }
                    let state = self.router.shortage().state();
                    receivers.push(self.subscriptions.deliver(publication, memory, state, &mut matching).await);
                }
                Reply { receivers, ..Reply::default() }
            }
            Call::Count { kind, names } => {
                Reply { subscribers: self.subscriptions.count(*kind, names.as_deref()), ..Reply::default() }
            }
        }
    }
}
