//! Looks after the streams that this node leads, also while no client asks for them.

use std::time::Duration;

use highwater_api_log::local_replica::LocalReplica;
use highwater_types::PartitionId;
use tokio::time::timeout;

use super::{Log, additions, expiry};
use crate::RedisService;

const INTERVAL: Duration = Duration::from_secs(5);
/// The longest time for which a topic whose records are in the bucket delays the others.
const READ_TIMEOUT: Duration = Duration::from_secs(1);

impl RedisService {
    /// Deletes the expired streams and the old records of sorted sets. With a bucket, it also notes the last ids.
    pub async fn sweep_streams(self) {
        let mut advances = self.clock.advances();
        loop {
            let _catch_up = timeout(INTERVAL, advances.next()).await;
            let image = self.router.image();
            for topic in
                image.topics().filter(|topic| topic.settings.stream_name().is_some() && topic.as_copy().is_none())
            {
                let Ok(replica) = LocalReplica::find(&self, &topic.name, PartitionId::new(0)) else { continue };
                replica.handle.scope().run(self.sweep_stream(&replica, image.shared_bucket().is_some())).await;
            }
        }
    }

    async fn sweep_stream(&self, replica: &LocalReplica, has_bucket: bool) {
        if replica.check_leader().is_err() {
            return;
        }
        // A set that still lacks members may seem unused.
        if replica.topic.settings.stores_values()
            && !matches!(timeout(READ_TIMEOUT, additions::look_after(self, replica)).await, Ok(Ok(true)))
        {
            return;
        }
        let now = self.clock.times().for_expiry(replica.topic.created_at);
        let is_kept = expiry::delete(self, replica, now).await.is_ok();
        if is_kept && (has_bucket || replica.topic.settings.tiering().is_some()) {
            let _noted_or_repeated = timeout(READ_TIMEOUT, Log::of_stream(&replica.handle).note_last_id()).await;
        }
    }
}
