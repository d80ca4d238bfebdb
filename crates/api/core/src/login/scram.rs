//! The server's side of SCRAM (RFC 5802): two messages of the client, and an answer to each.
//!
//! ```text
//!   n,,n=user,r=NONCE                  ─►
//!                                      ◄─  r=NONCE+OURS,s=SALT,i=ITERATIONS
//!   c=biws,r=NONCE+OURS,p=PROOF        ─►
//!                                      ◄─  v=SIGNATURE
//! ```

use std::sync::Arc;

use bytes::Bytes;
use highwater_metadata::{MetadataImage, Verifier};
use subtle::ConstantTimeEq as _;

use super::credentials::verifier_of;
use super::hash::{Mechanism, from_base64, nobody, random, to_base64};
use super::{Login, refused};
use crate::error::{ApiError, Result};

/// The size of the salt that is shown for users that do not exist.
const SALT_BYTES: usize = 16;
const NONCE_BYTES: usize = 24;

/// A login in progress.
#[derive(Debug)]
pub struct ScramExchange {
    mechanism: Mechanism,
    image: Arc<MetadataImage>,
    /// The user that the client names.
    name: String,
    first: Option<First>,
}

/// The values with which the second message is checked.
#[derive(Debug)]
struct First {
    login: Option<Login>,
    verifier: Verifier,
    /// The beginning of the client's first message, which it repeats encoded.
    header: String,
    nonce: String,
    /// The first message of each side.
    messages: String,
}

impl ScramExchange {
    pub fn new(mechanism: Mechanism, image: Arc<MetadataImage>) -> Self {
        Self { mechanism, image, name: String::new(), first: None }
    }

    /// Returns whether the client has sent its first message.
    pub(super) fn has_begun(&self) -> bool {
        self.first.is_some()
    }

    /// Returns the name that the client gave, whether there is such a user or not.
    pub(super) fn name(&self) -> &str {
        &self.name
    }

    /// Answers a message of the client. The login is complete with the second answer.
    ///
    /// # Errors
    /// When the message is invalid, the user does not exist, or the password is wrong.
    pub(super) fn answer(&mut self, message: &[u8]) -> Result<(Bytes, Option<Login>)> {
        let message = std::str::from_utf8(message).map_err(|_| refused())?;
        match self.first.take() {
            None => Ok((self.begin(message)?.into(), None)),
            Some(first) => {
                let (answer, login) = self.end(first, message)?;
                Ok((answer.into(), Some(login)))
            }
        }
    }

    fn begin(&mut self, message: &str) -> Result<String> {
        let invalid = || ApiError::invalid("invalid SCRAM client-first message");
        // The header says whether the client binds the login to its TLS connection, and for whom it acts.
        let mut parts = message.splitn(3, ',');
        let binding = parts.next().ok_or_else(invalid)?;
        let acts_for = parts.next().ok_or_else(invalid)?;
        let bare = parts.next().ok_or_else(invalid)?;
        if !matches!(binding, "n" | "y") {
            return Err(ApiError::invalid("SCRAM channel binding is not supported"));
        }
        let name = field(bare, 'n').ok_or_else(invalid)?.replace("=2C", ",").replace("=3D", "=");
        let theirs = field(bare, 'r').filter(|nonce| !nonce.is_empty()).ok_or_else(invalid)?;
        if !acts_for.is_empty() && acts_for.strip_prefix("a=") != Some(&name) {
            return Err(ApiError::invalid("the authorization id must match the user name"));
        }
        let is_usable = |verifier: &Verifier| verifier.iterations > 0 && verifier.imported_salt.is_empty();
        let user = self.image.user(&name).filter(|user| is_usable(verifier_of(user, self.mechanism)));
        let verifier = user.map(|user| verifier_of(user, self.mechanism).clone());
        let verifier = verifier.unwrap_or_else(|| self.nobody(&name));
        let nonce = format!("{theirs}{}", to_base64(&random::<NONCE_BYTES>()));
        let salt = to_base64(&verifier.salt);
        let iterations = verifier.iterations;
        let answer = format!("r={nonce},s={salt},i={iterations}");
        let login = user.map(|user| Login::by_password(user));
        let header = format!("{binding},{acts_for},");
        self.name = name;
        self.first = Some(First { login, verifier, header, nonce, messages: format!("{bare},{answer}") });
        Ok(answer)
    }

    /// Returns the values of a user that does not exist. Its salt is always the same, like that of others.
    fn nobody(&self, name: &str) -> Verifier {
        let mut salt = self.mechanism.sign(self.image.node_secret(), name.as_bytes());
        salt.truncate(SALT_BYTES);
        Verifier { salt: salt.into(), ..nobody() }
    }

    fn end(&self, first: First, message: &str) -> Result<(String, Login)> {
        let First { login, verifier, header, nonce, messages } = first;
        let (rest, proof) = message.rsplit_once(",p=").ok_or_else(refused)?;
        // librdkafka before 2.6 repeats its own nonce before ours. Kafka accepts that, and the proof covers it.
        let is_same = field(rest, 'c').and_then(from_base64).is_some_and(|binding| binding == header.as_bytes())
            && field(rest, 'r').is_some_and(|repeated| repeated.ends_with(&nonce));
        let proof = from_base64(proof).ok_or_else(refused)?;
        let signed = format!("{messages},{rest}");
        let signature = self.mechanism.sign(&verifier.stored_key, signed.as_bytes());
        let client_key: Vec<u8> = proof.iter().zip(&signature).map(|(proof, signature)| proof ^ signature).collect();
        let is_right = bool::from(self.mechanism.hash(&client_key).ct_eq(&verifier.stored_key));
        match login {
            Some(login) if is_right && is_same && proof.len() == signature.len() => {
                let signature = self.mechanism.sign(&verifier.server_key, signed.as_bytes());
                Ok((format!("v={}", to_base64(&signature)), login))
            }
            _ => Err(refused()),
        }
    }
}

/// Returns the value of `NAME=VALUE` in a list.
fn field(list: &str, name: char) -> Option<&str> {
    list.split(',').find_map(|field| field.strip_prefix(name)?.strip_prefix('='))
}

#[cfg(test)]
mod tests {
    use highwater_metadata::{MetadataRecord, User};

    use super::*;
    use crate::login::Proof;
    use crate::login::hash::verifier;

    fn image() -> Arc<MetadataImage> {
        let mut image = MetadataImage::default();
        let [sha256, sha512] = Mechanism::ALL.map(|mechanism| verifier(mechanism, "pencil"));
        image.replay(&MetadataRecord::UserSet(User {
            name: "us,er".to_owned(),
            password_id: 7,
            sha256,
            sha512,
            ..User::default()
        }));
        Arc::new(image)
    }

    /// Logs in as a client of `mechanism` would; `change` may alter its second message.
    fn log_in(mechanism: Mechanism, name: &str, password: &str, change: fn(String) -> String) -> Result<Login> {
        let mut exchange = ScramExchange::new(mechanism, image());
        let bare = format!("n={name},r=mine");
        let (first, login) = exchange.answer(format!("n,,{bare}").as_bytes())?;
        assert_eq!(login, None);
        let first = String::from_utf8(first.to_vec()).unwrap();
        let (nonce, salt) = (field(&first, 'r').unwrap(), from_base64(field(&first, 's').unwrap()).unwrap());
        let iterations = field(&first, 'i').unwrap().parse().unwrap();
        let mut salted = vec![0; mechanism.hash(b"").len()];
        ring::pbkdf2::derive(
            [ring::pbkdf2::PBKDF2_HMAC_SHA256, ring::pbkdf2::PBKDF2_HMAC_SHA512]
                [usize::from(mechanism == Mechanism::Sha512)],
            iterations,
            &salt,
            password.as_bytes(),
            &mut salted,
        );
        let rest = change(format!("c=biws,r={nonce}"));
        let signed = format!("{bare},{first},{rest}");
        let key = mechanism.sign(&salted, b"Client Key");
        let signature = mechanism.sign(&mechanism.hash(&key), signed.as_bytes());
        let proof: Vec<u8> = key.iter().zip(&signature).map(|(key, signature)| key ^ signature).collect();
        let (last, login) = exchange.answer(format!("{rest},p={}", to_base64(&proof)).as_bytes())?;
        let expected = mechanism.sign(&mechanism.sign(&salted, b"Server Key"), signed.as_bytes());
        assert_eq!(last, format!("v={}", to_base64(&expected)), "the client can check the server, too");
        Ok(login.unwrap())
    }

    #[test]
    fn the_right_password_logs_in_by_both_kinds() {
        for mechanism in Mechanism::ALL {
            let login = log_in(mechanism, "us=2Cer", "pencil", |rest| rest).unwrap();
            assert_eq!(login, Login::User { name: "us,er".into(), by: Proof::Password(7) });
        }
    }

    #[test]
    fn wrong_names_passwords_and_nonces_get_the_same_answer() {
        let refused = |name, password, change| log_in(Mechanism::Sha256, name, password, change).unwrap_err();
        let expected = refused("us=2Cer", "pen", |rest| rest);
        assert_eq!(refused("nobody", "pencil", |rest| rest), expected);
        assert_eq!(refused("us=2Cer", "pencil", |rest| format!("{rest}x")), expected, "another nonce");
        assert_eq!(refused("us=2Cer", "pencil", |rest| rest.replace("biws", "eSws")), expected, "another header");
    }

    #[test]
    fn a_user_that_does_not_exist_looks_like_one_that_does() {
        let image = image();
        let salt = || {
            let mut exchange = ScramExchange::new(Mechanism::Sha256, Arc::clone(&image));
            let (answer, _) = exchange.answer(b"n,,n=nobody,r=x").unwrap();
            field(std::str::from_utf8(&answer).unwrap(), 's').unwrap().to_owned()
        };
        assert_eq!(salt(), salt());
    }

    #[test]
    fn other_messages_are_refused() {
        for message in ["", "n,,", "n,,n=a", "p=tls-unique,,n=a,r=b", "n,a=other,n=a,r=b", "n,,n=a,r="] {
            assert!(ScramExchange::new(Mechanism::Sha256, image()).answer(message.as_bytes()).is_err(), "{message}");
        }
    }
}
