//! The users of the cluster. Their passwords are stored only as the values with which SCRAM (RFC 5802) checks them.

use bytes::Bytes;
use highwater_routing::extensions::USER_TAG_PREFIX;
use highwater_routing::limit::Limits;
use highwater_types::message;

/// The most users of a cluster.
pub const USERS_MAX: usize = 10_000;
/// The most roles of a user. Each check of a permission looks at the rules of all of them.
pub const ROLES_MAX: usize = 16;
/// The longest name of a user, in bytes.
const NAME_BYTES_MAX: usize = 128;

/// RabbitMQ's tags that let a user use its management API.
pub const ADMINISTRATOR: &str = "administrator";
pub const MONITORING: &str = "monitoring";
pub const POLICYMAKER: &str = "policymaker";
pub const MANAGEMENT: &str = "management";

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct User {
    pub name: String,
    /// A random number that changes with the password. A login is valid as long as it stays.
    pub password_id: u64,
    /// The password for SCRAM-SHA-256.
    pub sha256: Verifier,
    /// The password for SCRAM-SHA-512.
    pub sha512: Verifier,
    /// `true` if the user may do everything, whatever the rules say.
    pub is_admin: bool,
    /// The roles, whose rules are also about the user, sorted.
    pub roles: Vec<String>,
    /// Needs feature level 22.
    pub limits: Limits,
}

message! { User { name = 1, password_id = 2, sha256 = 3, sha512 = 4, is_admin = 5, roles = 6, limits = 7 } }

/// The values that check a password. Nobody can log in with them.
#[derive(Clone, Default, PartialEq, Eq)]
pub struct Verifier {
    /// The number of rounds of the password's hash.
    pub iterations: u32,
    /// The salt of the password's hash.
    pub salt: Bytes,
    /// `StoredKey` in SCRAM.
    pub stored_key: Bytes,
    /// `ServerKey` in SCRAM.
    pub server_key: Bytes,
    /// Set if the password was given as RabbitMQ's salted hash. The keys then check that hash, so SCRAM cannot use them.
    /// Needs feature level 17.
    pub imported_salt: Bytes,
}

message! { Verifier { iterations = 1, salt = 2, stored_key = 3, server_key = 4, imported_salt = 5 } }

impl std::fmt::Debug for Verifier {
    /// Leaves out the keys, so that they never get into a log.
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Verifier").field("iterations", &self.iterations).finish_non_exhaustive()
    }
}

impl User {
    /// Returns its tags. Each but `administrator` is a role.
    pub fn tags(&self) -> impl Iterator<Item = &str> {
        let of_roles = self.roles.iter().filter_map(|role| role.strip_prefix(USER_TAG_PREFIX));
        self.is_admin.then_some(ADMINISTRATOR).into_iter().chain(of_roles)
    }

    /// Returns whether it has a tag for the management API.
    pub fn is_manager(&self) -> bool {
        self.tags().any(|tag| [ADMINISTRATOR, MONITORING, POLICYMAKER, MANAGEMENT].contains(&tag))
    }

    /// Returns what is wrong with a user's name, if anything. It may be the subject of a certificate.
    pub fn invalid_login(name: &str) -> Option<&'static str> {
        match name {
            "" => Some("it is empty"),
            _ if name.len() > NAME_BYTES_MAX => Some("it is longer than 128 bytes"),
            _ if name.contains(':') => Some("it contains ':', which ends the name in a login over HTTP"),
            _ if name.trim() != name => Some("it begins or ends with a space"),
            _ if name.contains(|it: char| it.is_control() || (it.is_whitespace() && it != ' ')) => {
                Some("it contains a control character or an unusual space")
            }
            _ => None,
        }
    }

    /// Does the same for the name of a role, a token or an access key, which has to be one word in a list.
    pub fn invalid_name(name: &str) -> Option<&'static str> {
        match name {
            _ if name.contains([':', ',', '=']) => Some("it contains ':', ',' or '='"),
            _ if name.contains(' ') => Some("it contains a space"),
            _ => Self::invalid_login(name),
        }
    }
}
