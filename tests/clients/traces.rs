//! Spans of OpenTelemetry: a node sends them to a collector that this test runs, when the variables of OpenTelemetry say
//! so, and they belong to the trace that the records name. About 5 s.
#![allow(clippy::expect_used, clippy::indexing_slicing, reason = "a test fails by panicking")]
#![allow(clippy::disallowed_methods, reason = "this test writes a program")]

use std::path::Path;
use std::process::Command;

use highwater_tests::Node;
use highwater_tests::binary::highwater_binary;
use highwater_tests::collector::{Collector, text};
use highwater_tests::http::Http;
use highwater_tests::kafka_clients::{Tool, installed};
use highwater_tests::run::highwater;
use highwater_tests::skip;
use highwater_tests::wait::until;
use opentelemetry_proto::tonic::trace::v1::Span;

const TRACE: &str = "0af7651916cd43dd8448eb211c80319c";
const OTHER_TRACE: &str = "4bf92f3577b34da6a3ce929d0e0e4736";
const HTTP_TRACE: &str = "5c0d1e2f3a4b5c6d7e8f90a1b2c3d4e5";
const PARENT: &str = "b7ad6b7169203331";

fn header(trace: &str) -> String {
    format!("traceparent=00-{trace}-{PARENT}-01")
}

fn hex(bytes: &[u8]) -> String {
    bytes.iter().map(|byte| format!("{byte:02x}")).collect()
}

/// Waits until the collector has this many spans of a trace, and returns them, sorted by name.
async fn spans_of(collector: &Collector, trace: &str, count: usize) -> Vec<Span> {
    let spans = || {
        let all = collector.spans().into_iter();
        let mut of_trace: Vec<Span> = all.map(|(_, span)| span).filter(|span| hex(&span.trace_id) == trace).collect();
        of_trace.sort_by(|one, other| one.name.cmp(&other.name));
        of_trace
    };
    until(&format!("{count} spans of {trace}"), async || spans().len() >= count).await;
    let spans = spans();
    assert_eq!(spans.len(), count, "{spans:#?}");
    spans
}

fn about(span: &Span, key: &str) -> String {
    text(&span.attributes, key).unwrap_or_default()
}

/// Returns a program that runs `binary` with these variables.
fn with_variables(folder: &Path, binary: &str, variables: &[(&str, &str)]) -> String {
    let set: String = variables.iter().map(|(name, value)| format!("export {name}='{value}'\n")).collect();
    let program = folder.join("highwater");
    highwater_tests::binary::write_script(&program, &format!("{set}exec '{binary}' \"$@\""));
    program.to_string_lossy().into_owned()
}

async fn follows_a_record(protocol: &str) {
    let (collector, folder) = (Collector::start().await, tempfile::tempdir().expect("a temporary folder"));
    let (binary, endpoint) = (highwater_binary().to_string_lossy().into_owned(), collector.endpoint());
    let variables = [
        ("OTEL_EXPORTER_OTLP_ENDPOINT", endpoint.as_str()),
        ("OTEL_EXPORTER_OTLP_PROTOCOL", protocol),
        ("OTEL_EXPORTER_OTLP_COMPRESSION", "gzip"),
        ("OTEL_SERVICE_NAME", "shop-queue"),
        ("OTEL_BSP_SCHEDULE_DELAY", "50"),
    ];
    let started = with_variables(folder.path(), &binary, &variables);
    let node = tokio::task::block_in_place(|| Node::start(&started, &folder.path().join("data")));
    let run = |arguments: &[&str], stdin: &str| {
        tokio::task::block_in_place(|| highwater(&binary, node.address(), arguments, stdin.as_bytes()).ok())
    };
    run(&["topic", "create", "orders"], "");
    // Compressed, so that the headers have to be unpacked.
    run(&["produce", "orders", "-H", &header(TRACE), "--compression", "zstd", "one"], "");
    run(&["consume", "orders", "--exit-at-end"], "");
    run(&["consume", "orders", "--group", "invoice", "--exit-at-end"], "");
    run(&["queue", "work", "orders", "--group", "pack", "--exit-when-empty", "--", "cat"], "");

    let spans = spans_of(&collector, TRACE, 4).await;
    let names: Vec<&str> = spans.iter().map(|span| span.name.as_str()).collect();
    assert_eq!(names, ["deliver orders", "deliver orders", "deliver orders", "produce orders"]);
    for span in &spans {
        assert_eq!(hex(&span.parent_span_id), PARENT, "{span:#?}");
        assert_eq!(about(span, "messaging.destination.name"), "orders");
        assert_eq!(about(span, "messaging.kafka.offset"), "0");
        assert_eq!(about(span, "messaging.batch.message_count"), "1");
        assert_eq!(about(span, "network.protocol.name"), "grpc");
        assert!(span.start_time_unix_nano <= span.end_time_unix_nano);
    }
    for group in ["invoice", "pack"] {
        let of_group = spans.iter().filter(|span| about(span, "messaging.consumer.group.name") == group).count();
        assert_eq!(of_group, 1, "{group}: {spans:#?}");
    }
    assert!(collector.spans().iter().all(|(service, _)| service == "shop-queue"));

    by_http(&node, &collector).await;
    by_kafka(&node, &collector).await;
    let (status, log) = tokio::task::block_in_place(|| node.stop());
    assert!(status.success() && highwater_tests::calm::worries(&log).is_empty(), "{log}");
}

/// Returns the address of a front, which the node's banner names.
fn address_of<'a>(node: &'a Node, front: &str) -> &'a str {
    let said = node.banner().iter().find_map(|line| line.trim().strip_prefix(front)).expect("the banner names it");
    said.split_whitespace().next().expect("an address")
}

/// Publishes a message over HTTP.
async fn by_http(node: &Node, collector: &Collector) {
    let http = Http::new(address_of(node, "HTTP"));
    http.post("/v1/topics", serde_json::json!({"name": "parcels"})).await.is(201);
    let http = http.with("traceparent", format!("00-{HTTP_TRACE}-{PARENT}-01"));
    http.post("/v1/topics/parcels/messages", 1).await.is(201);
    assert_eq!(about(&spans_of(collector, HTTP_TRACE, 1).await[0], "network.protocol.name"), "http");
}

/// Sends and reads a record with a client of Kafka.
async fn by_kafka(node: &Node, collector: &Collector) {
    let kcat = match installed(Tool::Kcat, Path::new(env!("CARGO_TARGET_TMPDIR"))) {
        Ok(kcat) => kcat,
        Err(why) => {
            skip("traces of Kafka's clients", why);
            return;
        }
    };
    let server = address_of(node, "Kafka");
    let file = tempfile::NamedTempFile::new().expect("a temporary file");
    std::io::Write::write_all(&mut file.as_file(), b"two").expect("it can be written");
    let runs = |arguments: &[&str]| {
        let ran = Command::new(&kcat).args(["-b", server, "-t", "orders", "-p", "0"]).args(arguments).output();
        let ran = ran.expect("kcat runs");
        assert!(ran.status.success(), "{}", String::from_utf8_lossy(&ran.stderr));
    };
    tokio::task::block_in_place(|| {
        runs(&["-P", "-H", &header(OTHER_TRACE), &file.path().to_string_lossy()]);
        runs(&["-C", "-o", "1", "-e"]);
    });
    let spans = spans_of(collector, OTHER_TRACE, 2).await;
    assert_eq!([&*spans[0].name, &*spans[1].name], ["deliver orders", "produce orders"]);
    assert!(spans.iter().all(|span| about(span, "network.protocol.name") == "kafka"), "{spans:#?}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn spans_follow_a_record_over_http() {
    follows_a_record("http/protobuf").await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn spans_follow_a_record_over_grpc() {
    follows_a_record("grpc").await;
}
