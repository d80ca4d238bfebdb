//! The flow of a queue, for health: what its next message waits for, and whether deliveries go on.
//!
//! Never: judges. A busy queue meets most of these obstacles all the time, and only their duration makes them a problem.

use highwater_types::Offset;

use super::step::View;
use super::{LeaseTable, Limit};
use crate::queue::command::Context;
use crate::queue::image::Queue;
use crate::queue::record::PausedBy;

/// What keeps the next message of a queue from being delivered.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Obstacle {
    /// The queue has reached its limit of dead messages.
    DeadFull,
    Paused(PausedBy),
    /// The queue has reached its limit of messages in flight.
    InFlight,
    /// The queue or its tenants have reached a limit on rate or concurrency, as an operator has intended.
    Limit(Limit),
    /// The message is deliverable, and no worker has room for it.
    Workers,
    /// The log has to be read from this offset on.
    Unread(Offset),
    /// The window has no room for the message.
    WindowFull,
    /// An earlier message of its key or partition is in flight or backs off.
    Order,
}

/// The flow of a queue at one moment.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Flow {
    /// `None` if no message waits, except for its time.
    pub obstacle: Option<Obstacle>,
    /// A number that changes with every delivery.
    pub deliveries: u64,
    /// The time for which workers are expected to keep a message, in milliseconds.
    pub lease_ms: u64,
}

impl LeaseTable {
    /// Returns the flow, without visiting any message.
    pub fn flow(&self, queue: &Queue, context: &Context) -> Flow {
        let obstacle = self.obstacle(View { queue, context });
        Flow { obstacle, deliveries: self.serial.get(), lease_ms: queue.config().lease_ms }
    }

    fn obstacle(&self, view: View<'_>) -> Option<Obstacle> {
        let [ready, blocked, _, resting, leased, _] = self.slots.counts;
        let has_unscanned = || !self.has_scanned_to(view.queue, view.context.log_end);
        if ready + blocked + resting == 0 && !has_unscanned() {
            None
        } else if let Some(pause) = view.queue.pause() {
            Some(Obstacle::Paused(pause.by))
        } else if view.is_dead_full() {
            Some(Obstacle::DeadFull)
        } else if let Some(limit) = self.reached_limit(view) {
            Some(Obstacle::Limit(limit))
        } else if self.window_holds_up_tenants(view) {
            Some(Obstacle::WindowFull)
        } else if ready > 0 {
            let is_at_limit = self.slots.leased() >= view.in_flight_max();
            Some(if is_at_limit { Obstacle::InFlight } else { Obstacle::Workers })
        } else if let Some(wanted) = self.next_scan(view.queue, view.context) {
            Some(Obstacle::Unread(wanted.start))
        } else if self.is_full(view) && has_unscanned() {
            Some(Obstacle::WindowFull)
        } else {
            (blocked > 0 && leased + resting > 0).then_some(Obstacle::Order)
        }
    }
}
