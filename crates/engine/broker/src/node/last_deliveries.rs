//! Has the other nodes record what their queues have delivered before this one stops.
//!
//! A leader records that when it stops itself. But the last nodes of a cluster have no majority by then, so after the next start
//! every message would count as delivered before.

use std::collections::BTreeSet;
use std::time::Duration;

use futures_util::future::join_all;
use futures_util::{StreamExt, stream};
use highwater_proto::internal::v1::control_request::Kind as Ask;
use highwater_proto::internal::v1::control_response::Kind as Answer;
use highwater_proto::internal::v1::{ControlRequest, DeliveriesRecorded, RecordDeliveries};
use highwater_types::NodeId;

use super::contact::connected_others;
use crate::peer::Peers;
use crate::router::Router;

/// The longest delay of a stop.
const TIMEOUT: Duration = Duration::from_secs(1);
/// The most partitions that record at one time, and so share a sync.
const AT_ONCE_MAX: usize = 256;

/// Returns the nodes that cannot take a leadership: those that are stopping too, or are not connected.
pub(super) async fn ask_others(router: &Router, peers: &Peers) -> BTreeSet<NodeId> {
    let request = || ControlRequest { kind: Some(Ask::RecordDeliveries(RecordDeliveries {})) };
    let ask = |node| async move {
        let answer = tokio::time::timeout(TIMEOUT, peers.ask(node, request())).await.ok()?.ok()?.kind?;
        matches!(answer, Answer::DeliveriesRecorded(DeliveriesRecorded { is_stopping: true })).then_some(node)
    };
    let asked: Vec<_> = connected_others(router, peers).into_iter().map(ask).collect();
    let stopping = join_all(asked).await.into_iter().flatten();
    let (image, connected) = (router.image(), connected_others(router, peers));
    image
        .nodes()
        .map(|it| it.node)
        .filter(|node| *node != router.node() && !connected.contains(node))
        .chain(stopping)
        .collect()
}

/// Records the deliveries of the partitions that this node leads with the vote of a node that stops.
pub(super) async fn record(router: &Router, stopping: NodeId) {
    let led = router.open_partitions_where(|_, partition| {
        partition.leadership().serves_writes && partition.status().members.all_voters().contains(&stopping)
    });
    stream::iter(led)
        .for_each_concurrent(
            AT_ONCE_MAX,
            |(_, partition)| async move { partition.queues().keeping_leases(async {}).await },
        )
        .await;
}
