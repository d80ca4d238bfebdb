//! Logins by Amazon's Signature Version 4. The front says which text was signed, and the secret stays here.

use std::fmt;
use std::time::Duration;

use highwater_types::Timestamp;
use subtle::ConstantTimeEq as _;

use super::{Login, Mechanism, Proof};
use crate::{ApiError, Service};

/// The largest difference between the clocks of a client and a node.
pub const CLOCK_SKEW_MAX: Duration = Duration::from_secs(15 * 60);

/// The signature of one request.
pub struct Signature<'a> {
    /// The id of the access key.
    pub key_id: &'a str,
    /// The day, the region, the service and `aws4_request`, with slashes between them.
    pub scope: &'a str,
    /// The time of the client's clock.
    pub signed_at: Timestamp,
    /// The time for which the signature is valid.
    pub lifetime: Duration,
    /// Returns the texts of which one was signed. That takes a hash of the body, so it is called only for a known key.
    pub texts: &'a (dyn Fn() -> Vec<String> + Sync),
    /// The signature itself.
    pub value: &'a [u8],
}

/// The reason why a signature does not log in.
#[derive(Debug)]
pub enum SignatureError {
    /// The key is unknown, has expired or was withdrawn.
    UnknownKey,
    /// The client has signed another text, or with another secret.
    Mismatch,
    /// The signature is no longer valid at this time of the node's clock.
    Expired(Timestamp),
    /// The signature is not yet valid at this time of the node's clock.
    Early(Timestamp),
    /// The node cannot check logins at the moment.
    Unavailable(ApiError),
}

impl fmt::Debug for Signature<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Signature").field("key_id", &self.key_id).finish_non_exhaustive()
    }
}

impl Signature<'_> {
    fn check_time(&self, now: Timestamp) -> Result<(), SignatureError> {
        let distance = Duration::from_millis(now.as_ms().abs_diff(self.signed_at.as_ms()));
        if self.signed_at < now && distance > self.lifetime {
            return Err(SignatureError::Expired(now));
        }
        if self.signed_at > now && distance > CLOCK_SKEW_MAX {
            return Err(SignatureError::Early(now));
        }
        Ok(())
    }

    fn check(&self, secret: &str, [now, machine]: [Timestamp; 2]) -> Result<(), SignatureError> {
        self.check_time(machine).or_else(|_| self.check_time(now))?;
        let sign = |key: Vec<u8>, text: &str| Mechanism::Sha256.sign(&key, text.as_bytes());
        let key = self.scope.split('/').fold(format!("AWS4{secret}").into_bytes(), sign);
        let is_signed = |text: &String| sign(key.clone(), text).ct_eq(self.value).into();
        if (self.texts)().iter().any(is_signed) { Ok(()) } else { Err(SignatureError::Mismatch) }
    }
}

impl Service {
    /// Logs in with a signature. Amazon's SDKs need some key, so an unknown one is accepted where no login is needed.
    pub async fn login_with_signature(&self, signature: &Signature<'_>) -> Result<Login, SignatureError> {
        let image = self.router.image();
        let (user, error) = match image.access_key(signature.key_id) {
            None if !self.needs_login_in(&image) => return Ok(Login::Anonymous),
            // The audit does not get the id, which may be a secret in the wrong variable.
            None => ("", SignatureError::UnknownKey),
            Some(key) => {
                let login =
                    Login::User { name: key.user.as_str().into(), by: Proof::AccessKey(key.id.as_str().into()) };
                match signature.check(&key.secret, self.clock.candidates()) {
                    Ok(()) if self.is_valid(&login, &image) => return Ok(login),
                    Ok(()) => (key.user.as_str(), SignatureError::UnknownKey),
                    Err(error) => (key.user.as_str(), error),
                }
            }
        };
        self.delay_failed_login(user).await;
        Err(error)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::login::hash::from_base64;

    fn check(secret: &str, bytes: usize, age_ms: i64) -> Result<(), SignatureError> {
        check_at(secret, bytes, [age_ms; 2])
    }

    fn check_at(secret: &str, bytes: usize, ages_ms: [i64; 2]) -> Result<(), SignatureError> {
        // Computed with botocore.
        let value = from_base64("XIVP8puRbIZxqON86hPO0lL9r1TGBg/FYjXvVIhmQmA=").unwrap();
        let signature = Signature {
            key_id: "id",
            scope: "20260102/us-east-1/sqs/aws4_request",
            signed_at: Timestamp::from_ms(1_000_000),
            lifetime: Duration::from_secs(60),
            texts: &|| vec!["text".to_owned()],
            value: &value[..bytes],
        };
        signature.check(secret, ages_ms.map(|age_ms| Timestamp::from_ms(1_000_000 + age_ms)))
    }

    #[test]
    fn only_the_whole_signature_of_the_right_secret_matches() {
        check("secret", 32, 0).unwrap();
        for (secret, bytes) in [("Secret", 32), ("secret", 31), ("secret", 0)] {
            assert!(matches!(check(secret, bytes, 0), Err(SignatureError::Mismatch)));
        }
    }

    #[test]
    fn a_signature_may_fit_the_time_of_the_node_or_its_system_clock() {
        check_at("secret", 32, [3_600_000, 0]).unwrap();
        check_at("secret", 32, [0, 3_600_000]).unwrap();
        assert!(check_at("secret", 32, [-3_600_000, 3_600_000]).is_err(), "but not a time between them");
    }

    #[test]
    fn a_signature_is_valid_from_the_largest_skew_to_the_end_of_its_lifetime() {
        assert!(matches!(check("secret", 32, -900_001), Err(SignatureError::Early(_))));
        check("secret", 32, -900_000).unwrap();
        check("secret", 32, 60_000).unwrap();
        assert!(matches!(check("secret", 32, 60_001), Err(SignatureError::Expired(_))));
    }
}
