//! The calls that bring the messages of channels to every node, and that count the subscribers there. They need feature
//! level 18.

use std::time::Duration;

use bytes::Bytes;
use futures_util::future::BoxFuture;
use highwater_api_core::matching::{Matching, SLICE_STEPS};
use highwater_api_core::{ApiError, Budget, Result, Service};
use highwater_api_relay::{Handlers, NodeCall};
use highwater_runtime::admission::Holder;
use highwater_types::{ErrorCode, FeatureLevel, NodeId, message};
use tokio::time::{Instant, timeout};

use super::{Kind, Publication};
use crate::RedisService;

const FORMAT: u8 = 0x40;
/// The longest wait for another node, whose subscribers then may not get a message.
const CALL_TIMEOUT: Duration = Duration::from_secs(2);
/// The longest wait of another node's messages for earlier ones.
const TURN_TIMEOUT: Duration = Duration::from_secs(10);

#[derive(Debug)]
pub(super) struct Publish {
    pub(super) publications: Vec<Publication>,
    /// Empty for a client without a user, and from an earlier release.
    pub(super) user: String,
}

message! { Publish { publications = 1, user = 2 } }

#[derive(Debug)]
pub(super) struct PublishReply {
    /// The number of subscriptions that have got each message.
    pub(super) receivers: Vec<u64>,
}

message! { PublishReply { receivers = 1 } }

impl NodeCall for Publish {
    const FORMAT: u8 = FORMAT;
    const PATH: &'static [u32] = &[1];

    type Head = ();
    type Reply = PublishReply;

    fn answer<'a>(&'a self, service: &'a Service, (): &'a ()) -> BoxFuture<'a, Result<PublishReply>> {
        Box::pin(async move { RedisService::of(service).deliver_forwarded(self).await })
    }
}

/// Counts the subscribers of these names, or of all.
#[derive(Debug)]
pub(super) struct CountSubscribers {
    pub(super) kind: Kind,
    pub(super) names: Option<Vec<Bytes>>,
}

message! { CountSubscribers { kind = 1, names = 2 } }

#[derive(Debug)]
pub(super) struct CountSubscribersReply {
    pub(super) subscribers: Vec<(Bytes, u64)>,
}

message! { CountSubscribersReply { subscribers = 2 } }

impl NodeCall for CountSubscribers {
    const FORMAT: u8 = FORMAT;
    const PATH: &'static [u32] = &[2];

    type Head = ();
    type Reply = CountSubscribersReply;

    fn answer<'a>(&'a self, service: &'a Service, (): &'a ()) -> BoxFuture<'a, Result<CountSubscribersReply>> {
        Box::pin(async move { Ok(RedisService::of(service).count_subscribers(self)) })
    }
}

pub(crate) fn register_calls(handlers: &mut Handlers) {
    handlers.register::<Publish>();
    handlers.register::<CountSubscribers>();
}

impl RedisService {
    /// Returns the other nodes that can have subscribers. Those that this node does not reach have turned their clients away.
    fn nodes_with_channels(&self) -> Vec<NodeId> {
        if self.is_at(FeatureLevel::EIGHTEEN) { self.relay().reached_nodes() } else { Vec::new() }
    }

    pub(super) async fn publish_everywhere(&self, call: &Publish) -> Vec<PublishReply> {
        let mut replies = vec![self.deliver_here(call, self.matching(), None).await];
        replies.extend(self.relay().ask_each(&self.nodes_with_channels(), call, CALL_TIMEOUT).await);
        replies
    }

    pub(super) async fn count_subscribers_everywhere(&self, call: &CountSubscribers) -> Vec<CountSubscribersReply> {
        let mut replies = vec![self.count_subscribers(call)];
        replies.extend(self.relay().ask_each(&self.nodes_with_channels(), call, CALL_TIMEOUT).await);
        replies
    }

    fn count_subscribers(&self, call: &CountSubscribers) -> CountSubscribersReply {
        CountSubscribersReply { subscribers: self.state().subscriptions.count(call.kind, call.names.as_deref()) }
    }

    async fn deliver_forwarded(&self, call: &Publish) -> Result<PublishReply> {
        let Publish { user, publications } = call;
        let holder = Holder::User(user.as_str().into()).part("forwarded");
        let mut matching = Matching::new(&self.budgets, Some(&holder));
        // A caller that gives up waiting sends the next messages, which must neither overtake these nor pile up.
        let late_at = self.clock.instant() + CALL_TIMEOUT;
        if timeout(TURN_TIMEOUT, matching.wait_for_earlier()).await.is_err() {
            tracing::warn!(%user, "dropped messages from another node that waited too long, and disconnected their subscribers");
            // Without a pause, so that no later message reaches these subscribers first.
            publications.iter().for_each(|publication| self.state().subscriptions.give_up(publication));
            return Err(ApiError::new(
                ErrorCode::Overloaded,
                "the earlier messages of this user are still being delivered",
            ));
        }
        Ok(self.deliver_here(call, matching, Some(late_at)).await)
    }

    /// From `late_at` on, the publisher no longer waits, so costly patterns have to give way.
    async fn deliver_here(&self, call: &Publish, mut matching: Matching<'_>, late_at: Option<Instant>) -> PublishReply {
        let memory = self.budgets.whole(Budget::BroadcastMessages);
        let mut receivers = Vec::with_capacity(call.publications.len());
        for publication in &call.publications {
            if late_at.is_some_and(|late_at| self.clock.instant() >= late_at) {
                matching.spend(self.state().subscriptions.shed(publication, SLICE_STEPS)).await;
            }
            let state = self.router.shortage().state();
            receivers.push(self.state().subscriptions.deliver(publication, memory, state, &mut matching).await);
        }
        PublishReply { receivers }
    }
}
