//! Each front makes one span for the delivery of a traced message, on one node and through a node that does not lead.

use std::process::Command;

use highwater_tests::collector::Collector;
use serde_json::json;

use super::FRONTS;
use super::cluster::simulate_seed;
use super::drivers::{QUEUE, Scene};
use crate::kafka::harness::Fixture;

const ENDPOINT: &str = "OTEL_EXPORTER_OTLP_TRACES_ENDPOINT";

/// Variables of the process switch traces on, so this test runs itself in another one.
#[test]
fn every_front_traces_its_deliveries() {
    let runtime = tokio::runtime::Runtime::new().unwrap();
    if std::env::var_os(ENDPOINT).is_some() {
        // The first node of a process starts the exporter, which needs real sockets.
        let fixture = runtime.block_on(Fixture::new());
        deliver_on_all_fronts();
        return runtime.block_on(fixture.server.shutdown()).map(drop).unwrap();
    }
    let collector = runtime.block_on(Collector::start());
    let mut command = Command::new(std::env::current_exe().unwrap());
    command.args(["--exact", "conformance::spans::every_front_traces_its_deliveries"]);
    let output =
        command.env(ENDPOINT, collector.endpoint()).env("OTEL_EXPORTER_OTLP_PROTOCOL", "grpc").output().unwrap();
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stdout));
    let delivered = collector.spans().into_iter().filter(|(_, span)| span.name == format!("deliver {QUEUE}"));
    let mut traces: Vec<usize> = delivered.map(|(_, span)| span.trace_id[15].into()).collect();
    traces.sort_unstable();
    assert_eq!(traces, Vec::from_iter(1..=2 * FRONTS.len()));
}

fn deliver_on_all_fronts() {
    for (trace, (new, size)) in (1..).zip(FRONTS.iter().flat_map(|new| [(*new, 1), (*new, 3)])) {
        simulate_seed(1, size, async |cluster| {
            let mut client = Scene::new(cluster, new).await.client("one");
            let header = format!("traceparent: 00-{trace:032x}-b7ad6b7169203331-01\r\n");
            cluster.http(0, &format!("POST /v1/topics/{QUEUE}/messages"), &header, &json!("a")).await.unwrap();
            client.ack_next().await;
        });
    }
}
