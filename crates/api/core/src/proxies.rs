//! The proxies in front of a node, and what their headers say about a request: its client, its scheme and its host.
//!
//! Never: reads the headers of a connection that is not from a trusted proxy, or both kinds of headers. A proxy sets one
//! kind, and passes the other on as its client wrote it.

use std::net::{IpAddr, SocketAddr};

use ipnet::IpNet;
use tonic::codegen::http::HeaderMap;

/// The proxies whose headers are believed.
#[derive(Clone, Debug, Default)]
pub struct TrustedProxies {
    /// The addresses from which they connect.
    pub networks: Vec<IpNet>,
    /// The headers that they set.
    pub headers: ProxyHeaders,
}

/// The headers that the proxies set.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, serde::Deserialize)]
#[serde(rename_all = "kebab-case", expecting = "\"x-forwarded\" or \"forwarded\"")]
pub enum ProxyHeaders {
    /// `X-Forwarded-For`, `X-Forwarded-Proto` and `X-Forwarded-Host`.
    #[default]
    XForwarded,
    /// `Forwarded` (RFC 7239).
    Forwarded,
}

/// What trusted proxies say about a request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Proxied<'a> {
    /// The last address before the trusted proxies, or that of the first proxy if this does not name one.
    pub client: IpAddr,
    /// True if the client has used HTTPS.
    pub is_https: bool,
    /// The host that the client has asked for.
    pub host: Option<&'a str>,
    /// The beginning of the path, which the proxy has removed.
    pub prefix: Option<&'a str>,
}

impl TrustedProxies {
    fn trusts(&self, address: IpAddr) -> bool {
        self.networks.iter().any(|network| network.contains(&address.to_canonical()))
    }

    /// Returns what the headers of a request say; `None` unless a trusted proxy has passed it on. The networks of proxies
    /// often have other clients, too, which send no such headers.
    pub fn read<'a>(&self, peer: IpAddr, headers: &'a HeaderMap) -> Option<Proxied<'a>> {
        let is_passed_on = || ["x-forwarded-for", "forwarded"].iter().any(|name| headers.contains_key(*name));
        if !self.trusts(peer) || !is_passed_on() {
            return None;
        }
        let first = |name| items(headers, name).next();
        let (client, scheme, host) = match self.headers {
            ProxyHeaders::XForwarded => {
                let (client, _) = self.client(peer, items(headers, "x-forwarded-for"), Some);
                (client, first("x-forwarded-proto"), first("x-forwarded-host"))
            }
            ProxyHeaders::Forwarded => {
                let (client, hop) = self.client(peer, items(headers, "forwarded"), |hop| parameter(hop, "for"));
                (client, parameter(hop, "proto"), parameter(hop, "host"))
            }
        };
        let is_https = scheme.is_some_and(|scheme| scheme.eq_ignore_ascii_case("https"));
        Some(Proxied { client, is_https, host, prefix: first("x-forwarded-prefix") })
    }

    /// Follows the hops backwards while trusted proxies have written them. Returns the client, and the hop that is about it.
    fn client<'a>(
        &self,
        peer: IpAddr,
        hops: impl DoubleEndedIterator<Item = &'a str>,
        sender: impl Fn(&'a str) -> Option<&'a str>,
    ) -> (IpAddr, &'a str) {
        let mut found = (peer, "");
        for hop in hops.rev() {
            let address = sender(hop).and_then(address_of);
            found = (address.unwrap_or(found.0), hop);
            if address.is_none_or(|address| !self.trusts(address)) {
                break;
            }
        }
        found
    }
}

/// Returns the items of a header that is a list. Each is decoded by itself, so that the bytes that a client has put before
/// those of the proxy cannot hide them.
fn items<'a>(headers: &'a HeaderMap, name: &'static str) -> impl DoubleEndedIterator<Item = &'a str> {
    let items = headers.get_all(name).into_iter().flat_map(|line| line.as_bytes().split(|byte| *byte == b','));
    items.map(|item| std::str::from_utf8(item).unwrap_or_default().trim())
}

fn parameter<'a>(hop: &'a str, name: &str) -> Option<&'a str> {
    let mut pairs = hop.split(';').filter_map(|pair| pair.split_once('='));
    pairs.find(|(key, _)| key.trim().eq_ignore_ascii_case(name)).map(|(_, value)| value.trim().trim_matches('"'))
}

/// Reads an IP address, with or without a port.
fn address_of(text: &str) -> Option<IpAddr> {
    let bare = text.trim_start_matches('[').trim_end_matches(']').parse();
    bare.or_else(|_| text.parse().map(|address: SocketAddr| address.ip())).ok()
}

#[cfg(test)]
mod tests {
    use tonic::codegen::http::HeaderValue;

    use super::*;

    fn read(kind: ProxyHeaders, peer: &str, lines: &[(&'static str, &[u8])]) -> Option<(String, bool, String)> {
        let mut headers = HeaderMap::new();
        for (name, value) in lines {
            headers.append(*name, HeaderValue::from_bytes(value).unwrap());
        }
        let proxies = TrustedProxies { networks: vec!["10.0.0.0/8".parse().unwrap()], headers: kind };
        let proxied = proxies.read(peer.parse().unwrap(), &headers)?;
        Some((proxied.client.to_string(), proxied.is_https, proxied.host.unwrap_or_default().to_owned()))
    }

    #[test]
    fn a_client_cannot_choose_its_address() {
        let client = |peer, lines: &[&[u8]]| {
            let mut lines: Vec<_> = lines.iter().map(|line| ("x-forwarded-for", *line)).collect();
            lines.push(("forwarded", b"for=192.0.2.9"));
            read(ProxyHeaders::XForwarded, peer, &lines).map(|(client, ..)| client)
        };
        assert_eq!(client("192.0.2.1", &[b"10.0.0.2"]), None);
        assert_eq!(client("10.0.0.1", &[]).unwrap(), "10.0.0.1");
        assert_eq!(client("::ffff:10.0.0.1", &[b"192.0.2.9, 192.0.2.1:4711, 10.0.0.2"]).unwrap(), "192.0.2.1");
        assert_eq!(client("10.0.0.1", &[b"192.0.2.9", b"\xff, 2001:db8::1"]).unwrap(), "2001:db8::1");
        assert_eq!(client("10.0.0.1", &[b"192.0.2.9, unknown, 10.0.0.2"]).unwrap(), "10.0.0.2");
    }

    #[test]
    fn the_standard_header_describes_each_hop() {
        let line = br#"for=192.0.2.9;host=forged, For="[2001:db8::1]:4711";proto=https;host="a.example", for=10.0.0.2;proto=http"#;
        let seen = read(ProxyHeaders::Forwarded, "10.0.0.1", &[("forwarded", line), ("x-forwarded-for", b"192.0.2.9")]);
        assert_eq!(seen.unwrap(), ("2001:db8::1".to_owned(), true, "a.example".to_owned()));
    }
}
