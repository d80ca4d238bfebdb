//! A refused batch names its invalid records.

use highwater_types::Timestamp;
use highwater_types::batch::{BatchBuilder, Compression, NO_HEADERS};
use kafka_protocol::messages::create_topics_request::CreatableTopicConfig;

use super::assignments::creation;
use super::harness::{Client, text, with_client};
use super::requests::produce_request;

const FAR_AHEAD: i64 = 1 << 50;

/// Produces records with or without a key, at these times. Returns the error code and the records that are named.
fn produce(client: &mut Client, compression: Compression, records: &[(bool, i64)]) -> (i16, Vec<i32>) {
    let mut builder = BatchBuilder::new(compression);
    for (has_key, ms) in records {
        builder.append(Timestamp::from_ms(*ms), has_key.then_some(b"k"), Some(b"v"), NO_HEADERS).unwrap();
    }
    let answer = client.call(9, &produce_request("t", -1, &[(0, builder.finish().unwrap())]));
    let told = &answer.responses[0].partition_responses[0];
    (told.error_code, told.record_errors.iter().map(|record| record.batch_index).collect())
}

#[test]
fn every_record_without_a_key_or_from_the_future_is_named() {
    with_client(|mut client| {
        let mut request = creation("t", &[(0, &[1])]);
        let policy = CreatableTopicConfig::default().with_name(text("cleanup.policy"));
        request.topics[0].configs.push(policy.with_value(Some(text("compact"))));
        assert_eq!(client.call(7, &request).topics[0].error_code, 0);
        for compression in [Compression::None, Compression::Lz4] {
            let mut named = |records: &[(bool, i64)]| produce(&mut client, compression, records);
            assert_eq!(named(&[(false, 1), (true, 1), (false, 1)]), (87, vec![0, 2]));
            assert_eq!(named(&[(false, 1), (true, FAR_AHEAD), (true, 1), (false, FAR_AHEAD)]), (32, vec![0, 1, 3]));
            assert_eq!(named(&vec![(false, 1); 10_001]), (87, (0..10_000).collect()));
        }
        assert_eq!(client.find_offset(7, "t", 0, -1).0, 0, "nothing is stored");
    });
}
