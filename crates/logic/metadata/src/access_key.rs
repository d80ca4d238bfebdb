//! Access keys, with which the clients of SQS and SNS sign their requests.

use highwater_types::{Timestamp, message};

/// The most access keys of a cluster.
pub const ACCESS_KEYS_MAX: usize = 10_000;

#[derive(Clone, PartialEq, Eq)]
pub struct AccessKey {
    /// The name by which it is withdrawn.
    pub name: String,
    /// The user who logs in with it.
    pub user: String,
    /// The random text by which a request names the key.
    pub id: String,
    /// The secret itself, because no signature can be checked with a hash of it.
    pub secret: String,
    /// The end of its validity; `None` if it has none.
    pub expires_at: Option<Timestamp>,
}

message! { AccessKey { name = 1, user = 2, id = 3, secret = 4, expires_at = 5 } }

impl std::fmt::Debug for AccessKey {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("AccessKey").field("name", &self.name).field("user", &self.user).finish_non_exhaustive()
    }
}
