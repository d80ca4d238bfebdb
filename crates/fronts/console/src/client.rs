//! The client of a request, together with what all pages share.

use std::ops::Deref;
use std::sync::Arc;

use axum::extract::FromRequestParts;
use axum::http::request::Parts;
use highwater_service::ApiError;
use highwater_types::ErrorCode;
use highwater_web::problem::{Problem, Result};

use crate::State;

/// A browser that has logged in. Cheap to clone.
#[derive(Clone)]
pub(crate) struct Client {
    web: highwater_web::client::Client,
    pub(crate) console: Arc<State>,
}

impl Deref for Client {
    type Target = highwater_web::client::Client;

    fn deref(&self) -> &Self::Target {
        &self.web
    }
}

impl<S: Sync> FromRequestParts<S> for Client {
    type Rejection = Problem;

    async fn from_request_parts(head: &mut Parts, _: &S) -> Result<Self> {
        let web = highwater_web::client::Client::of(head)?;
        let missing = || ApiError::new(ErrorCode::Internal, "the request has not passed the entrance of the console");
        let console = head.extensions.get().cloned().ok_or_else(missing)?;
        Ok(Self { web, console })
    }
}
