//! Loopback ports for nodes that must keep their address across restarts.
//!
//! These ports are below the range that the system uses for outgoing connections. Otherwise such a connection could
//! take the port of a stopped node. Another test process could take it too, so each process reserves whole blocks, by
//! listening on their first ports until it ends.

use std::net::TcpListener;
use std::ops::Range;
use std::sync::{Mutex, PoisonError};

const PORTS: Range<u16> = 20_000..32_000;
const BLOCK: u16 = 50;

static RESERVED: Mutex<Reserved> = Mutex::new(Reserved { first_ports: Vec::new(), unused: 0..0 });

struct Reserved {
    first_ports: Vec<TcpListener>,
    unused: Range<u16>,
}

fn listen(port: u16) -> Option<TcpListener> {
    TcpListener::bind(("127.0.0.1", port)).ok()
}

/// Returns a port that is free, and that no running test process has been given.
///
/// # Panics
/// If no port is free.
#[must_use]
pub fn free() -> u16 {
    let mut reserved = RESERVED.lock().unwrap_or_else(PoisonError::into_inner);
    loop {
        if let Some(port) = reserved.unused.find(|port| listen(*port).is_some()) {
            return port;
        }
        let mut blocks: Vec<u16> = PORTS.step_by(BLOCK.into()).collect();
        // Each process begins elsewhere, so that clients left over from the previous test do not reach its nodes.
        let own = std::process::id() as usize % blocks.len();
        blocks.rotate_left(own);
        let found = blocks.into_iter().find_map(|first| Some((first, listen(first)?)));
        let (first, listener) = found.unwrap_or_else(|| panic!("no port in {PORTS:?} is free"));
        reserved.first_ports.push(listener);
        reserved.unused = first + 1..first + BLOCK;
    }
}
