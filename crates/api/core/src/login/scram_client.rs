//! The client's side of SCRAM (RFC 5802), with which a mirror logs in at its source.

use std::num::NonZeroU32;

use subtle::ConstantTimeEq as _;

use super::hash::{Mechanism, from_base64, random, salted, to_base64};

/// Fewer rounds would give a false server a cheap hash of the password, and more would keep this node busy.
const ITERATIONS: std::ops::RangeInclusive<u32> = 4_096..=100_000;

/// One login.
pub struct ScramClient {
    mechanism: Mechanism,
    nonce: String,
    first: String,
    server_signature: Vec<u8>,
}

impl ScramClient {
    /// Begins a login, and returns its first message.
    pub fn begin(mechanism: Mechanism, user: &str) -> (Self, String) {
        Self::with_nonce(mechanism, user, to_base64(&random::<24>()))
    }

    fn with_nonce(mechanism: Mechanism, user: &str, nonce: String) -> (Self, String) {
        let first = format!("n={},r={nonce}", user.replace('=', "=3D").replace(',', "=2C"));
        let message = format!("n,,{first}");
        (Self { mechanism, nonce, first, server_signature: Vec::new() }, message)
    }

    /// Answers the challenge of the server; `None` if it is invalid. Takes milliseconds of CPU time.
    pub fn prove(&mut self, password: &str, challenge: &[u8]) -> Option<String> {
        let mechanism = self.mechanism;
        let challenge = str::from_utf8(challenge).ok()?;
        let field = |name: &str| challenge.split(',').find_map(|field| field.strip_prefix(name));
        let nonce = field("r=").filter(|nonce| nonce.starts_with(&self.nonce))?;
        let iterations =
            field("i=")?.parse().ok().filter(|count| ITERATIONS.contains(count)).and_then(NonZeroU32::new)?;
        let salted = salted(mechanism, password, &from_base64(field("s=")?)?, iterations);
        let unproved = format!("c=biws,r={nonce}");
        let client_key = mechanism.sign(&salted, b"Client Key");
        let signed = format!("{},{challenge},{unproved}", self.first);
        let signature = mechanism.sign(&mechanism.hash(&client_key), signed.as_bytes());
        let proof: Vec<u8> = client_key.iter().zip(signature).map(|(key, signature)| key ^ signature).collect();
        self.server_signature = mechanism.sign(&mechanism.sign(&salted, b"Server Key"), signed.as_bytes());
        Some(format!("{unproved},p={}", to_base64(&proof)))
    }

    /// Returns whether the last message of the server shows that it knows the password.
    pub fn is_confirmed(&self, message: &[u8]) -> bool {
        let signature =
            str::from_utf8(message).ok().and_then(|text| from_base64(text.split(',').next()?.strip_prefix("v=")?));
        signature.is_some_and(|signature| !signature.is_empty() && signature.ct_eq(&self.server_signature).into())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The example of RFC 7677.
    #[test]
    fn the_messages_are_those_of_the_standard() {
        let (mut client, first) = ScramClient::with_nonce(Mechanism::Sha256, "user", "rOprNGfwEbeRWgbNEkqO".to_owned());
        let challenge = "r=rOprNGfwEbeRWgbNEkqO%hvYDpWUa2RaTCAfuxFIlj)hNlF$k0,s=W22ZaJ0SNY7soEsUEjb6gQ==,i=4096";
        assert_eq!(first, "n,,n=user,r=rOprNGfwEbeRWgbNEkqO");
        for weak in
            [challenge.replace("4096", "1"), challenge.replace("4096", "4000000000"), challenge.replace("rOpr", "")]
        {
            assert_eq!(client.prove("pencil", weak.as_bytes()), None);
        }
        assert!(!client.is_confirmed(b"v="));
        let proof = client.prove("pencil", challenge.as_bytes()).unwrap();
        assert!(proof.ends_with(",p=dHzbZapWIk4jUhN+Ute9ytag9zjfMHgsqmmiz7AndVQ="));
        assert!(client.is_confirmed(b"v=6rriTRBi23WpRR/wtup+mMhUZUn/dB5nLTJRsjl95G4="));
    }
}
