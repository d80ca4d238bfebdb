//! The way to the operations of streams with ids, and of channels.

use highwater_types::QuotaKind;

use super::Client;
use crate::Result;
use crate::broadcast::Broadcast;
use crate::streams::Stream;

impl Client {
    /// Returns the operations for a name, each of which checks its permissions.
    ///
    /// # Errors
    /// When the name is empty or too long, or has spaces or control characters.
    pub fn stream_named(&self, name: String) -> Result<Stream> {
        self.0.stream_named(name)
    }

    /// Returns the names of the streams that the client may see.
    ///
    /// # Errors
    /// When the node is cut off from its cluster.
    pub fn stream_names(&self) -> Result<Vec<String>> {
        self.0.stream_names()
    }

    /// Returns the operations of channels, each of which checks its permissions.
    pub fn broadcast(&self) -> Broadcast {
        Broadcast(self.0.clone())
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
