//! The addresses that webhooks may call: public ones, and the networks that the node's settings name.

use std::net::IpAddr;
use std::sync::{Arc, LazyLock};

use axum::http::Uri;
use highwater_net::AddressFilter;
use ipnet::IpNet;

/// The networks that the internet does not route, and those that wrap another address.
static NOT_PUBLIC: LazyLock<Vec<IpNet>> = LazyLock::new(|| {
    let networks = "0.0.0.0/8 10.0.0.0/8 100.64.0.0/10 127.0.0.0/8 169.254.0.0/16 172.16.0.0/12 192.0.0.0/24 \
                    192.168.0.0/16 198.18.0.0/15 224.0.0.0/3 ::/3 2001::/23 2002::/16 4000::/2 8000::/1";
    networks.split(' ').filter_map(|network| network.parse().ok()).collect()
});

/// The private networks that are allowed. Cheap to clone.
#[derive(Clone, Debug)]
pub(super) struct Destinations(pub(super) Arc<[IpNet]>);

impl Destinations {
    /// Reads the address of a webhook. The error does not quote it, because it may contain a secret.
    pub(super) fn parse(&self, url: &str) -> Result<Uri, String> {
        let uri = url.parse::<Uri>().ok().filter(|uri| matches!(uri.scheme_str(), Some("http" | "https")));
        let uri = uri.filter(|uri| uri.host().is_some_and(|host| !host.is_empty()));
        let uri = uri.ok_or("webhook url must begin with https:// or http:// and a host")?;
        if uri.authority().is_some_and(|authority| authority.as_str().contains('@')) {
            return Err(
                "webhook url must not contain a user name or password; give the webhook an Authorization header \
                 instead"
                    .to_owned(),
            );
        }
        // The library would call the default port instead.
        let port = uri.authority().and_then(|authority| authority.as_str().strip_prefix(authority.host()));
        if uri.port().is_none() && port.is_some_and(|port| port.len() > 1) {
            return Err("the port of a webhook url must be a number up to 65535".to_owned());
        }
        if let Ok(address) = uri.host().unwrap_or_default().trim_matches(['[', ']']).parse() {
            self.check(address)?;
        }
        Ok(uri)
    }
}

impl AddressFilter for Destinations {
    fn check(&self, address: IpAddr) -> Result<(), String> {
        let address = address.to_canonical();
        let is_in = |networks: &[IpNet]| networks.iter().any(|network| network.contains(&address));
        match is_in(&self.0) || !is_in(&NOT_PUBLIC) {
            true => Ok(()),
            false => Err(format!("{address} is a private address; allow its network in http.webhook_networks")),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn private_addresses_need_the_setting() {
        assert_eq!(NOT_PUBLIC.len(), 15, "every network can be read");
        let destinations = Destinations(Arc::new(["10.1.0.0/16".parse().unwrap()]));
        let is_allowed = |host: &str| destinations.parse(&format!("http://{host}/hook")).is_ok();
        for host in ["203.0.113.7", "[2001:db8::1]:8080", "10.1.2.3", "[::ffff:10.1.2.3]", "example.com"] {
            assert!(is_allowed(host), "{host}");
        }
        let private = "10.2.0.1 127.0.0.1 0.0.0.0 169.254.1.1 172.31.0.1 192.168.0.1 100.64.0.1 255.255.255.255 [::1] [::] \
                       [::ffff:127.0.0.1] [64:ff9b::a00:1] [2002:a00:1::] [fd00::1] [fe80::1] a:b@example.com";
        for host in private.split(' ') {
            assert!(!is_allowed(host), "{host}");
        }
        assert!(
            ["ftp://example.com", "/hook", "example.com", "", "http://example.com:80800/"]
                .iter()
                .all(|url| destinations.parse(url).is_err())
        );
    }
}
