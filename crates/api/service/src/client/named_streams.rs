//! The way to the operations of streams with ids, and of channels.

use highwater_api_core::matching::steps_of;
use highwater_api_redis::broadcast::{Broadcast, Matcher};
use highwater_api_redis::streams::Stream;
use highwater_types::QuotaKind;

use super::Client;
use crate::Result;

impl Client {
    /// Returns the operations for a name, each of which checks its permissions.
    ///
    /// # Errors
    /// When the name is empty or too long, or has spaces or control characters.
    pub fn stream_named(&self, name: String) -> Result<Stream> {
        self.0.redis().stream_named(name)
    }

    /// Returns the names of the streams that the client may see.
    ///
    /// # Errors
    /// When the node is cut off from its cluster, or cannot confirm that it knows all of them.
    pub async fn stream_names(&self) -> Result<Vec<String>> {
        self.0.check_contact("list_streams")?;
        self.0.confirm_topics().await?;
        self.known_stream_names().await
    }

    /// Returns those of the names that this node has learnt of, so that statistics need no controller.
    ///
    /// # Errors
    /// When the node is cut off from its cluster.
    pub async fn known_stream_names(&self) -> Result<Vec<String>> {
        // All topics are visited, however few the client may see.
        self.0.matching().pause().await;
        self.0.redis().stream_names()
    }

    /// Deletes the streams, locks and sorted sets that the client may see and whose names are selected.
    ///
    /// # Errors
    /// When it may not delete one of them; none is deleted then. When the cluster fails meanwhile, some may be deleted.
    pub async fn delete_streams(&self, is_selected: impl Fn(&str) -> bool) -> Result<()> {
        self.0.matching().pause().await;
        self.0.redis().delete_streams(is_selected).await
    }

    /// Returns how many replicas beside the leader have all that this connection has written to streams.
    pub fn confirming_followers(&self) -> usize {
        self.0.confirming_followers()
    }

    /// Returns those of a list of names that match a pattern, and lets other clients go on meanwhile.
    pub async fn select<T: AsRef<[u8]>>(&self, names: Vec<T>, pattern: &[u8], matches: Matcher) -> Vec<T> {
        let mut matching = self.0.matching();
        let mut selected = Vec::new();
        for name in names {
            matching.spend(steps_of(pattern, name.as_ref())).await;
            if matches(pattern, name.as_ref()) {
                selected.push(name);
            }
        }
        selected
    }

    /// Returns the operations of channels, each of which checks its permissions.
    pub fn broadcast(&self) -> Broadcast {
        Broadcast::new(self.0.redis())
    }

    /// Charges further requests that a front carries out together with this one.
    pub fn charge_requests(&self, count: usize) -> impl Future<Output = ()> + use<> {
        let payment = (count > 0).then(|| self.0.pay(QuotaKind::RequestRate, move || count));
        async move {
            if let Some(payment) = payment {
                payment.await;
            }
        }
    }
}
