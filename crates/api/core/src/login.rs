//! Logins: who may use the node at all. A cluster without an administrator is open to everybody who reaches it. The
//! module `permissions` says what a user may do.
//!
//! Owns: the check of passwords, for every protocol, and how long a login stays valid.
//!
//! Never: says whether a user exists. A wrong name and a wrong password get the same answer after the same time.
//!
//! Bounded: the hashes that run at the same time, and the remembered logins and failures.

mod access_keys;
mod certificates;
mod credentials;
mod failures;
mod hash;
mod header;
mod node_secret;
mod passwords;
mod pending;
mod scram;
mod scram_client;
mod sessions;
mod signatures;
mod tokens;
mod users;

use std::collections::HashMap;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use bytes::Bytes;
use highwater_metadata::{MetadataImage, User};
pub use highwater_oidc::{KeySource, Provider, ProviderError, ProviderOptions, Proxy, is_secure_address};
use highwater_runtime as runtime;
use highwater_runtime::admission::Holder;
use highwater_types::{ErrorCode, Timestamp};

pub use self::certificates::CertificateRule;
pub use self::credentials::ScramCredential;
use self::credentials::verifier_of;
use self::failures::Failures;
use self::hash::Digest;
pub use self::hash::{Mechanism, random};
pub use self::node_secret::new_node_secret;
pub use self::passwords::Password;
pub use self::pending::{Expulsion, PendingLogin};
pub use self::scram::ScramExchange;
pub use self::scram_client::ScramClient;
pub use self::sessions::SESSION_LIFETIME;
pub use self::signatures::{CLOCK_SKEW_MAX, Signature, SignatureError};
pub use self::tokens::looks_like_token;
use crate::error::{ApiError, Result};
use crate::service::Shared;
use crate::{Budget, Service, locked};

/// The remembered logins with a password; at the limit all are forgotten.
const REMEMBERED_MAX: usize = 4_096;
const PASSWORD_BYTES_MAX: usize = 1_024;

/// The settings about logins.
#[derive(Clone, Debug, Default)]
pub struct LoginOptions {
    /// Needs logins also while the cluster has no administrator: a setting is about to create one, or users come from
    /// elsewhere.
    pub expects_user: bool,
    /// Serves clients without a login, while a running cluster is moved to users.
    pub allows_anonymous: bool,
    /// The time after which a connection of Kafka's protocol needs another login; `None` if a login has no end of its own.
    pub lifetime: Option<Duration>,
    /// The users for whom certificates stand.
    pub certificate_rules: Vec<CertificateRule>,
    /// The identity provider whose tokens log in as well.
    pub provider: Option<Provider>,
}

/// A successful login. It is valid as long as what the user has shown.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Login {
    /// The cluster has no administrator, or serves clients without a login, too.
    Anonymous,
    /// Another node, which has checked the client.
    Node,
    /// Somebody who may use the data directory of this node.
    Local,
    User {
        name: Arc<str>,
        /// What the user has shown.
        by: Proof,
    },
}

/// What a user has shown to log in.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Proof {
    Password(u64),
    /// The token with this hash.
    Token(Digest),
    /// A signature of the access key with this id.
    AccessKey(Arc<str>),
    /// A certificate, or a token of the identity provider, which is valid until this time.
    External(Option<Timestamp>),
}

/// The state that all logins share.
#[derive(Debug)]
pub struct Logins {
    options: LoginOptions,
    /// The numbers of passwords that were right, by the digest of name and password.
    remembered: Mutex<HashMap<Digest, u64>>,
    /// The key of these digests, which exists only in this process.
    key: Digest,
    failures: Failures,
    pending: pending::PendingLogins,
}

impl Logins {
    pub(crate) fn new(options: LoginOptions) -> Self {
        Self {
            options,
            remembered: Mutex::default(),
            key: random(),
            failures: Failures::default(),
            pending: pending::PendingLogins::default(),
        }
    }

    /// Returns whether clients can log in by a token of an identity provider.
    pub const fn has_provider(&self) -> bool {
        self.options.provider.is_some()
    }

    fn remembered(&self, digest: &Digest) -> Option<u64> {
        locked(&self.remembered).get(digest).copied()
    }

    fn remember(&self, digest: Digest, password_id: u64) {
        let mut remembered = locked(&self.remembered);
        if remembered.len() >= REMEMBERED_MAX {
            remembered.clear();
        }
        remembered.insert(digest, password_id);
    }
}

/// Returns the header `Authorization` by which a node shows that it is one.
pub(crate) fn node_authorization(node_secret: &[u8]) -> String {
    format!("{} {}", hash::NODE_SCHEME, hash::to_base64(node_secret))
}

/// Returns a new password that nobody can guess.
pub fn new_password() -> String {
    hash::to_base64(&random::<18>()).replace(['+', '/'], "-")
}

/// Returns the error of every failed login.
fn refused() -> ApiError {
    ApiError::new(ErrorCode::Unauthenticated, "invalid user name or password")
}

/// Returns the error that ends what was begun with a login that is no longer valid.
pub fn withdrawn() -> ApiError {
    ApiError::new(ErrorCode::Unauthenticated, "the login is no longer valid; log in again")
}

impl Login {
    fn by_password(user: &User) -> Self {
        Self::User { name: user.name.as_str().into(), by: Proof::Password(user.password_id) }
    }

    /// Returns who gets a share for this login. A client without a user may do everything, so a share would protect nobody.
    pub fn holder(&self) -> Option<Holder> {
        match self {
            Self::User { name, .. } => Some(Holder::User(Arc::clone(name))),
            Self::Anonymous | Self::Node | Self::Local => None,
        }
    }

    /// Returns the name of the user, if there is one.
    pub fn name(&self) -> Option<&str> {
        match self {
            Self::User { name, .. } => Some(name),
            Self::Anonymous | Self::Node | Self::Local => None,
        }
    }
}

impl Shared {
    /// Returns whether clients need a login.
    pub fn needs_login(&self) -> bool {
        self.needs_login_in(&self.router.image())
    }

    fn needs_login_in(&self, image: &MetadataImage) -> bool {
        let LoginOptions { expects_user, allows_anonymous, .. } = self.logins.options;
        !allows_anonymous && (expects_user || image.has_admin())
    }

    /// Returns whether a login is still valid.
    pub(crate) fn is_valid(&self, login: &Login, image: &MetadataImage) -> bool {
        match login {
            Login::Anonymous => !self.needs_login_in(image),
            Login::Node | Login::Local => true,
            Login::User { name, by: Proof::Password(id) } => {
                image.user(name).is_some_and(|user| user.password_id == *id)
            }
            Login::User { by, .. } => self.time_left(by, image) != Some(Duration::ZERO),
        }
    }

    /// Returns the time for which a login is still valid, as far as its end is known.
    pub fn lifetime(&self, login: &Login) -> Option<Duration> {
        match login {
            Login::User { by, .. } => self.time_left(by, &self.router.image()),
            Login::Anonymous | Login::Node | Login::Local => None,
        }
    }

    /// Returns the time for which something is still valid, none if it was withdrawn.
    fn time_left(&self, by: &Proof, image: &MetadataImage) -> Option<Duration> {
        let end = match by {
            Proof::Password(_) => None,
            Proof::Token(digest) => match image.token(digest) {
                Some(token) => token.expires_at,
                None => return Some(Duration::ZERO),
            },
            Proof::AccessKey(id) => match image.access_key(id) {
                Some(key) => key.expires_at,
                None => return Some(Duration::ZERO),
            },
            Proof::External(end) => *end,
        };
        let [now, other] = self.clock.candidates();
        let now = if matches!(by, Proof::External(_)) { now.min(other) } else { now };
        end.map(|end| Duration::from_millis(end.ms_since(now)))
    }

    /// Returns the time after which a connection of Kafka's protocol needs another login.
    pub fn session_lifetime(&self, login: &Login) -> Option<Duration> {
        [self.lifetime(login), self.logins.options.lifetime].into_iter().flatten().min()
    }
}

impl Service {
    /// Returns whether the cluster has users: its own, or those of an identity provider or of certificates.
    pub fn has_users(&self) -> bool {
        self.router.image().users().len() > 0 || self.has_external_users()
    }

    fn has_external_users(&self) -> bool {
        self.logins.options.provider.is_some() || !self.logins.options.certificate_rules.is_empty()
    }

    /// Logs in with a password. While the cluster has no administrator, any unknown name stands for no login.
    ///
    /// # Errors
    /// When the user does not exist or the password is wrong.
    pub async fn login_with_password(&self, name: &str, password: &str) -> Result<Login> {
        let image = self.router.image();
        let from = self.address();
        if !image.has_admin() && !self.logins.options.expects_user && image.user(name).is_none() {
            return Ok(Login::Anonymous);
        }
        // A token names its user. RabbitMQ's clients send it like this, and so does `curl -u :TOKEN`.
        if name.is_empty() {
            return self.login_with_token(password).await;
        }
        if let Some(login) = self.login_with_own_token(password, &image).filter(|login| login.name() == Some(name)) {
            return Ok(login);
        }
        // Some clients can only send a password. A password may also look like a token.
        let refusal = match self.login_with_provider(password).await {
            Some(Ok(login)) if login.name() == Some(name) => return Ok(login),
            Some(Err(error)) => error,
            Some(Ok(_)) | None => refused(),
        };
        let user = image.user(name).cloned();
        let digest = hash::digest(&self.logins.key, name, password);
        if let Some(user) = &user
            && self.logins.remembered(&digest) == Some(user.password_id)
        {
            return Ok(Login::by_password(user));
        }
        // A source that fails again and again waits longer each time.
        tokio::time::sleep(self.logins.failures.pause(from)).await;
        let turn = self.budgets.share(Budget::PasswordChecks, from.map(Holder::at).as_ref()).acquire(1).await;
        // Kafka's tools can give a user a password for one mechanism only.
        let has =
            |mechanism: &Mechanism| user.as_ref().is_some_and(|user| verifier_of(user, *mechanism).iterations > 0);
        let mechanism = Mechanism::ALL.into_iter().find(has).unwrap_or(Mechanism::Sha256);
        let known = user.as_ref().filter(|_| has(&mechanism));
        let verifier = known.map_or_else(hash::nobody, |user| verifier_of(user, mechanism).clone());
        let password = password.to_owned();
        let is_right = runtime::blocking(move || {
            password.len() <= PASSWORD_BYTES_MAX && hash::is_password(mechanism, &verifier, &password)
        });
        let is_right = is_right.await.unwrap_or(false);
        drop(turn);
        match user.filter(|_| is_right) {
            Some(user) => {
                self.logins.failures.forget(from);
                self.logins.remember(digest, user.password_id);
                Ok(Login::by_password(&user))
            }
            None => {
                if refusal.code == ErrorCode::Unauthenticated {
                    self.note_failed_login(name);
                }
                Err(refusal)
            }
        }
    }

    /// Answers a message of a login by SCRAM.
    pub async fn answer_scram(&self, exchange: &mut ScramExchange, message: &[u8]) -> Result<(Bytes, Option<Login>)> {
        if !exchange.has_begun() {
            tokio::time::sleep(self.logins.failures.pause(self.address())).await;
        }
        let answered = exchange.answer(message);
        match answered {
            Ok((_, None)) => {}
            Ok((_, Some(_))) => self.logins.failures.forget(self.address()),
            Err(_) => self.note_failed_login(exchange.name()),
        }
        answered
    }

    /// Notes a failed login with a token or an access key, and delays its answer. Nobody guesses these, so a valid one
    /// need not wait for the failures of others from its address.
    async fn delay_failed_login(&self, name: &str) {
        let pause = self.logins.failures.pause(self.address());
        self.note_failed_login(name);
        tokio::time::sleep(pause).await;
    }

    fn note_failed_login(&self, name: &str) {
        self.logins.failures.note(self.address());
        self.audit_failed_login(name);
    }
}
