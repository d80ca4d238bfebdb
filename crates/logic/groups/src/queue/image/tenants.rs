//! The tenants of a queue that have limits of their own.

use std::collections::BTreeMap;
use std::sync::Arc;

use super::Queue;
use crate::queue::record::Change;
use crate::queue::tenant_limits::{self, TenantChange, TenantLimits};

impl Queue {
    /// Returns the limits of single tenants, by their names.
    pub fn tenant_limits(&self) -> &BTreeMap<String, TenantLimits> {
        &self.tenant_limits
    }

    pub(super) fn limit_tenants(&mut self, changes: &[TenantChange]) {
        tenant_limits::apply(Arc::make_mut(&mut self.tenant_limits), changes);
    }

    /// Returns the record that gives a new queue the same limits of single tenants, if there are any.
    pub fn copy_of_tenant_limits(&self) -> Option<Change> {
        let change = |(tenant, limits): (&String, &TenantLimits)| TenantChange {
            tenant: tenant.clone(),
            resets: true,
            limits: *limits,
        };
        let changes: Vec<TenantChange> = self.tenant_limits.iter().map(change).collect();
        (!changes.is_empty()).then_some(Change::TenantsLimited { changes })
    }
}

/// The encoding of the limits in a snapshot.
pub(super) mod shared {
    use highwater_types::wire::{DecodeError, Field, Fields};

    use super::{Arc, BTreeMap, TenantLimits};

    type Limits = BTreeMap<String, TenantLimits>;

    pub(in crate::queue::image) fn write(limits: &Limits, number: u32, out: &mut Vec<u8>) {
        limits.write(number, out);
    }

    pub(in crate::queue::image) fn read(fields: &Fields<'_>, number: u32) -> Result<Arc<Limits>, DecodeError> {
        Limits::read(fields, number).map(Arc::new)
    }
}
