//! The bodies of requests and answers, within the node's budgets for memory.

mod coding;

use std::time::Duration;

use axum::body::Body;
use axum::http::StatusCode;
use axum::response::Response;
use bytes::{Bytes, BytesMut};
use highwater_runtime::admission::{ByteBudget, BytePermit};
use highwater_service::ApiError;
use highwater_types::ErrorCode;
use http_body_util::BodyExt as _;
use hyper::body::Body as _;
use tokio::time::timeout;

use crate::Context;
use crate::problem::{Problem, Result};

pub(crate) use self::coding::decoded;

/// The largest body with messages.
pub(crate) const MESSAGES_BYTES_MAX: usize = highwater_types::limits::BATCH_BYTES_MAX;
/// The largest other body. Its request has to fit into a call between nodes.
const CONTROL_BYTES_MAX: usize = 240 << 10;
/// The most bytes of a body that a connection holds outside the budgets.
const BEFORE_LOGIN_BYTES_MAX: usize = 32 << 10;
/// Answers up to this size fit into the buffer of a socket, so they hold no memory for long.
const UNCOUNTED_BYTES_MAX: usize = 16 << 10;

/// Reads a body with messages.
pub(crate) async fn with_messages(context: &Context, body: Body) -> Result<(Bytes, BytePermit)> {
    read(body, &context.resources.produce_budget, MESSAGES_BYTES_MAX, context.resources.client_timeout).await
}

/// Reads any other body.
pub(crate) async fn small(context: &Context, body: Body) -> Result<Bytes> {
    Ok(read(body, &context.control_budget, CONTROL_BYTES_MAX, context.resources.client_timeout).await?.0)
}

/// Reads the body of somebody who has not logged in, and who may take nothing from the budgets of those who have.
pub(crate) async fn before_login(body: Body) -> Result<Bytes> {
    Ok(read(body, &ByteBudget::new(2 * BEFORE_LOGIN_BYTES_MAX), BEFORE_LOGIN_BYTES_MAX, Duration::from_secs(5))
        .await?
        .0)
}

/// Reads a body that is needed to verify its sender's signature. Strangers who use up their budget hold up neither
/// small requests nor those of users.
pub(crate) async fn signed(
    context: &Context,
    body: Body,
    names_known_key: impl FnOnce() -> bool,
) -> Result<(Bytes, BytePermit)> {
    // 1 MiB of messages, each byte of which may be escaped as six.
    const BYTES_MAX: usize = 7 << 20;
    let budget = match body.size_hint().exact() {
        Some(_) if size_of(&body) <= BEFORE_LOGIN_BYTES_MAX => &ByteBudget::new(2 * BEFORE_LOGIN_BYTES_MAX),
        _ if names_known_key() => &context.known_keys_budget,
        _ => &context.strangers_budget,
    };
    read(body, budget, BYTES_MAX, context.resources.client_timeout).await
}

async fn read(mut body: Body, budget: &ByteBudget, bytes_max: usize, limit: Duration) -> Result<(Bytes, BytePermit)> {
    // The rest of a compressed or chunked body is not read just to learn its size.
    let within_limit = |bytes: usize, is_whole: bool| match bytes <= bytes_max {
        true => Ok(bytes),
        false => {
            let size = if is_whole { format!("{bytes} bytes") } else { format!("at least {bytes} bytes, decoded,") };
            let text = format!("request body of {size} exceeds the fixed limit of {bytes_max} bytes");
            Err(Problem::new(StatusCode::PAYLOAD_TOO_LARGE, "body-too-large", text))
        }
    };
    let announced = within_limit(size_of(&body), true)?;
    let mut permit = budget.acquire(announced).await?;
    let reading = async {
        let mut bytes = BytesMut::with_capacity(announced);
        while let Some(frame) = body.frame().await {
            let frame = frame.map_err(|error| Problem::invalid(format!("request body cannot be read: {error}")))?;
            let piece = frame.into_data().unwrap_or_default();
            let needed = within_limit(bytes.len() + piece.len(), false)?;
            if needed > permit.bytes() {
                // Without waiting, because bodies of unknown length that each hold a part could wait for each other.
                let busy = || {
                    ApiError::new(
                        ErrorCode::Overloaded,
                        "the node is busy: retry, or send the body uncompressed and with Content-Length",
                    )
                };
                permit = budget.try_acquire(needed).ok_or_else(busy)?;
            }
            bytes.extend_from_slice(&piece);
        }
        Ok((bytes.freeze(), permit))
    };
    timeout(limit, reading).await.unwrap_or_else(|_| {
        let mut late = Problem::new(
            StatusCode::REQUEST_TIMEOUT,
            "body-too-slow",
            format!("request body did not arrive within {limit:?}"),
        );
        late.retryable = true;
        Err(late)
    })
}

/// Counts a large answer as memory of readers until its client has taken it.
pub(crate) async fn within_budget(context: &Context, response: Response) -> Result<Response> {
    if size_of(response.body()) <= UNCOUNTED_BYTES_MAX {
        return Ok(response);
    }
    let (head, body) = response.into_parts();
    let bytes = body.collect().await.map_err(Problem::internal)?.to_bytes();
    let permit = context.resources.reader_memory.acquire(bytes.len()).await?;
    Ok(Response::from_parts(head, holding(bytes, permit).into()))
}

/// Returns bytes that keep a permit for as long as they exist.
pub(crate) fn holding(bytes: Bytes, permit: impl Send + 'static) -> Bytes {
    struct Holding<P>(Bytes, P);

    impl<P> AsRef<[u8]> for Holding<P> {
        fn as_ref(&self) -> &[u8] {
            &self.0
        }
    }

    Bytes::from_owner(Holding(bytes, permit))
}

/// Returns the size of a body; 0 if that is not known in advance.
fn size_of(body: &Body) -> usize {
    usize::try_from(body.size_hint().lower()).unwrap_or(usize::MAX)
}
