//! The side of a relay that has the clients.

use std::collections::BTreeMap;
use std::sync::Mutex;
use std::sync::atomic::Ordering;
use std::time::Duration;

use bytes::Bytes;
use futures_util::future::join_all;
use highwater_api_core::forward::{Effect, Leader, repeatable};
use highwater_api_core::{ApiError, Result, locked};
use highwater_proto::internal::LINK_QUEUES;
use highwater_types::{ErrorCode, NodeId};

use crate::RelayService;
use crate::calls::{NodeCall, decode_reply, encode_call};
use crate::mailbox::Mailbox;
use crate::pieces::{Reader, Writer};
use crate::protocol::{Address, Inbound, LinkId, Notice, Request, Sink, turn_away};

/// The interval at which the calling node shows that it is alive, and checks that the other one is.
const PING_INTERVAL: Duration = Duration::from_millis(250);

/// The mailboxes of the relays to other nodes.
#[derive(Debug, Default)]
pub(crate) struct Relays(Mutex<BTreeMap<NodeId, Mailbox<Inbound>>>);

/// The way back to each link, and whether that is a call which a stopping node waits for.
type Sinks = BTreeMap<LinkId, (Sink, bool)>;

/// Detaches the link of a call that is given up.
struct Unanswered(LinkId, Option<Mailbox<Inbound>>);

impl Drop for Unanswered {
    fn drop(&mut self) {
        self.1.iter().for_each(|relay| relay.push(Inbound::Request(self.0, Request::Detach {})));
    }
}

impl RelayService {
    pub(crate) fn new_link_id(&self) -> LinkId {
        self.state().next_link.fetch_add(1, Ordering::Relaxed)
    }

    /// Passes the attachment of a link to its host on this node. Returns the mailbox for its further requests.
    pub(crate) fn attach_here(&self, address: Address, attachment: Inbound) -> Mailbox<Inbound> {
        self.state().hosts.attach(self, address, attachment)
    }

    /// Has another node answer a call. One without a time limit only waits, and ends there when it is dropped here.
    pub async fn ask_at<C: NodeCall>(
        &self,
        node: NodeId,
        head: &C::Head,
        call: &C,
        effect: Effect,
        limit: Option<Duration>,
    ) -> Result<C::Reply> {
        let reply = self.send_call(node, encode_call(head, call), effect, limit).await?;
        decode_reply::<C>(&reply)
    }

    /// Makes the same call at several nodes. Returns the replies of those that have answered in time.
    pub async fn ask_each<C: NodeCall<Head = ()>>(&self, nodes: &[NodeId], call: &C, limit: Duration) -> Vec<C::Reply> {
        if nodes.is_empty() {
            return Vec::new();
        }
        let encoded = encode_call(&(), call);
        let calls: Vec<_> =
            nodes.iter().map(|node| self.send_call(*node, encoded.clone(), Effect::Change, Some(limit))).collect();
        let replies = join_all(calls).await.into_iter().flatten();
        replies.filter_map(|reply| decode_reply::<C>(&reply).ok()).collect()
    }

    /// Returns the other nodes that this one reaches.
    pub fn reached_nodes(&self) -> Vec<NodeId> {
        let mut nodes: Vec<_> = self.router.image().nodes().map(|known| known.node).collect();
        nodes.retain(|node| *node != self.router.node() && self.peers.is_connected(*node));
        nodes
    }

    async fn send_call(&self, node: NodeId, call: Bytes, effect: Effect, limit: Option<Duration>) -> Result<Bytes> {
        let link = self.new_link_id();
        let mailbox = Mailbox::default();
        let ask =
            Inbound::Ask(Request::Ask { call, is_wait: limit.is_none() }, Sink { link, mailbox: mailbox.clone() });
        let mut unanswered = Unanswered(link, Some(self.attach_at(node, ask)));
        let _late = tokio::time::timeout(limit.unwrap_or(Duration::MAX), mailbox.filled()).await;
        let unknown = |reason: &str| {
            ApiError::new(
                ErrorCode::OutcomeUnknown,
                format!("the call to node {node} may or may not have succeeded: {reason}"),
            )
        };
        let result = match mailbox.take().pop() {
            Some((_, Notice::Replied { reply, error })) => {
                unanswered.1.take();
                error.map_or(Ok(reply), |error| Err(ApiError::from_message(error.0)))
            }
            Some((_, Notice::Detached { reason })) => Err(unknown(&reason)),
            _ => Err(unknown("it did not answer in time")),
        };
        if effect == Effect::None { result.map_err(repeatable) } else { result }
    }

    /// Passes the attachment of a link to another node. Returns the mailbox for its further requests.
    pub(crate) fn attach_at(&self, node: NodeId, attachment: Inbound) -> Mailbox<Inbound> {
        let mut relays = locked(&self.state().relays.0);
        let mailbox = relays.entry(node).or_insert_with(|| {
            let mailbox = Mailbox::default();
            self.shutdown.spawn(self.as_node().run_relay(node, mailbox.clone()));
            mailbox
        });
        mailbox.push(attachment);
        mailbox.clone()
    }

    async fn run_relay(self, node: NodeId, mailbox: Mailbox<Inbound>) {
        tracing::debug!(%node, "opening the relay to a node");
        let mut sinks = BTreeMap::new();
        let ended = tokio::select! {
            ended = self.relay(node, &mailbox, &mut sinks) => ended,
            () = self.until_cut_off(node) => Ok(()),
        };
        let reason = ended.map_or_else(|error| error.message, |()| format!("node {node} cannot be reached"));
        tracing::debug!(%node, reason, links = sinks.len(), "the relay to a node has ended");
        locked(&self.state().relays.0).remove(&node);
        sinks.values().for_each(|(sink, _)| sink.detach(&reason));
        turn_away(&mailbox, &reason);
    }

    async fn relay(&self, node: NodeId, mailbox: &Mailbox<Inbound>, sinks: &mut Sinks) -> Result<()> {
        let Some(address) = self.router.image().node(node).map(|known| known.address.clone()) else { return Ok(()) };
        let mut stream = self.nodes().open(Leader { node, address }, LINK_QUEUES, Bytes::new(), 2).await?;
        let mut reader = Reader::default();
        let mut writer = Writer::default();
        let mut pings = tokio::time::interval(PING_INTERVAL);
        let mut drained = std::pin::pin!(self.state().hosts.until_drained(self));
        let mut is_drained = false;
        loop {
            writer.extend(mailbox.take().into_iter().filter_map(|one| outgoing(one, sinks)));
            if is_drained && !sinks.values().any(|(_, is_awaited)| *is_awaited) {
                return Err(ApiError::shutting_down());
            }
            tokio::select! {
                () = mailbox.filled() => {}
                () = &mut drained, if !is_drained => is_drained = true,
                place = stream.requests.reserve(), if writer.has_more() => match place {
                    Ok(place) => place.send(writer.next_piece()),
                    Err(_) => return Ok(()),
                },
                piece = stream.answers.next() => {
                    let Some(piece) = piece? else { return Ok(()) };
                    for (link, notice) in reader.read::<Notice>(&piece.message)? {
                        let ended = matches!(notice, Notice::Replied { .. }).then(|| sinks.remove(&link)).flatten();
                        if let Some((sink, _)) = ended.as_ref().or_else(|| sinks.get(&link)) {
                            sink.send(notice);
                        }
                    }
                }
                _ = pings.tick() => drop(stream.requests.try_send(Bytes::new())),
            }
        }
    }

    /// Resolves when a node cannot be reached, or no longer directly. A connection that has broken silently shows that much later.
    async fn until_cut_off(&self, node: NodeId) {
        let mut was_relayed = self.peers.is_relayed(node);
        while self.peers.is_connected(node) && (was_relayed || !self.peers.is_relayed(node)) {
            was_relayed = self.peers.is_relayed(node);
            tokio::time::sleep(PING_INTERVAL).await;
        }
    }
}

/// Returns what to send for an item of the mailbox, and keeps track of the links.
fn outgoing(inbound: Inbound, sinks: &mut Sinks) -> Option<(LinkId, Request)> {
    match inbound {
        Inbound::Attach(link, attach, sink) => {
            sinks.insert(link, (sink, false));
            Some((link, Request::Attach(*attach)))
        }
        Inbound::Request(link, request @ Request::Detach {}) => sinks.remove(&link).map(|_| (link, request)),
        Inbound::Request(link, request) => Some((link, request)),
        Inbound::Ask(request, sink @ Sink { link, .. }) => {
            sinks.insert(link, (sink, matches!(request, Request::Ask { is_wait: false, .. })));
            Some((link, request))
        }
        Inbound::Stop | Inbound::Wake => None,
    }
}
