//! The secret with which nodes log in at each other, and sign the sessions of the console.
//!
//! The first user of a cluster brings one. Users of an identity provider or of certificates are never created, so a node
//! that accepts them asks for one itself. So does a node with an audit, which has to tell nodes from clients
//! without a login.

use std::time::Duration;

use bytes::Bytes;
use highwater_metadata::Command;
use highwater_types::FeatureLevel;

use super::hash::random;
use crate::Service;

const SECRET_BYTES: usize = 32;
/// The pause before another attempt, for instance while the cluster has no controller.
const RETRY: Duration = Duration::from_secs(1);

/// Returns a new secret, which the cluster uses if it has none yet.
pub fn new_node_secret() -> Bytes {
    Bytes::copy_from_slice(&random::<SECRET_BYTES>())
}

impl Service {
    /// Resolves when the nodes have a secret, or need none yet.
    pub async fn ensure_node_secret(&self) {
        let is_needed = self.has_external_users() || self.audit.topic().is_some();
        while is_needed && self.router.image().node_secret().is_empty() {
            // An older controller cannot read the command.
            self.router.until(|image| image.feature_level() >= FeatureLevel::SEVEN).await;
            if let Err(error) = self.controller.submit(Command::EnsureNodeSecret { secret: new_node_secret() }).await {
                tracing::debug!(%error, "cannot create the secret of the nodes yet");
                tokio::time::sleep(RETRY).await;
            }
        }
    }
}
