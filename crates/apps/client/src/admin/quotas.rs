//! Quotas: limits on what clients may use of each node.

use std::collections::BTreeMap;

use highwater_proto::v1;
use highwater_types::{QuotaEntity, QuotaKind};

use super::Admin;
use crate::request::{RequestError, RetryPolicy};
use crate::wire::wire_values;

/// The limits that some clients share.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Quota {
    /// The clients.
    pub entity: QuotaEntity,
    /// The limits, each per second.
    pub limits: BTreeMap<QuotaKind, u64>,
}

impl Admin {
    /// Sets limits for some clients; `None` removes one. Their other limits stay.
    ///
    /// # Errors
    /// Fails if a limit does not apply to these clients, or if the request fails; then none changes.
    ///
    /// ```no_run
    /// # async fn example(admin: highwater_client::Admin) -> Result<(), highwater_client::RequestError> {
    /// use highwater_client::{QuotaEntity, QuotaKind};
    /// let billing = QuotaEntity { user: Some("billing".into()), ..QuotaEntity::default() };
    /// admin.alter_quota(billing, [(QuotaKind::ProducerByteRate, Some(1 << 20))]).await
    /// # }
    /// ```
    pub async fn alter_quota(
        &self,
        entity: QuotaEntity,
        changes: impl IntoIterator<Item = (QuotaKind, Option<u64>)>,
    ) -> Result<(), RequestError> {
        let QuotaEntity { user, client_id, ip } = entity;
        let entity = Some(v1::QuotaEntity { user, client_id, ip });
        let mut message = v1::AlterQuotaRequest { entity, ..v1::AlterQuotaRequest::default() };
        for (kind, limit) in changes {
            match limit {
                Some(limit) => drop(message.set.insert(kind.name().to_owned(), limit)),
                None => message.unset.push(kind.name().to_owned()),
            }
        }
        self.call(RetryPolicy::Idempotent, message, |_| ()).await
    }

    /// Returns all quotas, sorted by client.
    ///
    /// # Errors
    /// Fails if the request fails.
    pub async fn list_quotas(&self) -> Result<Vec<Quota>, RequestError> {
        self.call(RetryPolicy::Idempotent, v1::ListQuotasRequest {}, |answer| answer.quotas).await
    }
}

wire_values! {
    quota: v1::Quota => Quota = {
        let v1::QuotaEntity { user, client_id, ip } = quota.entity.ok_or("the clients of a quota")?;
        // A kind that this version does not know is left out.
        let limits = quota.limits.into_iter().filter_map(|(name, limit)| Some((QuotaKind::from_name(&name)?, limit)));
        Ok(Quota { entity: QuotaEntity { user, client_id, ip }, limits: limits.collect() })
    };
}
