//! A collector of OpenTelemetry that keeps every span in memory, for tests of what a node sends.
//!
//! It speaks both forms of OTLP on one loopback port: gRPC, and protobuf over HTTP, which has to be compressed with gzip.

use std::io::Read as _;
use std::sync::{Arc, Mutex, PoisonError};

use axum::body::Bytes;
use axum::extract::State;
use axum::routing::post;
use flate2::read::GzDecoder;
use opentelemetry_proto::tonic::collector::trace::v1::trace_service_server::{TraceService, TraceServiceServer};
use opentelemetry_proto::tonic::collector::trace::v1::{ExportTraceServiceRequest, ExportTraceServiceResponse};
use opentelemetry_proto::tonic::common::v1::KeyValue;
use opentelemetry_proto::tonic::common::v1::any_value::Value;
use opentelemetry_proto::tonic::trace::v1::Span;
use prost::Message as _;
use tokio::net::TcpListener;
use tokio::task::JoinHandle;
use tokio_stream::wrappers::TcpListenerStream;
use tonic::codec::CompressionEncoding;
use tonic::service::Routes;
use tonic::transport::Server;
use tonic::{Request, Response, Status};

/// See the module's documentation. It ends when it is dropped.
#[derive(Debug)]
pub struct Collector {
    address: String,
    received: Received,
    serving: JoinHandle<()>,
}

/// The spans so far, each with the name of the service that sent it.
#[derive(Clone, Debug, Default)]
struct Received(Arc<Mutex<Vec<(String, Span)>>>);

impl Received {
    fn add(&self, request: ExportTraceServiceRequest) {
        let mut received = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        for resource in request.resource_spans {
            let attributes = resource.resource.map(|resource| resource.attributes).unwrap_or_default();
            let service = text(&attributes, "service.name").unwrap_or_default();
            let spans = resource.scope_spans.into_iter().flat_map(|scope| scope.spans);
            received.extend(spans.map(|span| (service.clone(), span)));
        }
    }
}

#[tonic::async_trait]
impl TraceService for Received {
    async fn export(
        &self,
        request: Request<ExportTraceServiceRequest>,
    ) -> Result<Response<ExportTraceServiceResponse>, Status> {
        self.add(request.into_inner());
        Ok(Response::new(ExportTraceServiceResponse::default()))
    }
}

async fn over_http(State(received): State<Received>, body: Bytes) -> Vec<u8> {
    let mut request = Vec::new();
    GzDecoder::new(&*body).read_to_end(&mut request).expect("a compressed request");
    received.add(ExportTraceServiceRequest::decode(&*request).expect("a request of OTLP"));
    ExportTraceServiceResponse::default().encode_to_vec()
}

impl Collector {
    /// Starts a collector on a free port.
    ///
    /// # Panics
    /// If no port is free.
    pub async fn start() -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").await.expect("a free port of loopback");
        let address = listener.local_addr().expect("a bound socket has an address").to_string();
        let received = Received::default();
        let http = axum::Router::new().route("/v1/traces", post(over_http)).with_state(received.clone());
        let routes = Routes::from(http)
            .add_service(TraceServiceServer::new(received.clone()).accept_compressed(CompressionEncoding::Gzip));
        let serving = tokio::spawn(async move {
            let server = Server::builder().accept_http1(true).add_routes(routes);
            server.serve_with_incoming(TcpListenerStream::new(listener)).await.expect("the collector serves");
        });
        Self { address, received, serving }
    }

    /// Returns the address as the value of `OTEL_EXPORTER_OTLP_ENDPOINT`.
    #[must_use]
    pub fn endpoint(&self) -> String {
        format!("http://{}", self.address)
    }

    /// Returns the spans so far, each with the name of the service that sent it.
    #[must_use]
    pub fn spans(&self) -> Vec<(String, Span)> {
        self.received.0.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }
}

impl Drop for Collector {
    fn drop(&mut self) {
        self.serving.abort();
    }
}

/// Returns the text of an attribute.
#[must_use]
pub fn text(attributes: &[KeyValue], key: &str) -> Option<String> {
    let attribute = attributes.iter().find(|attribute| attribute.key == key)?;
    match attribute.value.as_ref()?.value.as_ref()? {
        Value::StringValue(text) => Some(text.clone()),
        Value::IntValue(number) => Some(number.to_string()),
        other => Some(format!("{other:?}")),
    }
}
