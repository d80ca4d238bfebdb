//! The links that are attached to a host.

use std::collections::BTreeMap;

use crate::messaging::mailbox::Mailbox;
use crate::messaging::protocol::{Inbound, LinkId, Notice, Request, Sink, Stored};

/// A publication by its link and its sequence there.
pub(super) type Receipt = (LinkId, u64);

pub(super) struct Attached {
    pub(super) mailbox: Mailbox<Inbound>,
    /// Each link with its owner.
    sinks: BTreeMap<LinkId, (u64, Sink)>,
    /// True once the host has been told to stop.
    pub(super) is_stopped: bool,
}

impl Attached {
    pub(super) const fn new(mailbox: Mailbox<Inbound>) -> Self {
        Self { mailbox, sinks: BTreeMap::new(), is_stopped: false }
    }

    pub(super) fn is_empty(&self) -> bool {
        self.sinks.is_empty()
    }

    pub(super) fn contains(&self, link: LinkId) -> bool {
        self.sinks.contains_key(&link)
    }

    /// Takes the requests that have arrived. New links are accepted here, so that all are told if the host fails.
    pub(super) fn take_requests(&mut self) -> Vec<(LinkId, Request)> {
        self.mailbox.take().into_iter().filter_map(|inbound| self.accept(inbound)).collect()
    }

    fn accept(&mut self, inbound: Inbound) -> Option<(LinkId, Request)> {
        match inbound {
            Inbound::Attach(link, attach, sink) => {
                sink.send(Notice::Attached {});
                for (_, (_, replaced)) in self.sinks.extract_if(.., |_, (owner, _)| *owner == attach.owner) {
                    replaced.detach("its channel has attached again");
                }
                self.sinks.insert(link, (attach.owner, sink));
                Some((link, Request::Attach(*attach)))
            }
            Inbound::Request(link, request @ Request::Detach {}) => self.sinks.remove(&link).map(|_| (link, request)),
            Inbound::Request(link, request) => self.sinks.contains_key(&link).then_some((link, request)),
            Inbound::Ask(..) | Inbound::Wake => None,
            Inbound::Stop => {
                self.is_stopped = true;
                None
            }
        }
    }

    pub(super) fn send(&self, link: LinkId, notice: Notice) {
        if let Some((_, sink)) = self.sinks.get(&link) {
            sink.send(notice);
        }
    }

    /// Reports the outcome of publications.
    pub(super) fn confirm(&self, receipts: &[Receipt], outcome: &Stored) {
        for run in receipts.chunk_by(|one, next| one.0 == next.0) {
            let sequences = run.iter().map(|(_, sequence)| *sequence).collect();
            if let Some((link, _)) = run.first() {
                self.send(*link, Notice::Stored { sequences, outcome: outcome.clone() });
            }
        }
    }

    pub(super) fn detach_all(self, reason: &str) {
        self.sinks.values().for_each(|(_, sink)| sink.detach(reason));
    }
}
