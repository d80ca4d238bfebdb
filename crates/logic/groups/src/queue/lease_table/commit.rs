//! Commits: updates the lease table after the image has replayed committed records.

use highwater_types::{Offset, OffsetRange};

use super::LeaseTable;
use super::keys::Keys;
use super::scan::Settings;
use super::slots::State;
use super::step::View;
use crate::queue::command::Context;
use crate::queue::config::Order;
use crate::queue::image::Queue;
use crate::queue::record::{Change, QueueRecord};

impl LeaseTable {
    /// Takes records that are committed and replayed into the queue, and unlocks their messages. Records of other queue
    /// groups are ignored.
    pub fn committed(&mut self, queue: &Queue, records: &[QueueRecord], context: &Context) {
        let view = View { queue, context };
        for record in records {
            if record.group == self.group {
                self.apply(view, &record.change);
                let reopens = matches!(
                    record.change,
                    Change::Redriven { .. } | Change::Replayed { .. } | Change::Marked { rewinds: true, .. }
                );
                self.reopenings += u64::from(reopens);
            }
        }
    }

    fn apply(&mut self, view: View<'_>, change: &Change) {
        match change {
            Change::Acked { ranges } | Change::Dropped { ranges, .. } => {
                self.preload_tenants(ranges.iter().map(|range| range.start));
                for range in ranges {
                    self.absent.remove(*range);
                    self.remove_range(view, *range);
                }
            }
            Change::Trimmed { start, .. } => {
                // The image has dropped the messages that left the log, except those whose records it retains.
                for gone in view.queue.not_retained(OffsetRange::new(Offset::ZERO, *start)) {
                    self.remove_range(view, gone);
                }
            }
            Change::HandedOver { handover: None } => {
                self.handed.withdrawals = self.handed.withdrawals.saturating_sub(1)
            }
            Change::Retained { .. }
            | Change::ResultKept { .. }
            | Change::AckedIn { .. }
            | Change::Reserved { .. }
            | Change::Annotated { .. }
            | Change::HandedOver { .. }
            | Change::Compacted { .. }
            | Change::Copied { .. }
            | Change::Replaced { .. }
            | Change::Erased { .. }
            | Change::Noted { .. }
            | Change::Following { .. }
            | Change::Adopted { .. }
            | Change::EntriesAdopted { .. }
            | Change::Marked { rewinds: false, .. }
            | Change::Delayed { .. }
            | Change::Indexed { .. } => {}
            Change::Marked { mark, rewinds: true } => self.rewind(view, mark.offset),
            Change::Unreserved { transaction, ranges } => self.unreserve(view, transaction, ranges),
            Change::Died { offset, .. } => {
                self.locked.remove(offset);
                self.delays.remove(OffsetRange::new(*offset, offset.saturating_add(1)));
                self.remove(view, *offset);
            }
            Change::Failed { offset, .. } => self.index_settled(view, *offset),
            Change::Rescheduled { offset, .. } => self.index_rescheduled(view, *offset),
            Change::Redriven { ranges, .. } | Change::Replayed { ranges, .. } => {
                for range in ranges {
                    self.replaying.extract_if(range.start..range.end, |_| true).for_each(drop);
                    self.rescan(view, *range);
                }
            }
            Change::Paused { pause } => self.breaker.paused(view.queue, pause.as_ref(), view.now()),
            Change::Configured { config, .. } => {
                if config.order != self.order {
                    self.reorder(view, config.order);
                }
                let scanned_with = std::mem::replace(&mut self.scanned_with, Settings::of(config));
                if scanned_with.tenant_header != config.tenant_header {
                    self.forget_index();
                }
                if scanned_with != self.scanned_with {
                    self.scan_again(view);
                }
                self.apply_limits(view);
            }
            Change::TenantsLimited { .. } => self.apply_limits(view),
            Change::Deleted => {}
        }
    }

    fn remove_range(&mut self, view: View<'_>, range: OffsetRange) {
        let offsets: Vec<_> = self.slots.range(range).map(|slot| slot.offset).collect();
        for offset in offsets {
            self.remove(view, offset);
        }
        self.unlock(range);
        self.rescans.remove(range);
        self.delays.remove(range);
        self.backlog.foreign.remove(range);
    }

    fn unlock(&mut self, range: OffsetRange) {
        while let Some(offset) = self.locked.range(range.start..range.end).next().copied() {
            self.locked.remove(&offset);
        }
    }

    fn index_rescheduled(&mut self, view: View<'_>, offset: Offset) {
        self.locked.remove(&offset);
        let range = OffsetRange::new(offset, offset.saturating_add(1));
        let was_scanned = offset < self.cursor || self.delayed_on_disk().overlaps(range);
        if was_scanned && self.slots.get(offset).is_none() && !view.queue.is_done(offset) {
            self.delays.remove(range);
            self.rescans.insert(range);
        }
        self.index_settled(view, offset);
    }

    /// Places a locked message according to the committed record.
    pub(super) fn index_settled(&mut self, view: View<'_>, offset: Offset) {
        if let Some(State::Settling { backoff_until, .. }) = self.slots.get(offset).map(|slot| slot.state) {
            self.index(view, offset, None, Some(backoff_until));
        }
    }

    /// Schedules messages that were dead or finished for another scan: they have no slots, and their headers are needed again.
    fn rescan(&mut self, view: View<'_>, range: OffsetRange) {
        self.unlock(range);
        let scanned_to =
            self.cursor.max(if self.order == Order::None { self.backlog.scanned_to } else { Offset::ZERO });
        for (offset, entry) in view.queue.entries(range).filter(|(offset, _)| *offset < scanned_to) {
            if !entry.is_dead() && self.slots.get(offset).is_none() {
                self.rescans.insert(OffsetRange::new(offset, offset.saturating_add(1)));
            }
        }
    }

    /// Applies a new order, under which messages hold other keys. Several messages of one key may be in flight already;
    /// the first of them holds the key.
    fn reorder(&mut self, view: View<'_>, order: Order) {
        self.forget_scanned_ahead(view);
        let everything = OffsetRange::new(Offset::ZERO, Offset::MAX);
        let slots: Vec<_> = self.slots.range(everything).copied().collect();
        let is_moved = |state: State| matches!(state, State::Ready | State::Blocked | State::BackingOff { .. });
        for slot in slots.iter().filter(|slot| is_moved(slot.state)) {
            self.unindex(slot.offset, State::LOCKED);
        }
        (self.keys, self.order) = (Keys::default(), order);
        for slot in slots.iter().filter(|slot| matches!(slot.state, State::Leased { .. } | State::Settling { .. })) {
            let key = self.key_of(slot);
            let _ = key.map(|key| self.keys.hold(key, slot.offset));
        }
        for slot in slots.iter().filter(|slot| is_moved(slot.state)) {
            let backoff_until = match slot.state {
                State::BackingOff { until } => until,
                _ => view.now(),
            };
            self.index(view, slot.offset, None, Some(backoff_until));
        }
    }
}
