//! Faults that this front finds in an administrative request. Kafka reports them only after the permission is checked,
//! so they pass through the operation as an invalid argument, and get their own code back afterwards.

use highwater_service::{ApiError, Decoded};
use highwater_types::ErrorCode;

use super::error::{KafkaCode, Refusal};

/// The code of the fault in a request, if it has one.
#[derive(Clone, Copy, Debug)]
pub(super) struct Fault(Option<KafkaCode>);

impl Fault {
    /// Returns the argument for an operation, and the fault that it may carry.
    pub(super) fn split<T>(decoded: Result<T, Refusal>) -> (Decoded<T>, Self) {
        let code = decoded.as_ref().err().map(|refusal| refusal.code);
        (decoded.map_err(|refusal| ApiError::invalid(refusal.message)), Self(code))
    }

    /// Returns the refusal for the failure of an operation on a topic.
    pub(super) fn of_topic(self, failure: ApiError) -> Refusal {
        match self.0 {
            Some(code) if failure.code == ErrorCode::InvalidRequest => Refusal::new(code, failure.message),
            _ => failure.into(),
        }
    }

    /// Returns the refusal for the failure of an operation on the cluster.
    pub(super) fn of_cluster(self, failure: ApiError) -> Refusal {
        match failure.code {
            ErrorCode::InvalidRequest => self.of_topic(failure),
            _ => cluster_refusal(failure),
        }
    }
}

/// Returns the refusal for the failure of an operation that needs a permission for the cluster.
pub(super) fn cluster_refusal(failure: ApiError) -> Refusal {
    match failure.code {
        ErrorCode::PermissionDenied => Refusal::new(KafkaCode::CLUSTER_AUTHORIZATION_FAILED, failure.message),
        _ => failure.into(),
    }
}

/// Returns the refusal for the failure of an operation that finds a topic by its id.
pub(super) fn topic_id_refusal(failure: ApiError) -> Refusal {
    match failure.code {
        ErrorCode::UnknownTopic => Refusal::new(KafkaCode::UNKNOWN_TOPIC_ID, failure.message),
        _ => failure.into(),
    }
}
