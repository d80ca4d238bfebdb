//! Carries all links from one node to the hosts on another over one gRPC stream.
//!
//! Invariant: when the stream ends, both sides detach every link that used it.

mod pieces;

use std::collections::BTreeMap;
use std::sync::Mutex;
use std::time::Duration;

use bytes::Bytes;
use futures_util::StreamExt;
use highwater_proto::internal::LINK_QUEUES;
use highwater_runtime::shutdown::Shutdown;
use highwater_types::{ErrorCode, NodeId};
use tokio::sync::mpsc::Sender;

use self::pieces::{Reader, Writer};
use super::locked;
use super::mailbox::Mailbox;
use super::protocol::{Inbound, LinkId, Notice, Request, Sink, turn_away};
use crate::forward::Leader;
use crate::service::Service;
use crate::{Answer, ApiError, Requests, Result};

/// The interval at which the calling node shows that it is alive, and checks that the other one is.
const PING_INTERVAL: Duration = Duration::from_millis(250);
/// How long links outlive their stream. If only a connection has broken, their channels attach again meanwhile, and neither
/// lose their unacked messages nor have their queues auto-deleted.
const RETURN_PERIOD: Duration = Duration::from_secs(3);
/// The silence after which a stream counts as broken.
const SILENCE_MAX: Duration = Duration::from_secs(5);

/// The mailboxes of the relays to other nodes.
#[derive(Debug, Default)]
pub(super) struct Relays(Mutex<BTreeMap<NodeId, Mailbox<Inbound>>>);

/// The links of another node, with their ids on this node and their hosts.
struct Served {
    links: BTreeMap<LinkId, (LinkId, Mailbox<Inbound>)>,
    shutdown: Shutdown,
}

impl Drop for Served {
    fn drop(&mut self) {
        let (links, stop) = (std::mem::take(&mut self.links), self.shutdown.requested());
        self.shutdown.spawn(async move {
            if tokio::time::timeout(RETURN_PERIOD, stop).await.is_err() {
                links.values().for_each(|(link, host)| host.push(Inbound::Request(*link, Request::Detach {})));
            }
        });
    }
}

impl Service {
    /// Passes the attachment of a link to another node. Returns the mailbox for its further requests.
    pub(super) fn attach_at(&self, node: NodeId, attachment: Inbound) -> Mailbox<Inbound> {
        let mut relays = locked(&self.messaging.relays.0);
        let mailbox = relays.entry(node).or_insert_with(|| {
            let mailbox = Mailbox::default();
            self.shutdown.spawn(self.as_node().run_relay(node, mailbox.clone()));
            mailbox
        });
        mailbox.push(attachment);
        mailbox.clone()
    }

    async fn run_relay(self, node: NodeId, mailbox: Mailbox<Inbound>) {
        let mut sinks = BTreeMap::new();
        let ended = tokio::select! {
            ended = self.relay(node, &mailbox, &mut sinks) => ended,
            () = self.until_drained() => Err(ApiError::shutting_down()),
        };
        let reason = ended.map_or_else(|error| error.message, |()| format!("node {node} cannot be reached"));
        locked(&self.messaging.relays.0).remove(&node);
        sinks.values().for_each(|sink| sink.detach(&reason));
        turn_away(&mailbox, &reason);
    }

    async fn relay(&self, node: NodeId, mailbox: &Mailbox<Inbound>, sinks: &mut BTreeMap<LinkId, Sink>) -> Result<()> {
        let Some(address) = self.router.image().node(node).map(|known| known.address.clone()) else { return Ok(()) };
        let mut stream = self.nodes().open(Leader { node, address }, LINK_QUEUES, Bytes::new(), 2).await?;
        let (mut reader, mut writer) = (Reader::default(), Writer::default());
        let mut pings = tokio::time::interval(PING_INTERVAL);
        loop {
            tokio::select! {
                () = mailbox.filled() => writer.extend(mailbox.take().into_iter().filter_map(|one| outgoing(one, sinks))),
                place = stream.requests.reserve(), if writer.has_more() => match place {
                    Ok(place) => place.send(writer.next_piece()),
                    Err(_) => return Ok(()),
                },
                piece = stream.answers.next() => {
                    let Some(piece) = piece? else { return Ok(()) };
                    for (link, notice) in reader.read::<Notice>(&piece.message)? {
                        if let Some(sink) = sinks.get(&link) {
                            sink.send(notice);
                        }
                    }
                }
                _ = pings.tick() => match self.peers.is_connected(node) {
                    true => drop(stream.requests.try_send(Bytes::new())),
                    false => return Ok(()),
                },
            }
        }
    }

    /// Serves the links of another node until its stream ends.
    pub(crate) async fn serve_links(self, mut requests: Requests<Bytes>, answers: Sender<Answer<Bytes>>) -> Result<()> {
        let (mut reader, mut writer) = (Reader::default(), Writer::default());
        let mut served = Served { links: BTreeMap::new(), shutdown: self.shutdown.clone() };
        let notices = Mailbox::default();
        let mut checks = tokio::time::interval(SILENCE_MAX);
        checks.set_missed_tick_behavior(tokio::time::MissedTickBehavior::Delay);
        let (mut was_heard, mut stop) = (true, std::pin::pin!(self.shutdown.requested()));
        loop {
            tokio::select! {
                () = notices.filled() => writer.extend(notices.take()),
                place = answers.reserve(), if writer.has_more() => match place {
                    Ok(place) => place.send(writer.next_piece().into()),
                    Err(_) => return Ok(()),
                },
                piece = requests.next() => {
                    let Some(piece) = piece.transpose()? else { return Ok(()) };
                    was_heard = true;
                    for (link, request) in reader.read(&piece)? {
                        self.pass_to_host(&mut served, link, request, &notices);
                    }
                }
                _ = checks.tick() => if !std::mem::take(&mut was_heard) {
                    return Err(ApiError::new(ErrorCode::LeaderUnavailable, "the calling node was silent for too long"));
                },
                () = &mut stop, if !writer.has_more() => return Err(ApiError::shutting_down()),
            }
        }
    }

    fn pass_to_host(&self, served: &mut Served, link: LinkId, request: Request, notices: &Mailbox<(LinkId, Notice)>) {
        if let Request::Attach(attach) = request {
            let (local, sink) = (self.messaging.new_link_id(), Sink { link, mailbox: notices.clone() });
            let host = self.attach_here(attach.address, Inbound::Attach(local, Box::new(attach), sink));
            served.links.insert(link, (local, host));
        } else if let Some((local, host)) = served.links.get(&link) {
            let is_last = matches!(request, Request::Detach {});
            host.push(Inbound::Request(*local, request));
            if is_last {
                served.links.remove(&link);
            }
        }
    }
}

/// Returns what to send for an item of the mailbox, and keeps track of the links.
fn outgoing(inbound: Inbound, sinks: &mut BTreeMap<LinkId, Sink>) -> Option<(LinkId, Request)> {
    match inbound {
        Inbound::Attach(link, attach, sink) => {
            sinks.insert(link, sink);
            Some((link, Request::Attach(*attach)))
        }
        Inbound::Request(link, request @ Request::Detach {}) => sinks.remove(&link).map(|_| (link, request)),
        Inbound::Request(link, request) => Some((link, request)),
        Inbound::Stop => None,
    }
}
