//! The cookies of the console: the session, the token against forged forms, and the notice about the last action.

use std::time::Duration;

use axum::http::{HeaderMap, HeaderValue, StatusCode, header};
use axum::response::Response;
use base64::Engine as _;
use base64::prelude::BASE64_URL_SAFE_NO_PAD;
use highwater_service::login::{SESSION_LIFETIME, random};
use highwater_web::form::parse_form;
use highwater_web::problem::{Problem, Result};
use maud::{Markup, Render, html};
use serde::{Deserialize, Serialize};

const SESSION: &str = "highwater_session";
const FORM: &str = "highwater_form";
const NOTICE: &str = "highwater_notice";
/// Browsers drop cookies of more than 4 KiB.
const VALUE_BYTES_MAX: usize = 3_500;

fn get<'a>(headers: &'a HeaderMap, name: &str) -> Option<&'a str> {
    let lines = headers.get_all(header::COOKIE).iter().filter_map(|line| std::str::from_utf8(line.as_bytes()).ok());
    let mut cookies = lines.flat_map(|line| line.split(';'));
    cookies.find_map(|cookie| cookie.trim().strip_prefix(name)?.strip_prefix('=')).filter(|value| !value.is_empty())
}

/// Sets a cookie. The gate adds its path, and `Secure`.
fn set(response: &mut Response, name: &str, value: &str, attributes: &str) {
    if let Ok(cookie) = HeaderValue::try_from(format!("{name}={value}; HttpOnly; SameSite=Lax{attributes}")) {
        response.headers_mut().append(header::SET_COOKIE, cookie);
    }
}

pub(crate) fn session(headers: &HeaderMap) -> Option<&str> {
    get(headers, SESSION)
}

/// Gives the browser a session, or takes it away.
pub(super) fn set_session(response: &mut Response, session: Option<&str>) {
    let seconds = session.map_or(Duration::ZERO, |_| SESSION_LIFETIME).as_secs();
    set(response, SESSION, session.unwrap_or_default(), &format!("; Max-Age={seconds}"));
}

/// A random text that stands in a cookie and in each form. Another site can make a browser send the cookie, but cannot
/// read it.
pub(super) struct FormToken(String);

impl FormToken {
    pub(super) fn of(headers: &HeaderMap) -> Self {
        Self(get(headers, FORM).map_or_else(|| BASE64_URL_SAFE_NO_PAD.encode(random::<18>()), str::to_owned))
    }

    pub(super) fn keep(&self, response: &mut Response) {
        set(response, FORM, &self.0, "");
    }

    /// Refuses a form that does not have this token.
    pub(super) fn check(&self, form: &[u8]) -> Result<()> {
        #[derive(Deserialize)]
        struct Sent {
            token: String,
        }

        if parse_form(form).is_ok_and(|Sent { token }| token == self.0) {
            return Ok(());
        }
        let text = "this form has expired or comes from another site: enable cookies and reload the page";
        Err(Problem::new(StatusCode::FORBIDDEN, "form-refused", text))
    }
}

impl Render for FormToken {
    fn render(&self) -> Markup {
        html! { input type="hidden" name="token" value=(self.0); }
    }
}

/// What an action did, and the command line that does the same. The next page shows it, on whichever node.
#[derive(Deserialize, Serialize)]
pub(super) struct Notice {
    pub(super) text: String,
    pub(super) command: String,
}

impl Notice {
    pub(super) fn of(headers: &HeaderMap) -> Option<Self> {
        highwater_json::read(&BASE64_URL_SAFE_NO_PAD.decode(get(headers, NOTICE)?).ok()?).ok()
    }

    /// Adds the notice to an answer; `None` if it is too long for a cookie.
    pub(super) fn attach(&self, mut response: Response) -> Option<Response> {
        let value = BASE64_URL_SAFE_NO_PAD.encode(serde_json::to_vec(self).ok()?);
        set(&mut response, NOTICE, &value, "; Max-Age=60");
        (value.len() <= VALUE_BYTES_MAX).then_some(response)
    }

    pub(super) fn clear(response: &mut Response) {
        set(response, NOTICE, "", "; Max-Age=0");
    }
}
