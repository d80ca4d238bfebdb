//! The hashes of passwords, as SCRAM (RFC 5802, RFC 7677) defines them.

use std::num::NonZeroU32;

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use bytes::Bytes;
use highwater_metadata::Verifier;
use ring::rand::{SecureRandom as _, SystemRandom};
use ring::{digest, hmac, pbkdf2};
use subtle::ConstantTimeEq as _;

/// The rounds of a new password's hash. Kafka's clients accept 4,096 to 16,384.
const ITERATIONS: NonZeroU32 = NonZeroU32::new(8_192).unwrap();
const SALT_BYTES: usize = 16;
/// The scheme in the header `Authorization` by which a node shows that it is one.
pub(super) const NODE_SCHEME: &str = "Highwater-Node";

/// A hash of 256 bits.
pub(crate) type Digest = [u8; 32];

/// A kind of SCRAM.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Mechanism {
    /// SCRAM-SHA-256.
    Sha256,
    /// SCRAM-SHA-512.
    Sha512,
}

impl Mechanism {
    /// Both kinds.
    pub const ALL: [Self; 2] = [Self::Sha256, Self::Sha512];

    const fn pbkdf2(self) -> pbkdf2::Algorithm {
        match self {
            Self::Sha256 => pbkdf2::PBKDF2_HMAC_SHA256,
            Self::Sha512 => pbkdf2::PBKDF2_HMAC_SHA512,
        }
    }

    const fn hmac(self) -> hmac::Algorithm {
        match self {
            Self::Sha256 => hmac::HMAC_SHA256,
            Self::Sha512 => hmac::HMAC_SHA512,
        }
    }

    fn digest(self) -> &'static digest::Algorithm {
        match self {
            Self::Sha256 => &digest::SHA256,
            Self::Sha512 => &digest::SHA512,
        }
    }

    pub(super) fn hash(self, bytes: &[u8]) -> Vec<u8> {
        digest::digest(self.digest(), bytes).as_ref().to_vec()
    }

    pub(super) fn sign(self, key: &[u8], text: &[u8]) -> Vec<u8> {
        hmac::sign(&hmac::Key::new(self.hmac(), key), text).as_ref().to_vec()
    }
}

/// Returns random bytes.
pub fn random<const N: usize>() -> [u8; N] {
    let mut bytes = [0; N];
    // The system has none only in the first moments after its start.
    while SystemRandom::new().fill(&mut bytes).is_err() {
        std::thread::yield_now();
    }
    bytes
}

pub(super) fn from_base64(text: &str) -> Option<Vec<u8>> {
    BASE64_STANDARD.decode(text).ok()
}

pub(super) fn to_base64(bytes: &[u8]) -> String {
    BASE64_STANDARD.encode(bytes)
}

/// Returns a digest by which a login is recognized again.
pub(super) fn digest(key: &Digest, name: &str, password: &str) -> Digest {
    let text = [name.as_bytes(), &[0], password.as_bytes()].concat();
    let mut digest = Digest::default();
    digest.copy_from_slice(&Mechanism::Sha256.sign(key, &text));
    digest
}

pub(super) fn verifier(mechanism: Mechanism, password: &str) -> Verifier {
    derive(mechanism, password, &random::<SALT_BYTES>(), ITERATIONS)
}

/// Returns what no password fits, for users that do not exist. Its check takes as long as that of others.
pub(super) fn nobody() -> Verifier {
    let salt = random::<SALT_BYTES>();
    let key = random::<32>();
    let stored_key = Bytes::copy_from_slice(&key);
    Verifier { iterations: ITERATIONS.get(), salt: Bytes::copy_from_slice(&salt), stored_key, ..Verifier::default() }
}

/// Checks a password against the values of a mechanism.
pub(super) fn is_password(mechanism: Mechanism, verifier: &Verifier, password: &str) -> bool {
    if verifier.imported_salt.is_empty() {
        return is_derived_from(mechanism, verifier, password);
    }
    let hash = mechanism.hash(&[&verifier.imported_salt, password.as_bytes()].concat());
    is_derived_from(mechanism, verifier, &to_base64(&[&verifier.imported_salt, &hash[..]].concat()))
}

/// Checks the text from which a verifier was made: the password, or RabbitMQ's hash of it.
pub(super) fn is_derived_from(mechanism: Mechanism, verifier: &Verifier, text: &str) -> bool {
    let Some(iterations) = NonZeroU32::new(verifier.iterations) else { return false };
    let derived = derive(mechanism, text, &verifier.salt, iterations);
    derived.stored_key.ct_eq(&verifier.stored_key).into()
}

fn derive(mechanism: Mechanism, password: &str, salt: &[u8], iterations: NonZeroU32) -> Verifier {
    from_salted(mechanism, &salted(mechanism, password, salt, iterations), salt, iterations.get())
}

pub(super) fn salted(mechanism: Mechanism, password: &str, salt: &[u8], iterations: NonZeroU32) -> Vec<u8> {
    let mut salted = vec![0; mechanism.digest().output_len()];
    pbkdf2::derive(mechanism.pbkdf2(), iterations, salt, password.as_bytes(), &mut salted);
    salted
}

/// Returns what is stored of a password that is hashed already.
pub(super) fn from_salted(mechanism: Mechanism, salted: &[u8], salt: &[u8], iterations: u32) -> Verifier {
    let client_key = mechanism.sign(salted, b"Client Key");
    Verifier {
        iterations,
        salt: Bytes::copy_from_slice(salt),
        stored_key: mechanism.hash(&client_key).into(),
        server_key: mechanism.sign(salted, b"Server Key").into(),
        imported_salt: Bytes::new(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_password_fits_its_hash() {
        let right = verifier(Mechanism::Sha256, "päss word");
        let is = |verifier: &Verifier, password| is_password(Mechanism::Sha256, verifier, password);
        assert!(is(&right, "päss word"));
        assert!(!is(&right, "pass word") && !is(&right, "") && !is(&nobody(), ""));
        assert_ne!(right.salt, verifier(Mechanism::Sha256, "päss word").salt);
    }
}
