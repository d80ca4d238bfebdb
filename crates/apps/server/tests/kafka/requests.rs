//! Requests that several tests send.

use bytes::Bytes;
use kafka_protocol::messages::create_topics_request::CreatableTopic;
use kafka_protocol::messages::fetch_request::{FetchPartition, FetchTopic};
use kafka_protocol::messages::list_offsets_request::{ListOffsetsPartition, ListOffsetsTopic};
use kafka_protocol::messages::metadata_request::MetadataRequestTopic;
use kafka_protocol::messages::produce_request::{PartitionProduceData, TopicProduceData};
use kafka_protocol::messages::{
    BrokerId, CreateTopicsRequest, FetchRequest, ListOffsetsRequest, MetadataRequest, MetadataResponse, ProduceRequest,
    TopicName,
};
use uuid::Uuid;

use super::harness::{Client, text};

pub(crate) fn name(topic: &str) -> TopicName {
    TopicName(text(topic))
}

/// Returns a request to store batches, each in its partition.
pub(crate) fn produce_request(topic: &str, acks: i16, batches: &[(i32, Bytes)]) -> ProduceRequest {
    let data = batches.iter().map(|(partition, batch)| {
        PartitionProduceData::default().with_index(*partition).with_records(Some(batch.clone()))
    });
    let topic = TopicProduceData::default().with_name(name(topic)).with_partition_data(data.collect());
    ProduceRequest::default().with_acks(acks).with_timeout_ms(30_000).with_topic_data(vec![topic])
}

/// Returns a request for the records of partitions, each from its offset on.
pub(crate) fn fetch_request(topic: &str, wait_ms: i32, bytes_max: i32, partitions: &[(i32, i64)]) -> FetchRequest {
    let wanted = partitions.iter().map(|(partition, offset)| {
        let wanted = FetchPartition::default().with_partition(*partition).with_fetch_offset(*offset);
        wanted.with_partition_max_bytes(bytes_max)
    });
    let topic = FetchTopic::default().with_topic(name(topic)).with_partitions(wanted.collect());
    let request = FetchRequest::default().with_max_wait_ms(wait_ms).with_min_bytes(1);
    request.with_max_bytes(bytes_max).with_topics(vec![topic])
}

impl Client {
    /// Creates a topic with one replica; returns its id.
    pub(crate) fn create(&mut self, topic: &str, partitions: i32) -> Uuid {
        self.create_replicated(topic, partitions, 1)
    }

    pub(crate) fn create_replicated(&mut self, topic: &str, partitions: i32, replicas: i16) -> Uuid {
        let topic = CreatableTopic::default().with_name(name(topic)).with_num_partitions(partitions);
        let request = CreateTopicsRequest::default().with_topics(vec![topic.with_replication_factor(replicas)]);
        let created = self.call(7, &request).topics.remove(0);
        assert_eq!(created.error_code, 0, "{created:?}");
        created.topic_id
    }

    /// Stores a batch; returns the error code and the base offset.
    pub(crate) fn produce(&mut self, topic: &str, partition: i32, batch: Bytes) -> (i16, i64) {
        let answer = self.call(9, &produce_request(topic, -1, &[(partition, batch)]));
        let stored = &answer.responses[0].partition_responses[0];
        assert_eq!(stored.index, partition);
        (stored.error_code, stored.base_offset)
    }

    /// Looks up an offset by a timestamp, or by the number of one end of the log; returns it with its timestamp.
    pub(crate) fn find_offset(&mut self, version: i16, topic: &str, partition: i32, timestamp: i64) -> (i64, i64) {
        let asked = ListOffsetsPartition::default().with_partition_index(partition).with_timestamp(timestamp);
        let topic = ListOffsetsTopic::default().with_name(name(topic)).with_partitions(vec![asked]);
        let request = ListOffsetsRequest::default().with_replica_id(BrokerId(-1)).with_topics(vec![topic]);
        let answer = self.call(version, &request);
        let found = &answer.topics[0].partitions[0];
        assert_eq!(found.error_code, 0, "version {version}: {found:?}");
        (found.offset, found.timestamp)
    }

    /// Requests the metadata of a topic, which creates the topic if it is missing.
    pub(crate) fn metadata(&mut self, version: i16, topic: &str) -> MetadataResponse {
        let topic = MetadataRequestTopic::default().with_name(Some(name(topic)));
        self.call(version, &MetadataRequest::default().with_topics(Some(vec![topic])))
    }
}
