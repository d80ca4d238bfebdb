//! Quotas over Kafka's protocol: a client that uses more than its share is told to pause, and its connection rests.

use std::time::{Duration, Instant};

use kafka_protocol::messages::alter_client_quotas_request::{EntityData, EntryData, OpData};
use kafka_protocol::messages::{AlterClientQuotasRequest, DescribeClientQuotasRequest};

use super::harness::{Client, text, with_client};
use super::requests::{fetch_request, produce_request};
use crate::batches::batch;

const LIMIT: f64 = 2_000.0;

/// Sets or removes a limit of the client of these tests; returns the error code.
pub(super) fn limit(client: &mut Client, kind: &str, name: &str, is_removed: bool) -> i16 {
    let entity = EntityData::default().with_entity_type(text("client-id")).with_entity_name(Some(text("witness")));
    let change = OpData::default().with_key(text(kind)).with_value(LIMIT).with_remove(is_removed);
    let entity = if name.is_empty() { vec![entity] } else { vec![entity.with_entity_type(text(name))] };
    let entry = EntryData::default().with_entity(entity).with_ops(vec![change]);
    client.call(1, &AlterClientQuotasRequest::default().with_entries(vec![entry])).entries[0].error_code
}

/// Checks that the client has to pause for about a second, and that its connection rests as long.
fn rests(client: &mut Client, throttle_ms: i32, why: &str) {
    assert!((500..=2_500).contains(&throttle_ms), "{why}: {throttle_ms} ms");
    let began = Instant::now();
    client.call(1, &DescribeClientQuotasRequest::default());
    assert!(began.elapsed() > Duration::from_millis(400), "{why}: the connection goes on after {:?}", began.elapsed());
}

#[test]
fn a_client_that_uses_more_than_its_quota_pauses() {
    with_client(|mut client| {
        client.create("t", 1);
        let value = vec![b'x'; 3_900];
        let produce = |client: &mut Client| client.call(11, &produce_request("t", -1, &[(0, batch(&[&value]))]));
        assert_eq!(produce(&mut client).throttle_time_ms, 0, "there is no quota yet");

        assert_eq!(limit(&mut client, "producer_byte_rate", "", false), 0);
        let answer = produce(&mut client);
        assert_eq!(answer.responses[0].partition_responses[0].error_code, 0, "it is stored");
        rests(&mut client, answer.throttle_time_ms, "produce");
        assert_eq!(limit(&mut client, "producer_byte_rate", "", true), 0);
        assert_eq!(produce(&mut client).throttle_time_ms, 0);

        assert_eq!(limit(&mut client, "consumer_byte_rate", "", false), 0);
        let answer = client.call(12, &fetch_request("t", 0, 1 << 20, &[(0, 2)]));
        assert!(answer.responses[0].partitions[0].records.as_ref().is_some_and(|records| !records.is_empty()));
        rests(&mut client, answer.throttle_time_ms, "fetch");

        let described = client.call(1, &DescribeClientQuotasRequest::default()).entries.unwrap();
        let values: Vec<_> = described[0].values.iter().map(|value| (value.key.as_str(), value.value)).collect();
        assert_eq!((described.len(), values), (1, vec![("consumer_byte_rate", LIMIT)]));
        for (kind, name) in [("request_percentage", ""), ("connection_creation_rate", ""), ("request_rate", "group")] {
            assert_eq!(limit(&mut client, kind, name, false), 42, "{kind} of '{name}'");
        }
    });
}

#[test]
fn a_fetch_is_no_larger_than_the_quota_allows_and_empty_while_the_client_owes_much() {
    with_client(|mut client| {
        client.create("t", 1);
        for bytes in [900, 900, 900, 900, 200_000] {
            client.call(11, &produce_request("t", -1, &[(0, batch(&[&vec![b'x'; bytes]]))]));
        }
        assert_eq!(limit(&mut client, "consumer_byte_rate", "", false), 0);
        // Each on a new connection, which does not wait for the pause of the previous one.
        let fetch = |offset| {
            let answer = client.another().call(12, &fetch_request("t", 0, 1 << 20, &[(0, offset)]));
            let partition = &answer.responses[0].partitions[0];
            assert_eq!(partition.error_code, 0);
            (partition.records.as_ref().map_or(0, |records| records.len()), answer.throttle_time_ms)
        };
        assert!((900..=2_000).contains(&fetch(0).0));
        assert!(fetch(4).0 > 200_000, "a larger batch is not refused for ever");
        let (bytes, throttle_ms) = fetch(0);
        assert!(bytes == 0 && throttle_ms > 5_000, "{bytes} bytes, {throttle_ms} ms");
    });
}
