//! Requests of broken and hostile clients: each gets an error or ends its connection, and has no other effect.

use std::time::Instant;

use bytes::Bytes;
use highwater_tests::wait::until;
use kafka_protocol::messages::ApiVersionsRequest;

use super::harness::{Client, Fixture, with_client};
use super::requests::produce_request;
use crate::batches::batch;

/// Returns a request header: key, version, correlation id, and no client id.
pub(super) fn head(key: i16, version: i16) -> Vec<u8> {
    [&key.to_be_bytes()[..], &version.to_be_bytes(), &[0, 0, 0, 9], &[0xff, 0xff]].concat()
}

fn is_well(client: &mut Client) {
    assert_eq!(client.call(0, &ApiVersionsRequest::default()).error_code, 0);
}

#[test]
fn lengths_that_cannot_be_end_the_connection() {
    with_client(|mut well| {
        for length in [0, -1, 1, 7, i32::MIN, i32::MAX, 101 << 20] {
            let mut client = well.another();
            client.write(&i32::to_be_bytes(length));
            assert!(client.answer().is_none(), "{length}");
        }
        // Too long for a request without records.
        let mut client = well.another();
        client.write(&[&i32::to_be_bytes(9 << 20)[..], &[0, 3]].concat());
        assert!(client.answer().is_none());
        is_well(&mut well);
    });
}

#[test]
fn lengths_inside_a_request_are_held_against_what_came() {
    with_client(|mut well| {
        // The key, an old version and a flexible version of APIs whose requests begin with an array or a text.
        let first = [(3, 1, 12), (0, 3, 9), (19, 2, 7), (20, 1, 6), (21, 0, 2), (32, 1, 4), (33, 0, 2)];
        let more = [(35, 1, 4), (37, 0, 3), (44, 0, 1)];
        for (key, old, flexible) in first.into_iter().chain(more) {
            for length in [0x7fff_ffff_i32, 0x7fff, -2, i32::MIN, 1_000] {
                let mut client = well.another();
                let body = [head(key, old), length.to_be_bytes().to_vec(), vec![0; 3]].concat();
                assert!(client.ask(&body).is_none(), "{key} v{old} {length}");
                let mut client = well.another();
                let compact = [0xff, 0xff, 0xff, 0xff, 0x0f];
                let body = [head(key, flexible), vec![0], compact.to_vec(), vec![0; 3]].concat();
                assert!(client.ask(&body).is_none(), "{key} v{flexible}");
            }
        }
        // A valid request, cut at every position.
        let good = [head(3, 1), vec![0, 0, 0, 2, 0, 1, b'a', 0, 1, b'b']].concat();
        for end in 8..good.len() {
            assert!(well.another().ask(&good[..end]).is_none(), "{end}");
        }
        // Endless tagged fields, and a header with the other encoding.
        let mut client = well.another();
        assert!(client.ask(&[head(3, 12), vec![0xff, 0xff, 0xff, 0xff, 0x0f]].concat()).is_none());
        is_well(&mut well);
    });
}

#[test]
fn what_is_not_served_ends_the_connection() {
    with_client(|mut well| {
        for (key, version) in [(999, 0), (-1, 0), (3, 99), (3, -1), (0, 2), (0, 14), (24, 0)] {
            assert!(well.another().ask(&head(key, version)).is_none(), "{key} v{version}");
        }
        is_well(&mut well);
    });
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn half_a_request_and_silence_ends_the_connection_and_nothing_is_held() {
    let fixture = Fixture::new().await;
    let run = move |mut client: Client| {
        let started = Instant::now();
        client.write(&[&i32::to_be_bytes(1 << 20)[..], &head(0, 9)].concat());
        assert!(client.answer().is_none());
        assert!((8..19).contains(&started.elapsed().as_secs()), "{:?}", started.elapsed());
    };
    fixture.client(run).await;
    let budget = fixture.server.produce_budget();
    until("all permits are released", async || budget.available() == budget.total()).await;
}

#[test]
fn bad_batches_are_refused_one_by_one() {
    with_client(|mut client| {
        assert_eq!(client.metadata(9, "auto").topics[0].error_code, 0, "created by the request");
        let good = batch(&[b"one"]);
        let with = |at: usize, byte: u8| {
            let mut bytes = good.to_vec();
            bytes[at] ^= byte;
            Bytes::from(bytes)
        };
        let cases: [(&str, Option<Bytes>, i16); 8] = [
            ("a wrong checksum", Some(with(20, 1)), 2),
            ("damaged records", Some(with(65, 1)), 2),
            ("magic 0", Some(with(16, 2)), 87),
            ("magic 1", Some(with(16, 3)), 87),
            ("two batches", Some([&good[..], &good].concat().into()), 87),
            ("nothing", Some(Bytes::new()), 87),
            ("null", None, 87),
            ("too large", Some(batch(&[&vec![0; 2 << 20]])), 10),
        ];
        for (what, records, code) in cases {
            let mut request = produce_request("auto", -1, &[(0, Bytes::new())]);
            request.topic_data[0].partition_data[0].records = records;
            let answer = client.call(9, &request);
            let refused = &answer.responses[0].partition_responses[0];
            assert_eq!((refused.error_code, refused.base_offset), (code, -1), "{what}");
            assert!(refused.error_message.is_some(), "{what}");
        }
        is_well(&mut client);
    });
}
