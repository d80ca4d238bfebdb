//! Reads a node's addresses from the banner of `highwater dev`.

use std::net::{Ipv4Addr, SocketAddr};

use crate::StartError;

/// The addresses at which this machine reaches a node, each as `IP:PORT`.
#[derive(Debug)]
pub(crate) struct Addresses {
    pub(crate) grpc: String,
    pub(crate) kafka: String,
    pub(crate) amqp: String,
    pub(crate) redis: String,
    pub(crate) http: String,
}

impl Addresses {
    pub(crate) fn parse(banner: &str) -> Result<Self, StartError> {
        let find = |protocol| {
            let address = banner.lines().find_map(|line| address_in(line, protocol));
            address.ok_or(StartError::NoAddress(protocol))
        };
        Ok(Self {
            grpc: find("gRPC")?,
            kafka: find("Kafka")?,
            amqp: find("AMQP")?,
            redis: find("Redis")?,
            http: find("HTTP")?,
        })
    }
}

fn address_in(line: &str, protocol: &str) -> Option<String> {
    let mut words = line.split_whitespace();
    if words.next()? != protocol {
        return None;
    }
    let mut address: SocketAddr = words.next()?.parse().ok()?;
    // In a container, the node listens on all interfaces, and Docker publishes the same port on loopback.
    if address.ip().is_unspecified() {
        address.set_ip(Ipv4Addr::LOCALHOST.into());
    }
    Some(address.to_string())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_container_is_reached_on_loopback() {
        assert_eq!(address_in("  HTTP   0.0.0.0:41000 (console)", "HTTP").unwrap(), "127.0.0.1:41000");
    }

    #[test]
    fn a_disabled_protocol_is_an_error() {
        let error = Addresses::parse("  gRPC   127.0.0.1:41000\n  Kafka  off\n").unwrap_err();
        assert!(matches!(error, StartError::NoAddress("Kafka")), "{error}");
    }
}
