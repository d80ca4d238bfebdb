//! Logging in and out.

use axum::Extension;
use axum::extract::Request;
use axum::http::{HeaderMap, StatusCode, Uri};
use axum::response::{IntoResponse, Redirect, Response};
use highwater_service::Guest;
use highwater_web::body;
use highwater_web::form::parse_form;
use highwater_web::problem::{Problem, Result};
use maud::html;
use serde::Deserialize;

use super::cookies::{FormToken, set_session};
use super::layout::{self, Section};
use super::page::View;
use super::widgets::{hidden, sentence};

pub(super) const PATH: &str = "/console/login";
pub(super) const LOGOUT_PATH: &str = "/console/logout";

/// A browser before its login.
#[derive(Clone)]
pub(crate) struct Browser {
    pub(crate) guest: Guest,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct LoginForm {
    user: String,
    password: String,
    /// The page that was asked for.
    next: String,
}

pub(super) async fn show(Extension(browser): Extension<Browser>, uri: Uri, headers: HeaderMap) -> Response {
    let form = parse_form(uri.query().unwrap_or_default().as_bytes()).unwrap_or_default();
    browser.page(&FormToken::of(&headers), &form, None)
}

pub(super) async fn log_in(Extension(browser): Extension<Browser>, request: Request) -> Response {
    let token = FormToken::of(request.headers());
    let form = match read_form(&token, request).await {
        Ok(form) => form,
        Err(problem) => return browser.page(&token, &LoginForm::default(), Some(problem)),
    };
    let login = match form.user.trim() {
        "" => browser.guest.login_with_token(&form.password).await,
        user => browser.guest.login_with_password(user, &form.password).await,
    };
    let is_own_page = form.next.starts_with("/console") && form.next.parse::<Uri>().is_ok();
    let next = if is_own_page { &form.next } else { Section::Overview.path() };
    match login {
        Ok(login) => leave(next, login.cookie().as_deref()),
        Err(error) => browser.page(&token, &form, Some(error.into())),
    }
}

pub(super) async fn log_out(request: Request) -> Response {
    let uri = request.uri().clone();
    match read_form(&FormToken::of(request.headers()), request).await {
        Ok(_) => leave(PATH, None),
        Err(problem) => crate::routes::refusal(problem, &uri),
    }
}

async fn read_form(token: &FormToken, request: Request) -> Result<LoginForm> {
    let form = body::before_login(request.into_body()).await?;
    token.check(&form)?;
    parse_form(&form)
}

fn leave(next: &str, session: Option<&str>) -> Response {
    let mut response = Redirect::to(next).into_response();
    set_session(&mut response, session);
    response
}

impl Browser {
    fn page(&self, token: &FormToken, form: &LoginForm, problem: Option<Problem>) -> Response {
        let body = html! {
            @if let Some(problem) = &problem { p.notice.bad role="alert" { (sentence(&problem.detail)) } }
            @if !self.guest.has_admin() && !self.guest.needs_login() {
                p.notice {
                    "This cluster has no administrator yet. " code { "highwater user create admin" } " creates one, \
                    after which all clients must log in. The setting " code { "http.allow_insecure_api" } " opens the console without one."
                }
            }
            form.login method="post" action=(PATH) {
                (token) (hidden(&[("next", form.next.as_str())]))
                label { "User" input name="user" value=(form.user) autocomplete="username" autocapitalize="none" autofocus; }
                label { "Password or token" input name="password" type="password" autocomplete="current-password" required; }
                button.primary { "Log in" }
            }
        };
        let status = if problem.is_some() { StatusCode::FORBIDDEN } else { StatusCode::OK };
        let mut response = (status, layout::bare(&View::new("Log in", body))).into_response();
        token.keep(&mut response);
        response
    }
}
