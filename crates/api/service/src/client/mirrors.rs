//! The operations of the front that connects mirrors to their sources, and answers standbys. Those of operators are in `calls`.

use std::sync::Arc;

use bytes::Bytes;
use futures_util::future::BoxFuture;
use highwater_api_mirrors::Dialer;
use highwater_metadata::Access;
use highwater_types::Operation;

use super::Client;
use crate::Result;

impl Client {
    /// Names what connects this node to the sources of mirrors. A node has one dialer, the first.
    pub fn set_mirror_dialer(&self, dialer: Arc<dyn Dialer>) -> Result<()> {
        self.check_at_start("run_mirrors")?;
        self.0.mirrors().set_dialer(dialer);
        Ok(())
    }

    /// Tells a standby the definitions of this cluster, with the hashes of passwords, and the state of queues.
    pub fn answer_standby(&self, request: Bytes) -> BoxFuture<'_, Result<Bytes>> {
        Box::pin(async move {
            self.0.check("answer_standby", &Access::cluster(Operation::Alter))?;
            self.0.mirrors().check_administrator("feed a standby")?;
            self.0.mirrors().answer_standby(&request).await
        })
    }
}
