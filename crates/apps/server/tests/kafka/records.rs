//! Producing and fetching records, over both fronts.

use std::time::{Duration, Instant};

use bytes::Bytes;
use highwater_proto::v1;
use highwater_proto::v1::produce_service_client::ProduceServiceClient;
use highwater_proto::v1::read_service_client::ReadServiceClient;
use highwater_types::batch::{Compression, records};
use kafka_protocol::messages::create_topics_request::{CreatableTopic, CreatableTopicConfig};
use kafka_protocol::messages::{
    CreateTopicsRequest, FetchRequest, FetchResponse, InitProducerIdRequest, ProduceRequest,
};

use super::harness::{Client, Fixture, text, with_client};
use super::requests::{fetch_request, name, produce_request};
use crate::batches::{batch, batch_with, forged, sequenced};

const TOPIC: &str = "orders";

/// Returns the records of each partition in an answer.
fn values(response: &FetchResponse) -> Vec<Vec<Bytes>> {
    let of = |mut stored: Bytes| {
        let mut values = Vec::new();
        while !stored.is_empty() {
            let length = 12 + u32::from_be_bytes(stored[8..12].try_into().unwrap()) as usize;
            let one = stored.split_to(length);
            values.extend(records(one).unwrap().map(|record| record.unwrap().value.unwrap()));
        }
        values
    };
    let partitions = response.responses.iter().flat_map(|topic| &topic.partitions);
    partitions.map(|partition| of(partition.records.clone().expect("empty is not null"))).collect()
}

#[test]
fn what_is_produced_is_fetched_byte_for_byte_in_every_compression() {
    with_client(|mut client| {
        client.create(TOPIC, 1);
        let codecs = [Compression::None, Compression::Gzip, Compression::Snappy, Compression::Lz4, Compression::Zstd];
        for (codec, at) in codecs.into_iter().zip((0..).step_by(2)) {
            let sent = batch_with(&[b"one", b"two"], codec, None);
            assert_eq!(client.produce(TOPIC, 0, sent.clone()), (0, at));
            let fetched = client.call(11, &fetch_request(TOPIC, 0, 1 << 20, &[(0, at)]));
            let partition = &fetched.responses[0].partitions[0];
            assert_eq!((partition.high_watermark, partition.last_stable_offset), (at + 2, at + 2));
            let stored = partition.records.clone().unwrap();
            // The broker only sets the base offset and the leader epoch.
            assert_eq!((&stored[8..12], &stored[16..]), (&sent[8..12], &sent[16..]), "{codec:?}");
            assert_eq!(stored[..8], at.to_be_bytes());
        }
    });
}

#[test]
fn what_nobody_could_read_is_not_stored() {
    const CORRUPT_MESSAGE: i16 = 2;
    with_client(|mut client| {
        client.create(TOPIC, 1);
        for codec in 1_u16..=4 {
            // Plain records that claim to be compressed.
            assert_eq!(
                client.produce(TOPIC, 0, forged(21, &codec.to_be_bytes())),
                (CORRUPT_MESSAGE, -1),
                "codec {codec}"
            );
        }
        assert_eq!(client.produce(TOPIC, 0, batch(&[b"good"])), (0, 0));
    });
}

#[test]
fn a_fetch_waits_for_any_of_its_partitions() {
    with_client(|mut client| {
        client.create(TOPIC, 20);
        let wanted: Vec<(i32, i64)> = (0..20).map(|partition| (partition, 0)).collect();
        let started = Instant::now();
        let empty = client.call(12, &fetch_request(TOPIC, 300, 1 << 20, &wanted));
        assert!(started.elapsed() >= Duration::from_millis(250) && values(&empty).concat().is_empty());
        client.send(12, 3, &fetch_request(TOPIC, 20_000, 1 << 20, &wanted));
        // A waiting fetch blocks only its own connection.
        assert_eq!(client.another().produce(TOPIC, 17, batch(&[b"late"])), (0, 0));
        let started = Instant::now();
        let found = client.receive::<FetchRequest>(12, 3);
        assert!(started.elapsed() < Duration::from_secs(10));
        assert_eq!(values(&found)[17], ["late"]);
    });
}

#[test]
fn a_client_that_does_not_read_holds_up_itself_and_gets_its_answers_in_order() {
    with_client(|mut slow| {
        slow.create(TOPIC, 2);
        let large = vec![7; 600_000];
        for at in 0..3 {
            assert_eq!(slow.produce(TOPIC, 0, batch(&[&large])), (0, at));
        }
        // Far more than the sockets can hold, and more than one connection may have in flight.
        for correlation in 0..100 {
            slow.send(12, correlation, &fetch_request(TOPIC, 0, 1 << 20, &[(0, i64::from(correlation % 3))]));
        }
        let mut other = slow.another();
        for at in 0..20 {
            assert_eq!(other.produce(TOPIC, 1, batch(&[b"quick"])), (0, at));
            assert_eq!(values(&other.call(12, &fetch_request(TOPIC, 0, 1 << 20, &[(1, at)])))[0], ["quick"]);
        }
        for correlation in 0..100 {
            let found = slow.receive::<FetchRequest>(12, correlation);
            assert_eq!(values(&found)[0][0], large, "{correlation}");
        }
    });
}

#[test]
fn every_partition_comes_to_its_turn_within_the_bytes_of_an_answer() {
    with_client(|mut client| {
        client.create(TOPIC, 3);
        let large = vec![b'x'; 4_000];
        for partition in 0..3 {
            assert_eq!(client.produce(TOPIC, partition, batch(&[&large])), (0, 0));
        }
        let wanted = [(0, 0), (1, 0), (2, 0)];
        let mut served = [false; 3];
        for _ in 0..3 {
            // The limit is smaller than a batch, so one whole batch is returned, of another partition each time.
            let found = values(&client.call(12, &fetch_request(TOPIC, 0, 100, &wanted)));
            let with: Vec<usize> = (0..3).filter(|index| !found[*index].is_empty()).collect();
            assert_eq!(with.len(), 1);
            served[with[0]] = true;
        }
        // Other connections also take turns, so three requests need not get three different partitions, but they get
        // more than one.
        assert!(served.iter().filter(|served| **served).count() >= 2, "{served:?}");
        let all = values(&client.call(12, &fetch_request(TOPIC, 0, 1 << 20, &wanted)));
        assert!(all.iter().all(|values| values.len() == 1));
        let out = client.call(12, &fetch_request(TOPIC, 0, 1 << 20, &[(0, 9)]));
        assert_eq!(out.responses[0].partitions[0].error_code, 1, "out of range");
        let none = client.call(12, &fetch_request(TOPIC, 0, 1 << 20, &[(9, 0)]));
        assert_eq!(none.responses[0].partitions[0].error_code, 3, "no such partition");
    });
}

#[test]
fn idempotent_batches_are_stored_once_and_in_order() {
    with_client(|mut client| {
        client.create(TOPIC, 1);
        let given = client.call(4, &InitProducerIdRequest::default().with_transactional_id(None));
        assert_eq!((given.error_code, given.producer_epoch), (0, 0));
        let id = given.producer_id.0;
        // Sent without waiting: the answers arrive in order.
        for sequence in 0..5 {
            client.send(9, sequence, &produce_request(TOPIC, -1, &[(0, sequenced(id, 0, sequence))]));
        }
        for sequence in 0..5 {
            let answer = client.receive::<ProduceRequest>(9, sequence);
            let of_partition = &answer.responses[0].partition_responses[0];
            assert_eq!((of_partition.error_code, of_partition.base_offset), (0, sequence.into()));
        }
        assert_eq!(client.produce(TOPIC, 0, sequenced(id, 0, 2)), (0, 2), "a repetition keeps its offset");
        assert_eq!(client.produce(TOPIC, 0, sequenced(id, 0, 6)).0, 45, "a gap");
        assert_eq!(client.produce(TOPIC, 0, sequenced(id, 1, 0)), (0, 5), "a new epoch begins at 0");
        assert_eq!(client.produce(TOPIC, 0, sequenced(id, 0, 5)).0, 47, "the old one is fenced");
        let refused = client.call(4, &InitProducerIdRequest::default().with_transactional_id(Some(text("t").into())));
        assert_eq!(refused.error_code, 50, "transactions need a timeout");
    });
}

#[test]
fn acks_say_what_is_answered() {
    with_client(|mut client| {
        client.create(TOPIC, 2);
        client.send(9, 1, &produce_request(TOPIC, 0, &[(0, batch(&[b"zero"]))]));
        let one = client.call(9, &produce_request(TOPIC, 1, &[(0, batch(&[b"one"])), (1, batch(&[b"other"]))]));
        let of_partitions = &one.responses[0].partition_responses;
        assert_eq!((of_partitions[0].error_code, of_partitions[0].base_offset), (0, 1), "acks=0 got no answer");
        assert_eq!((of_partitions[1].error_code, of_partitions[1].base_offset), (0, 0));
        let two = client.call(9, &produce_request(TOPIC, 2, &[(0, batch(&[b"two"]))]));
        assert_eq!(two.responses[0].partition_responses[0].error_code, 21);
        // Closing the connection is the only way to report this failure.
        client.send(9, 1, &produce_request(TOPIC, 0, &[(7, batch(&[b"nowhere"]))]));
        assert!(client.answer().is_none());
    });
}

#[test]
fn records_have_the_time_of_the_node_where_the_topic_says_so() {
    with_client(|mut client| {
        let setting = CreatableTopicConfig::default().with_name(text("message.timestamp.type"));
        let setting = setting.with_value(Some(text("LogAppendTime")));
        let topic = CreatableTopic::default().with_name(name(TOPIC)).with_num_partitions(1).with_replication_factor(1);
        let topic = topic.with_configs(vec![setting]);
        let created = client.call(7, &CreateTopicsRequest::default().with_topics(vec![topic]).with_timeout_ms(5_000));
        assert_eq!(created.topics[0].error_code, 0, "{created:?}");
        let told = |client: &mut Client, batch: Bytes| {
            let answer = client.call(9, &produce_request(TOPIC, -1, &[(0, batch)]));
            let stored = &answer.responses[0].partition_responses[0];
            assert_eq!(stored.error_code, 0);
            stored.log_append_time_ms
        };
        // The producer's timestamps are in the first seconds of 1970.
        let first = told(&mut client, batch(&[b"one", b"two"]));
        let second = told(&mut client, batch_with(&[b"three"], Compression::Zstd, None));
        assert!(first > 1_700_000_000_000 && second >= first, "{first} {second}");
        let fetched = client.call(11, &fetch_request(TOPIC, 0, 1 << 20, &[(0, 0)]));
        assert_eq!(values(&fetched)[0], ["one", "two", "three"]);
        let stored = fetched.responses[0].partitions[0].records.clone().unwrap();
        let length = 12 + u32::from_be_bytes(stored[8..12].try_into().unwrap()) as usize;
        let of_first: Vec<_> =
            records(stored.slice(..length)).unwrap().map(|one| one.unwrap().timestamp.as_ms()).collect();
        assert_eq!(of_first, [first, first]);
        // Lookups by time use the node's timestamps as well.
        let mut find = |timestamp| client.find_offset(7, TOPIC, 0, timestamp);
        assert_eq!((find(first), find(second + 1)), ((0, first), (-1, -1)));
    });
}

#[test]
fn offsets_are_found_by_time_and_at_both_ends() {
    with_client(|mut client| {
        client.create(TOPIC, 1);
        client.produce(TOPIC, 0, batch(&[b"at 1000", b"at 1001", b"at 1002"]));
        client.produce(TOPIC, 0, batch(&[b"at 1000 again"]));
        let mut find = |timestamp| client.find_offset(10, TOPIC, 0, timestamp);
        assert_eq!((find(-2), find(-1), find(-4), find(-5)), ((0, -1), (4, -1), (0, -1), (-1, -1)));
        assert_eq!((find(0), find(1_001), find(1_003)), ((0, 1_000), (1, 1_001), (-1, -1)));
        assert_eq!(find(-3), (2, 1_002), "the newest");
    });
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn both_fronts_serve_the_same_records() {
    let fixture = Fixture::new().await;
    fixture
        .client(|mut client| {
            client.create(TOPIC, 1);
            assert_eq!(client.produce(TOPIC, 0, batch(&[b"by Kafka"])), (0, 0));
        })
        .await;
    let url = format!("http://{}", fixture.server.address());
    let request = v1::ReadRequest {
        topic: TOPIC.to_owned(),
        from: Some(v1::Position { at: Some(v1::position::At::Offset(0)) }),
        form: v1::Form::Records.into(),
        ..Default::default()
    };
    let read = ReadServiceClient::connect(url.clone()).await.unwrap().read(request).await.unwrap().into_inner();
    assert_eq!(
        (&read.records[0].value.clone().unwrap()[..], read.records[0].timestamp_ms),
        (&b"by Kafka"[..], Some(1_000))
    );
    let header = v1::Header { name: "h".to_owned(), value: Some(Bytes::from_static(b"1")) };
    let record = v1::Record {
        key: Some(Bytes::from_static(b"k")),
        value: Some(Bytes::from_static(b"by gRPC")),
        timestamp_ms: Some(5),
        headers: vec![header],
        ..Default::default()
    };
    let payload = v1::produce_request::Payload::Records(v1::PlainRecords { records: vec![record] });
    let request = v1::ProduceRequest {
        topic: TOPIC.to_owned(),
        acks: v1::Acks::Quorum.into(),
        payload: Some(payload),
        ..Default::default()
    };
    ProduceServiceClient::connect(url).await.unwrap().produce(request).await.unwrap();
    fixture
        .client(|mut client| {
            let fetched = client.call(12, &fetch_request(TOPIC, 0, 1 << 20, &[(0, 1)]));
            let stored = fetched.responses[0].partitions[0].records.clone().unwrap();
            let record = records(stored).unwrap().next().unwrap().unwrap();
            assert_eq!((record.key.unwrap(), record.value.unwrap()), ("k".into(), "by gRPC".into()));
            assert_eq!((record.timestamp.as_ms(), record.headers.len()), (5, 1));
        })
        .await;
}
