//! Keeps the lease of a message for as long as its call lasts, and notices when it is lost.

use std::time::Duration;

use highwater_notation::text;
use highwater_proto::v1::{self, outcome::Kind};
use highwater_service::Client;
use highwater_service::webhooks::CallPolicy;
use highwater_types::ErrorCode;
use tokio::time::{sleep, sleep_until, timeout_at};

/// The reason of a call that was cancelled.
pub(super) const LOST: &str = "the call was cancelled, because the lease of its message was lost";

/// The longest time between two extensions, and so the time for which a call may outlast a lost lease.
const INTERVAL_MAX: Duration = Duration::from_secs(1);
/// The refusals after which the message is no longer this worker's. After others, the lease lasts until it expires.
const FINAL: [ErrorCode; 4] =
    [ErrorCode::LeaseLost, ErrorCode::MessageSettled, ErrorCode::UnknownGroup, ErrorCode::UnknownTopic];

/// Extends the lease of a message that has just arrived, again and again. Resolves when it is lost or has expired.
pub(super) async fn keep(node: &Client, policy: &CallPolicy, worker: &str, message: &v1::QueueMessage) {
    let (received, lease) = (node.clock().instant(), Duration::from_millis(message.lease_ms));
    let (mut expiry, mut length) = (received + lease, lease);
    loop {
        sleep(INTERVAL_MAX.min(length / 4)).await;
        let asked = node.clock().instant();
        let lease_ms = policy.extension_ms(text::ms(asked - received));
        if lease_ms == 0 {
            return sleep_until(expiry).await;
        }
        let request = v1::SettleRequest {
            topic: policy.webhook.topic.to_string(),
            group: policy.webhook.group.clone(),
            worker: worker.to_owned(),
            outcomes: vec![v1::Outcome {
                token: message.token.clone(),
                kind: Some(Kind::Extend(v1::Extend { lease_ms })),
            }],
        };
        let refusal = match timeout_at(expiry, node.settle_messages(request)).await {
            Err(_) => return,
            Ok(Err(error)) => Some(error.code.number()),
            Ok(Ok(answer)) => answer.results.into_iter().find_map(|settled| Some(settled.error?.code)),
        };
        match refusal {
            None => {
                length = Duration::from_millis(lease_ms);
                expiry = asked + length;
            }
            Some(code) if asked >= expiry || FINAL.iter().any(|known| known.number() == code) => return,
            Some(_) => {}
        }
    }
}
