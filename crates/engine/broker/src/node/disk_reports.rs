//! Tells the other nodes while this one refuses records or is short of memory, and takes their reports.

use std::time::Duration;

use futures_util::future::join_all;
use highwater_proto::internal::v1::control_request::Kind as Ask;
use highwater_proto::internal::v1::{ControlRequest, DiskReport, DiskReportTaken};
use highwater_types::{FeatureLevel, NodeId};
use tokio::time::{sleep, timeout};

use crate::cluster_description::wire;
use crate::disk_gate::{DiskGate, FullDisk};
use crate::peer::Peers;
use crate::router::Router;

/// The pause between two rounds.
const PAUSE: Duration = Duration::from_millis(100);
/// An unchanged report is repeated in every so many rounds.
const REPEAT_ROUNDS: u32 = 5;
/// A report that is not repeated holds for so many rounds.
const VALID_ROUNDS: u32 = 30;
const ANSWER_TIMEOUT: Duration = Duration::from_millis(400);

/// Never returns.
pub(super) async fn run(router: Router, peers: Peers) {
    router.until(|image| image.feature_level() >= FeatureLevel::FIFTEEN && image.nodes().count() > 1).await;
    let (gate, mut sent) = (router.disk_gate(), None);
    for round in (0..REPEAT_ROUNDS).cycle() {
        let others = router.other_nodes();
        gate.review_others(others.iter().copied().filter(|node| !peers.is_connected(*node)).collect());
        router.shortage().review_others();
        let is_short = router.shortage().is_here();
        let report = (is_short || gate.refuses_some()).then(|| report_of(gate, is_short));
        if report != sent || (report.is_some() && round == 0) {
            let request = ControlRequest { kind: Some(Ask::DiskReport(report.clone().unwrap_or_default())) };
            let asked: Vec<_> = others.into_iter().map(|node| peers.ask(node, request.clone())).collect();
            let _repeated_or_expiring = timeout(ANSWER_TIMEOUT, join_all(asked)).await;
            sent = report;
        }
        sleep(PAUSE).await;
    }
}

fn report_of(gate: &DiskGate, is_short_of_memory: bool) -> DiskReport {
    DiskReport {
        is_disk_full: gate.check().is_err(),
        full_topics: gate.full_topics().iter().copied().map(wire::topic_key).collect(),
        move_bytes: gate.move_bytes(),
        is_short_of_memory,
    }
}

pub(super) fn take(router: &Router, from: NodeId, report: &DiskReport) -> DiskReportTaken {
    router.shortage().note_other(from, if report.is_short_of_memory { VALID_ROUNDS } else { 0 });
    let topics = report.full_topics.iter().filter_map(|key| wire::topic(key));
    let topics = (!report.is_disk_full).then(|| topics.collect());
    let disk = FullDisk { topics, move_bytes: report.move_bytes, reviews: VALID_ROUNDS };
    router.disk_gate().note_other(from, (report.is_disk_full || !report.full_topics.is_empty()).then_some(disk));
    DiskReportTaken {}
}
