//! Channels: a message goes to those who subscribe at that moment, on every node, and is stored nowhere.
//!
//! Owns: the subscriptions of this node, the permissions for channels, and the calls that ask all nodes.
//!
//! Invariants:
//! - A subscriber gets the messages of one publisher in order, and each at most once.
//! - No publisher waits for a subscriber. One that is too far behind loses its subscriptions, and is told so.
//! - A message that has reached this node is missed by no subscriber that stays connected.

mod calls;
mod patterns;
mod subscriptions;

use std::collections::BTreeMap;

use bytes::Bytes;
use futures_util::future::BoxFuture;
use highwater_api_core::matching::CHECK_STEPS;
use highwater_api_core::{ApiError, Budget, Result};
use highwater_metadata::Access;
use highwater_types::{FeatureLevel, Operation, QuotaKind, codes, message};

pub(crate) use self::calls::register_calls;
use self::calls::{CountSubscribers, Publish};
pub(crate) use self::subscriptions::Subscriptions;
pub use self::subscriptions::{BACKLOG_BYTES_MAX, Matcher, Notice, Subscriber};
use crate::RedisService;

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

/// The operations of one client.
#[derive(Clone, Debug)]
pub struct Broadcast(RedisService);

/// Comes before the check of the permission, which makes several copies of a name.
fn check_name(name: &[u8]) -> Result<()> {
    match name.len() <= NAME_BYTES_MAX {
        true => Ok(()),
        false => Err(ApiError::invalid(format!("the name of a channel has at most {NAME_BYTES_MAX} bytes"))),
    }
}

impl Broadcast {
    pub const fn new(service: RedisService) -> Self {
        Self(service)
    }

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
            let bytes = publications.iter().map(|it| it.body.len()).sum::<usize>();
            let budget = service.budget(Budget::ProduceRequests);
            service.pay(QuotaKind::ProducerByteRate, || bytes).await;
            let _permit = budget.acquire(bytes.min(budget.total())).await;
            if !publications.is_empty() {
                let user = service.login().name().unwrap_or_default().to_owned();
                for reply in service.publish_everywhere(&Publish { publications, user }).await {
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
            let service = &self.0;
            let mut counts = BTreeMap::new();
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
            for reply in service.count_subscribers_everywhere(&CountSubscribers { kind, names }).await {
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
