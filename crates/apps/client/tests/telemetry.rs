//! Traces: the span that sends a record is the parent of the span that processes it, and both are exported as OpenTelemetry's
//! conventions for messaging say.

use std::sync::OnceLock;

use highwater_client::{Client, MessageOutcome, ReadRecord, Record};
use highwater_proto::v1;
use opentelemetry::trace::{SpanId, SpanKind, Status, TraceContextExt, TracerProvider};
use opentelemetry_sdk::trace::{InMemorySpanExporter, SdkTracerProvider, SpanData};
use tracing::Instrument;
use tracing_subscriber::layer::SubscriberExt;

use crate::scripted::{Server, eventually};

/// Exports the spans of all tests of this program. With a subscriber for each test, `tracing` may miss spans, because it
/// remembers for the whole process which ones nobody wants.
fn exporting() -> InMemorySpanExporter {
    static EXPORTER: OnceLock<InMemorySpanExporter> = OnceLock::new();
    let start = || {
        let exporter = InMemorySpanExporter::default();
        let provider = SdkTracerProvider::builder().with_simple_exporter(exporter.clone()).build();
        let layer = tracing_opentelemetry::layer().with_tracer(provider.tracer("test"));
        tracing::subscriber::set_global_default(tracing_subscriber::registry().with(layer)).unwrap();
        exporter
    };
    EXPORTER.get_or_init(start).clone()
}

async fn span(exporter: &InMemorySpanExporter, name: &str, is_wanted: impl Fn(&SpanData) -> bool) -> SpanData {
    let find = || exporter.get_finished_spans().unwrap().into_iter().find(|span| span.name == name && is_wanted(span));
    eventually(name, || find().is_some()).await;
    find().unwrap()
}

fn any(_: &SpanData) -> bool {
    true
}

fn attribute(span: &SpanData, key: &str) -> String {
    let found = span.attributes.iter().find(|attribute| attribute.key.as_str() == key);
    found.map(|attribute| attribute.value.to_string()).unwrap_or_default()
}

fn expect_attributes(span: &SpanData, operation: &str, others: &[(&str, &str)]) {
    let common = [
        ("messaging.system", "highwater"),
        ("messaging.operation.name", operation),
        ("messaging.operation.type", operation),
        ("messaging.destination.name", "t"),
        ("messaging.destination.partition.id", "0"),
    ];
    for (key, value) in common.iter().chain(others) {
        assert_eq!(attribute(span, key), *value, "{key} of {operation}");
    }
}

/// Returns the stored record as a server sends it to a worker.
async fn stored(client: &Client) -> (ReadRecord, v1::Record) {
    let mut reader = client.reader().topic("t").stop_at_end().build().await.unwrap();
    let record = reader.next_record().await.unwrap().unwrap();
    let header = |header: &highwater_client::RecordHeader| v1::Header {
        name: header.name.as_str().to_owned(),
        value: header.value.clone(),
    };
    let headers = record.headers.iter().map(header).collect();
    let wire =
        v1::Record { offset: record.offset.to_wire(), value: record.value.clone(), headers, ..v1::Record::default() };
    (record, wire)
}

#[tokio::test]
async fn a_worker_continues_the_trace_of_the_producer() {
    let exporter = exporting();
    let mut server = Server::start(1).await;
    let client = server.connect().await;
    let producer = client.producer().build();
    let request = tracing::info_span!("request");
    producer.send_and_wait("t", Record::new("x")).instrument(request.clone()).await.unwrap();
    drop(request);
    let (record, wire) = stored(&client).await;

    let worker = client.worker("t", "g").build();
    let handle = worker.handle();
    let running = tokio::spawn(worker.run(|message| async move {
        tracing::info_span!("inside").in_scope(|| {});
        MessageOutcome::reject(format!("no {:?}", message.value()))
    }));
    let mut work = server.next_work().await;
    work.record(wire).await;
    work.settle(1).await;
    handle.stop();
    work.draining().await;
    drop(work);
    running.await.unwrap().unwrap();

    let request = span(&exporter, "request", any).await;
    let sent = span(&exporter, "send t", |span| span.parent_span_id == request.span_context.span_id()).await;
    assert_eq!((sent.parent_span_id, sent.span_kind.clone()), (request.span_context.span_id(), SpanKind::Producer));
    expect_attributes(&sent, "send", &[("messaging.highwater.offset", "0")]);
    assert_eq!(sent.status, Status::Unset);

    let is_linked =
        |span: &SpanData| span.links.iter().any(|link| link.span_context.span_id() == sent.span_context.span_id());
    let received = span(&exporter, "receive t", is_linked).await;
    expect_attributes(&received, "receive", &[("messaging.batch.message_count", "1")]);
    assert_eq!(received.span_kind, SpanKind::Client);
    assert_eq!(
        received.links.iter().map(|link| link.span_context.span_id()).collect::<Vec<_>>(),
        [sent.span_context.span_id()]
    );

    let is_continued = |span: &SpanData| span.parent_span_id == sent.span_context.span_id();
    let processed = span(&exporter, "process t", is_continued).await;
    assert_eq!(processed.span_context.trace_id(), sent.span_context.trace_id());
    assert_eq!((processed.parent_span_id, &processed.span_kind), (sent.span_context.span_id(), &SpanKind::Consumer));
    expect_attributes(&processed, "process", &[("messaging.consumer.group.name", "g"), ("error.type", "_OTHER")]);
    assert!(matches!(&processed.status, Status::Error { description } if description.starts_with("no ")));
    assert_eq!(span(&exporter, "inside", any).await.parent_span_id, processed.span_context.span_id());

    // The same for a program that reads by itself.
    assert_eq!(record.trace_context().span().span_context().span_id(), sent.span_context.span_id());
    drop(record.processing_span());
    let spans = exporter.get_finished_spans().unwrap();
    assert_eq!(spans.iter().filter(|span| span.parent_span_id == sent.span_context.span_id()).count(), 2);
}

#[tokio::test]
async fn a_context_of_the_program_is_kept_and_a_refusal_is_an_error() {
    const OWN: &str = "00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-01";
    let exporter = exporting();
    let server = Server::start(1).await;
    let client = server.connect().await;
    let producer = client.producer().build();
    producer.send_and_wait("t", Record::new("x").header("traceparent", OWN)).await.unwrap();
    let (record, _) = stored(&client).await;
    assert_eq!((record.headers.len(), record.header("traceparent")), (1, Some(OWN.as_bytes())));
    let own = SpanId::from_hex("00f067aa0ba902b7").unwrap();
    let is_linked = |span: &SpanData| span.links.iter().any(|link| link.span_context.span_id() == own);
    assert_eq!(span(&exporter, "send t", is_linked).await.links.len(), 1);

    producer.send("nothing", Record::new("x")).await.unwrap_err();
    let refused = span(&exporter, "send nothing", any).await;
    assert_eq!(attribute(&refused, "error.type"), "UNKNOWN_TOPIC");
    assert!(matches!(refused.status, Status::Error { .. }));
}
