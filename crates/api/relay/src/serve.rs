//! The side of a relay that has the queues.

use std::collections::BTreeMap;
use std::time::Duration;

use bytes::Bytes;
use futures_util::FutureExt;
use futures_util::future::{AbortHandle, abortable};
use futures_util::stream::{FuturesUnordered, StreamExt};
use highwater_api_core::{Answer, ApiError, Requests, Result};
use highwater_runtime::shutdown::Shutdown;
use highwater_types::ErrorCode;
use tokio::sync::mpsc::Sender;

use crate::RelayService;
use crate::mailbox::Mailbox;
use crate::originals::Originals;
use crate::pieces::{Reader, Writer};
use crate::protocol::{Inbound, LinkId, Notice, Request, Sink};

/// How long links outlive their stream. If only a connection has broken, their channels attach again meanwhile, and neither
/// lose their unacked messages nor have their queues auto-deleted.
const RETURN_PERIOD: Duration = Duration::from_secs(3);

/// The silence after which a stream counts as broken.
const SILENCE_MAX: Duration = Duration::from_secs(5);

/// The links of another node, with their ids on this node and their hosts.
struct Served {
    links: BTreeMap<LinkId, (LinkId, Mailbox<Inbound>)>,
    originals: Originals,
    shutdown: Shutdown,
}

impl Drop for Served {
    fn drop(&mut self) {
        let links = std::mem::take(&mut self.links);
        let stop = self.shutdown.requested();
        self.shutdown.spawn(async move {
            if tokio::time::timeout(RETURN_PERIOD, stop).await.is_err() {
                links.values().for_each(|(link, host)| host.push(Inbound::Request(*link, Request::Detach {})));
            }
        });
    }
}

impl RelayService {
    /// Serves the links of another node until its stream ends.
    pub async fn serve_links(self, mut requests: Requests<Bytes>, answers: Sender<Answer<Bytes>>) -> Result<()> {
        let mut reader = Reader::default();
        let mut writer = Writer::default();
        let mut served =
            Served { links: BTreeMap::new(), originals: Originals::default(), shutdown: self.shutdown.clone() };
        let notices = Mailbox::default();
        let mut calls = FuturesUnordered::new();
        let mut waits = BTreeMap::<LinkId, AbortHandle>::new();
        let mut checks = tokio::time::interval(SILENCE_MAX);
        checks.set_missed_tick_behavior(tokio::time::MissedTickBehavior::Delay);
        let mut was_heard = true;
        let mut stop = std::pin::pin!(self.shutdown.requested());
        loop {
            tokio::select! {
                () = notices.filled() => writer.extend(notices.take()),
                Some(first) = calls.next() => {
                    // Replies that are ready together share a piece.
                    let others = std::iter::from_fn(|| calls.next().now_or_never().flatten());
                    for (link, reply) in std::iter::once(first).chain(others) {
                        waits.remove(&link);
                        writer.extend(Result::ok(reply).map(|reply| (link, Notice::reply(reply))));
                    }
                }
                place = answers.reserve(), if writer.has_more() => match place {
                    Ok(place) => place.send(writer.next_piece().into()),
                    Err(_) => return Ok(()),
                },
                piece = requests.next() => {
                    let Some(piece) = piece.transpose()? else { return Ok(()) };
                    was_heard = true;
                    for (link, request) in reader.read(&piece)? {
                        if let Request::Ask { call, is_wait } = request {
                            let (reply, handle) = abortable(self.answer_node(call));
                            waits.extend(is_wait.then_some((link, handle)));
                            calls.push(reply.map(move |reply| (link, reply)));
                        } else if let Some(wait) = waits.get(&link) {
                            wait.abort();
                        } else {
                            self.pass_to_host(&mut served, link, request, &notices);
                        }
                    }
                }
                _ = checks.tick() => if !std::mem::take(&mut was_heard) {
                    return Err(ApiError::new(ErrorCode::LeaderUnavailable, "the calling node was silent for too long"));
                },
                () = &mut stop, if !writer.has_more() && calls.len() == waits.len() => return Err(ApiError::shutting_down()),
            }
        }
    }

    /// Answers the encoded call of another node.
    pub async fn answer_node(&self, call: Bytes) -> Result<Bytes> {
        self.state().handlers.answer(self, &call).await
    }

    fn pass_to_host(
        &self,
        served: &mut Served,
        link: LinkId,
        mut request: Request,
        notices: &Mailbox<(LinkId, Notice)>,
    ) {
        if let Request::Publish(publication) = &mut request {
            served.originals.share(publication.stamp.id, &mut publication.message);
        }
        if let Request::Attach(attach) = request {
            let local = self.new_link_id();
            let sink = Sink { link, mailbox: notices.clone() };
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
