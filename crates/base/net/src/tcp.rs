//! Opens a TCP connection to whichever address of a host answers first.

use std::io;
use std::net::SocketAddr;
use std::time::Duration;

use futures_util::stream::{FuturesUnordered, StreamExt as _};
use tokio::net::{TcpStream, lookup_host};
use tokio::time::timeout;

/// The time after which the next address is tried beside a silent one, as RFC 8305 recommends.
const HEAD_START: Duration = Duration::from_millis(250);

/// Connects to HOST:PORT.
pub(crate) async fn open(address: &str) -> io::Result<TcpStream> {
    open_any(Vec::from_iter(lookup_host(address).await?)).await
}

/// The system would wait minutes for an address that drops packets, so every attempt of the caller would time out there.
pub(crate) async fn open_any(mut addresses: Vec<SocketAddr>) -> io::Result<TcpStream> {
    let (mut attempts, mut was_ipv4) = (FuturesUnordered::new(), None);
    let mut failure = None::<io::Error>;
    loop {
        if !addresses.is_empty() {
            // IPv4 and IPv6 take turns, because all addresses of one of them may be unreachable.
            let next = addresses.iter().position(|address| Some(address.is_ipv4()) != was_ipv4);
            let address = addresses.remove(next.unwrap_or(0));
            was_ipv4 = Some(address.is_ipv4());
            attempts.push(TcpStream::connect(address));
        }
        match timeout(HEAD_START, attempts.next()).await {
            Ok(Some(Ok(stream))) => return stream.set_nodelay(true).map(|()| stream),
            // A refusal by the server says more than the lack of a route to another address.
            Ok(Some(Err(error))) => {
                failure = failure.filter(|first| first.kind() == io::ErrorKind::ConnectionRefused).or(Some(error));
            }
            Ok(None) => return Err(failure.unwrap_or_else(|| io::Error::other("the host has no address"))),
            Err(_silent) => {}
        }
    }
}

#[cfg(test)]
#[cfg(target_os = "linux")]
pub(crate) mod tests {
    use tokio::net::{TcpListener, TcpSocket};

    use super::*;

    /// Linux drops the packets for a listener whose backlog is full.
    pub(crate) async fn silent_address() -> (SocketAddr, impl Sized) {
        let socket = TcpSocket::new_v4().unwrap();
        socket.bind(([127, 0, 0, 1], 0).into()).unwrap();
        let (address, listener) = (socket.local_addr().unwrap(), socket.listen(0).unwrap());
        (address, (listener, TcpStream::connect(address).await.unwrap()))
    }

    #[tokio::test]
    async fn a_silent_address_does_not_hide_the_next() {
        let ((silent, _kept), next) = (silent_address().await, TcpListener::bind("127.0.0.1:0").await.unwrap());
        let addresses = vec![silent, silent, next.local_addr().unwrap()];
        let stream = timeout(Duration::from_secs(60), open_any(addresses)).await.unwrap().unwrap();
        assert_eq!(stream.peer_addr().unwrap(), next.local_addr().unwrap());
    }
}
