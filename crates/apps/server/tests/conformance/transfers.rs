//! Transfers of leadership that an operator asks for.

use std::time::Duration;

use serde_json::json;
use tokio::time::Instant;

use super::cluster::simulate;

#[test]
fn a_transfer_right_after_another_is_not_delayed() {
    simulate(3, async |cluster| {
        cluster.ask("POST /v1/topics", json!({"name": "orders", "partitions": 1})).await;
        cluster.lead("orders", 0).await;
        for node in [1, 2, 0, 2, 1, 0] {
            let began = Instant::now();
            cluster.lead("orders", node).await;
            assert!(began.elapsed() < Duration::from_secs(2), "the transfer to {node} took {:?}", began.elapsed());
        }
    });
}
