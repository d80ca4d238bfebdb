//! Version 10 of `OffsetCommit` and `OffsetFetch`, which name topics by their ids. The generated code can read their
//! answers, but not write the requests.

use kafka_protocol::messages::{OffsetCommitRequest, OffsetFetchRequest};
use kafka_protocol::protocol::Request;
use uuid::Uuid;

use super::harness::Client;

const GROUP: &[u8] = b"\x06by-id";
const MINUS_ONE: &[u8] = &[0xff; 4];

fn call<Q: Request>(client: &mut Client, body: &[&[u8]]) -> Q::Response {
    let version_and_correlation = [0, 10, 0, 0, 0, 7];
    client.frame(&[&Q::KEY.to_be_bytes()[..], &version_and_correlation, &[0; 3], &body.concat()].concat());
    client.receive::<Q>(10, 7)
}

/// Commits the offset 5 without being a member; returns the error code.
fn commit(client: &mut Client, topic: Uuid, partition: i32) -> i16 {
    let offset = [&partition.to_be_bytes(), &5_i64.to_be_bytes()[..], MINUS_ONE, &[0]].concat();
    let answer =
        call::<OffsetCommitRequest>(client, &[GROUP, MINUS_ONE, &[1, 0, 2], topic.as_bytes(), &[2], &offset, &[0; 3]]);
    assert_eq!(answer.topics[0].topic_id, topic);
    answer.topics[0].partitions[0].error_code
}

/// Asks for partition 1 of a topic, or for all topics; returns the first topic, offset and error code.
fn fetch(client: &mut Client, topic: Option<Uuid>) -> (Uuid, i64, i16) {
    let topics = topic.map_or(vec![0], |topic| [&[2][..], topic.as_bytes(), &[2, 0, 0, 0, 1, 0]].concat());
    let answer = call::<OffsetFetchRequest>(client, &[&[2], GROUP, &[0], MINUS_ONE, &topics, &[0; 3]]);
    let topic = &answer.groups[0].topics[0];
    (topic.topic_id, topic.partitions[0].committed_offset, topic.partitions[0].error_code)
}

/// Calls both APIs about a topic with two partitions, and about one that does not exist.
pub(super) fn ask(client: &mut Client, topic: Uuid) {
    let unknown = Uuid::from_u128(7);
    assert_eq!([commit(client, topic, 1), commit(client, topic, 9), commit(client, unknown, 1)], [0, 3, 100]);
    assert_eq!([fetch(client, Some(topic)), fetch(client, None)], [(topic, 5, 0); 2]);
    assert_eq!(fetch(client, Some(unknown)), (unknown, -1, 100));
}
