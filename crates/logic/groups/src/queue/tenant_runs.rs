//! Where the messages of each tenant lie in a part of the log that was indexed.

use highwater_types::{Offset, OffsetRange};

use super::ids::{KeyHash, Tenant};
use super::message::{Message, Scan};

/// A part of the backlog of one tenant.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Run {
    /// A range that has to be scanned for its messages.
    Range(OffsetRange),
    /// A single message about which a scan would tell nothing more.
    Known { offset: Offset, key: Option<KeyHash> },
}

impl Run {
    pub(super) fn range(self) -> OffsetRange {
        match self {
            Self::Range(range) => range,
            Self::Known { offset, .. } => OffsetRange::new(offset, offset.saturating_add(1)),
        }
    }

    /// Returns the message of a known run.
    pub(super) fn message(self, tenant: Tenant) -> Option<Message> {
        let Self::Known { offset, key } = self else { return None };
        Some(Message { key, tenant, ..Message::plain(offset) })
    }

    /// Returns the part that is not before an offset, if there is one.
    pub(super) fn from(self, start: Offset) -> Option<Self> {
        let range = self.range();
        if range.end <= start.max(range.start) {
            return None;
        }
        Some(if start <= range.start { self } else { Self::Range(OffsetRange::new(start, range.end)) })
    }

    /// Returns `None` for a message with a delay, a time to live or another header that a queue acts on.
    fn known(message: &Message) -> Option<Self> {
        let run = Self::Known { offset: message.offset, key: message.key };
        let recalled = Message { timestamp: message.timestamp, ..run.message(message.tenant)? };
        (recalled == *message).then_some(run)
    }
}

/// The runs of consecutive messages with the same tenant, in the order of the log.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct TenantRuns(Vec<(Tenant, Run)>);

impl TenantRuns {
    /// Returns the runs of a part of the log that was scanned.
    pub fn of_scan(scan: &Scan) -> Self {
        let mut runs = Self::default();
        scan.messages.iter().for_each(|message| runs.add_one(message.tenant, message.offset, || Some(*message)));
        runs
    }

    /// Notes that the next messages belong to a tenant.
    pub fn add(&mut self, tenant: Tenant, range: OffsetRange) {
        match self.0.last_mut() {
            _ if range.is_empty() => {}
            Some((last, run)) if *last == tenant => *run = Run::Range(OffsetRange::new(run.range().start, range.end)),
            _ => self.0.push((tenant, Run::Range(range))),
        }
    }

    /// Does the same for one message. `scan` returns what a scan finds for it, and is called only if it begins a run.
    pub fn add_one(&mut self, tenant: Tenant, offset: Offset, scan: impl FnOnce() -> Option<Message>) {
        let begins_run = tenant != Tenant::NONE && self.0.last().is_none_or(|(last, _)| *last != tenant);
        let known = if begins_run { scan().as_ref().and_then(Run::known) } else { None };
        match known {
            Some(run) => self.0.push((tenant, run)),
            None => self.add(tenant, OffsetRange::new(offset, offset.saturating_add(1))),
        }
    }

    pub(super) fn iter(&self) -> impl Iterator<Item = (Tenant, Run)> {
        self.0.iter().copied()
    }
}
