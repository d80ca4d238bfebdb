//! Creates, withdraws and lists the access keys with which the clients of SQS and SNS sign their requests.

use highwater_metadata::{AccessKey, Command};
use highwater_proto::v1;
use highwater_types::{FeatureLevel, Timestamp};

use super::hash::random;
use super::tokens::new_secret;
use crate::{Result, Service};

impl Service {
    /// Creates an access key, and returns it with its secret.
    pub async fn create_access_key(&self, request: v1::CreateAccessKeyRequest) -> Result<v1::CreateAccessKeyResponse> {
        let v1::CreateAccessKeyRequest { name, user, lifetime_ms } = request;
        let expires_at = self.expiry("access key", lifetime_ms)?;
        // Twenty capitals and digits, like Amazon's ids.
        let id = format!("HWAK{:016X}", u64::from_le_bytes(random()));
        let secret = new_secret();
        let key = AccessKey { name, user, id: id.clone(), secret: secret.clone(), expires_at };
        self.change_access_keys(Command::CreateAccessKey(key)).await?;
        Ok(v1::CreateAccessKeyResponse { id, secret })
    }

    /// Withdraws an access key.
    pub async fn delete_access_key(&self, request: v1::DeleteAccessKeyRequest) -> Result<v1::DeleteAccessKeyResponse> {
        self.change_access_keys(Command::RemoveAccessKey { name: request.name }).await?;
        Ok(v1::DeleteAccessKeyResponse {})
    }

    async fn change_access_keys(&self, command: Command) -> Result<()> {
        // An older controller cannot read the command.
        self.require(FeatureLevel::ELEVEN, "an access key")?;
        self.change_access(command).await
    }

    /// Lists the access keys, sorted by name.
    pub async fn list_access_keys(&self, _: v1::ListAccessKeysRequest) -> Result<v1::ListAccessKeysResponse> {
        let listed = |key: &AccessKey| v1::AccessKey {
            name: key.name.clone(),
            user: key.user.clone(),
            id: key.id.clone(),
            expires_at_ms: key.expires_at.map(Timestamp::as_ms),
        };
        let mut keys: Vec<_> = self.router.image().access_keys().map(listed).collect();
        keys.sort_by(|one, other| one.name.cmp(&other.name));
        Ok(v1::ListAccessKeysResponse { keys })
    }
}
