//! The frames that a session sends, within the window of its client.

use std::collections::VecDeque;
use std::sync::Arc;

use highwater_amqp_wire::amqp10::{Begin, Disposition, Flow, LinkFlow, Performative, Role, State, Transfer, Unsent};
use highwater_runtime::admission::BytePermit;

use crate::limits::LINKS_MAX;
use crate::outbox::Outbox;

/// The node's windows, in frames. Its budgets hold a client back, because frames say little about memory.
const WINDOW: u32 = i32::MAX.cast_unsigned();

/// A message whose frames wait for the window.
struct Waiting {
    transfer: Transfer,
    rest: Unsent,
    permit: Option<BytePermit>,
}

pub(super) struct Wire {
    outbox: Arc<Outbox>,
    channel: u16,
    frame_max: u32,
    next_incoming_id: u32,
    /// The value of that in the last flow.
    reported_incoming_id: u32,
    next_outgoing_id: u32,
    /// How many more transfers the client takes.
    window: u32,
    /// Its lower half is the id of the next delivery.
    pub(super) next_delivery: u64,
    waiting: VecDeque<Waiting>,
    /// The outcome of the last messages, which the next one may share.
    disposition: Option<Disposition>,
}

impl Wire {
    pub(super) const fn new(outbox: Arc<Outbox>, channel: u16, frame_max: u32) -> Self {
        Self {
            outbox,
            channel,
            frame_max,
            next_incoming_id: 0,
            reported_incoming_id: 0,
            next_outgoing_id: 0,
            window: 0,
            next_delivery: 0,
            waiting: VecDeque::new(),
            disposition: None,
        }
    }

    pub(super) fn begin(&mut self, begin: Begin) {
        self.next_incoming_id = begin.next_outgoing_id;
        self.reported_incoming_id = begin.next_outgoing_id;
        self.window = begin.incoming_window;
        self.send(&Performative::Begin(Begin {
            remote_channel: Some(self.channel),
            next_outgoing_id: 0,
            incoming_window: WINDOW,
            outgoing_window: WINDOW,
            handle_max: Some(LINKS_MAX - 1),
        }));
    }

    pub(super) fn send(&mut self, performative: &Performative) {
        self.flush();
        self.outbox.add(|frames| frames.performative(self.channel, performative));
    }

    pub(super) fn send_flow(&mut self, link: Option<LinkFlow>) {
        self.reported_incoming_id = self.next_incoming_id;
        self.send(&Performative::Flow(Flow {
            next_incoming_id: Some(self.next_incoming_id),
            incoming_window: WINDOW,
            next_outgoing_id: self.next_outgoing_id,
            outgoing_window: WINDOW,
            link,
            echo: false,
        }));
    }

    /// Counts transfers of the client.
    pub(super) fn count_frames(&mut self, frames: u32) {
        self.next_incoming_id = self.next_incoming_id.wrapping_add(frames);
        if self.next_incoming_id.wrapping_sub(self.reported_incoming_id) > WINDOW / 2 {
            self.send_flow(None);
        }
    }

    /// Settles a message of the client. The frame is sent with the next [`Wire::flush`].
    pub(super) fn settle(&mut self, id: u32, state: State) {
        if let Some(run) = &mut self.disposition
            && run.last.checked_add(1) == Some(id)
            && run.state.as_ref() == Some(&state)
        {
            run.last = id;
            return;
        }
        self.flush();
        self.disposition =
            Some(Disposition { role: Role::Receiver, first: id, last: id, is_settled: true, state: Some(state) });
    }

    pub(super) fn flush(&mut self) {
        if let Some(disposition) = self.disposition.take() {
            self.outbox.add(|frames| frames.performative(self.channel, &Performative::Disposition(disposition)));
        }
    }

    pub(super) fn take_window(&mut self, flow: &Flow) {
        let under_way = self.next_outgoing_id.wrapping_sub(flow.next_incoming_id.unwrap_or(0));
        self.window = flow.incoming_window.saturating_sub(under_way);
        self.send_waiting();
    }

    /// Returns whether messages wait for the window.
    pub(super) fn is_waiting(&self) -> bool {
        !self.waiting.is_empty()
    }

    pub(super) fn waiting_count(&self) -> usize {
        self.waiting.len()
    }

    /// Sends a message as far as the window allows, and returns the number of the delivery.
    pub(super) fn deliver(&mut self, handle: u32, is_settled: bool, rest: Unsent, permit: Option<BytePermit>) -> u64 {
        let transfer = Transfer { handle, is_settled, ..Transfer::default() };
        let number = self.next_delivery;
        self.next_delivery += 1;
        self.waiting.push_back(Waiting {
            transfer: Transfer { delivery_id: Some(id_of(number)), ..transfer },
            rest,
            permit,
        });
        self.send_waiting();
        number
    }

    /// Drops the frames of a link that is detached.
    pub(super) fn forget(&mut self, handle: u32) {
        self.waiting.retain(|waiting| waiting.transfer.handle != handle);
    }

    fn send_waiting(&mut self) {
        while self.window > 0
            && let Some(Waiting { transfer, rest, permit }) = self.waiting.front_mut()
        {
            // The permit has to last until the last frame is written.
            let permit = permit.take_if(|_| rest.len() <= self.frame_max as usize);
            let before = rest.len();
            self.outbox.add_holding(permit, |frames| frames.transfer(self.channel, transfer, rest, self.frame_max));
            self.window -= 1;
            self.next_outgoing_id = self.next_outgoing_id.wrapping_add(1);
            // An outbox that is sealed takes nothing.
            if rest.is_empty() || rest.len() == before {
                self.waiting.pop_front();
            }
        }
    }
}

/// Returns the id that the delivery with a number has in frames.
pub(super) const fn id_of(number: u64) -> u32 {
    (number & 0xffff_ffff) as u32
}
