//! A server for each test, and a client that can send arbitrary bytes.

use std::io::{Read, Write};
use std::net::{SocketAddr, TcpStream};
use std::time::{Duration, Instant};

use bytes::{Buf, Bytes};
use highwater_server::Server;
use highwater_tests::cluster::ports;
use kafka_protocol::messages::{ListOffsetsRequest, RequestHeader, ResponseHeader};
use kafka_protocol::protocol::{Decodable, Encodable, HeaderVersion, Request, StrBytes};
use tempfile::TempDir;

use crate::config::config;

pub(crate) const TIMEOUT: Duration = Duration::from_secs(20);

pub(crate) struct Fixture {
    pub(crate) server: Server,
    pub(crate) data: TempDir,
}

impl Fixture {
    pub(crate) async fn new() -> Self {
        Self::with(&[]).await
    }

    /// Starts a server with these settings.
    pub(crate) async fn with(settings: &[(&str, &str)]) -> Self {
        Self::on(tempfile::tempdir().unwrap(), settings).await
    }

    /// Restarts the server with the same data.
    pub(crate) async fn again(self) -> Self {
        self.server.shutdown().await.unwrap();
        Self::on(self.data, &[]).await
    }

    pub(crate) async fn on(data: TempDir, settings: &[(&str, &str)]) -> Self {
        let server = Server::start(config(&data, settings)).await.unwrap();
        Self { server, data }
    }

    /// Starts three nodes.
    pub(crate) async fn three() -> [Self; 3] {
        Self::three_with(&[]).await
    }

    /// Starts three nodes with these settings.
    pub(crate) async fn three_with(settings: &[(&str, &str)]) -> [Self; 3] {
        Self::three_each([settings; 3]).await
    }

    /// Starts three nodes, each with its own settings.
    pub(crate) async fn three_each(settings: [&[(&str, &str)]; 3]) -> [Self; 3] {
        let free = || format!("127.0.0.1:{}", ports::free());
        let peers = [free(), free(), free()];
        let voters = peers.join(",");
        let one = async |own: usize| {
            Self::with(&[settings[own], &[("cluster.listen", &peers[own]), ("cluster.first_voters", &voters)]].concat())
                .await
        };
        let (first, second, third) = tokio::join!(one(0), one(1), one(2));
        [first, second, third]
    }

    pub(crate) fn address(&self) -> SocketAddr {
        self.server.address_of("kafka").unwrap()
    }

    /// Runs a blocking client on its own thread, so that it does not block the server.
    pub(crate) async fn client<T: Send + 'static>(&self, run: impl FnOnce(Client) -> T + Send + 'static) -> T {
        let address = self.address();
        tokio::task::spawn_blocking(move || run(Client::connect(address))).await.unwrap()
    }
}

/// Runs a test with a client of a new server.
pub(crate) fn with_client(test: impl FnOnce(Client) + Send + 'static) {
    let runtime = tokio::runtime::Builder::new_multi_thread().worker_threads(2).enable_all().build().unwrap();
    runtime.block_on(async { Fixture::new().await.client(test).await });
}

/// Repeats a step until it returns a value.
pub(crate) fn until_some<T>(what: &str, mut step: impl FnMut() -> Option<T>) -> T {
    let began = Instant::now();
    loop {
        if let Some(value) = step() {
            return value;
        }
        assert!(began.elapsed() < TIMEOUT, "not within {TIMEOUT:?}: {what}");
        std::thread::sleep(Duration::from_millis(20));
    }
}

/// Returns the version with the same fields in the generated code, which lacks version 11 of `ListOffsets`.
fn layout<Q: Request>(version: i16) -> i16 {
    if (Q::KEY, version) == (ListOffsetsRequest::KEY, 11) { 10 } else { version }
}

/// A connection to the server.
pub(crate) struct Client {
    stream: TcpStream,
}

/// The answer, or `None` if the server has closed the connection.
pub(crate) type Answered = Option<Bytes>;

impl Client {
    pub(crate) fn connect(address: SocketAddr) -> Self {
        let stream = TcpStream::connect(address).unwrap();
        stream.set_read_timeout(Some(TIMEOUT)).unwrap();
        stream.set_nodelay(true).unwrap();
        Self { stream }
    }

    /// Opens another connection to the same server.
    pub(crate) fn another(&self) -> Self {
        Self::connect(self.stream.peer_addr().unwrap())
    }

    /// Sends bytes without a frame.
    pub(crate) fn write(&mut self, bytes: &[u8]) {
        self.stream.write_all(bytes).unwrap();
    }

    /// Sends a request with its length.
    pub(crate) fn frame(&mut self, bytes: &[u8]) {
        self.write(&[&i32::try_from(bytes.len()).unwrap().to_be_bytes(), bytes].concat());
    }

    /// Returns the next answer without its length; `None` if the server has closed the connection.
    pub(crate) fn answer(&mut self) -> Answered {
        let mut length = [0; 4];
        match self.stream.read_exact(&mut length) {
            Ok(()) => {}
            Err(error) if error.kind() == std::io::ErrorKind::WouldBlock => panic!("the server does not answer"),
            Err(_ended) => return None,
        }
        let mut bytes = vec![0; i32::from_be_bytes(length).try_into().unwrap()];
        self.stream.read_exact(&mut bytes).unwrap();
        Some(bytes.into())
    }

    /// Waits for the next answer without reading it, and returns whether the server closes the connection instead.
    pub(crate) fn is_closed(&self) -> bool {
        match self.stream.peek(&mut [0]) {
            Err(error) if error.kind() == std::io::ErrorKind::WouldBlock => panic!("the server does not answer"),
            peeked => !matches!(peeked, Ok(1..)),
        }
    }

    /// Sends a request of arbitrary bytes, and returns the answer.
    pub(crate) fn ask(&mut self, bytes: &[u8]) -> Answered {
        self.frame(bytes);
        self.answer()
    }

    pub(crate) fn send<Q: Request>(&mut self, version: i16, correlation: i32, request: &Q) {
        let head = RequestHeader::default()
            .with_request_api_key(Q::KEY)
            .with_request_api_version(version)
            .with_correlation_id(correlation)
            .with_client_id(Some(StrBytes::from_static_str("witness")));
        let mut bytes = Vec::new();
        head.encode(&mut bytes, Q::header_version(version)).unwrap();
        request.encode(&mut bytes, layout::<Q>(version)).unwrap();
        self.frame(&bytes);
    }

    pub(crate) fn receive<Q: Request>(&mut self, version: i16, correlation: i32) -> Q::Response {
        let mut bytes = self.answer().unwrap_or_else(|| panic!("no answer to {} version {version}", Q::KEY));
        let head = ResponseHeader::decode(&mut bytes, Q::Response::header_version(version)).unwrap();
        assert_eq!(head.correlation_id, correlation);
        let response = Q::Response::decode(&mut bytes, layout::<Q>(version))
            .unwrap_or_else(|error| panic!("the answer of {} version {version} is invalid: {error}", Q::KEY));
        assert_eq!(bytes.remaining(), 0, "the answer of {} version {version} is longer than it says", Q::KEY);
        response
    }

    pub(crate) fn call<Q: Request>(&mut self, version: i16, request: &Q) -> Q::Response {
        self.send(version, 7, request);
        self.receive::<Q>(version, 7)
    }
}

pub(crate) fn text(text: &str) -> StrBytes {
    StrBytes::from_string(text.to_owned())
}
