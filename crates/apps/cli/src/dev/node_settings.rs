//! The settings of several nodes on this machine.
//!
//! Owns: the distance between their ports. Each further node has the addresses of the previous one, listened on and
//! advertised, with this distance added to the ports. Port 0 stays 0, or becomes a port that is free now where the other
//! nodes must know it in advance.

use std::io;
use std::net::{IpAddr, SocketAddr, TcpListener, TcpStream};

use highwater_server::config::{ClientPort, Config, NamedListener};

use crate::error::CliError;
use crate::text::list;

/// The distance between the ports of two nodes.
const PORTS_APART: u16 = 10;

/// The names of settings, and their values.
pub(super) type Settings = Vec<(String, String)>;

/// Derives the settings of `count` nodes from the configuration of a single node.
pub(super) fn node_settings(config: &Config, count: u16) -> Result<Vec<Settings>, CliError> {
    let first = config.grpc.listen;
    let free = match first.port() {
        0 => free_ports(first.ip(), usize::from(count) * 2),
        _ => Ok(Vec::new()),
    };
    let mut free = free.map_err(|error| CliError::Io("no free ports were found", error))?.into_iter();
    let mut address = |fixed: u16| SocketAddr::new(first.ip(), free.next().unwrap_or(fixed)).to_string();
    let distances = (0..count).map(|number| number.saturating_mul(PORTS_APART));
    let listen = distances.clone().map(|distance| first.port().saturating_add(distance));
    let listen: Vec<_> = listen.map(|port| (address(port), address(port.saturating_add(1)))).collect();
    let voters = list(listen.iter().map(|(_, peers)| peers));
    let nodes = (1..).zip(distances).zip(listen).map(|((number, distance), (clients, peers))| {
        let moved = |address: String| moved(address, distance);
        let named = |listeners: &[NamedListener], address: fn(&NamedListener) -> Option<String>| {
            let addresses = listeners.iter().filter_map(|listener| Some((&listener.name, address(listener)?)));
            list(addresses.map(|(name, address)| format!("{name}://{}", moved(address))))
        };
        let listen = |listener: &NamedListener| Some(listener.listen.to_string());
        let advertised = |listener: &NamedListener| listener.advertised.clone();
        let mut settings = vec![
            ("data.dir".to_owned(), config.data.dir.join(format!("node-{number}")).to_string_lossy().into_owned()),
            ("cluster.listen".to_owned(), peers),
            ("cluster.first_voters".to_owned(), voters.clone()),
        ];
        for ClientPort { section, listen: main, advertised: own, listeners, .. } in config.client_ports() {
            let main = if section == "grpc" { clients.clone() } else { list(main.map(|main| moved(main.to_string()))) };
            settings.push((format!("{section}.listen"), main));
            settings.extend(own.map(|(key, address)| (key.to_owned(), moved(address))));
            if !listeners.is_empty() {
                settings.push((format!("{section}.listeners"), named(&listeners, listen)));
                settings.push((format!("{section}.advertised_listeners"), named(&listeners, advertised)));
            }
        }
        settings
    });
    Ok(nodes.collect())
}

/// Returns whether each of `count` nodes can listen on loopback, if the first one has this port.
pub(super) fn is_free_for(count: u16, first: u16) -> bool {
    (0..count).all(|number| TcpListener::bind(("127.0.0.1", first.saturating_add(number * PORTS_APART))).is_ok())
}

/// Moves the port of an address in the form HOST:PORT. No other node needs these addresses in advance, so port 0 may
/// stay 0.
fn moved(address: String, distance: u16) -> String {
    match address.rsplit_once(':').and_then(|(host, port)| Some((host, port.parse::<u16>().ok()?))) {
        Some((host, port @ 1..)) => format!("{host}:{}", port.saturating_add(distance)),
        _ => address,
    }
}

/// Finds `count` different free ports, which the system gives to no other program for a minute.
fn free_ports(ip: IpAddr, count: usize) -> io::Result<Vec<u16>> {
    let reserve = || {
        let listener = TcpListener::bind((ip, 0))?;
        let address = listener.local_addr()?;
        // The side that closes a connection first stays in TIME_WAIT. Only a listener that names the port gets it then.
        let _client = TcpStream::connect(address)?;
        drop(listener.accept()?);
        Ok(address.port())
    };
    (0..count).map(|_| reserve()).collect()
}

#[cfg(test)]
mod tests {
    use highwater_server::config::Sources;

    use super::*;

    /// Returns the value of the setting `key` for each of three nodes.
    fn of_three(key: &str, settings: &[(&str, &str)]) -> Vec<String> {
        let sources =
            settings.iter().fold(Sources::default(), |sources, (key, value)| sources.with_flag("t", key, *value));
        let nodes = node_settings(&Config::load(&sources).unwrap(), 3).unwrap();
        nodes.into_iter().flatten().filter(|(found, _)| *found == key).map(|(_, value)| value).collect()
    }

    #[test]
    fn several_nodes_have_different_ports() {
        let three = |ports: [u16; 3]| ports.map(|port| format!("127.0.0.1:{port}"));
        assert_eq!(of_three("http.listen", &[]), three([7480, 7490, 7500]));
        assert_eq!(of_three("kafka.listen", &[]), three([9092, 9102, 9112]));
        assert_eq!(of_three("amqp.listen", &[]), three([5672, 5682, 5692]));
        let free = [("grpc.listen", "127.0.0.1:0"), ("http.listen", "127.0.0.1:0")];
        assert_eq!(of_three("http.listen", &free), three([0; 3]));
        assert_eq!(of_three("http.listen", &[("http.listen", "")]), [""; 3]);
        assert_eq!(of_three("kafka.listeners", &[]), [""; 0], "there are none to move");
        assert_eq!(of_three("kafka.advertised", &[]), [""; 0], "clients are given the address it listens on");
    }

    #[test]
    fn a_port_that_was_found_is_kept_for_its_node() {
        let ip = IpAddr::from([127, 0, 0, 1]);
        let address = SocketAddr::new(ip, free_ports(ip, 1).unwrap()[0]);
        // The system chooses a port by the same rule as for a socket that does not ask to reuse an address.
        let other = tokio::net::TcpSocket::new_v4().unwrap().bind(address);
        assert_eq!(other.unwrap_err().kind(), io::ErrorKind::AddrInUse);
        TcpListener::bind(address).unwrap();
    }

    #[test]
    fn what_is_told_of_several_nodes_differs_as_their_ports_do() {
        let listeners = [
            ("kafka.listeners", "in://127.0.0.1:0,out://127.0.0.1:9095"),
            ("kafka.advertised_listeners", "out://log.example:19095"),
        ];
        let listen = ["9095", "9105", "9115"].map(|port| format!("in://127.0.0.1:0,out://127.0.0.1:{port}"));
        assert_eq!(of_three("kafka.listeners", &listeners), listen);
        let told = ["19095", "19105", "19115"].map(|port| format!("out://log.example:{port}"));
        assert_eq!(of_three("kafka.advertised_listeners", &listeners), told);
        for key in ["node.advertised", "kafka.advertised"] {
            let told = ["7", "17", "27"].map(|port| format!("[::1]:{port}"));
            assert_eq!(of_three(key, &[(key, "[::1]:7")]), told);
        }
    }
}
