//! The command line on a topic with transactions.

use std::io::{BufRead as _, BufReader, Read as _, Write as _};
use std::net::TcpStream;

use highwater_client::Bytes;
use highwater_types::batch::{BatchBuilder, Compression, NO_HEADERS, ProducerStamp, ValidBatch};
use highwater_types::{ProducerEpoch, ProducerId, Sequence, Timestamp};
use kafka_protocol::messages::produce_request::{PartitionProduceData, TopicProduceData};
use kafka_protocol::messages::{InitProducerIdRequest, ProduceRequest, RequestHeader, ResponseHeader};
use kafka_protocol::protocol::{Decodable, Encodable, HeaderVersion, Request, StrBytes};

use super::*;

fn call<Q: Request>(fixture: &Fixture, version: i16, request: &Q) -> Q::Response {
    let (mut stream, mut bytes) = (TcpStream::connect(fixture.address("Kafka")).unwrap(), Vec::new());
    let head = RequestHeader::default().with_request_api_key(Q::KEY).with_request_api_version(version);
    head.encode(&mut bytes, Q::header_version(version)).unwrap();
    request.encode(&mut bytes, version).unwrap();
    stream.write_all(&[&u32::try_from(bytes.len()).unwrap().to_be_bytes()[..], &bytes].concat()).unwrap();
    let mut length = [0; 4];
    stream.read_exact(&mut length).unwrap();
    let mut answer = vec![0; u32::from_be_bytes(length) as usize];
    stream.read_exact(&mut answer).unwrap();
    let mut answer = Bytes::from(answer);
    ResponseHeader::decode(&mut answer, Q::Response::header_version(version)).unwrap();
    Q::Response::decode(&mut answer, version).unwrap()
}

/// Writes one record to the topic `t` in the transaction `stuck`, and leaves that open.
fn open_transaction(fixture: &Fixture) {
    let id = || Some(StrBytes::from_static_str("stuck").into());
    let init = InitProducerIdRequest::default().with_transactional_id(id()).with_transaction_timeout_ms(600_000);
    let mut started = call(fixture, 5, &init);
    until("the producer starts", || {
        started = call(fixture, 5, &init);
        started.error_code == 0
    });
    let (producer, epoch) = (ProducerId::new(started.producer_id.0), ProducerEpoch::new(started.producer_epoch));
    let mut batch = BatchBuilder::new(Compression::None);
    batch.append(Timestamp::from_ms(1), None, Some(b"open"), NO_HEADERS).unwrap();
    let batch = ValidBatch::check(batch.finish().unwrap(), usize::MAX).unwrap();
    let batch = batch.in_transaction(ProducerStamp { id: producer, epoch, first_sequence: Sequence::new(0) });
    let partition = PartitionProduceData::default().with_records(Some(batch.into_bytes()));
    let topic = TopicProduceData::default().with_name(StrBytes::from_static_str("t").into());
    let request = ProduceRequest::default().with_acks(-1).with_timeout_ms(30_000).with_transactional_id(id());
    let answer = call(fixture, 12, &request.with_topic_data(vec![topic.with_partition_data(vec![partition])]));
    assert_eq!(answer.responses[0].partition_responses[0].error_code, 0);
}

#[test]
fn an_open_transaction_is_named_and_an_aborted_one_is_not_counted() {
    let fixture = Fixture::new();
    fixture.topic("t");
    fixture.produce("t", b"first\nbefore\n");
    open_transaction(&fixture);
    fixture.produce("t", b"behind\n");
    let readers = [&[][..], &["--group", "g"]].map(|group| {
        let mut reader = fixture.spawn(&[&["consume", "t", "--exit-at-end"], group].concat());
        let mut remarks = BufReader::new(reader.stderr.as_mut().unwrap()).lines().map(Result::unwrap);
        assert!(remarks.any(|line| line.starts_with("transaction 'stuck' has been open")));
        reader
    });
    assert!(fixture.text(&["topic", "describe", "t"]).contains("transaction 'stuck' has been open"));
    assert_eq!(fixture.json(&["topic", "describe", "t"])["partitions"][0]["open_transaction"]["first_offset"], 2);

    fixture.run(&["transaction", "abort", "stuck", "--yes"]).ok();
    for reader in readers {
        assert_eq!(reader.wait_with_output().unwrap().stdout, b"first\nbefore\nbehind\n");
    }
    assert_eq!(fixture.text(&["consume", "t", "--offset", "-2", "--exit-at-end"]), "before\nbehind\n");
    assert_eq!(fixture.json(&["topic", "list"])[0]["records"], 3);
}
