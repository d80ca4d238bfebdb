//! Tests of the binary from a user's point of view: real processes, real files, real signals. One file per topic.
#![allow(clippy::unwrap_used, clippy::expect_used, clippy::panic, clippy::indexing_slicing, reason = "tests")]
#![allow(clippy::disallowed_methods, reason = "tests read files, and wait")]

mod bench;
mod connections;
mod crash;
mod data_dir;
mod exchanges;
mod fixture;
mod inputs;
mod leases;
mod lifecycle;
mod main_job;
mod mistakes;
mod nodes;
mod operating;
mod profiles;
mod queues;
mod records;
mod replay;
mod schemas;
mod shown;
mod topics;
mod transactions;
mod unreachable;
mod usage;
mod webhooks;
mod windows_files;

use std::path::Path;
use std::sync::OnceLock;

use highwater_tests::{Node, Outcome};
use tokio::net::TcpSocket;

use self::fixture::{BINARY, Fixture, until};

/// Returns the address of a port that belongs to this process, so that nobody else listens on it.
fn silent_address() -> &'static str {
    static HELD: OnceLock<(TcpSocket, String)> = OnceLock::new();
    let (_socket, address) = HELD.get_or_init(|| {
        let socket = TcpSocket::new_v4().unwrap();
        socket.bind("127.0.0.1:0".parse().unwrap()).unwrap();
        let address = socket.local_addr().unwrap().to_string();
        (socket, address)
    });
    address
}

/// Checks that a command failed with this exit code and a message that contains these words.
#[track_caller]
fn refused(outcome: &Outcome, code: i32, words: &[&str]) {
    assert_eq!(outcome.code, Some(code), "{}", outcome.stderr);
    for word in words {
        assert!(outcome.stderr.contains(word), "{word:?} is missing in: {}", outcome.stderr);
    }
    assert!(outcome.stderr.starts_with("error: "), "{}", outcome.stderr);
    assert!(outcome.stdout.is_empty(), "an error is not a result");
}

/// Checks that a node does not start, and ends with this exit code and such a message.
#[track_caller]
fn refused_start(data: &Path, arguments: &[&str], code: i32, words: &[&str]) {
    let failed = Node::try_start(BINARY, data, arguments).expect_err("the node started");
    refused(&Outcome { code: failed.status.code(), stdout: Vec::new(), stderr: failed.stderr }, code, words);
}

/// Compares long outputs, and prints only the part around the first difference.
#[track_caller]
fn assert_same(actual: &[u8], expected: &[u8]) {
    if actual == expected {
        return;
    }
    let at = actual.iter().zip(expected).position(|(a, b)| a != b).unwrap_or(actual.len().min(expected.len()));
    let near =
        |bytes: &[u8]| String::from_utf8_lossy(&bytes[at.saturating_sub(40)..bytes.len().min(at + 40)]).into_owned();
    panic!(
        "{} bytes instead of {}, different from byte {at} on:\n{:?}\n{:?}",
        actual.len(),
        expected.len(),
        near(actual),
        near(expected)
    );
}
