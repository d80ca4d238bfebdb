//! The SASL mechanisms, and the renewal of a login. The service checks the passwords.

use bytes::Bytes;
use highwater_amqp_wire::{Code, Exception};
use highwater_routing::table::encoding::Field;
use highwater_routing::table::{Table, Value};
use highwater_service::{ApiError, Guest, Session};

/// The name and the password for which `ANONYMOUS` stands, as in RabbitMQ.
const ANONYMOUS_USER: &str = "guest";
/// The longest name that is kept although nobody has checked it. A message has no room for a longer `user_id`.
const CLAIMED_BYTES_MAX: usize = 255;

/// Returns the mechanisms that a client can choose, separated by spaces. Some clients take the first one that they know.
pub(crate) fn mechanisms(has_certificate: bool) -> &'static str {
    if has_certificate { "PLAIN AMQPLAIN EXTERNAL ANONYMOUS" } else { "PLAIN AMQPLAIN ANONYMOUS" }
}

/// Logs in with the client's only message. Also returns the name that the client has given, if no user stands behind it.
pub(crate) async fn log_in(
    guest: &Guest,
    mechanism: &str,
    response: &Bytes,
) -> Result<(Session, Option<String>), Exception> {
    let (session, name) = by_mechanism(guest, mechanism, response).await.map_err(|error| {
        let text = format!("Login was refused using authentication mechanism {mechanism}.");
        refused(Code::AccessRefused, &text, &error)
    })?;
    let claimed = Some(name).filter(|name| session.user().is_none() && (1..=CLAIMED_BYTES_MAX).contains(&name.len()));
    Ok((session, claimed))
}

/// Continues a session with a new token or password of its user.
pub(crate) async fn renew(guest: &Guest, session: &Session, secret: &[u8]) -> Result<(), Exception> {
    let login = guest.login_with_password(session.user().unwrap_or_default(), &String::from_utf8_lossy(secret)).await;
    login
        .and_then(|login| session.renew(&login))
        .map_err(|error| refused(Code::NotAllowed, "New secret was refused.", &error))
}

/// Clients take a refused login for final, so one that may succeed later gets another code.
fn refused(code: Code, text: &str, error: &ApiError) -> Exception {
    let code = if error.code.is_retryable() { Code::ConnectionForced } else { code };
    Exception::new(code, format!("{text} Reason: {}", error.message))
}

async fn by_mechanism(guest: &Guest, mechanism: &str, response: &Bytes) -> Result<(Session, String), ApiError> {
    let (name, password) = match mechanism {
        "PLAIN" => Guest::plain_credentials(response).map(|(name, password)| (name.to_owned(), password.to_owned()))?,
        "AMQPLAIN" => credentials_in_table(response)
            .ok_or_else(|| ApiError::invalid("the response must be a table with the strings LOGIN and PASSWORD"))?,
        "EXTERNAL" => {
            let why = "the connection has no certificate that stands for a user; see auth.certificate_users";
            return Ok((guest.login_without_password().ok_or_else(|| ApiError::invalid(why))?, String::new()));
        }
        "ANONYMOUS" => (ANONYMOUS_USER.to_owned(), ANONYMOUS_USER.to_owned()),
        _ => return Err(ApiError::invalid("the mechanism is unknown; use PLAIN")),
    };
    Ok((guest.login_with_password(&name, &password).await?, name))
}

/// Reads the response of `AMQPLAIN`, which is a table without its length. A table can take 40 times its encoded size in
/// memory, so it must be gone before the login waits.
fn credentials_in_table(response: &Bytes) -> Option<(String, String)> {
    let mut sized = Vec::new();
    response.put(&mut sized);
    let table = Table::from_all(&sized).ok()?;
    let text = |name| table.get(name).and_then(Value::as_str).map(str::to_owned);
    text("LOGIN").zip(text("PASSWORD"))
}
