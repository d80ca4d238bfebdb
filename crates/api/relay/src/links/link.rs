//! One link: everything that a channel has at a host, kept so that it can be repeated to the next host.

use std::collections::{BTreeMap, BTreeSet};

use highwater_types::{NodeId, Offset};
use tokio::time::Instant;

use crate::mailbox::Mailbox;
use crate::protocol::{
    Address, Attach, Call, ConsumerId, Inbound, Item, LinkId, Lost, NO_CONSUMER, Notice, Publication, Request,
    Subscription, Verdict, WINDOW_BYTES, WINDOW_BYTES_FREE,
};

#[derive(Debug, Default)]
pub(super) struct Link {
    host: Option<(LinkId, Mailbox<Inbound>)>,
    /// The node of the last attempt.
    node: Option<NodeId>,
    /// The node at which it was last attached.
    last_node: Option<NodeId>,
    /// Publications and calls wait for this, so that they are not sent again with every failed attempt.
    is_attached: bool,
    pub(super) attempts: u32,
    pub(super) lost_since: Option<Instant>,
    publications: BTreeMap<u64, Publication>,
    subscriptions: Vec<Subscription>,
    held: BTreeMap<Offset, ConsumerId>,
    /// The final verdicts that are not stored yet.
    settling: BTreeMap<Offset, Verdict>,
    /// Those of them that an earlier host may have stored.
    repeated: BTreeSet<Offset>,
    /// Held messages that have ended while the link had no host, for example by their time to live.
    void: BTreeSet<Offset>,
    call: Option<Call>,
    /// The bytes of the messages that have arrived and are not passed on.
    untaken_bytes: usize,
    /// Those that are passed on, of which the host does not know yet.
    taken_bytes: usize,
}

/// What lost messages mean for the client.
pub(super) struct Loss {
    /// It has settled one of them in vain.
    pub(super) has_late_verdict: bool,
    /// It still works on one that the queue gives to others.
    pub(super) has_second_worker: bool,
}

impl Link {
    pub(super) fn id(&self) -> Option<LinkId> {
        self.host.as_ref().map(|(id, _)| *id)
    }

    pub(super) const fn is_attached(&self) -> bool {
        self.is_attached
    }

    pub(super) fn is_publishing(&self) -> bool {
        !self.publications.is_empty()
    }

    pub(super) fn is_settling(&self) -> bool {
        !self.settling.is_empty()
    }

    pub(super) fn is_consuming(&self) -> bool {
        !self.subscriptions.is_empty() || !self.held.is_empty() || !self.void.is_empty()
    }

    pub(super) const fn is_attaching(&self) -> bool {
        self.host.is_some() && !self.is_attached
    }

    /// Returns whether it waits at another node than this leader. The node that it has left may only seem to lead still.
    pub(super) fn misses(&self, leader: NodeId) -> bool {
        self.node != Some(leader) && self.last_node != Some(leader)
    }

    pub(super) fn is_idle(&self) -> bool {
        !self.is_publishing() && !self.is_settling() && !self.is_consuming() && self.call.is_none()
    }

    pub(super) fn consumers(&self) -> impl Iterator<Item = ConsumerId> {
        self.subscriptions.iter().map(|subscription| subscription.consumer)
    }

    pub(super) fn send(&self, request: Request) {
        if let Some((id, host)) = &self.host {
            host.push(Inbound::Request(*id, request));
        }
    }

    pub(super) fn publish(&mut self, mut publication: Publication) {
        if self.is_attached {
            self.send(Request::Publish(publication.attempt()));
        }
        self.publications.insert(publication.sequence, publication);
    }

    /// Adds a consumer without waiting for the host.
    pub(super) fn extend(&mut self, subscription: Subscription) {
        self.subscriptions.push(subscription.clone());
        self.send(Request::Extend(subscription));
    }

    /// Returns the credit that a consumer has left at least; `None` if it has no limit, or is not subscribed.
    pub(super) fn credit(&self, consumer: ConsumerId) -> Option<usize> {
        self.subscriptions.iter().find(|subscription| subscription.consumer == consumer)?.credit
    }

    /// Is sent also if the link has this credit already, because the host may have more.
    pub(super) fn set_credit(&mut self, consumer: ConsumerId, credit: Option<usize>) {
        if let Some(subscription) = self.subscription_of(consumer) {
            subscription.credit = credit;
            subscription.exhausts = None;
            self.send(Request::Credit { consumer, credit });
        }
    }

    pub(super) fn exhaust(&mut self, consumer: ConsumerId, number: u64) {
        if let Some(subscription) = self.subscription_of(consumer) {
            subscription.exhausts = Some(number);
            self.send(Request::Exhaust { consumer, number });
        }
    }

    fn subscription_of(&mut self, consumer: ConsumerId) -> Option<&mut Subscription> {
        self.subscriptions.iter_mut().find(|subscription| subscription.consumer == consumer)
    }

    pub(super) fn call(&mut self, call: Call) {
        if self.is_attached {
            self.send(Request::Call(call.clone()));
        }
        self.call = Some(call);
    }

    /// Returns false if a final verdict is known to come too late.
    pub(super) fn settle(&mut self, verdict: Verdict, mut offsets: Vec<Offset>) -> bool {
        let has_void = offsets.extract_if(.., |offset| self.void.remove(offset)).count() > 0;
        offsets.retain(|offset| self.held.remove(offset).is_some());
        if verdict.is_final() {
            self.settling.extend(offsets.iter().map(|offset| (*offset, verdict)));
        }
        self.send(Request::Settle { verdict, offsets });
        !(has_void && verdict.is_final())
    }

    /// Forgets messages that the host has not given back.
    pub(super) fn lose(&mut self, Lost { open, finished }: &Lost) -> Loss {
        let is_settling = |offset| self.settling.contains_key(offset);
        let has_late_verdict =
            open.iter().chain(finished.iter().filter(|it| !self.repeated.contains(it))).any(is_settling);
        self.void.extend(finished.iter().filter(|offset| self.held.remove(offset).is_some()));
        let has_second_worker = open.iter().filter(|offset| self.held.remove(offset).is_some()).count() > 0;
        Loss { has_late_verdict, has_second_worker }
    }

    /// A window that `is_counted` must not stay so while its link is idle.
    pub(super) fn taken(&mut self, bytes: usize, is_counted: bool) {
        self.untaken_bytes = self.untaken_bytes.saturating_sub(bytes);
        self.taken_bytes += bytes;
        if self.taken_bytes >= if is_counted && self.untaken_bytes == 0 { WINDOW_BYTES_FREE } else { WINDOW_BYTES / 4 }
        {
            let bytes = std::mem::take(&mut self.taken_bytes);
            self.send(Request::Taken { bytes });
        }
    }

    pub(super) fn attachment(&self, address: Address, owner: u64, client: String, prefetch: usize) -> Attach {
        let settling = self.settling.keys().map(|offset| (*offset, NO_CONSUMER));
        let held = self.held.iter().map(|(offset, consumer)| (*offset, *consumer)).chain(settling).collect();
        Attach { address, owner, client, prefetch, subscriptions: self.subscriptions.clone(), held, user: None }
    }

    /// Takes the host that has got the attachment.
    pub(super) fn attaching(&mut self, id: LinkId, node: NodeId, host: Mailbox<Inbound>) {
        self.host = Some((id, host));
        self.node = Some(node);
        for verdict in [Verdict::Ack, Verdict::Reject] {
            let offsets: Vec<Offset> =
                self.settling.iter().filter(|(_, its)| **its == verdict).map(|(offset, _)| *offset).collect();
            if !offsets.is_empty() {
                self.send(Request::Settle { verdict, offsets });
            }
        }
    }

    /// Leaves the host, and returns the id that the link had there.
    pub(super) fn detach(&mut self) -> Option<LinkId> {
        self.send(Request::Detach {});
        if std::mem::take(&mut self.is_attached) {
            self.repeated = self.settling.keys().copied().collect();
        }
        self.host.take().map(|(id, _)| id)
    }

    pub(super) fn note(&mut self, notice: &Notice) {
        match notice {
            Notice::Attached {} => {
                self.is_attached = true;
                self.last_node = self.node;
                let attempts: Vec<Publication> = self.publications.values_mut().map(Publication::attempt).collect();
                attempts.into_iter().for_each(|attempt| self.send(Request::Publish(attempt)));
                self.call.iter().for_each(|call| self.send(Request::Call(call.clone())));
                // A host that fails at the same request again and again must not keep it from timing out.
                if self.is_publishing() || self.is_settling() || self.call.is_some() {
                    return;
                }
            }
            Notice::Stored { sequences, .. } => sequences.iter().for_each(|one| drop(self.publications.remove(one))),
            Notice::HeldBack { .. } | Notice::Exhausted { .. } => {}
            Notice::Delivered(item) => {
                self.hold(item);
                self.use_credit(item.consumer);
            }
            Notice::Settled { offsets, .. } => offsets.iter().for_each(|offset| _ = self.settling.remove(offset)),
            Notice::Cancelled { consumer } => self.unsubscribe(*consumer),
            Notice::Answer(answer) => {
                answer.item.iter().for_each(|item| self.hold(item));
                self.end_call(!answer.is_refused);
            }
            Notice::Detached { .. } | Notice::Replied { .. } | Notice::Partitions { .. } => return,
        }
        (self.attempts, self.lost_since) = (0, None);
    }

    /// Forgets everything that waits for an answer. Returns the publications, and the call.
    pub(super) fn give_up(&mut self) -> (Vec<Publication>, Option<Call>) {
        self.settling.clear();
        self.lost_since = None;
        (std::mem::take(&mut self.publications).into_values().collect(), self.end_call(false))
    }

    fn hold(&mut self, item: &Item) {
        if !item.is_copy {
            self.held.insert(item.offset, item.consumer);
        } else if let Some(browser) = self.subscription_of(item.consumer) {
            browser.browses_from = item.offset.saturating_add(1);
        }
        self.untaken_bytes += item.bytes;
    }

    /// The message may have been sent under an earlier credit, so the link never counts on more than the host has.
    fn use_credit(&mut self, consumer: ConsumerId) {
        if let Some(credit) = self.subscription_of(consumer).and_then(|subscription| subscription.credit.as_mut()) {
            *credit = credit.saturating_sub(1);
        }
    }

    fn end_call(&mut self, is_granted: bool) -> Option<Call> {
        let call = self.call.take()?;
        match &call {
            Call::Subscribe(subscription) if is_granted => self.subscriptions.push(subscription.clone()),
            Call::Entrust { offsets } if is_granted => offsets.iter().for_each(|offset| _ = self.held.remove(offset)),
            Call::Cancel { consumer } => self.unsubscribe(*consumer),
            Call::Leave {} => (self.subscriptions, self.held, self.void) = Default::default(),
            _ => {}
        }
        Some(call)
    }

    pub(super) fn unsubscribe(&mut self, consumer: ConsumerId) {
        self.subscriptions.retain(|subscription| subscription.consumer != consumer);
    }
}

impl Drop for Link {
    fn drop(&mut self) {
        self.detach();
    }
}
