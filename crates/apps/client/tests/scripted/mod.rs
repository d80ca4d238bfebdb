//! A gRPC server for the tests of the client: it follows the rules of the API over an in-memory log, except for the
//! faults that a test requests.

#![allow(dead_code, clippy::unwrap_used, clippy::expect_used, clippy::indexing_slicing, clippy::panic)]
#![allow(missing_docs, unreachable_pub, clippy::missing_panics_doc)]

pub mod consumer;
pub mod group;
mod log;
mod produce;
pub mod queue;
mod read;
pub mod records;
mod stream;
mod unimplemented;

use std::collections::VecDeque;
use std::net::SocketAddr;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use highwater_client::{Client, ClientBuilder, ErrorCode, Offset};
use highwater_proto::v1;
use highwater_proto::v1::admin_service_server::{AdminService, AdminServiceServer};
use highwater_proto::v1::group_service_server::GroupServiceServer;
use highwater_proto::v1::produce_service_server::ProduceServiceServer;
use highwater_proto::v1::queue_service_server::QueueServiceServer;
use highwater_proto::v1::read_service_server::ReadServiceServer;
use tokio::net::TcpSocket;
use tokio::sync::mpsc;
use tokio_stream::wrappers::TcpListenerStream;
use tonic::{Request, Response, Status};

pub use group::Session;
pub use log::Log;
pub use queue::Work;
use unimplemented::{unimplemented_methods, unimplemented_operator_methods};

/// Longer than any expected event takes.
pub const TIMEOUT: Duration = Duration::from_secs(20);

/// A call of a method, and the answer to it.
pub type Call<T> = Request<T>;
pub type Answer<T> = Result<Response<T>, Status>;

/// A fault for one produce request.
#[derive(Clone, Debug)]
pub enum ProduceFault {
    /// Refuse the request without processing it.
    Refuse(ErrorCode),
    /// End the stream before the batch is stored.
    CutBefore,
    /// Store the batch, and end the stream before the answer.
    CutAfter,
    /// Store the batch, but never answer, and read nothing more from this stream.
    Stall,
    /// Answer with the correlation of another request.
    WrongCorrelation,
    /// No fault.
    None,
}

/// A fault for one response of a read stream.
#[derive(Clone, Debug)]
pub enum ReadFault {
    /// End the stream instead.
    Cut,
    /// Flip a bit in the response.
    Damage,
    /// Refuse to continue.
    Refuse(ErrorCode),
}

/// The state that tests read and change.
#[derive(Default)]
pub struct State {
    pub logs: Vec<Log>,
    pub produce_faults: VecDeque<ProduceFault>,
    pub read_faults: VecDeque<ReadFault>,
    /// While set, produce requests are not answered, nor are the calls that open the streams of workers.
    pub is_paused: bool,
    pub streams_opened: usize,
    pub producers: i64,
    /// The highest number of unanswered requests on one stream.
    pub in_flight_max: usize,
    /// The bytes of batches that were sent on read streams.
    pub read_bytes_sent: usize,
    pub acks_seen: Vec<v1::Acks>,
    /// The servers of the cluster by number, and the number of the leader.
    pub servers: Vec<SocketAddr>,
    pub leader: usize,
    /// The leader's address among the servers, for clients that cannot reach that address.
    pub internal_address: Option<String>,
    /// For each produce stream, the server at which it was opened, and whether the client requested redirects.
    pub produce_streams: Vec<(usize, bool)>,
    /// The number of requests for the nodes of the cluster.
    pub cluster_described: usize,
    /// The number of read streams that were opened at a follower.
    pub followed_reads: usize,
    /// Receives the streams of group members.
    pub sessions: Option<mpsc::Sender<Session>>,
    /// Receives the streams of workers.
    pub works: Option<mpsc::Sender<Work>>,
    /// The partitions of the queue group; empty if it does not exist.
    pub queue: Vec<v1::QueuePartition>,
    /// The texts of the calls to the group and the queue service, without streams, and the failures of the next ones.
    pub calls: Vec<String>,
    pub call_failures: VecDeque<Status>,
    /// True if the list of topics contains `t`.
    pub is_listed: bool,
    /// Other topics than `t`. They have the same partitions.
    pub created: Vec<String>,
    /// The number of requests that this server describes no topic for, as if it had not heard of any yet.
    pub descriptions_missing: usize,
}

impl State {
    /// Returns the refusal of a server that does not lead, in the form of the API.
    pub fn not_leader(&self, number: usize) -> Option<v1::Error> {
        let leader_address = self.internal_address.clone().or_else(|| Some(self.servers[self.leader].to_string()));
        let refusal = v1::Error { leader_address, ..error(ErrorCode::NotLeader, "another server leads") };
        (self.leader != number).then_some(refusal)
    }
}

/// Returns whether the client wants a redirect; otherwise any server forwards the call.
pub fn wants_redirect(metadata: &tonic::metadata::MetadataMap) -> bool {
    metadata.contains_key("highwater-redirect")
}

pub type Shared = Arc<Mutex<State>>;

/// The server. It stops when this is dropped; its logs stay.
pub struct Server {
    pub state: Shared,
    pub address: SocketAddr,
    number: usize,
    sessions: mpsc::Receiver<Session>,
    works: mpsc::Receiver<Work>,
    runtime: Option<tokio::runtime::Runtime>,
    /// Never listens; it keeps the port from other tests while the server is stopped.
    _port: TcpSocket,
}

fn shared_socket(address: SocketAddr) -> TcpSocket {
    let socket = TcpSocket::new_v4().unwrap();
    socket.set_reuseaddr(true).unwrap();
    socket.set_reuseport(true).unwrap();
    socket.bind(address).unwrap();
    socket
}

impl Drop for Server {
    fn drop(&mut self) {
        self.stop();
    }
}

#[derive(Clone)]
struct Service {
    state: Shared,
    number: usize,
}

impl Service {
    /// Returns the number of the server that processes a call: the leader, if this server forwards the call.
    fn processed_by(&self, metadata: &tonic::metadata::MetadataMap) -> usize {
        if wants_redirect(metadata) { self.number } else { self.state.lock().unwrap().leader }
    }

    /// Records a call, and answers it unless the test requested a failure.
    fn answer<Message: std::fmt::Debug, T>(&self, call: &Call<Message>, answer: T) -> Answer<T> {
        let mut state = self.state.lock().unwrap();
        state.calls.push(format!("{:?}", call.get_ref()));
        state.call_failures.pop_front().map_or(Ok(Response::new(answer)), Err)
    }
}

impl Server {
    /// Starts a server with one topic, `t`, with this many partitions.
    pub async fn start(partitions: usize) -> Self {
        let (sessions, receiver) = mpsc::channel(16);
        let (works, work_receiver) = mpsc::channel(16);
        let logs = (0..partitions).map(|_| Log::default()).collect();
        let state = State { logs, sessions: Some(sessions), works: Some(works), ..State::default() };
        Self::of(Arc::new(Mutex::new(state)), 0, receiver, work_receiver).await
    }

    /// Starts another server of the same cluster: it shares the logs, and does not lead. The first server receives the
    /// streams of members.
    pub async fn another(&self) -> Self {
        let number = self.state.lock().unwrap().servers.len();
        Self::of(Arc::clone(&self.state), number, mpsc::channel(1).1, mpsc::channel(1).1).await
    }

    async fn of(state: Shared, number: usize, sessions: mpsc::Receiver<Session>, works: mpsc::Receiver<Work>) -> Self {
        let port = shared_socket("127.0.0.1:0".parse().unwrap());
        let address = port.local_addr().unwrap();
        let mut server = Self { state, address, number, sessions, works, runtime: None, _port: port };
        server.resume().await;
        server.state.lock().unwrap().servers.push(server.address);
        server
    }

    /// Makes this server the leader.
    pub fn lead(&self) {
        self.state.lock().unwrap().leader = self.number;
    }

    /// Listens again, on the same port.
    pub async fn resume(&mut self) {
        // The server has its own runtime, because ending a runtime closes every connection at once, as in a crash.
        let runtime = tokio::runtime::Builder::new_multi_thread().worker_threads(1).enable_all().build().unwrap();
        let address = self.address;
        let listener = runtime.spawn(async move { shared_socket(address).listen(1024) }).await.unwrap().unwrap();
        let service = Service { state: Arc::clone(&self.state), number: self.number };
        runtime.spawn(
            tonic::transport::Server::builder()
                .initial_stream_window_size(1 << 24)
                .initial_connection_window_size(1 << 24)
                .add_service(ProduceServiceServer::new(service.clone()).max_decoding_message_size(1 << 24))
                .add_service(ReadServiceServer::new(service.clone()).max_encoding_message_size(1 << 24))
                .add_service(GroupServiceServer::new(service.clone()).max_encoding_message_size(1 << 24))
                .add_service(QueueServiceServer::new(service.clone()).max_encoding_message_size(1 << 24))
                .add_service(AdminServiceServer::new(service))
                .serve_with_incoming(TcpListenerStream::new(listener)),
        );
        self.runtime = Some(runtime);
    }

    /// Stops at once, as in a crash: connections break, and requests in progress are lost.
    pub fn stop(&mut self) {
        if let Some(runtime) = self.runtime.take() {
            // Runs on another thread, because this one belongs to another runtime; waits for it, so that the port is
            // free.
            std::thread::spawn(move || runtime.shutdown_timeout(Duration::from_secs(5))).join().unwrap();
        }
    }

    pub fn client(&self) -> ClientBuilder {
        Client::builder().server(self.address.to_string())
    }

    pub async fn connect(&self) -> Client {
        self.client().connect().await.unwrap()
    }

    pub fn fail_next(&self, faults: impl IntoIterator<Item = ProduceFault>) {
        self.state.lock().unwrap().produce_faults.extend(faults);
    }

    pub fn fail_next_reads(&self, faults: impl IntoIterator<Item = ReadFault>) {
        self.state.lock().unwrap().read_faults.extend(faults);
    }

    /// Fails the next call to the group or the queue service.
    pub fn fail_call(&self, failure: Status) {
        self.state.lock().unwrap().call_failures.push_back(failure);
    }

    /// Breaks off the next such call, so that its outcome is unknown.
    pub fn cut_call(&self) {
        self.fail_call(Status::unavailable("cut"));
    }

    /// Returns the texts of these calls since the last time.
    pub fn calls(&self) -> Vec<String> {
        std::mem::take(&mut self.state.lock().unwrap().calls)
    }

    pub fn pause_answers(&self, is_paused: bool) {
        self.state.lock().unwrap().is_paused = is_paused;
    }

    /// Returns the values of all records of a partition.
    pub fn values(&self, partition: usize) -> Vec<String> {
        self.state.lock().unwrap().logs[partition].values()
    }

    pub fn batch_sizes(&self, partition: usize) -> Vec<u32> {
        self.state.lock().unwrap().logs[partition].batches.iter().map(|(header, _)| header.record_count).collect()
    }
}

pub fn offset(offset: u64) -> Offset {
    Offset::new(offset).unwrap()
}

pub fn error(code: ErrorCode, message: &str) -> v1::Error {
    v1::Error { code: code.number(), message: message.to_owned(), retryable: code.is_retryable(), ..Default::default() }
}

/// Returns a failed call in the form of the API: with the encoded error in the trailing metadata.
pub fn status(error: &v1::Error) -> Status {
    let mut status = Status::unknown(error.message.clone());
    let value = tonic::metadata::MetadataValue::from_bytes(&prost::Message::encode_to_vec(error));
    status.metadata_mut().insert_bin(highwater_proto::ERROR_METADATA_KEY, value);
    status
}

#[tonic::async_trait]
impl AdminService for Service {
    async fn describe_topic(&self, request: Request<v1::DescribeTopicRequest>) -> Answer<v1::DescribeTopicResponse> {
        let name = request.into_inner().name;
        let mut state = self.state.lock().unwrap();
        let is_missing = state.descriptions_missing > 0;
        state.descriptions_missing = state.descriptions_missing.saturating_sub(1);
        if is_missing || (name != "t" && !state.created.contains(&name)) {
            return Err(status(&error(ErrorCode::UnknownTopic, &format!("there is no topic {name}"))));
        }
        let replicas: Vec<u64> = (0..).zip(&state.servers).map(|(id, _)| id).collect();
        let partition = |(partition, _)| v1::Partition {
            partition,
            leader: Some(state.leader as u64),
            replicas: replicas.clone(),
            ..Default::default()
        };
        let partitions = (0..).zip(&state.logs).map(partition).collect();
        let topic = v1::Topic { name, partitions, ..Default::default() };
        Ok(Response::new(v1::DescribeTopicResponse { topic: Some(topic), config: Vec::new() }))
    }

    async fn create_topic(&self, request: Request<v1::CreateTopicRequest>) -> Answer<v1::CreateTopicResponse> {
        let name = request.into_inner().name;
        let mut state = self.state.lock().unwrap();
        if name == "t" || state.created.contains(&name) {
            return Err(status(&error(ErrorCode::TopicExists, "it exists")));
        }
        state.created.push(name.clone());
        Ok(Response::new(v1::CreateTopicResponse { topic: Some(v1::Topic { name, ..Default::default() }) }))
    }

    async fn delete_topic(&self, _: Request<v1::DeleteTopicRequest>) -> Answer<v1::DeleteTopicResponse> {
        // Breaks off without an answer, so the outcome of the call is unknown.
        Err(Status::unavailable("cut"))
    }

    async fn alter_topic(&self, _: Request<v1::AlterTopicRequest>) -> Answer<v1::AlterTopicResponse> {
        std::future::pending().await
    }

    async fn list_topics(&self, _: Request<v1::ListTopicsRequest>) -> Answer<v1::ListTopicsResponse> {
        let mut state = self.state.lock().unwrap();
        if state.produce_faults.pop_front().is_some() {
            return Err(Status::unavailable("cut"));
        }
        let names = state.is_listed.then_some("t").into_iter().chain(state.created.iter().map(String::as_str));
        let topics = names.map(|name| v1::Topic { name: name.to_owned(), ..Default::default() }).collect();
        Ok(Response::new(v1::ListTopicsResponse { topics }))
    }

    async fn describe_cluster(&self, _: Request<v1::DescribeClusterRequest>) -> Answer<v1::DescribeClusterResponse> {
        let mut state = self.state.lock().unwrap();
        state.cluster_described += 1;
        let node =
            |(id, address): (u64, &SocketAddr)| v1::Node { id, address: address.to_string(), ..Default::default() };
        let nodes = (0..).zip(&state.servers).map(node).collect();
        Ok(Response::new(v1::DescribeClusterResponse { nodes, ..Default::default() }))
    }

    unimplemented_operator_methods! {}
}

/// Waits until a condition holds; panics after ten seconds.
pub async fn eventually(what: &str, mut is_so: impl FnMut() -> bool) {
    for _ in 0..2_000 {
        if is_so() {
            return;
        }
        tokio::time::sleep(Duration::from_millis(5)).await;
    }
    panic!("not within ten seconds: {what}");
}
