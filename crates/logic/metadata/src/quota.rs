//! The quotas of a cluster, and which of them counts for a client.

use std::collections::BTreeMap;

use highwater_types::{QuotaEntity, QuotaKind, message};

use crate::image::MetadataImage;

/// The most quotas of a cluster.
pub const QUOTAS_MAX: usize = 10_000;

/// The limits of an entity, by kind.
pub type Limits = BTreeMap<QuotaKind, u64>;

/// An entity with its limits.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Quota {
    /// The clients that share it.
    pub entity: QuotaEntity,
    /// The limits; an entity without any has no quota.
    pub limits: Limits,
}

message! { Quota { entity = 1, limits = 2 } }

/// A change of one limit.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct QuotaChange {
    pub kind: QuotaKind,
    /// The new limit; `None` removes it.
    pub limit: Option<u64>,
}

message! { QuotaChange { kind = 1, limit = 2 } }

impl MetadataImage {
    /// Returns the quota that counts for a client: the limit, and the clients that share it. As in Kafka, it is the one that
    /// names the client most closely, and the user counts more than the id.
    pub fn quota_of(&self, kind: QuotaKind, user: &str, client_id: &str) -> Option<(QuotaEntity, u64)> {
        let (user, client_id) = (Some(user).filter(|name| !name.is_empty()), Some(client_id));
        let users = [user, user.and(Some("")), None].into_iter().flat_map(|user| {
            let without_id = user.map(|user| (Some(user), None));
            [(user, client_id), (user, Some(""))].into_iter().chain(without_id)
        });
        let mut entities = users.skip(if user.is_none() { 4 } else { 0 });
        entities.find_map(|(by_user, by_id)| {
            let entity = QuotaEntity { user: by_user.map(Into::into), client_id: by_id.map(Into::into), ip: None };
            let limit = *self.quotas().get(&entity)?.get(&kind)?;
            // A default is not shared by all whom nothing else names.
            let sharing = |part: Option<&str>, own: Option<&str>| part.and(own).map(Into::into);
            Some((QuotaEntity { user: sharing(by_user, user), client_id: sharing(by_id, client_id), ip: None }, limit))
        })
    }

    /// Returns the limit on new connections from an address.
    pub fn quota_of_ip(&self, ip: &str) -> Option<u64> {
        let limit = |ip: &str| {
            let entity = QuotaEntity { ip: Some(ip.to_owned()), ..QuotaEntity::default() };
            self.quotas().get(&entity)?.get(&QuotaKind::ConnectionCreationRate).copied()
        };
        if self.quotas().is_empty() { None } else { limit(ip).or_else(|| limit("")) }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::record::MetadataRecord;

    fn entity(user: Option<&str>, client_id: Option<&str>) -> QuotaEntity {
        QuotaEntity { user: user.map(Into::into), client_id: client_id.map(Into::into), ip: None }
    }

    #[test]
    fn the_closest_quota_counts() {
        let kind = QuotaKind::RequestRate;
        let mut image = MetadataImage::default();
        let mut found = Vec::new();
        // From the one that counts least, as in Kafka's documentation.
        let entities = [
            entity(None, Some("")),
            entity(None, Some("app")),
            entity(Some(""), None),
            entity(Some(""), Some("")),
            entity(Some(""), Some("app")),
            entity(Some("ann"), None),
            entity(Some("ann"), Some("")),
            entity(Some("ann"), Some("app")),
        ];
        for (limit, entity) in (1..).zip(entities) {
            let limits = Limits::from([(kind, limit)]);
            image.replay(&MetadataRecord::QuotaSet(Quota { entity, limits }));
            let (shared, counts) = image.quota_of(kind, "ann", "app").unwrap();
            assert_eq!(counts, limit);
            found.push(shared.to_string());
        }
        let both = "user:ann,client:app";
        assert_eq!(found, ["client:app", "client:app", "user:ann", both, both, "user:ann", both, both]);
        assert_eq!(image.quota_of(QuotaKind::ProducerByteRate, "ann", "app"), None);
        assert_eq!(image.quota_of(kind, "", "other"), Some((entity(None, Some("other")), 1)));
    }

    #[test]
    fn an_address_has_its_own_quota_or_the_default() {
        let mut image = MetadataImage::default();
        for (ip, limit) in [("", 10), ("10.0.0.1", 2)] {
            let entity = QuotaEntity { ip: Some(ip.to_owned()), ..QuotaEntity::default() };
            let limits = Limits::from([(QuotaKind::ConnectionCreationRate, limit)]);
            image.replay(&MetadataRecord::QuotaSet(Quota { entity, limits }));
        }
        assert_eq!((image.quota_of_ip("10.0.0.1"), image.quota_of_ip("10.0.0.2")), (Some(2), Some(10)));
    }
}
