//! The lease table: the state of one queue that only the leader of the partition has, beside the image: the leases with
//! their deadlines, and the scanned messages ahead.
//!
//! Owns: a slot for each scanned message that is not done and does not wait on disk; the order in which slots are leased;
//! the order of their deadlines; the cursor up to which the log is scanned.
//!
//! Never: holds attempts, journals, or done messages. These are in the image alone.
//!
//! Invariants:
//! - A slot is in the one index that belongs to its state: `tenants` (ready), `keys` (waiting), `delivery_times`, or `deadlines`.
//!   A slot that is being settled is in none.
//! - Leases and back-offs end by a monotonic clock; only delivery times and times to live use the wall clock.
//! - A table is never rolled back in part: when a record cannot be committed, `Outbox::fail`
//!   discards the whole table, and [`LeaseTable::new`] creates another one. That ends all leases, except
//!   those of a [`Command::HandOver`].

mod acquire;
mod among;
mod assign;
mod assignments;
mod attempts;
mod backlog;
mod breaker;
mod bucket;
mod chunked;
mod commit;
mod dead_limit;
mod deadlines;
mod delay_index;
mod delays;
mod expiries;
mod fairness;
mod flow;
mod foreign;
mod handover;
mod holds;
mod index;
mod inspect;
mod keys;
mod load;
mod locks;
mod memory;
mod operate;
mod pages;
mod purge;
mod ready;
mod receipts;
mod replace;
mod replay;
mod scan;
mod settle;
mod slots;
mod step;
mod tenants;
mod throttle;
mod transactions;
mod transfer;
mod usage;
mod workers;

use std::collections::{BTreeMap, BTreeSet};

use highwater_types::queue::QueueRate;
use highwater_types::{Offset, Timestamp};

use super::command::{Answer, Command, Context, Decision};
use super::config::Order;
use super::entry::DropCause;
use super::ids::{Nonce, Serial};
use super::image::Queue;
use super::ranges::RangeSet;
use super::record::Change;
use crate::consumer::ids::{GroupId, Moment, Ticket};
use crate::transaction::Transaction;
use attempts::FailedAttempts;
use backlog::Backlog;
use breaker::Breaker;
use bucket::Bucket;
use expiries::Expiries;
use handover::Handed;
use keys::Keys;
use pages::OffsetSet;
use slots::Slots;
use step::{Step, View};
use tenants::Tenants;
use workers::Workers;

pub use backlog::Ahead;
pub use flow::{Flow, Obstacle};
pub use inspect::{MessageState, Stats};
pub use load::{Holder, Load};
pub use throttle::Limit;

/// The state of one queue that only the leader of the partition has, beside the image.
#[derive(Debug)]
pub struct LeaseTable {
    group: GroupId,
    nonce: Nonce,
    serial: Serial,
    /// The order by which keys are held now; the settings may be newer by one commit.
    order: Order,
    scanned_with: scan::Settings,
    slots: Slots,
    /// The deliverable messages by tenant.
    tenants: Tenants,
    /// The tokens for the rate of the whole queue.
    bucket: Bucket,
    /// The rate at which that fills.
    rate: QueueRate,
    /// True if a worker has got all the leases that the queue allowed since the last report of the usage.
    has_reached_limit: bool,
    /// The time until which a worker that has asked for only some of the messages counts as present.
    selective_until: Moment,
    /// The leased messages that have taken no token, because they are evicted.
    evicted: BTreeSet<Offset>,
    /// The keys that are held, and the messages that wait for them.
    keys: Keys,
    /// The ends of leases and back-offs.
    deadlines: OffsetSet<Moment>,
    /// The delivery times of delayed messages that have slots.
    delivery_times: BTreeSet<(Timestamp, Offset)>,
    /// The other delayed messages.
    delays: delay_index::DelayIndex,
    /// Set while `rescans` has the delayed messages that were due at this time.
    round: Option<Timestamp>,
    /// The ends of the times to live of messages that no worker has.
    expiries: Expiries,
    workers: Workers,
    assignments: assignments::Assignments,
    attempts: FailedAttempts,
    breaker: Breaker,
    /// Everything below it is scanned, except for the offsets in `rescans`.
    cursor: Offset,
    /// The look-ahead does not limit the scan up to here, because clients have messages there from an earlier leader.
    claimed_end: Offset,
    /// Messages whose headers have to be read again, such as redriven ones.
    rescans: RangeSet,
    /// The offsets in which a scan has found no message, until that is committed.
    absent: RangeSet,
    /// Messages without a slot, not scanned or dead, about which a record is in flight.
    locked: BTreeSet<Offset>,
    /// The finished messages whose replay is in flight. An earlier record about them may still come, and would unlock them.
    replaying: BTreeSet<Offset>,
    /// The transactions whose reservations end with a record in flight.
    unreserving: BTreeSet<Transaction>,
    /// How often dead or finished messages have become deliverable again.
    reopenings: u64,
    /// The number of messages leased since the last one that went first because of its age.
    leased_since_oldest: u32,
    /// The start of the first attempt on each message whose terms have asked for it.
    first_attempts: BTreeMap<Offset, Timestamp>,
    backlog: Backlog,
    /// Only if newer messages replace waiting ones.
    key_index: Option<Box<replace::KeyIndex>>,
    handed: Handed,
    /// True once the deletion or a restart of the queue group is decided.
    is_deleted: bool,
}

impl LeaseTable {
    /// Creates a lease table for a queue, with the leases that were handed over. The image must include everything that
    /// was committed before this leader took over. The nonce must be unique among the lease tables of all queues: use
    /// 64 random bits.
    pub fn new(group: GroupId, nonce: Nonce, queue: &Queue, context: &Context) -> Self {
        let mut table = Self {
            group,
            nonce,
            serial: Serial::default(),
            order: queue.config().order,
            scanned_with: scan::Settings::of(queue.config()),
            slots: Slots::default(),
            tenants: Tenants::new(View { queue, context }),
            bucket: Bucket::default(),
            rate: queue.config().rate,
            has_reached_limit: false,
            selective_until: Moment::default(),
            evicted: BTreeSet::new(),
            keys: Keys::default(),
            deadlines: OffsetSet::default(),
            delivery_times: BTreeSet::new(),
            delays: delay_index::DelayIndex::default(),
            round: None,
            expiries: Expiries::default(),
            workers: Workers::default(),
            assignments: assignments::Assignments::default(),
            attempts: FailedAttempts::new(queue),
            breaker: Breaker::new(queue, context.now),
            cursor: queue.start(),
            claimed_end: Offset::ZERO,
            rescans: RangeSet::default(),
            absent: RangeSet::default(),
            locked: transactions::reserved_messages(queue),
            replaying: BTreeSet::new(),
            unreserving: BTreeSet::new(),
            reopenings: 0,
            leased_since_oldest: 0,
            first_attempts: BTreeMap::new(),
            backlog: Backlog::new(queue),
            key_index: replace::KeyIndex::new(View { queue, context }),
            handed: Handed::default(),
            is_deleted: false,
        };
        table.tenants.reset_runs(table.indexed_range());
        table.take_over(View { queue, context });
        table.adopt_delays(View { queue, context });
        table
    }

    /// Decides a command against the committed queue. Events that are due are handled first.
    pub fn decide(&mut self, queue: &Queue, ticket: Ticket, command: Command, context: &Context) -> Decision {
        let mut step = Step::new(&self.group, queue, context);
        self.withdraw_handover(&mut step);
        self.advance(&mut step);
        self.is_deleted |= matches!(command, Command::Restart { .. } | Command::Delete);
        match command {
            Command::Acquire { worker, max, terms } => self.acquire(&mut step, ticket, &worker, max, &terms),
            Command::AcquireAmong { worker, max, terms, messages } => {
                let selected = self.select_among(&mut step, &worker, max, &messages);
                self.lease_selected(&mut step, ticket, &worker, &terms, selected);
            }
            Command::AckIn { worker, tokens, transaction } => {
                self.ack_in(&mut step, ticket, &worker, &tokens, *transaction)
            }
            Command::Reserve { worker, tokens, transaction } => {
                self.reserve_for(&mut step, ticket, &worker, &tokens, *transaction);
            }
            Command::EndReservation { transaction, is_commit } => {
                self.end_reservation(&mut step, ticket, *transaction, is_commit);
            }
            Command::Annotate { offset, annotations } => self.annotate(&mut step, ticket, offset, annotations),
            Command::Assignment(command) => self.decide_assignment(&mut step, ticket, *command),
            Command::DropErased { ranges } => {
                operate::change(&mut step, ticket, Change::Dropped { cause: DropCause::Cancelled, ranges });
            }
            Command::Mark { mark, rewinds } => operate::change(&mut step, ticket, Change::Marked { mark, rewinds }),
            Command::EndHolds => self.end_holds(&mut step, ticket),
            Command::ExpireSooner { deadlines } => {
                deadlines.into_iter().for_each(|(offset, at)| self.slots.expire_sooner(offset, at));
                step.answer_now(ticket, Answer::Done);
            }
            Command::SettleRanges { worker, outcomes } => self.settle_ranges(&mut step, ticket, &worker, &outcomes),
            Command::EndLocks { worker } => self.end_locks(&mut step, ticket, &worker),
            Command::Remove { tokens } => self.remove_received(&mut step, ticket, tokens),
            Command::PurgeLeased => self.purge_leased(&mut step, ticket),
            Command::Settle { worker, outcomes } => self.settle(&mut step, ticket, &worker, outcomes),
            Command::Reschedule { offset, deliver_at } => self.reschedule(&mut step, ticket, offset, deliver_at),
            Command::Cancel { offset, ends_lease } => self.cancel(&mut step, ticket, offset, ends_lease),
            Command::Purge { end, holes } => self.purge(&mut step, ticket, end, &holes),
            Command::HandOver => self.hand_over(&mut step, ticket),
            Command::Redrive { ranges } => self.redrive(&mut step, ticket, &ranges),
            Command::DropDead { ranges } => self.drop_dead(&mut step, ticket, &ranges),
            Command::Discard { offsets } => self.discard(&mut step, ticket, offsets),
            Command::Replay { offsets } => self.replay(&mut step, ticket, &offsets),
            Command::NoteCopies { target, deaths } => self.note_copies(&mut step, ticket, target, deaths),
            Command::Pause { reason } => operate::pause(&mut step, ticket, reason),
            Command::Resume => operate::change(&mut step, ticket, Change::Paused { pause: None }),
            Command::Configure { config } => operate::configure(&mut step, ticket, *config),
            Command::LimitTenants { changes } => operate::limit_tenants(&mut step, ticket, changes),
            Command::Retain { records } => operate::retain(&mut step, ticket, records),
            Command::Trim { start, cause } => self.trim(&mut step, ticket, start, cause),
            Command::Restart { start, delivered_below } => operate::restart(&mut step, ticket, start, delivered_below),
            Command::Delete => operate::change(&mut step, ticket, Change::Deleted),
        }
        step.finish()
    }

    /// Handles the events that are due: leases and back-offs that end, delayed messages whose time has come, and
    /// messages that expire. One call handles a bounded number; when more are due, [`LeaseTable::next_deadline`] is not
    /// after `now`.
    pub fn tick(&mut self, queue: &Queue, context: &Context) -> Decision {
        let mut step = Step::new(&self.group, queue, context);
        self.withdraw_handover(&mut step);
        self.advance(&mut step);
        step.finish()
    }
}
