//! `SaslHandshake` and `SaslAuthenticate`: the login of a connection.
//!
//! Owns: which requests a connection may send before it has logged in, and the messages of each mechanism. The service
//! checks the passwords.

use std::net::SocketAddr;

use bytes::Bytes;
use highwater_runtime::Seldom;
use highwater_service::ApiError;
use highwater_service::login::Mechanism;
use highwater_service::{Guest, ScramLogin, Session};

use super::call::{Call, Outcome};
use super::error::{KafkaCode, Refusal, code_of, message_of};
use super::wire::{Malformed, Writer};

const PLAIN: &str = "PLAIN";
const BEARER: &str = "OAUTHBEARER";
/// The mechanisms that clients can choose, the best first. The last one needs an identity provider.
const MECHANISMS: [&str; 4] = ["SCRAM-SHA-512", "SCRAM-SHA-256", PLAIN, BEARER];
/// The answer to an invalid token. The client sends another message, and is refused then (RFC 7628).
const INVALID_TOKEN: &[u8] = br#"{"status":"invalid_token"}"#;

/// The login of a connection.
pub(super) struct Sasl {
    guest: Guest,
    /// `None` before the login, and after one that failed.
    session: Option<Session>,
    /// Resolves when the latest login is no longer valid.
    end: Option<Seldom<()>>,
    /// The user, who stays the same when the client logs in again.
    user: Option<String>,
    exchange: Option<Exchange>,
    /// True if the mechanism was chosen with version 0, after which its messages are not wrapped in requests.
    is_bare: bool,
}

/// A login in progress.
#[derive(Debug)]
enum Exchange {
    Plain,
    Scram(Box<ScramLogin>),
    Bearer,
    /// The reason for which a token was refused.
    RefusedBearer(ApiError),
}

impl Sasl {
    /// Begins a connection. It needs no login while the cluster needs none, or if its certificate stands for a user.
    pub(super) fn new(guest: Guest) -> Self {
        let session = guest.login_without_password();
        Self {
            guest,
            end: session.as_ref().map(Session::ended).map(Seldom::new),
            session,
            user: None,
            exchange: None,
            is_bare: false,
        }
    }

    pub(super) const fn guest(&self) -> &Guest {
        &self.guest
    }

    /// Returns the session, if the connection has logged in or needs no login.
    pub(super) const fn session(&self) -> Option<&Session> {
        self.session.as_ref()
    }

    /// Resolves when the login is withdrawn, or was not renewed in time. Cancel-safe.
    pub(super) async fn ended(&mut self) {
        match &mut self.end {
            Some(end) => end.await,
            None => std::future::pending().await,
        }
    }

    /// Answers the choice of a mechanism.
    pub(super) fn handshake(&mut self, mut call: Call) -> Result<Writer, Malformed> {
        let mechanism = call.body.text()?;
        let scram = |mechanism| self.guest.login_with_scram(mechanism).ok().map(Box::new).map(Exchange::Scram);
        self.exchange = match mechanism.as_str() {
            PLAIN => Some(Exchange::Plain),
            "SCRAM-SHA-256" => scram(Mechanism::Sha256),
            "SCRAM-SHA-512" => scram(Mechanism::Sha512),
            BEARER if self.guest.has_provider() => Some(Exchange::Bearer),
            _ => None,
        };
        self.is_bare = call.version == 0;
        let code = if self.exchange.is_some() { KafkaCode::NONE } else { KafkaCode::UNSUPPORTED_SASL_MECHANISM };
        let mut body = call.writer();
        body.i16(code.number());
        let offered = MECHANISMS.into_iter().filter(|name| *name != BEARER || self.guest.has_provider());
        body.array(offered.collect::<Vec<_>>(), Writer::text);
        Ok(body)
    }

    /// Answers a message of the chosen mechanism. After a failure, the client may choose one again until its time is up.
    /// `None` closes the connection, because the login may succeed later: clients take every error for final.
    pub(super) async fn authenticate(&mut self, mut call: Call) -> Result<Option<Writer>, Malformed> {
        let message = call.body.bytes()?;
        call.body.tags()?;
        let Some(answered) = self.answer(&message).await.transpose() else { return Ok(None) };
        if let Err(refusal) = &answered {
            (self.session, self.exchange) = (None, None);
            tracing::debug!(peer = %call.peer, reason = refusal.message, "Kafka SASL authentication failed");
        }
        let mut body = call.writer();
        body.i16(code_of(&answered));
        body.nullable_text(message_of(&answered));
        body.bytes(answered.as_deref().unwrap_or_default());
        if call.version >= 1 {
            let lifetime = self.session.as_ref().filter(|_| self.exchange.is_none()).and_then(Session::lifetime);
            // Zero means that the login has no end of its own.
            body.i64(lifetime.map_or(0, |lifetime| i64::try_from(lifetime.as_millis()).unwrap_or(i64::MAX).max(1)));
        }
        body.tags();
        Ok(Some(body))
    }

    /// Returns whether the next frame is a message of the chosen mechanism, instead of a request.
    pub(super) const fn expects_bare_message(&self) -> bool {
        self.is_bare && self.exchange.is_some()
    }

    /// Answers such a message. It has no place for an error, so `None` closes the connection, as Kafka does.
    pub(super) async fn authenticate_bare(&mut self, message: &[u8], peer: SocketAddr) -> Option<Outcome> {
        let failed =
            |refusal: &Refusal| tracing::debug!(%peer, reason = refusal.message, "Kafka SASL authentication failed");
        let answer = self.answer(message).await.inspect_err(failed).ok()??;
        let length = i32::try_from(answer.len()).ok()?.to_be_bytes();
        Some(Outcome::Answer(vec![[length.as_slice(), &answer].concat().into()]))
    }

    /// Returns `None` if the login cannot be checked at the moment.
    async fn answer(&mut self, message: &[u8]) -> Result<Option<Bytes>, Refusal> {
        let failed = |error: ApiError| Refusal::new(KafkaCode::SASL_AUTHENTICATION_FAILED, error.message);
        let Some(exchange) = &mut self.exchange else {
            return Err(Refusal::new(KafkaCode::ILLEGAL_SASL_STATE, "SaslHandshake must be sent first"));
        };
        let (answer, login) = match exchange {
            Exchange::Scram(exchange) => exchange.answer(message).await.map_err(failed)?,
            Exchange::RefusedBearer(error) => return Err(failed(error.clone())),
            Exchange::Bearer => match self.guest.login_with_token(token_of(message)?).await {
                Ok(login) => (Bytes::new(), Some(login)),
                Err(error) if error.code.is_retryable() => return Ok(None),
                Err(error) => {
                    self.exchange = Some(Exchange::RefusedBearer(error));
                    return Ok(Some(Bytes::from_static(INVALID_TOKEN)));
                }
            },
            Exchange::Plain => {
                let (name, password) = Guest::plain_credentials(message).map_err(failed)?;
                match self.guest.login_with_password(name, password).await {
                    Err(error) if error.code.is_retryable() => return Ok(None),
                    login => (Bytes::new(), Some(login.map_err(failed)?)),
                }
            }
        };
        if let Some(session) = login {
            let user = session.user().map(str::to_owned);
            if self.user.is_some() && self.user != user {
                return Err(failed(ApiError::invalid(
                    "re-authentication cannot change the user; open a new connection",
                )));
            }
            (self.end, self.user, self.exchange) = (Some(Seldom::new(session.ended())), user, None);
            self.session = Some(session);
        }
        Ok(Some(answer))
    }
}

/// Returns the token in the first message of `OAUTHBEARER`: a header, and fields that end with 0x01 each.
fn token_of(message: &[u8]) -> Result<&str, Refusal> {
    let invalid =
        || Refusal::new(KafkaCode::SASL_AUTHENTICATION_FAILED, "an OAUTHBEARER message must contain auth=Bearer TOKEN");
    let text = std::str::from_utf8(message).map_err(|_| invalid())?;
    let field = text.split('\u{1}').find_map(|field| field.strip_prefix("auth=")).ok_or_else(invalid)?;
    let (scheme, token) = field.split_once(' ').ok_or_else(invalid)?;
    if scheme.eq_ignore_ascii_case("bearer") { Ok(token.trim()) } else { Err(invalid()) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_token_is_found_among_the_fields() {
        let token = |message: &str| token_of(message.as_bytes()).ok().map(str::to_owned);
        assert_eq!(token("n,,\u{1}auth=Bearer a.b.c\u{1}\u{1}").as_deref(), Some("a.b.c"));
        let with_more = "n,a=ann,\u{1}host=x\u{1}auth=bearer a.b.c\u{1}traceId=1\u{1}\u{1}";
        assert_eq!(token(with_more).as_deref(), Some("a.b.c"));
        assert_eq!([token(""), token("n,,\u{1}auth=Basic x\u{1}"), token("n,,\u{1}auth=x\u{1}")], [None, None, None]);
    }
}
