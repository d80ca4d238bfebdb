//! A share consumer without membership, which the leader of a partition does not ask for.

use bytes::Bytes;
use highwater_types::batch::records;
use kafka_protocol::messages::share_acknowledge_request::{
    AcknowledgePartition, AcknowledgeTopic, AcknowledgementBatch,
};
use kafka_protocol::messages::share_fetch_request::{FetchPartition, FetchTopic};
use kafka_protocol::messages::{
    RequestHeader, ShareAcknowledgeRequest, ShareAcknowledgeResponse, ShareFetchRequest, ShareFetchResponse,
};
use kafka_protocol::protocol::{Decodable, Encodable, Request};
use uuid::Uuid;

use crate::kafka::harness::{Client, text, until_some};
use crate::users::GROUP;

pub(crate) const ACCEPT: i8 = 1;
pub(crate) const RELEASE: i8 = 2;
pub(crate) const REJECT: i8 = 3;
pub(crate) const RENEW: i8 = 4;

/// The first offset, the last offset and the delivery count.
pub(crate) type Acquired = (i64, i64, i16);

pub(crate) struct Consumer {
    pub(crate) client: Client,
    pub(crate) epoch: i32,
    pub(crate) version: i16,
    /// Its next fetch.
    pub(crate) request: ShareFetchRequest,
    pub(crate) mode: u8,
    pub(crate) renews: bool,
}

impl Consumer {
    pub(crate) fn new(client: Client, member: &str, topic: Uuid, partitions: i32) -> Self {
        let partitions = (0..partitions).map(|index| FetchPartition::default().with_partition_index(index));
        let topic = FetchTopic::default().with_topic_id(topic).with_partitions(partitions.collect());
        let request =
            ShareFetchRequest::default().with_group_id(Some(text(GROUP).into())).with_member_id(Some(text(member)));
        let request = request.with_topics(vec![topic]).with_max_records(500).with_min_bytes(1);
        Self { client, epoch: 0, version: 2, request, mode: 0, renews: false }
    }

    /// Returns a consumer of partition 0 whose group has its start there.
    pub(crate) fn open(client: &Client, member: &str, topic: Uuid) -> Self {
        let mut consumer = Self::new(client.another(), member, topic, 1);
        consumer.start();
        consumer
    }

    /// Fetches until no partition has an error.
    pub(crate) fn start(&mut self) {
        until_some("the partitions are served", || {
            let answer = self.fetch();
            assert_eq!((answer.error_code, acquired(&answer)), (0, vec![]));
            answer.responses[0].partitions.iter().all(|partition| partition.error_code == 0).then_some(())
        });
    }

    /// The generated code has only version 1. Version 2 adds fields behind those of a fixed size.
    fn send<Q: Request>(&mut self, request: &Q, fixed_bytes: usize, added: &[u8]) {
        let (mut head, mut body) = (Vec::new(), Vec::new());
        let header = RequestHeader::default().with_request_api_key(Q::KEY).with_request_api_version(self.version);
        header.with_client_id(Some(text("witness"))).encode(&mut head, 2).unwrap();
        request.encode(&mut body, 1).unwrap();
        let group_end = usize::from(body[0].max(1));
        let (before, after) = body.split_at(group_end + usize::from(body[group_end].max(1)) + fixed_bytes);
        self.client.frame(&[&head[..], before, if self.version == 2 { added } else { &[] }, after].concat());
        self.epoch += 1;
    }

    pub(crate) fn send_fetch(&mut self) {
        self.send(&self.request.clone().with_share_session_epoch(self.epoch), 24, &[self.mode, self.renews.into()]);
    }

    pub(crate) fn receive(&mut self) -> ShareFetchResponse {
        self.client.receive::<ShareFetchRequest>(1, 0)
    }

    pub(crate) fn fetch(&mut self) -> ShareFetchResponse {
        self.send_fetch();
        self.receive()
    }

    /// Fetches until there are records.
    pub(crate) fn poll(&mut self) -> Vec<Acquired> {
        until_some("records are delivered", || Some(acquired(&self.fetch())).filter(|found| !found.is_empty()))
    }

    /// Acknowledges records of partition 0; returns the error of the request, or else that of the partition.
    pub(crate) fn ack(&mut self, batches: &[(i64, i64, &[i8])]) -> i16 {
        let batches = batches.iter().map(|(first, last, types)| {
            AcknowledgementBatch::default()
                .with_first_offset(*first)
                .with_last_offset(*last)
                .with_acknowledge_types(types.to_vec())
        });
        let partition = AcknowledgePartition::default().with_acknowledgement_batches(batches.collect());
        let topic =
            AcknowledgeTopic::default().with_topic_id(self.request.topics[0].topic_id).with_partitions(vec![partition]);
        let request = ShareAcknowledgeRequest::default()
            .with_group_id(self.request.group_id.clone())
            .with_member_id(self.request.member_id.clone());
        self.send(&request.with_share_session_epoch(self.epoch).with_topics(vec![topic]), 4, &[self.renews.into()]);
        let mut body = self.client.answer().unwrap()[5..].to_vec();
        let code = i16::from_be_bytes([body[4], body[5]]);
        if code != 0 {
            return code;
        }
        if self.version == 2 {
            assert_ne!(body.drain(7..11).as_slice(), [0; 4], "the duration of a lock");
        }
        ShareAcknowledgeResponse::decode(&mut Bytes::from(body), 1).unwrap().responses[0].partitions[0].error_code
    }
}

/// Returns what was acquired in all partitions, and checks that the answer has each of these records once.
pub(crate) fn acquired(answer: &ShareFetchResponse) -> Vec<Acquired> {
    let mut found = Vec::new();
    for partition in answer.responses.iter().flat_map(|topic| &topic.partitions) {
        let (mut rest, mut offsets) = (partition.records.clone().unwrap(), Vec::new());
        while !rest.is_empty() {
            let batch = rest.split_to(12 + u32::from_be_bytes(rest[8..12].try_into().unwrap()) as usize);
            offsets.extend(records(batch).unwrap().map(|record| record.unwrap().offset.to_wire()));
        }
        assert!(offsets.is_sorted_by(|one, next| one < next), "{offsets:?}");
        for range in &partition.acquired_records {
            assert!(
                (range.first_offset..=range.last_offset).all(|offset| offsets.binary_search(&offset).is_ok()),
                "{range:?}"
            );
            found.push((range.first_offset, range.last_offset, range.delivery_count));
        }
    }
    found
}
