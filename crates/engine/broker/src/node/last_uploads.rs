//! Uploads what waits for the bucket when a node stops, so that a restore after an orderly stop lacks nothing.
//!
//! An upload has to be committed, and each stop may be the one that ends a majority. So the node asks the others to upload
//! what they lead, too, and stays until they have.
//!
//! Never: delays a stop by more than `bucket.stop_timeout` in all.

use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use futures_util::future::join_all;
use highwater_proto::internal::v1::control_request::Kind as Ask;
use highwater_proto::internal::v1::control_response::Kind as Answer;
use highwater_proto::internal::v1::{ControlRequest, UploadNow, Uploaded};
use highwater_types::NodeId;
use tokio::time::timeout;

use super::NodeOptions;
use super::contact::connected_others;
use crate::clock::Clock;
use crate::peer::Peers;
use crate::restore::Urgency;
use crate::router::Router;

/// The time after which a node answers that it is not done. It is shorter than the timeout of a request between nodes.
const ANSWER_WITHIN: Duration = Duration::from_secs(8);

/// Cheap to clone; clones share state.
#[derive(Clone, Debug)]
pub(super) struct LastUploads {
    /// Asks for the records of partitions.
    pub(super) records: Urgency,
    /// Asks for the metadata, the groups and the ends of partitions.
    pub(super) state: Urgency,
    time_left: Arc<Mutex<Duration>>,
    clock: Clock,
}

impl LastUploads {
    pub(super) fn new(options: &NodeOptions) -> Self {
        let limit = options.tier.as_ref().map_or(Duration::ZERO, |tier| tier.bucket().options().stop_timeout);
        let (time_left, clock) = (Arc::new(Mutex::new(limit)), options.clock.clone());
        Self { records: Urgency::default(), state: Urgency::default(), time_left, clock }
    }

    /// Has all nodes upload what waits now.
    pub(super) async fn everywhere(&self, router: &Router, peers: &Peers) {
        let limit = std::mem::take(&mut *self.time_left.lock().unwrap_or_else(PoisonError::into_inner));
        if limit.is_zero() {
            return;
        }
        let others = connected_others(router, peers);
        let all = async { tokio::join!(self.here(), join_all(others.into_iter().map(|node| there(peers, node)))) };
        let began = self.clock.instant();
        let failure = match timeout(limit, all).await {
            Ok((own, others)) => others.into_iter().chain([own]).find_map(Result::err),
            Err(_) => Some("the uploads take longer than bucket.stop_timeout".to_owned()),
        };
        if let Some(reason) = failure {
            tracing::warn!(
                reason,
                "the bucket lacks the newest changes until the cluster runs again; the disks have them"
            );
        }
        *self.time_left.lock().unwrap_or_else(PoisonError::into_inner) = limit.saturating_sub(began.elapsed());
    }

    async fn here(&self) -> Result<(), String> {
        let (records, state) = tokio::join!(self.records.ask(), self.state.ask());
        records.and(state)
    }

    /// Answers another node that stops.
    pub(super) async fn answer(&self) -> Uploaded {
        let result = timeout(ANSWER_WITHIN, self.here()).await.ok();
        Uploaded { is_over: result.is_some(), failure: result.and_then(Result::err).unwrap_or_default() }
    }
}

async fn there(peers: &Peers, node: NodeId) -> Result<(), String> {
    loop {
        let answer = peers.ask(node, ControlRequest { kind: Some(Ask::UploadNow(UploadNow {})) }).await;
        match answer.ok().and_then(|answer| answer.kind) {
            Some(Answer::Uploaded(Uploaded { is_over: false, .. })) => {}
            Some(Answer::Uploaded(Uploaded { failure, .. })) if !failure.is_empty() => {
                return Err(format!("node {node}: {failure}"));
            }
            // A node that has stopped has made its own uploads, and an older version keeps to the interval.
            _ => return Ok(()),
        }
    }
}
