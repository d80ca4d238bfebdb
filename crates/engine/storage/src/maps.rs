//! Changes of maps that either set or remove an entry.

use std::collections::BTreeMap;

/// Sets the value of `key`, or removes it.
pub(crate) fn set<K: Ord, V>(map: &mut BTreeMap<K, V>, key: K, value: Option<V>) {
    match value {
        Some(value) => drop(map.insert(key, value)),
        None => drop(map.remove(&key)),
    }
}
