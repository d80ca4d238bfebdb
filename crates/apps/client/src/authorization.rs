//! The header `Authorization` of a client: a password, a token, or a token from a file that is read again.

use std::fmt;
use std::path::{Path, PathBuf};
use std::sync::{Arc, PoisonError, RwLock};

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use highwater_types::text_file;
use tonic::codegen::http::HeaderValue;

use crate::client::ConnectError;

/// The login that a program has chosen.
#[derive(Clone)]
pub(crate) enum Login {
    Password { user: String, password: String },
    Token(String),
    TokenFile(PathBuf),
}

impl fmt::Debug for Login {
    /// Leaves out the secret.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Login")
    }
}

/// The value of the header, which logs leave out. Cheap to clone; clones share state.
#[derive(Clone, Debug)]
pub(crate) struct Authorization {
    value: Arc<RwLock<HeaderValue>>,
    file: Option<Arc<Path>>,
}

impl Authorization {
    /// Checks a login, and reads its file.
    pub(crate) fn new(login: Login) -> Result<Self, ConnectError> {
        let value = match &login {
            Login::Password { user, password } => {
                header("Basic", &BASE64_STANDARD.encode(format!("{user}:{password}")))
            }
            Login::Token(token) => header("Bearer", token),
            Login::TokenFile(path) => read(path),
        };
        let value = Arc::new(RwLock::new(value.map_err(|reason| ConnectError::Token { reason })?));
        Ok(Self { value, file: if let Login::TokenFile(path) = login { Some(path.into()) } else { None } })
    }

    /// Returns the value for the next call. A file is read for each, because the token of the last call may have been
    /// revoked just now. While the file is missing or empty, as it may be during its replacement, the last token stays.
    #[allow(clippy::disallowed_methods, reason = "the client is not simulated")]
    pub(crate) async fn value(&self) -> HeaderValue {
        if let Some(path) = self.file.clone() {
            match tokio::task::spawn_blocking(move || read(&path)).await {
                Ok(Ok(value)) => *self.value.write().unwrap_or_else(PoisonError::into_inner) = value,
                failed => tracing::debug!(?failed, "cannot read the token again"),
            }
        }
        self.value.read().unwrap_or_else(PoisonError::into_inner).clone()
    }
}

fn header(scheme: &str, credential: &str) -> Result<HeaderValue, String> {
    let credential = credential.trim_start_matches('\u{feff}').trim();
    let is_token = !credential.is_empty() && credential.bytes().all(|byte| byte.is_ascii_graphic());
    let value = HeaderValue::try_from(format!("{scheme} {credential}")).ok().filter(|_| is_token);
    let mut value = value.ok_or("it must be one line of ASCII characters without spaces")?;
    value.set_sensitive(true);
    Ok(value)
}

#[allow(clippy::disallowed_methods, reason = "a file of the program that uses the client")]
fn read(path: &Path) -> Result<HeaderValue, String> {
    let text = std::fs::read(path).and_then(text_file::decode).map_err(|error| error.to_string());
    let value = text.and_then(|text| header("Bearer", &text));
    value.map_err(|reason| format!("{}: {reason}", path.display()))
}

#[cfg(test)]
mod tests {
    use futures_util::FutureExt as _;

    use super::*;

    #[test]
    fn a_login_is_as_in_http_and_in_no_log() {
        let login = Login::Password { user: "Aladdin".to_owned(), password: "open sesame".to_owned() };
        let authorization = Authorization::new(login.clone()).unwrap();
        assert_eq!(authorization.value().now_or_never().unwrap(), "Basic QWxhZGRpbjpvcGVuIHNlc2FtZQ==");
        let shown = format!("{login:?} {authorization:?}");
        assert!(!shown.contains("QWxh") && !shown.contains("sesame"), "{shown}");
    }

    #[test]
    fn a_token_is_one_word() {
        let value = |token: &str| {
            Authorization::new(Login::Token(token.to_owned())).map(|header| header.value().now_or_never().unwrap())
        };
        assert_eq!(value("\u{feff}a.b.c\r\n").unwrap(), "Bearer a.b.c");
        assert!(["", "\n", "Bearer a.b.c", "a\nb", "a\0.\0"].iter().all(|token| value(token).is_err()));
    }
}
