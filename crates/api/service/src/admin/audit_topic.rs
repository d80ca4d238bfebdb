//! Stores the events of the audit in its topic.

use std::time::Duration;

use highwater_api_core::audit::{AuditEntry, AuditTrail};
use highwater_proto::v1;
use highwater_runtime::Backoff;
use highwater_types::{ErrorCode, TopicName};

use crate::{AdminService, ApiError, Budget, ProduceCall, Result};

/// The pause after a record, which bounds their rate to 200 a second and node.
const PAUSE: Duration = Duration::from_millis(5);
const BACKOFF: Backoff = Backoff::from_millis(100, 5_000);

impl AdminService {
    /// Stores the events until the node stops. The topic is created with the first one, with the defaults of topics.
    pub(crate) async fn keep_audit(self, trail: AuditTrail) {
        // Also ends a write that waits for a leader, which would keep the logs open after the node has stopped.
        tokio::select! {
            () = self.shutdown.requested() => {}
            () = self.store_all(trail) => {}
        }
    }

    async fn store_all(&self, mut trail: AuditTrail) {
        while let Some(entry) = trail.next().await {
            if !self.store_or_give_up(trail.topic(), &entry).await {
                trail.skip(entry);
            }
            tokio::time::sleep(PAUSE).await;
        }
    }

    /// Tries until the entry is stored. Returns false if the topic refuses it for its size.
    async fn store_or_give_up(&self, topic: &str, entry: &AuditEntry) -> bool {
        let mut backoff = BACKOFF;
        while let Err(error) = self.store(topic, entry).await {
            self.note_audit_failure(topic, &error);
            if error.code == ErrorCode::BatchTooLarge {
                return false;
            }
            backoff.wait().await;
        }
        self.cluster_description.set_audit_failure(None);
        true
    }

    /// Reports a failure in the health of the cluster, and logs the first one of a series.
    fn note_audit_failure(&self, topic: &str, error: &ApiError) {
        if self.cluster_description.set_audit_failure(Some(error.message.clone())).is_none() {
            tracing::warn!(topic, %error, "cannot write the audit log; events beyond 1,000 are only counted");
        }
    }

    async fn store(&self, topic: &str, entry: &AuditEntry) -> Result<()> {
        if self.router.topic(&TopicName::new(topic)?).is_err() {
            let request = v1::CreateTopicRequest { name: topic.to_owned(), ..v1::CreateTopicRequest::default() };
            // Another node may have been faster.
            let _exists = self.create_topic(request).await;
        }
        let record = v1::Record {
            key: Some(entry.user.clone().into()),
            value: Some(entry.json.clone().into()),
            ..v1::Record::default()
        };
        let records = v1::PlainRecords { records: vec![record] };
        let payload = Some(v1::produce_request::Payload::Records(records));
        let request = v1::ProduceRequest { topic: topic.to_owned(), payload, ..v1::ProduceRequest::default() };
        let permit = self.budget(Budget::ProduceRequests).acquire(entry.json.len()).await?;
        self.produce(ProduceCall { request, permit }).await.map(drop)
    }
}
