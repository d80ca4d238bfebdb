//! Damaged requests of real clients, and random ones, for every API and version: each gets an answer or ends its
//! connection, no task panics, no memory stays occupied, and the server continues.
//!
//! A failure prints its seed, and `HIGHWATER_SEED` repeats it. `just fuzz-kafka SECONDS` runs for longer.
#![allow(clippy::cast_possible_wrap, clippy::cast_sign_loss, clippy::print_stdout)]

use std::collections::BTreeMap;
use std::io::{Read, Write};
use std::net::{SocketAddr, TcpStream};
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::{Duration, Instant};

use highwater_kafka::api::Api;
use highwater_tests::Dice;
use highwater_tests::wait::until;
use kafka_protocol::messages::ApiVersionsRequest;

use super::harness::{Client, Fixture};
use super::transcripts::asked_by_clients;

/// The duration of the test by default.
const RUN: Duration = Duration::from_secs(5);
/// The time to wait for an answer: a valid fetch or join may wait for long.
const ANSWER: Duration = Duration::from_millis(30);
/// Numbers that often break decoders.
const EDGES: [i32; 10] = [0, -1, -2, 1, 2, 0x7f, 0x7fff, 0xffff, i32::MAX, i32::MIN];

static PANICS: AtomicUsize = AtomicUsize::new(0);

/// Returns a request for a random API in a served version: a recorded one if there is any, else random bytes.
fn request(dice: &mut Dice, corpus: &BTreeMap<i16, Vec<Vec<u8>>>) -> Vec<u8> {
    let api = *dice.pick(Api::ALL);
    let (first, last) = api.versions();
    let version = first + dice.index((last - first + 1) as usize) as i16;
    match corpus.get(&api.key()) {
        Some(asked) if dice.index(4) > 0 => {
            let mut bytes = dice.pick(asked).clone();
            // Usually the version that the request was written for, because others fail early.
            if dice.index(4) == 0 {
                bytes[2..4].copy_from_slice(&version.to_be_bytes());
            }
            bytes
        }
        _ => {
            let mut bytes = [&api.key().to_be_bytes()[..], &version.to_be_bytes(), &[0, 0, 0, 9, 0xff, 0xff]].concat();
            let small = [0_u8, 0, 0, 1, 1, 2, 3, b'a', 0x80, 0xff];
            bytes.extend((0..dice.index(60)).map(|_| *dice.pick(&small)));
            bytes
        }
    }
}

/// Damages a request after its API and version.
fn damage(dice: &mut Dice, bytes: &mut Vec<u8>) {
    const HEAD: usize = 4;
    for _ in 0..dice.index(4) {
        let at = HEAD + dice.index(bytes.len() - HEAD);
        let left = bytes.len() - at;
        let edge = match dice.index(3) {
            0 => left as i32 + 1,
            _ => *dice.pick(&EDGES),
        };
        match dice.index(7) {
            0 => bytes[at] ^= 1 << dice.index(8),
            1 if left >= 4 => bytes[at..at + 4].copy_from_slice(&edge.to_be_bytes()),
            2 if left >= 2 => bytes[at..at + 2].copy_from_slice(&(edge as i16).to_be_bytes()),
            3 if left >= 5 => bytes[at..at + 5].copy_from_slice(&[0xff, 0xff, 0xff, 0xff, 0x0f]),
            4 => bytes.truncate((at + 1).max(HEAD + 1)),
            5 => bytes.insert(at, edge as u8),
            _ => {
                let copied = bytes[at..at + dice.index(left).min(40)].to_vec();
                bytes.splice(at..at, copied);
            }
        }
    }
}

/// Sends a request; returns whether the connection can be used for another.
fn send(stream: &mut TcpStream, bytes: &[u8]) -> bool {
    let framed = [&(bytes.len() as i32).to_be_bytes(), bytes].concat();
    let mut length = [0; 4];
    if stream.write_all(&framed).is_err() || stream.read_exact(&mut length).is_err() {
        return false;
    }
    let length = i32::from_be_bytes(length);
    assert!((4..64 << 20).contains(&length), "an answer of {length} bytes");
    let mut answer = vec![0; length as usize];
    stream.read_exact(&mut answer).is_ok() && answer[..4] == bytes[4..8]
}

fn connect(address: SocketAddr) -> TcpStream {
    let stream = TcpStream::connect(address).unwrap();
    stream.set_read_timeout(Some(ANSWER)).unwrap();
    stream.set_nodelay(true).unwrap();
    stream
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn damaged_requests_harm_nobody() {
    let number = |name: &str| std::env::var(name).ok().and_then(|text| text.parse().ok());
    let seed = number("HIGHWATER_SEED").unwrap_or_else(|| std::process::id().into());
    let run = number("HIGHWATER_FUZZ_SECONDS").map_or(RUN, Duration::from_secs);
    let before = std::panic::take_hook();
    std::panic::set_hook(Box::new(move |panic| {
        // A thread of the test runner has the path of its test, and tests with planted bugs panic there on purpose.
        if !std::thread::current().name().is_some_and(|name| name.contains("::")) {
            PANICS.fetch_add(1, Ordering::Relaxed);
        }
        before(panic);
    }));
    // Limits the replicas, because a damaged but valid request to create thousands of partitions would take long.
    let fixture = Fixture::with(&[("limits.replicas", "200")]).await;
    let corpus = asked_by_clients();
    let address = fixture.address();
    let mutate = move |_: Client| {
        let (mut dice, began, mut sent) = (Dice::new(seed), Instant::now(), 0_u64);
        let mut stream = connect(address);
        while began.elapsed() < run {
            let mut bytes = request(&mut dice, &corpus);
            damage(&mut dice, &mut bytes);
            sent += 1;
            if !send(&mut stream, &bytes) {
                stream = connect(address);
            }
            let panics = PANICS.load(Ordering::Relaxed);
            assert_eq!(panics, 0, "HIGHWATER_SEED={seed}: request {sent} made a task panic: {bytes:02x?}");
        }
        println!("HIGHWATER_SEED={seed} {sent} requests");
        // A new connection, because one that was idle for ten minutes is closed.
        assert_eq!(Client::connect(address).call(0, &ApiVersionsRequest::default()).error_code, 0);
    };
    fixture.client(mutate).await;
    let budget = fixture.server.produce_budget();
    until("all permits are released", async || budget.available() == budget.total()).await;
}
