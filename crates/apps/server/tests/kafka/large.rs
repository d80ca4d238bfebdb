//! Produce requests that are larger than one connection may keep in memory: each batch gets its own answer, up to
//! Kafka's limit for a request.

use bytes::Bytes;

use super::harness::{Client, Fixture};
use super::requests::produce_request;
use crate::batches::batch;

const MIB: usize = 1 << 20;

/// Produces a batch to each partition; returns the error codes.
fn produce(client: &mut Client, version: i16, batches: &[Bytes]) -> Vec<i16> {
    let batches: Vec<_> = (0..).zip(batches.iter().cloned()).collect();
    let mut request = produce_request("t", -1, &batches);
    request.topic_data[0].topic_id = client.metadata(12, "t").topics[0].topic_id;
    let answer = client.call(version, &request);
    answer.responses[0].partition_responses.iter().map(|partition| partition.error_code).collect()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_batch_that_is_too_large_is_refused_and_the_others_are_stored() {
    // With little memory, the large batches are never kept; with more memory, they are kept and then rejected.
    for memory in ["64MiB", "1GiB"] {
        let fixture = Fixture::with(&[("limits.memory_bytes", memory)]).await;
        let run = |mut client: Client| {
            client.create("t", 4);
            let (small, large) = (batch(&[b"small"]), Bytes::from(vec![0; 45 * MIB]));
            for version in [8, 9, 13] {
                let codes =
                    produce(&mut client, version, &[small.clone(), large.clone(), large.clone(), small.clone()]);
                assert_eq!(codes, [0, 10, 10, 0], "version {version}");
            }
            assert_eq!(produce(&mut client, 9, &[small]), [0], "the connection stays open");
        };
        fixture.client(run).await;
        let budget = fixture.server.produce_budget();
        assert_eq!(budget.available(), budget.total());
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn more_batches_than_the_node_has_room_for_are_stored_over_several_requests() {
    let fixture = Fixture::with(&[("limits.memory_bytes", "64MiB")]).await;
    let run = |mut client: Client| {
        client.create("t", 20);
        let all = vec![batch(&[&vec![7; MIB - 100]]); 20];
        let codes = produce(&mut client, 9, &all);
        let stored = codes.iter().filter(|code| **code == 0).count();
        assert!((10..20).contains(&stored), "{codes:?}");
        assert!(codes[stored..].iter().all(|code| *code == 7), "clients retry after this code: {codes:?}");
        assert_eq!(produce(&mut client, 9, &all[stored..]), vec![0; 20 - stored]);
    };
    fixture.client(run).await;
}
