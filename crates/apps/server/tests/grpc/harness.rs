//! A server for each test, and its clients.

use bytes::Bytes;
use futures_util::StreamExt;
use highwater_proto::v1::admin_service_client::AdminServiceClient;
use highwater_proto::v1::produce_service_client::ProduceServiceClient;
use highwater_proto::v1::read_service_client::ReadServiceClient;
use highwater_proto::v1::{self, position, produce_request};
use highwater_proto::{ERROR_METADATA_KEY, v1::ErrorCode};
use highwater_server::Server;
use highwater_tests::wait::until;
use prost::Message;
use tempfile::TempDir;
use tonic::transport::{Channel, Endpoint};
use tonic::{Status, Streaming};

use crate::batches::batch;
pub(crate) use crate::config::config;

pub(crate) const TOPIC: &str = "orders";

/// Settings with little memory: a quarter is for readers.
pub(crate) const LITTLE_MEMORY: [(&str, &str); 2] =
    [("limits.memory_bytes", "64MiB"), ("limits.produce_in_flight_bytes", "32MiB")];

/// A server, its data, and a connection to it. Dropping it looks like the end of the process to a test.
pub(crate) struct Fixture {
    pub(crate) server: Server,
    pub(crate) channel: Channel,
    pub(crate) data: TempDir,
}

pub(crate) fn endpoint(server: &Server) -> Endpoint {
    Endpoint::from_shared(format!("http://{}", server.address()))
        .unwrap()
        .initial_stream_window_size(16 << 20)
        .initial_connection_window_size(16 << 20)
}

impl Fixture {
    /// Returns a connection with HTTP/2's initial windows, which only grow when the client reads.
    pub(crate) async fn narrow_channel(&self) -> Channel {
        let endpoint = endpoint(&self.server).initial_stream_window_size(65_535);
        endpoint.initial_connection_window_size(65_535).connect().await.unwrap()
    }

    /// Starts a server with one topic of two partitions.
    pub(crate) async fn new() -> Self {
        Self::with(&[]).await
    }

    pub(crate) async fn with(settings: &[(&str, &str)]) -> Self {
        let fixture = Self::empty(settings).await;
        fixture.create_topic(&[]).await;
        fixture
    }

    /// Starts a server whose topic has these settings.
    pub(crate) async fn with_topic(settings: &[(&str, &str)]) -> Self {
        let fixture = Self::empty(&[]).await;
        fixture.create_topic(settings).await;
        fixture
    }

    async fn create_topic(&self, settings: &[(&str, &str)]) {
        let config = settings.iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned())).collect();
        let request = v1::CreateTopicRequest { name: TOPIC.to_owned(), partitions: 2, config, ..Default::default() };
        self.admin().create_topic(request).await.unwrap();
    }

    /// Starts a server without topics.
    pub(crate) async fn empty(settings: &[(&str, &str)]) -> Self {
        let data = tempfile::tempdir().unwrap();
        let server = Server::start(config(&data, settings)).await.unwrap();
        Self::of(server, data).await
    }

    /// Connects to a server.
    pub(crate) async fn of(server: Server, data: TempDir) -> Self {
        let channel = endpoint(&server).connect().await.unwrap();
        Self { server, channel, data }
    }

    /// Restarts the server with the same data.
    pub(crate) async fn again(self) -> Self {
        let Self { server, data, .. } = self;
        server.shutdown().await.unwrap();
        Self::of(Server::start(config(&data, &[])).await.unwrap(), data).await
    }

    pub(crate) fn admin(&self) -> AdminServiceClient<Channel> {
        AdminServiceClient::new(self.channel.clone())
    }

    pub(crate) fn producer(&self) -> ProduceServiceClient<Channel> {
        ProduceServiceClient::new(self.channel.clone())
    }

    pub(crate) fn reader(&self) -> ReadServiceClient<Channel> {
        reader(self.channel.clone())
    }

    /// Produces one batch to partition 0 and waits for its acknowledgement.
    pub(crate) async fn produce(&self, batch: Bytes) -> Result<v1::ProduceAck, Status> {
        let response = self.producer().produce(produce(1, 0, batch)).await?.into_inner();
        match response.result {
            Some(v1::produce_response::Result::Ack(ack)) => Ok(ack),
            other => panic!("a successful unary call returns an acknowledgement, not {other:?}"),
        }
    }

    /// Returns the offset after the last committed record of a partition.
    pub(crate) async fn end(&self, partition: u32) -> i64 {
        self.offset(v1::PartitionPosition { partition, position: Some(at_end()), shift: 0 }).await
    }

    async fn offset(&self, position: v1::PartitionPosition) -> i64 {
        let request = v1::LookupOffsetsRequest { topic: TOPIC.to_owned(), positions: vec![position] };
        self.reader().lookup_offsets(request).await.unwrap().into_inner().offsets[0].offset
    }

    /// Returns the offset of the first record that partition 0 still has.
    pub(crate) async fn log_start(&self) -> i64 {
        self.offset(v1::PartitionPosition { partition: 0, position: Some(at_start()), shift: 0 }).await
    }

    /// Waits until retention has deleted the first segments of partition 0, and returns the offset of the first record
    /// left.
    pub(crate) async fn until_the_log_begins_later(&self) -> i64 {
        until("segments go", async || self.log_start().await > 0).await;
        self.log_start().await
    }

    /// Sets `retention.bytes`. After the last write this moves the start of the log in one step; a topic that is created with
    /// the setting may take another step while a test reads it.
    pub(crate) async fn retain_one_mib(&self) {
        let set = [("retention.bytes".to_owned(), "1MiB".to_owned())].into();
        let request = v1::AlterTopicRequest { name: TOPIC.to_owned(), set, ..Default::default() };
        self.admin().alter_topic(request).await.unwrap();
    }

    /// Writes records of this size to partition 0, each in its own batch.
    pub(crate) async fn fill(&self, count: usize, bytes: usize) {
        for _ in 0..count {
            self.produce(batch(&[&vec![7; bytes]])).await.unwrap();
        }
    }

    /// Waits until all memory of produce requests is free again.
    pub(crate) async fn until_nothing_is_in_flight(&self) {
        let budget = self.server.produce_budget();
        until("all permits are released", async || budget.available() == budget.total()).await;
    }

    /// Waits until the node has noticed whether its disk is full.
    pub(crate) async fn until_disk_is_full(&self, is_full: bool) {
        let gate = self.server.node().router().disk_gate();
        until("the node watches its disk", async || gate.check().is_err() == is_full).await;
    }
}

pub(crate) fn produce(correlation: u64, partition: u32, batch: Bytes) -> v1::ProduceRequest {
    v1::ProduceRequest {
        idempotency_key: String::new(),
        transactional_id: String::new(),
        correlation,
        topic: TOPIC.to_owned(),
        partition: Some(partition),
        acks: v1::Acks::Quorum.into(),
        payload: Some(produce_request::Payload::Batch(batch)),
    }
}

pub(crate) fn at(offset: i64) -> v1::Position {
    v1::Position { at: Some(position::At::Offset(offset)) }
}

pub(crate) fn at_end() -> v1::Position {
    v1::Position { at: Some(position::At::End(position::End {})) }
}

pub(crate) fn at_start() -> v1::Position {
    v1::Position { at: Some(position::At::Start(position::Start {})) }
}

fn reader(channel: Channel) -> ReadServiceClient<Channel> {
    ReadServiceClient::new(channel).max_decoding_message_size(32 << 20)
}

/// Returns the request to open a stream of partition 0.
pub(crate) fn read_open(from: v1::Position, credit_bytes: u64) -> v1::ReadOpen {
    v1::ReadOpen { topic: TOPIC.to_owned(), from: Some(from), credit_bytes, ..Default::default() }
}

/// Opens a stream of records that gets no more credit, but could.
pub(crate) async fn read_stream(channel: Channel, open: v1::ReadOpen) -> Streaming<v1::ReadResponse> {
    let open = v1::ReadStreamRequest { kind: Some(v1::read_stream_request::Kind::Open(open)) };
    let requests = tokio_stream::once(open).chain(tokio_stream::pending());
    reader(channel).read_stream(requests).await.unwrap().into_inner()
}

/// Returns a request to read partition 0 without waiting.
pub(crate) fn read_from(position: v1::Position) -> v1::ReadRequest {
    v1::ReadRequest { topic: TOPIC.to_owned(), from: Some(position), ..Default::default() }
}

/// Returns the details that a failed call carries.
pub(crate) fn details(status: &Status) -> v1::Error {
    let bytes = status.metadata().get_bin(ERROR_METADATA_KEY).unwrap_or_else(|| panic!("no details in {status:?}"));
    v1::Error::decode(bytes.to_bytes().unwrap()).unwrap()
}

pub(crate) fn code(status: &Status) -> ErrorCode {
    details(status).code()
}

/// Returns the values of all records in the batches.
pub(crate) fn values(batches: &[Bytes]) -> Vec<Bytes> {
    let records = |batch: &Bytes| highwater_types::batch::records(batch.clone()).unwrap();
    batches.iter().flat_map(records).map(|record| record.unwrap().value.unwrap()).collect()
}
