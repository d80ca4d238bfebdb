//! The query and the body of a request.

use std::collections::BTreeMap;

use axum::body::Body;
use axum::http::request::Parts;
use bytes::Bytes;
use highwater_definitions::Fields;
use highwater_service::front::Stage;
use highwater_service::management::Reach;
use highwater_web::body;
use highwater_web::client::Client;
use highwater_web::form::parse_form;
use highwater_web::problem::{Problem, Result};

use super::demands;

pub(super) struct Request {
    pub(super) client: Client,
    pub(super) reach: Reach,
    pub(super) body: Bytes,
    pub(super) stage: Stage,
    query: BTreeMap<String, String>,
}

impl Request {
    pub(super) async fn read(head: &Parts, body: Body, path: &[&str], stage: Stage) -> Result<Self> {
        let client = Client::of(head)?;
        let method = head.method.as_str();
        let reach = client.check_manager(&demands::of(method, path), head.uri.path())?;
        let may_be_large = method == "POST" && matches!(path, ["definitions", ..] | ["exchanges", _, _, "publish"]);
        let query: Vec<(String, String)> = parse_form(head.uri.query().unwrap_or_default().as_bytes())?;
        let body = match may_be_large {
            true => body::with_messages(&client, body).await.map(|(bytes, permit)| body::holding(bytes, permit))?,
            false => body::small(&client, body).await?,
        };
        Ok(Self { client, reach, body, stage, query: query.into_iter().collect() })
    }

    pub(super) fn parameter(&self, name: &str) -> Option<&str> {
        self.query.get(name).map(String::as_str).filter(|value| !value.is_empty())
    }

    /// Returns a switch of the query. A misspelled value must not turn a conditional deletion into a plain one.
    pub(super) fn flag(&self, name: &str) -> Result<bool> {
        let text = self.query.get(name).map_or("false", String::as_str).to_ascii_lowercase();
        text.parse().map_err(|_| Problem::invalid(format!("{name} must be true or false")))
    }

    /// Returns the body. No body means an empty object.
    pub(super) fn fields(&self) -> Result<Fields> {
        Ok(if self.body.is_empty() { Fields::default() } else { Fields::parse(&self.body)? })
    }
}
