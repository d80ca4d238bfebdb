//! Signatures as the specification Standard Webhooks has them.

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use highwater_runtime::clock::Clock;
use highwater_service::webhooks::Webhook;
use ring::hmac;

/// Returns the values of the headers `webhook-timestamp` and `webhook-signature`. The second has a signature for each
/// secret that signs now, with spaces between them.
pub(super) fn sign(webhook: &Webhook, id: &str, clock: &Clock, body: &[u8]) -> (i64, String) {
    // The receiver compares the timestamp with its own clock.
    let seconds = clock.real().now.as_ms() / 1_000;
    let secrets = [&webhook.secret].into_iter().chain(webhook.overlapping(clock.now()).map(|(secret, _)| secret));
    let signatures = secrets.map(|secret| {
        let mut signature = hmac::Context::with_key(&hmac::Key::new(hmac::HMAC_SHA256, secret));
        signature.update(format!("{id}.{seconds}.").as_bytes());
        signature.update(body);
        format!("v1,{}", BASE64_STANDARD.encode(signature.sign()))
    });
    (seconds, signatures.collect::<Vec<_>>().join(" "))
}
