//! The network as a set of proxies: every connection to a node passes through one, which applies the rules to its
//! bytes.
//!
//! Owns: the listeners, and one task per connection. Invariant: a change of the rules also affects open connections.

use std::collections::BTreeMap;
use std::io;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::tcp::{OwnedReadHalf, OwnedWriteHalf};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::watch;
use tokio::task::JoinSet;

use super::connection_owner::{self, Ports};
use super::rules::{Block, End, Rules, Way};

/// The buffer size of one direction of a connection.
const CHUNK: usize = 64 * 1024;

/// The network. Cheap to clone; clones share state, and the network ends when the last clone is dropped.
#[derive(Clone, Debug)]
pub struct Network {
    shared: Arc<Shared>,
}

#[derive(Debug)]
struct Shared {
    rules: watch::Sender<Rules>,
    processes: Mutex<BTreeMap<u64, u32>>,
    listeners: Mutex<JoinSet<()>>,
}

impl Default for Network {
    fn default() -> Self {
        Self::new()
    }
}

impl Network {
    /// Creates a network without proxies and without rules.
    #[must_use]
    pub fn new() -> Self {
        let (rules, _) = watch::channel(Rules::default());
        Self { shared: Arc::new(Shared { rules, processes: Mutex::default(), listeners: Mutex::default() }) }
    }

    /// Adds a proxy for a loopback port that belongs to `end`, and returns the address of the proxy.
    ///
    /// # Panics
    /// If no port is free.
    pub async fn add(&self, end: End, port: u16) -> String {
        let listener = TcpListener::bind("127.0.0.1:0").await.expect("a free port of loopback");
        let address = listener.local_addr().expect("a bound socket has an address");
        let own_port = address.port();
        let shared = Arc::downgrade(&self.shared);
        let accept = async move {
            let mut connections = JoinSet::new();
            loop {
                let Ok((stream, from)) = listener.accept().await else { continue };
                let Some(shared) = shared.upgrade() else { return };
                let processes = shared.processes.lock().unwrap_or_else(PoisonError::into_inner).clone();
                let rules = shared.rules.subscribe();
                let ports = Ports { from: from.port(), to: own_port };
                connections.spawn(async move {
                    let owner = tokio::task::spawn_blocking(move || connection_owner::of(ports, &processes)).await;
                    let owner = owner.map_err(io::Error::other).flatten();
                    let pair = (owner.expect("the kernel tells about sockets"), end);
                    // Errors need no handling: both sides see a closed connection.
                    let _ = serve(stream, port, pair, rules).await;
                });
                while connections.try_join_next().is_some() {}
            }
        };
        self.shared.listeners.lock().unwrap_or_else(PoisonError::into_inner).spawn(accept);
        address.to_string()
    }

    /// Sets the process of a node, so that its outgoing connections can be identified.
    pub fn set_process(&self, node: u64, pid: Option<u32>) {
        let mut processes = self.shared.processes.lock().unwrap_or_else(PoisonError::into_inner);
        match pid {
            Some(pid) => processes.insert(node, pid),
            None => processes.remove(&node),
        };
    }

    /// Cuts the connection from one end to another; the opposite direction keeps working.
    pub fn cut_one_way(&self, from: End, to: End, block: Block) {
        self.cut_ways(&[false, true].map(|is_back| Way { from, to, is_back }), block);
    }

    /// Cuts both directions between two ends.
    pub fn cut(&self, one: End, other: End, block: Block) {
        self.cut_ways([Way::both(one, other), Way::both(other, one)].as_flattened(), block);
    }

    /// Cuts the connections that one end opens to another, as a firewall does; those that the other end opens keep
    /// working in both directions.
    pub fn cut_dialing(&self, opener: End, acceptor: End, block: Block) {
        self.cut_ways(&Way::both(opener, acceptor), block);
    }

    /// Cuts the answers on the connections that one end has opened to another; its requests still arrive.
    pub fn cut_answers(&self, opener: End, acceptor: End, block: Block) {
        let [_, back] = Way::both(opener, acceptor);
        self.cut_ways(&[back], block);
    }

    fn cut_ways(&self, ways: &[Way], block: Block) {
        self.shared.rules.send_modify(|rules| ways.iter().for_each(|way| rules.set_block(*way, block)));
    }

    /// Delays the bytes between two ends by this time in each direction.
    pub fn delay(&self, one: End, other: End, delay: Duration) {
        self.shared.rules.send_modify(|rules| {
            rules.set_delay(one, other, delay);
            rules.set_delay(other, one, delay);
        });
    }

    /// Ends all cuts and delays.
    pub fn heal(&self) {
        self.shared.rules.send_modify(Rules::clear);
    }
}

/// Forwards a connection until it ends, is reset by a cut, or a cut is over in which it lost bytes.
async fn serve(
    stream: TcpStream,
    port: u16,
    (from, to): (End, End),
    mut rules: watch::Receiver<Rules>,
) -> io::Result<()> {
    let closed = |_| io::Error::from(io::ErrorKind::NotConnected);
    let [there, back] = Way::both(from, to);
    // A handshake needs both directions, so a cut of either one prevents new connections.
    loop {
        let blocks = {
            let rules = rules.borrow_and_update();
            (rules.block(there), rules.block(back))
        };
        match blocks {
            (None, None) => break,
            (Some(Block::Reset), _) | (_, Some(Block::Reset)) => return reset(&stream),
            _ => rules.changed().await.map_err(closed)?,
        }
    }
    let onward = TcpStream::connect(("127.0.0.1", port)).await?;
    stream.set_nodelay(true)?;
    onward.set_nodelay(true)?;
    let (client_read, client_write) = stream.into_split();
    let (node_read, node_write) = onward.into_split();
    let there = pump(client_read, node_write, there, rules.clone());
    let back = pump(node_read, client_write, back, rules);
    // One direction may end before the other, but an error ends both.
    tokio::try_join!(there, back).map(drop)
}

/// Makes the system close the connection with a reset.
fn reset(stream: &TcpStream) -> io::Result<()> {
    stream.set_zero_linger()
}

/// Forwards one direction of a connection.
async fn pump(
    mut read: OwnedReadHalf,
    mut write: OwnedWriteHalf,
    way: Way,
    mut rules: watch::Receiver<Rules>,
) -> io::Result<()> {
    let closed = |_| io::Error::from(io::ErrorKind::NotConnected);
    let broken = || Err(io::Error::from(io::ErrorKind::ConnectionReset));
    let mut buffer = vec![0; CHUNK];
    let mut has_lost = false;
    loop {
        let count = tokio::select! {
            count = read.read(&mut buffer) => count?,
            changed = rules.changed() => {
                changed.map_err(closed)?;
                match rules.borrow_and_update().block(way) {
                    Some(Block::Reset) => return broken(),
                    None if has_lost => return broken(),
                    _ => continue,
                }
            }
        };
        let delay = rules.borrow().delay(way.from, way.to);
        if !delay.is_zero() {
            tokio::time::sleep(delay).await;
        }
        loop {
            let block = rules.borrow_and_update().block(way);
            match block {
                Some(Block::Reset) => return broken(),
                Some(Block::Hold) => rules.changed().await.map_err(closed)?,
                Some(Block::Drop) => {
                    has_lost = true;
                    break;
                }
                None if has_lost => return broken(),
                None if count == 0 => {
                    write.shutdown().await?;
                    return Ok(());
                }
                None => {
                    let bytes = buffer.get(..count).unwrap_or_default();
                    write.write_all(bytes).await?;
                    break;
                }
            }
        }
        if count == 0 {
            // The end of this direction was lost: the other side is notified once the cut is over.
            rules.wait_for(|rules| rules.block(way) != Some(Block::Drop)).await.map_err(closed)?;
            return broken();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// An echo server behind a proxy.
    struct Rig {
        network: Network,
        address: String,
        _server: JoinSet<()>,
    }

    impl Rig {
        async fn new() -> Self {
            let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
            let port = listener.local_addr().unwrap().port();
            let mut server = JoinSet::new();
            server.spawn(async move {
                loop {
                    let (stream, _) = listener.accept().await.unwrap();
                    tokio::spawn(async move {
                        let (mut read, mut write) = stream.into_split();
                        let _ = tokio::io::copy(&mut read, &mut write).await;
                    });
                }
            });
            let network = Network::new();
            let address = network.add(End::Node(1), port).await;
            Self { network, address, _server: server }
        }

        async fn connect(&self) -> TcpStream {
            TcpStream::connect(&self.address).await.unwrap()
        }
    }

    async fn echo(stream: &mut TcpStream, text: &str) -> io::Result<String> {
        stream.write_all(text.as_bytes()).await?;
        read(stream, text.len()).await
    }

    async fn read(stream: &mut TcpStream, count: usize) -> io::Result<String> {
        let mut back = vec![0; count];
        tokio::time::timeout(Duration::from_secs(20), stream.read_exact(&mut back)).await??;
        Ok(String::from_utf8(back).unwrap())
    }

    /// Sends a text and checks that it does not come back.
    async fn no_echo(stream: &mut TcpStream, text: &str) {
        stream.write_all(text.as_bytes()).await.unwrap();
        let back = tokio::time::timeout(Duration::from_millis(300), stream.read(&mut [0])).await;
        assert!(back.is_err(), "{back:?}");
    }

    const CLIENT: End = End::Client;
    const NODE: End = End::Node(1);

    #[tokio::test]
    async fn bytes_flow_both_ways_and_so_does_the_end() {
        let rig = Rig::new().await;
        let mut stream = rig.connect().await;
        assert_eq!(echo(&mut stream, "hello").await.unwrap(), "hello");
        stream.shutdown().await.unwrap();
        assert_eq!(stream.read(&mut [0]).await.unwrap(), 0);
    }

    #[tokio::test]
    async fn what_is_held_arrives_after_the_cut() {
        let rig = Rig::new().await;
        let mut stream = rig.connect().await;
        assert_eq!(echo(&mut stream, "a").await.unwrap(), "a");
        rig.network.cut(CLIENT, NODE, Block::Hold);
        no_echo(&mut stream, "b").await;
        rig.network.heal();
        assert_eq!(read(&mut stream, 1).await.unwrap(), "b");
    }

    #[tokio::test]
    async fn a_cut_one_way_lets_the_other_way_through() {
        let rig = Rig::new().await;
        let mut stream = rig.connect().await;
        assert_eq!(echo(&mut stream, "a").await.unwrap(), "a");
        rig.network.cut_one_way(NODE, CLIENT, Block::Hold);
        no_echo(&mut stream, "b").await;
        // The byte has reached the server, because only the way back is cut.
        rig.network.cut_one_way(CLIENT, NODE, Block::Hold);
        rig.network.heal();
        assert_eq!(read(&mut stream, 1).await.unwrap(), "b");
    }

    #[tokio::test]
    async fn a_connection_that_lost_bytes_is_reset_when_the_cut_is_over() {
        let rig = Rig::new().await;
        let mut stream = rig.connect().await;
        assert_eq!(echo(&mut stream, "a").await.unwrap(), "a");
        rig.network.cut_one_way(CLIENT, NODE, Block::Drop);
        no_echo(&mut stream, "b").await;
        rig.network.heal();
        let ended = tokio::time::timeout(Duration::from_secs(5), stream.read(&mut [0])).await.unwrap();
        assert!(matches!(ended, Ok(0) | Err(_)), "{ended:?}");
        assert_eq!(echo(&mut rig.connect().await, "c").await.unwrap(), "c");
    }

    #[tokio::test]
    async fn no_connection_is_made_across_a_cut() {
        let rig = Rig::new().await;
        rig.network.cut_one_way(NODE, CLIENT, Block::Drop);
        let mut stream = rig.connect().await;
        no_echo(&mut stream, "a").await;
        rig.network.heal();
        assert_eq!(read(&mut stream, 1).await.unwrap(), "a");
        rig.network.cut(CLIENT, NODE, Block::Reset);
        assert!(matches!(stream.read(&mut [0]).await, Ok(0) | Err(_)));
        let mut refused = rig.connect().await;
        assert!(echo(&mut refused, "b").await.is_err_and(|error| error.kind() != io::ErrorKind::TimedOut));
    }

    #[tokio::test]
    async fn a_cut_of_dialing_affects_only_the_connections_that_one_end_opens() {
        let rig = Rig::new().await;
        let mut stream = rig.connect().await;
        rig.network.cut_dialing(NODE, CLIENT, Block::Drop);
        rig.network.cut_answers(NODE, CLIENT, Block::Drop);
        assert_eq!(echo(&mut stream, "a").await.unwrap(), "a");
        assert_eq!(echo(&mut rig.connect().await, "b").await.unwrap(), "b");
        rig.network.cut_dialing(CLIENT, NODE, Block::Drop);
        no_echo(&mut stream, "c").await;
        no_echo(&mut rig.connect().await, "d").await;
    }

    #[tokio::test]
    async fn answers_can_be_cut_alone() {
        let rig = Rig::new().await;
        let mut stream = rig.connect().await;
        assert_eq!(echo(&mut stream, "a").await.unwrap(), "a");
        rig.network.cut_answers(CLIENT, NODE, Block::Hold);
        no_echo(&mut stream, "b").await;
        rig.network.heal();
        assert_eq!(read(&mut stream, 1).await.unwrap(), "b");
    }

    #[tokio::test]
    async fn a_delay_is_kept_and_other_ends_are_not_touched() {
        let rig = Rig::new().await;
        let mut stream = rig.connect().await;
        rig.network.delay(CLIENT, NODE, Duration::from_millis(60));
        rig.network.cut(End::Node(2), NODE, Block::Drop);
        let started = std::time::Instant::now();
        assert_eq!(echo(&mut stream, "a").await.unwrap(), "a");
        assert!(started.elapsed() >= Duration::from_millis(120), "{:?}", started.elapsed());
    }
}
