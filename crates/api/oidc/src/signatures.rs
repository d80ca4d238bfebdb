//! Checks signatures with the library that encrypts the node's connections, too. The one for tokens brings none of its own.

use base64::Engine as _;
use base64::prelude::BASE64_URL_SAFE_NO_PAD;
use jsonwebtoken::crypto::{CryptoProvider, JwtVerifier, KeyUtils};
use jsonwebtoken::errors::{Error, ErrorKind};
use jsonwebtoken::jwk::{AlgorithmParameters, Jwk};
use jsonwebtoken::{Algorithm, DecodingKey};
use ring::signature as ring_signature;
use signature::Verifier;

/// The accepted algorithms. All have a public key, so a token cannot be forged by those who check it.
pub(crate) const ALGORITHMS: [Algorithm; 9] = [
    Algorithm::RS256,
    Algorithm::RS384,
    Algorithm::RS512,
    Algorithm::PS256,
    Algorithm::PS384,
    Algorithm::PS512,
    Algorithm::ES256,
    Algorithm::ES384,
    Algorithm::EdDSA,
];

static PROVIDER: CryptoProvider = CryptoProvider {
    signer_factory: |_, _| Err(ErrorKind::InvalidAlgorithm.into()),
    verifier_factory,
    key_utils: KeyUtils::new_unimplemented(),
};

/// Makes the library for tokens use these checks.
pub(crate) fn install() {
    let _installed_before = PROVIDER.install_default();
}

struct Check {
    algorithm: Algorithm,
    key: DecodingKey,
}

fn verifier_factory(algorithm: &Algorithm, key: &DecodingKey) -> Result<Box<dyn JwtVerifier>, Error> {
    Ok(Box::new(Check { algorithm: *algorithm, key: key.clone() }))
}

impl JwtVerifier for Check {
    fn algorithm(&self) -> Algorithm {
        self.algorithm
    }
}

impl Verifier<Vec<u8>> for Check {
    /// Checks a signature. A key of another kind than the algorithm's cannot be read, so it fits none.
    fn verify(&self, message: &[u8], signed: &Vec<u8>) -> Result<(), signature::Error> {
        let algorithm: &'static dyn ring_signature::VerificationAlgorithm = match self.algorithm {
            Algorithm::RS256 => &ring_signature::RSA_PKCS1_2048_8192_SHA256,
            Algorithm::RS384 => &ring_signature::RSA_PKCS1_2048_8192_SHA384,
            Algorithm::RS512 => &ring_signature::RSA_PKCS1_2048_8192_SHA512,
            Algorithm::PS256 => &ring_signature::RSA_PSS_2048_8192_SHA256,
            Algorithm::PS384 => &ring_signature::RSA_PSS_2048_8192_SHA384,
            Algorithm::PS512 => &ring_signature::RSA_PSS_2048_8192_SHA512,
            Algorithm::ES256 => &ring_signature::ECDSA_P256_SHA256_FIXED,
            Algorithm::ES384 => &ring_signature::ECDSA_P384_SHA384_FIXED,
            Algorithm::EdDSA => &ring_signature::ED25519,
            _ => return Err(signature::Error::new()),
        };
        let key = self.key.try_get_as_bytes().map_err(signature::Error::from_source)?;
        let is_right = ring_signature::UnparsedPublicKey::new(algorithm, key).verify(message, signed);
        is_right.map_err(|_| signature::Error::new())
    }
}

/// Reads a key of the provider; `None` if it is of an unknown kind.
pub(crate) fn key_of(key: &Jwk) -> Option<DecodingKey> {
    let AlgorithmParameters::RSA(rsa) = &key.algorithm else { return DecodingKey::from_jwk(key).ok() };
    // The library shows the bytes of a key only if they are one piece: `RSAPublicKey` of RFC 8017, in DER.
    let number = |text: &str| {
        let bytes = BASE64_URL_SAFE_NO_PAD.decode(text).ok()?;
        let digits = bytes.iter().position(|byte| *byte != 0).and_then(|first| bytes.get(first..))?;
        // A first bit of 1 would make it negative.
        let sign: &[u8] = if digits.first()? >= &0x80 { &[0] } else { &[] };
        Some(der(INTEGER, &[sign, digits].concat()))
    };
    Some(DecodingKey::from_rsa_der(&der(SEQUENCE, &[number(&rsa.n)?, number(&rsa.e)?].concat())))
}

const INTEGER: u8 = 0x02;
const SEQUENCE: u8 = 0x30;

/// Returns a value in DER: its kind, its length and its content.
fn der(kind: u8, content: &[u8]) -> Vec<u8> {
    let length = content.len().to_be_bytes();
    let digits = length.iter().position(|byte| *byte != 0).and_then(|first| length.get(first..)).unwrap_or_default();
    let mut value = vec![kind];
    if content.len() >= 0x80 {
        value.push(0x80 | u8::try_from(digits.len()).unwrap_or_default());
    }
    value.extend_from_slice(digits);
    value.extend_from_slice(content);
    value
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The modulus of an RSA key with 2,048 bits, and its signature of the text `signed`.
    const MODULUS: &str = "\
    supmqb8KGlpLQ75uzHncwPYKY2znR7ZbZphUCwGh06Kt0gE_n_aCWUTJsQ-8HJ-ER3eusuKL0Po3zIXvvle9qTc4TeAFHBrBkGPopiXcM36EPw1x\
    UH2RDjyc0wbWiqm6pwyCqUG1MFM17uSUYkQfIu2eNwA7ChsikBjHa-ouDFbPfJ7MxsIUSeEu7jHYEYBxGmXgcztY-ZYQkYHLxbofgQbMvMhOMZvt\
    9Gyj4anmJUFMHLV8IajjladlPmHmKDQPgt2hECTVOtcPGopu_QdWFgzszTfmmL2DsCwTL-osibNPN_Laloh0pTq3vJ7JW1xQjCg5AQZPlTbrxztW\
    lmQhnw";
    const SIGNATURE: &str = "\
    oTCOolpgtxD3BfJ2UOW1lKqAObTJpHkGqDFKC2i4FW5VFLLbwROaczV9yERN79h32TBPyb_KJP_RGyM6s4YnIq5muMRwdETaa7oHqye56DWIJ-TY\
    rsko-jdQn7j_RUUPx8_v-CBm7YIgfQeaWktJ0NMPcnnsYMgS_8GEvx8SGCPNGN-bxGRRU0KI2ihi0IjrnGVw7dcg45BFj-zIJfmMLA3PR6xGhmKK\
    gXzoQbU1TlrKxvrU_gZ9ghb3Kv-2qOX_kiQ3ukx0Mh-EizcxYPtbJ4VoUcC1bAihYTnfd8tq71di3EKcC94aklbwHWR11BnePIpL0P_sqlgbPkRe\
    rGu5WQ";

    #[test]
    fn an_rsa_key_of_the_provider_checks_its_signatures() {
        let key = format!(r#"{{"kty": "RSA", "n": "{MODULUS}", "e": "AQAB"}}"#);
        let key = key_of(&serde_json::from_str(&key).unwrap()).unwrap();
        let signature = BASE64_URL_SAFE_NO_PAD.decode(SIGNATURE).unwrap();
        let is_right = |algorithm, message: &str| {
            verifier_factory(&algorithm, &key).unwrap().verify(message.as_bytes(), &signature).is_ok()
        };
        assert!(is_right(Algorithm::RS256, "signed"));
        assert!(!is_right(Algorithm::RS256, "other") && !is_right(Algorithm::PS256, "signed"));
        assert!(!is_right(Algorithm::ES256, "signed") && !is_right(Algorithm::HS256, "signed"));
    }
}
