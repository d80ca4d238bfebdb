//! Recorded requests of real clients, and the bytes of answers.
//!
//! `fixtures` contains a short session of each client with one node; `tests/clients/kafka_clients.rs` says how they are
//! recorded. Each session is replayed against a new node, which has to answer like the recorded one, as far as errors
//! are concerned.

use std::collections::{BTreeMap, BTreeSet};

use bytes::{Buf, Bytes};
use highwater_golden::hex::decode as hex;
use kafka_protocol::messages::{ApiKey, RequestHeader, RequestKind, ResponseHeader, ResponseKind};
use kafka_protocol::protocol::Decodable;

use super::harness::{Client, Fixture, until_some, with_client};

/// The first requests of librdkafka, kafka-python and others.
#[test]
fn the_first_question_of_a_client_is_answered() {
    let asked_and_answer_begins = [
        // librdkafka 2.16: version 3, client id "rdkafka", name "confluent-kafka-python".
        (
            "0012 0003 00000001 0007 72646b61666b61 00  17 636f6e666c75656e742d6b61666b612d707974686f6e  14
             322e31362e312d7264 6b61666b612d322e31362e30 00",
            // Cut off in the middle of a text: see below.
            None,
        ),
        // Version 0 has no body. The header of the answer has no tagged fields in any version.
        ("0012 0000 00000002 0003 61696f", Some("00000002 0000")),
        // Version 3 of a client "a" "1".
        ("0012 0003 00000003 ffff 00 02 61 02 31 00", Some("00000003 0000")),
        // An unsupported version is answered in version 0: error 35, one API, from 0 to 5.
        ("0012 0063 00000004 ffff 00 02 61 02 31 00", Some("00000004 0023 00000001 0012 0000 0005")),
        // An invalid client name.
        ("0012 0003 00000005 ffff 00 01 02 31 00", Some("00000005 002a")),
    ];
    with_client(move |mut client| {
        for (asked, answer) in asked_and_answer_begins.into_iter().skip(1) {
            let answered = client.ask(&hex(asked)).expect("an answer");
            let begins = hex(answer.unwrap());
            assert_eq!(answered[..begins.len()], begins[..], "{asked}");
        }
        // A text that is longer than its request.
        assert!(client.ask(&hex(asked_and_answer_begins[0].0)).is_none());
    });
}

/// A recorded request with its answer.
struct Exchange {
    connection: usize,
    api: ApiKey,
    version: i16,
    asked: Vec<u8>,
    answered: Bytes,
}

/// Returns the exchanges of a fixture, in the order of their requests.
fn exchanges(text: &str) -> Vec<Exchange> {
    let (mut found, mut open) = (Vec::new(), BTreeMap::new());
    for line in text.lines() {
        let (connection, rest) = line.split_once(' ').unwrap();
        let (direction, bytes) = rest.split_once(' ').unwrap();
        let (connection, bytes): (usize, Vec<u8>) = (connection.parse().unwrap(), hex(bytes));
        let number = |at: usize| i16::from_be_bytes([bytes[at], bytes[at + 1]]);
        if direction == ">" {
            open.insert((connection, bytes[4..8].to_vec()), found.len());
            let (api, version) = (ApiKey::try_from(number(0)).unwrap(), number(2));
            found.push(Exchange { connection, api, version, asked: bytes, answered: Bytes::new() });
        } else if let Some(index) = open.remove(&(connection, bytes[..4].to_vec())) {
            found[index].answered = bytes.into();
        }
    }
    found
}

/// Returns the recorded requests by API.
pub(crate) fn asked_by_clients() -> BTreeMap<i16, Vec<Vec<u8>>> {
    let fixtures = [
        include_str!("fixtures/confluent.hex"),
        include_str!("fixtures/kafka_python.hex"),
        include_str!("fixtures/aio.hex"),
        include_str!("fixtures/kcat.hex"),
    ];
    let mut asked: BTreeMap<i16, Vec<Vec<u8>>> = BTreeMap::new();
    for exchange in fixtures.into_iter().flat_map(exchanges) {
        asked.entry(exchange.api as i16).or_default().push(exchange.asked);
    }
    asked
}

/// Decodes a request with generated code, to its last byte.
fn read_request(exchange: &Exchange) -> RequestKind {
    let Exchange { api, version, .. } = *exchange;
    let mut bytes = Bytes::from(exchange.asked.clone());
    RequestHeader::decode(&mut bytes, api.request_header_version(version)).unwrap();
    let request = RequestKind::decode(api, &mut bytes, version).unwrap();
    assert_eq!(bytes.remaining(), 0, "{api:?} version {version}");
    request
}

/// Decodes an answer with generated code, to its last byte.
fn read_answer(exchange: &Exchange, mut bytes: Bytes) -> ResponseKind {
    let Exchange { api, version, .. } = *exchange;
    let head = ResponseHeader::decode(&mut bytes, api.response_header_version(version)).unwrap();
    assert_eq!(head.correlation_id.to_be_bytes(), exchange.asked[4..8]);
    let answer = ResponseKind::decode(api, &mut bytes, version).unwrap();
    assert_eq!(bytes.remaining(), 0, "the answer of {api:?} version {version} is longer than it says");
    answer
}

/// The codes while a topic or a coordinator is being created, after which clients retry: `LEADER_NOT_AVAILABLE`,
/// `COORDINATOR_LOAD_IN_PROGRESS` and `COORDINATOR_NOT_AVAILABLE`.
const NOT_YET: [i16; 3] = [5, 14, 15];

/// Returns all error codes in an answer, at any depth.
pub(crate) fn error_codes(answer: &impl std::fmt::Debug) -> Vec<i16> {
    let shown = format!("{answer:?}");
    let codes = shown.match_indices("error_code: ").map(|(at, name)| {
        let digits: String = shown[at + name.len()..].chars().take_while(|c| *c == '-' || c.is_ascii_digit()).collect();
        digits.parse().unwrap()
    });
    codes.collect()
}

/// The random values of the recorded node, with those of the current node.
#[derive(Default)]
struct Chosen(BTreeMap<Vec<u8>, Vec<u8>>);

impl Chosen {
    fn learn(&mut self, recorded: &ResponseKind, found: &ResponseKind) {
        let pairs: Vec<(Vec<u8>, Vec<u8>)> = match (recorded, found) {
            (ResponseKind::JoinGroup(old), ResponseKind::JoinGroup(new)) => {
                vec![(old.member_id.as_bytes().to_vec(), new.member_id.as_bytes().to_vec())]
            }
            (ResponseKind::CreateTopics(old), ResponseKind::CreateTopics(new)) => {
                let both = old.topics.iter().zip(&new.topics);
                both.map(|(old, new)| (old.topic_id.into_bytes().into(), new.topic_id.into_bytes().into())).collect()
            }
            (ResponseKind::Metadata(old), ResponseKind::Metadata(new)) => {
                let both = old.topics.iter().zip(&new.topics);
                both.map(|(old, new)| (old.topic_id.into_bytes().into(), new.topic_id.into_bytes().into())).collect()
            }
            // The id is inside of batches with a checksum, so it cannot be replaced there.
            (ResponseKind::InitProducerId(old), ResponseKind::InitProducerId(new)) => {
                assert_eq!(old.producer_id, new.producer_id, "a fresh node gives the same ids");
                Vec::new()
            }
            _ => Vec::new(),
        };
        self.0.extend(pairs.into_iter().filter(|(old, _)| old.iter().any(|byte| *byte != 0)));
    }

    /// Replaces the recorded values in a request. Both have the same length, so nothing else changes.
    fn put_into(&self, request: &[u8]) -> Vec<u8> {
        let mut bytes = request.to_vec();
        for (old, new) in &self.0 {
            assert_eq!(old.len(), new.len());
            while let Some(at) = bytes.windows(old.len()).position(|window| window == old && old != new) {
                bytes[at..at + new.len()].copy_from_slice(new);
            }
        }
        bytes
    }
}

/// Returns the answer to a request, and repeats the request while the node is not ready.
fn settled(client: &mut Client, exchange: &Exchange, asked: &[u8]) -> ResponseKind {
    until_some("the node is ready", || {
        let answer = client.ask(asked).unwrap_or_else(|| panic!("no answer to {:?}", read_request(exchange)));
        let answer = read_answer(exchange, answer);
        (!error_codes(&answer).iter().any(|code| NOT_YET.contains(code))).then_some(answer)
    })
}

/// Replays a session; returns the names of the APIs that it used.
async fn replay(text: &'static str) -> BTreeSet<String> {
    let fixture = Fixture::new().await;
    let address = fixture.address();
    let run = move |_: Client| {
        let (mut connections, mut chosen, mut used) = (BTreeMap::new(), Chosen::default(), BTreeSet::new());
        for exchange in exchanges(text) {
            let asked = chosen.put_into(&exchange.asked);
            let request = read_request(&exchange);
            let client = connections.entry(exchange.connection).or_insert_with(|| Client::connect(address));
            let found = settled(client, &exchange, &asked);
            used.insert(format!("{:?}", exchange.api));
            // The client disconnected before this answer.
            if exchange.answered.is_empty() {
                continue;
            }
            let recorded = read_answer(&exchange, exchange.answered.clone());
            assert_eq!(
                error_codes(&found),
                error_codes(&recorded),
                "{request:?}\nrecorded {recorded:?}\nfound {found:?}"
            );
            chosen.learn(&recorded, &found);
        }
        used
    };
    fixture.client(run).await
}

/// The APIs that every client uses in such a session.
const BY_ALL: [&str; 13] = [
    "ApiVersions",
    "Metadata",
    "Produce",
    "Fetch",
    "ListOffsets",
    "FindCoordinator",
    "JoinGroup",
    "SyncGroup",
    "OffsetCommit",
    "OffsetFetch",
    "LeaveGroup",
    "InitProducerId",
    "Heartbeat",
];

/// The further APIs that administrative clients use.
const BY_ADMINISTRATORS: [&str; 6] =
    ["CreateTopics", "CreatePartitions", "DescribeConfigs", "DescribeGroups", "ListGroups", "DeleteTopics"];

fn assert_used(used: &BTreeSet<String>, due: &[&str]) {
    for api in due {
        assert!(used.contains(*api), "the session does not use {api}: {used:?}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_session_of_confluent_kafka_is_answered_as_it_was() {
    let used = replay(include_str!("fixtures/confluent.hex")).await;
    assert_used(&used, &BY_ALL);
    assert_used(&used, &BY_ADMINISTRATORS);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_session_of_kafka_python_is_answered_as_it_was() {
    let used = replay(include_str!("fixtures/kafka_python.hex")).await;
    assert_used(&used, &BY_ALL);
    assert_used(&used, &BY_ADMINISTRATORS);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_session_of_aiokafka_is_answered_as_it_was() {
    let used = replay(include_str!("fixtures/aio.hex")).await;
    assert_used(&used, &BY_ALL);
    assert_used(&used, &BY_ADMINISTRATORS);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_session_of_kcat_is_answered_as_it_was() {
    assert_used(&replay(include_str!("fixtures/kcat.hex")).await, &BY_ALL);
}
