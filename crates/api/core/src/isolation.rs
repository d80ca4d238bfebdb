//! What a node does with clients while it is cut off from its cluster: it refuses them with an error after which they try
//! another node, and ends their waiting requests. Its leaders, users and rules may all be out of date.
//!
//! Never: refuses what an operator needs to find the cause.

use std::pin::Pin;

use futures_util::future::{Either, select};
use highwater_broker::peer::Contact;
use highwater_types::ErrorCode;

use crate::login::Login;
use crate::{ApiError, Result, Service};

/// The operations that an isolated node still answers.
const DIAGNOSTICS: [&str; 4] = ["cluster_health", "describe_cluster", "metrics", "node_usage"];

impl Service {
    /// Refuses an operation if this node is isolated.
    pub fn check_contact(&self, action: &str) -> Result<()> {
        match self.peers.contact().refuses_clients() && !self.is_exempt(action) {
            true => Err(self.isolated()),
            false => Ok(()),
        }
    }

    /// Resolves when this node is isolated. Returns the error for a request that has changed nothing.
    pub async fn until_isolated(&self) -> ApiError {
        if *self.login() == Login::Local {
            return std::future::pending().await;
        }
        self.peers.until_isolated(true).await;
        self.isolated()
    }

    /// Runs an operation that may change something, unless this node is isolated before it ends.
    pub async fn unless_isolated<T>(
        &self,
        action: &str,
        work: Pin<&mut (dyn Future<Output = Result<T>> + Send + '_)>,
    ) -> Result<T> {
        self.check_contact(action)?;
        if self.is_exempt(action) {
            return work.await;
        }
        match select(work, std::pin::pin!(self.until_isolated())).await {
            Either::Left((result, _)) => result,
            Either::Right(_) => {
                let node = self.router.node();
                let message = format!(
                    "node {node} was cut off from its cluster during the request, which may have been carried out; \
                     use another node"
                );
                Err(ApiError::new(ErrorCode::OutcomeUnknown, message))
            }
        }
    }

    /// An operator on the machine itself does not depend on users and rules, and may want to see what the node has.
    fn is_exempt(&self, action: &str) -> bool {
        *self.login() == Login::Local || DIAGNOSTICS.contains(&action)
    }

    fn isolated(&self) -> ApiError {
        let node = self.router.node();
        let message = if self.peers.contact() == Contact::Returning {
            format!("node {node} lacks the current metadata; use another node, and check its disk if this lasts")
        } else {
            format!(
                "node {node} is cut off from a majority of its cluster; use another node, or start the nodes that are down"
            )
        };
        ApiError::new(ErrorCode::LeaderUnavailable, message)
    }
}
