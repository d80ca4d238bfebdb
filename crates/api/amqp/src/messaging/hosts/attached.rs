//! The links that are attached to a host.

use std::collections::BTreeMap;

use highwater_api_relay::mailbox::Mailbox;
use highwater_api_relay::protocol::{Inbound, LinkId, Notice, Request, Sink, Stored};
use highwater_runtime::admission::{ByteBudget, Holder};

/// A publication by its link and its sequence there.
pub(super) type Receipt = (LinkId, u64);

struct Link {
    owner: u64,
    sink: Sink,
    /// Its user's share of the memory for copies.
    copies: ByteBudget,
}

pub(super) struct Attached {
    pub(super) mailbox: Mailbox<Inbound>,
    sinks: BTreeMap<LinkId, Link>,
    /// The share of the memory for copies that all links without a user have together.
    copies: ByteBudget,
    /// True once the host has been told to stop.
    pub(super) is_stopped: bool,
}

impl Attached {
    pub(super) fn new(mailbox: Mailbox<Inbound>, copies: &ByteBudget) -> Self {
        let copies = copies.share_of(Some(&Holder::User("".into())));
        Self { mailbox, sinks: BTreeMap::new(), copies, is_stopped: false }
    }

    /// Returns the memory in which the publications of a link are encoded.
    pub(super) fn copies_of(&self, link: LinkId) -> &ByteBudget {
        self.sinks.get(&link).map_or(&self.copies, |link| &link.copies)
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
                for (_, replaced) in self.sinks.extract_if(.., |_, other| other.owner == attach.owner) {
                    replaced.sink.detach("its channel has attached again");
                }
                let copies = self.copies.share_of(Some(&Holder::User(attach.user.clone().unwrap_or_default())));
                self.sinks.insert(link, Link { owner: attach.owner, sink, copies });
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
        if let Some(Link { sink, .. }) = self.sinks.get(&link) {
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
        self.sinks.values().for_each(|link| link.sink.detach(reason));
    }
}
