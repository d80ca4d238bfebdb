//! The client of a request: its handle to the service, and what all requests share.

use std::ops::Deref;
use std::sync::{Arc, OnceLock};

use axum::extract::FromRequestParts;
use axum::http::request::Parts;
use futures_util::future::BoxFuture;
use highwater_json::Shape;
use highwater_proto::v1;
use highwater_runtime::admission::BytePermit;
use highwater_service::front::Task;
use highwater_service::{ApiError, Result};
use highwater_types::ErrorCode;

use crate::Context;
use crate::problem::Problem;

/// The operation that redrives dead letters, or the one that drops them.
pub type MoveDead = fn(&highwater_service::Client, v1::MoveDeadRequest) -> BoxFuture<'_, Result<v1::MoveDeadResponse>>;

/// A client that the gate has let in. Cheap to clone.
#[derive(Clone)]
pub struct Client {
    pub service: highwater_service::Client,
    pub context: Arc<Context>,
    /// What this client puts before every path. The gate adds it to headers and pages, but not to JSON.
    pub path_prefix: Arc<str>,
    /// The address of the port for a browser that uses the console; otherwise empty.
    pub base_url: String,
    /// The memory of the decoded body. The gate keeps it until the request is answered.
    pub decoded_body: Arc<OnceLock<BytePermit>>,
}

impl Deref for Client {
    type Target = highwater_service::Client;

    fn deref(&self) -> &Self::Target {
        &self.service
    }
}

impl<S: Sync> FromRequestParts<S> for Client {
    type Rejection = Problem;

    async fn from_request_parts(head: &mut Parts, _: &S) -> Result<Self, Problem> {
        Self::of(head)
    }
}

impl Client {
    /// Has the front for SQS and SNS do something.
    pub fn manage(&self, task: Task) -> BoxFuture<'static, Result<Vec<(String, String)>>> {
        self.context.signed.manage(self.service.clone(), task, self.base_url.clone())
    }

    /// Waits for the memory that a body takes once it is decoded. A form is measured by its length alone.
    pub async fn admit_body(&self, body: &[u8]) -> Result<()> {
        const FORM_GROWTH: usize = 64;
        let bytes =
            if body.starts_with(b"{") { body.len() + Shape::of(body).tree_bytes } else { body.len() * FORM_GROWTH };
        self.keep_decoded(bytes).await
    }

    /// Waits for this much memory for the decoded body, and keeps it until the request is answered.
    pub(crate) async fn keep_decoded(&self, bytes: usize) -> Result<()> {
        if let Some(permit) = self.admit_decoded(bytes).await? {
            self.decoded_body.get_or_init(|| permit);
        }
        Ok(())
    }

    pub fn of(head: &Parts) -> Result<Self, Problem> {
        let missing = || ApiError::new(ErrorCode::Unauthenticated, "this path requires a login").into();
        head.extensions.get().cloned().ok_or_else(missing)
    }
}
