//! Named listeners: `NAME://IP:PORT`, with the advertised address of each as `NAME://HOST:PORT`.

use std::collections::BTreeMap;

use highwater_metadata::node::{LISTENER_NAME_BYTES_MAX, LISTENERS_MAX};

use super::NamedListener;

/// The names of the two lists of one protocol.
#[derive(Clone, Copy, Debug)]
pub(super) struct Keys {
    pub(super) listeners: &'static str,
    pub(super) advertised: &'static str,
}

pub(super) const GRPC: Keys = Keys { listeners: "grpc.listeners", advertised: "grpc.advertised_listeners" };
pub(super) const KAFKA: Keys = Keys { listeners: "kafka.listeners", advertised: "kafka.advertised_listeners" };

/// An error in one of the two lists.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Wrong {
    /// The name of the setting.
    pub(super) key: &'static str,
    /// The allowed values.
    pub(super) allowed: String,
}

/// Combines the two lists into listeners; `is_address` checks whether a text is a valid HOST:PORT.
pub(super) fn read(
    keys: Keys,
    listen: &[String],
    advertised: &[String],
    is_address: impl Fn(&str) -> bool,
) -> Result<Vec<NamedListener>, Wrong> {
    let bad_listeners = || Wrong {
        key: keys.listeners,
        allowed: format!(
            "at most {LISTENERS_MAX} of NAME://IP:PORT with different names, such as outside://127.0.0.1:9094"
        ),
    };
    let bad_advertised = || Wrong {
        key: keys.advertised,
        allowed: format!("NAME://HOST:PORT with different names, each one of {}", keys.listeners),
    };
    let listen_addresses = pairs(listen).ok_or_else(bad_listeners)?;
    let advertised_addresses = pairs(advertised).ok_or_else(bad_advertised)?;
    if advertised_addresses.iter().any(|(name, address)| !listen_addresses.contains_key(name) || !is_address(address)) {
        return Err(bad_advertised());
    }
    let mut listeners = Vec::with_capacity(listen_addresses.len());
    for (name, address) in listen_addresses {
        let listen: std::net::SocketAddr = address.parse().map_err(|_| bad_listeners())?;
        let advertised = advertised_addresses.get(name).map(|address| (*address).to_owned());
        if advertised.is_none() && listen.ip().is_unspecified() {
            let allowed = "a list that names each listener on an unspecified address such as 0.0.0.0".to_owned();
            return Err(Wrong { key: keys.advertised, allowed });
        }
        listeners.push(NamedListener { name: name.to_owned(), listen, advertised });
    }
    Ok(listeners)
}

/// Splits texts into names and addresses; `None` when a text does not have this form.
fn pairs(texts: &[String]) -> Option<BTreeMap<&str, &str>> {
    let pairs: Option<BTreeMap<&str, &str>> = texts.iter().map(|text| text.split_once("://")).collect();
    let is_name = |name: &str| {
        let is_plain = |c: char| c.is_ascii_alphanumeric() || matches!(c, '.' | '_' | '-');
        (1..=LISTENER_NAME_BYTES_MAX).contains(&name.len()) && name.chars().all(is_plain)
    };
    let are_fine = |pairs: &BTreeMap<&str, &str>| {
        pairs.len() == texts.len() && pairs.len() <= LISTENERS_MAX && pairs.keys().all(|name| is_name(name))
    };
    pairs.filter(are_fine)
}
