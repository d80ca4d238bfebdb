//! The users as Kafka's tools manage them: one mechanism at a time, with a password that the client has hashed.
//!
//! Never: makes an administrator. As in Kafka, a password alone grants nothing and closes no port.

use bytes::Bytes;
use highwater_metadata::{Command, SetUserMode, User, Verifier};

use super::hash;
use super::hash::{Mechanism, random};
use super::node_secret::new_node_secret;
use crate::Service;
use crate::error::{ApiError, Result};

/// The rounds that a hash may have. More would slow down every login.
const ITERATIONS: std::ops::RangeInclusive<u32> = 4_096..=16_384;

/// A new password for one mechanism, hashed by the client.
#[derive(Clone, Debug)]
pub struct ScramCredential {
    pub mechanism: Mechanism,
    /// The number of rounds of the hash.
    pub iterations: u32,
    pub salt: Bytes,
    /// The hash.
    pub salted_password: Bytes,
}

impl Service {
    /// Returns the mechanisms of each user, with the number of rounds of the hash.
    pub fn scram_credentials(&self) -> Vec<(String, Mechanism, u32)> {
        let image = self.router.image();
        let of_user = |user: &std::sync::Arc<User>| {
            let credential = |mechanism| (user.name.clone(), mechanism, verifier_of(user, mechanism).iterations);
            Mechanism::ALL.map(credential)
        };
        image.users().flat_map(of_user).filter(|(_, _, iterations)| *iterations > 0).collect()
    }

    /// Sets the password of a user for one mechanism, and creates the user if there is none. A password for the other
    /// mechanism stays.
    ///
    /// # Errors
    /// When the hash is not one of this mechanism.
    pub async fn set_scram_credential(&self, name: &str, credential: ScramCredential) -> Result<()> {
        let ScramCredential { mechanism, iterations, salt, salted_password } = credential;
        if !ITERATIONS.contains(&iterations) {
            let from = ITERATIONS.start();
            let to = ITERATIONS.end();
            return Err(ApiError::invalid(format!(
                "the number of iterations must be between {from} and {to}, not {iterations}"
            )));
        }
        if salted_password.len() != mechanism.hash(b"").len() || salt.is_empty() {
            return Err(ApiError::invalid("the salted password does not match this mechanism"));
        }
        self.change_user(name, mechanism, hash::from_salted(mechanism, &salted_password, &salt, iterations)).await
    }

    /// Deletes the password of a user for one mechanism, and the user with the last one.
    ///
    /// # Errors
    /// When the user has no such password, or is the last administrator.
    pub async fn delete_scram_credential(&self, name: &str, mechanism: Mechanism) -> Result<()> {
        let image = self.router.image();
        let user = image.user(name).filter(|user| verifier_of(user, mechanism).iterations > 0);
        let user =
            user.ok_or_else(|| ApiError::invalid(format!("user '{name}' has no password for this mechanism")))?;
        if Mechanism::ALL.iter().all(|other| *other == mechanism || verifier_of(user, *other).iterations == 0) {
            self.change_access(Command::RemoveUser { name: name.to_owned() }).await?;
            return Ok(());
        }
        self.change_user(name, mechanism, Verifier::default()).await
    }

    async fn change_user(&self, name: &str, mechanism: Mechanism, verifier: Verifier) -> Result<()> {
        let known = self.router.image().user(name).cloned();
        let mode = if known.is_some() { SetUserMode::Replace } else { SetUserMode::CreateOrdinary };
        let mut user =
            known.map(|user| User::clone(&user)).unwrap_or_else(|| User { name: name.to_owned(), ..User::default() });
        user.password_id = u64::from_le_bytes(random::<8>());
        match mechanism {
            Mechanism::Sha256 => user.sha256 = verifier,
            Mechanism::Sha512 => user.sha512 = verifier,
        }
        self.change_access(Command::SetUser { user, mode, node_secret: new_node_secret() }).await?;
        if mode == SetUserMode::CreateOrdinary && !self.router.image().has_admin() && !self.needs_login() {
            tracing::info!(
                user = name,
                "created a user; clients need no login until 'highwater user create' makes an administrator"
            );
        }
        Ok(())
    }
}

pub(super) fn verifier_of(user: &User, mechanism: Mechanism) -> &Verifier {
    match mechanism {
        Mechanism::Sha256 => &user.sha256,
        Mechanism::Sha512 => &user.sha512,
    }
}
