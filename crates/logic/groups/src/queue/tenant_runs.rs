//! Where the messages of each tenant lie in a part of the log that was indexed.

use highwater_types::{Offset, OffsetRange};

use super::ids::Tenant;
use super::message::Scan;

/// The runs of consecutive messages with the same tenant, in the order of the log.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct TenantRuns(Vec<(Tenant, OffsetRange)>);

impl TenantRuns {
    /// Returns the runs of a part of the log that was scanned.
    pub fn of_scan(scan: &Scan) -> Self {
        let mut runs = Self::default();
        scan.messages.iter().for_each(|message| runs.add_one(message.tenant, message.offset));
        runs
    }

    /// Notes that the next messages belong to a tenant.
    pub fn add(&mut self, tenant: Tenant, range: OffsetRange) {
        match self.0.last_mut() {
            _ if range.is_empty() => {}
            Some((last, run)) if *last == tenant => run.end = range.end,
            _ => self.0.push((tenant, range)),
        }
    }

    /// Does the same for one message.
    pub fn add_one(&mut self, tenant: Tenant, offset: Offset) {
        self.add(tenant, OffsetRange::new(offset, offset.saturating_add(1)));
    }

    pub(super) fn iter(&self) -> impl Iterator<Item = (Tenant, OffsetRange)> {
        self.0.iter().copied()
    }
}
