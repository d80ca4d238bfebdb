//! The bodies of requests and answers, within the node's budgets for memory.

mod coding;

use std::sync::Arc;
use std::time::Duration;

use axum::body::Body;
use axum::http::StatusCode;
use axum::response::Response;
use bytes::{Bytes, BytesMut};
use highwater_runtime::admission::{ByteBudget, BytePermit, Holder};
pub use highwater_service::holding;
use highwater_service::{ApiError, Budget, Guest};
use highwater_types::ErrorCode;
use http_body_util::BodyExt as _;
use hyper::body::Body as _;
use tokio::time::timeout;

use crate::Context;
use crate::client::Client;
use crate::problem::{Problem, Result};

pub use self::coding::decoded;

/// The largest body with messages.
pub const MESSAGES_BYTES_MAX: usize = highwater_types::limits::BATCH_BYTES_MAX;
/// The largest other body. Its request has to fit into a call between nodes.
const CONTROL_BYTES_MAX: usize = 240 << 10;
/// The most bytes of a body that a connection holds outside the budgets.
const BEFORE_LOGIN_BYTES_MAX: usize = 32 << 10;
/// Answers up to this size fit into the buffer of a socket, so they hold no memory for long.
const UNCOUNTED_BYTES_MAX: usize = 16 << 10;

/// Reads a body with messages.
pub async fn with_messages(client: &Client, body: Body) -> Result<(Bytes, BytePermit)> {
    let budget = client.budget(Budget::ProduceRequests);
    Reading::new(body, MESSAGES_BYTES_MAX, client.context.resources.client_timeout)?.within(&budget).await
}

/// Reads any other body.
pub async fn small(client: &Client, body: Body) -> Result<Bytes> {
    let (bytes, _permit) = read_small(client, body).await?;
    client.admit_body(&bytes).await?;
    Ok(bytes)
}

/// Reads a small body, each byte of which may take `growth` bytes once it is decoded.
pub async fn small_with_growth(client: &Client, body: Body, growth: usize) -> Result<Bytes> {
    let (bytes, _permit) = read_small(client, body).await?;
    client.keep_decoded(bytes.len() * growth).await?;
    Ok(bytes)
}

async fn read_small(client: &Client, body: Body) -> Result<(Bytes, BytePermit)> {
    let reading = Reading::new(body, CONTROL_BYTES_MAX, client.context.resources.client_timeout)?;
    reading.within(&client.budget(Budget::HttpRequests)).await
}

/// Reads the body of somebody who has not logged in, and who may take nothing from the budgets of those who have.
pub async fn before_login(body: Body) -> Result<Bytes> {
    let reading = Reading::new(body, BEFORE_LOGIN_BYTES_MAX, Duration::from_secs(5))?;
    Ok(reading.within(&ByteBudget::new(2 * BEFORE_LOGIN_BYTES_MAX)).await?.0)
}

/// Reads a body that is needed to verify its sender's signature. Its beginning takes nothing from the budgets, so small
/// requests never wait, and announcing a large one holds nothing. `known_key` returns the access key that it names.
pub async fn signed(
    context: &Context,
    guest: &Guest,
    body: Body,
    known_key: impl FnOnce() -> Option<String>,
) -> Result<(Bytes, Vec<BytePermit>)> {
    // 1 MiB of messages, each byte of which may be escaped as six.
    const BYTES_MAX: usize = 7 << 20;
    let (budgets, is_sized) = (&context.resources.budgets, body.size_hint().exact().is_some());
    let mut reading = Reading::new(body, BYTES_MAX, context.resources.client_timeout)?;
    if reading.read_beginning().await? {
        return Ok((reading.bytes.freeze(), Vec::new()));
    }
    let (address, mut permits) = (guest.holder(), Vec::new());
    let budget = match known_key() {
        Some(key) => {
            let of_key = budgets.share(Budget::BodiesOfKey, address.as_ref().map(|it| it.part(&key)).as_ref());
            permits.push(of_key.acquire(if is_sized { reading.announced } else { BYTES_MAX }).await?);
            Budget::SignedBodies
        }
        None => Budget::StrangersBodies,
    };
    let (bytes, permit) = reading.within(&budgets.share(budget, address.as_ref())).await?;
    permits.push(permit);
    Ok((bytes, permits))
}

/// A body that is being read.
struct Reading {
    body: Body,
    bytes: BytesMut,
    /// Its size; 0 if that is not known in advance.
    announced: usize,
    bytes_max: usize,
    time_limit: Duration,
}

impl Reading {
    fn new(body: Body, bytes_max: usize, time_limit: Duration) -> Result<Self> {
        let announced = check_size(size_of(&body), bytes_max, true)?;
        Ok(Self { body, bytes: BytesMut::new(), announced, bytes_max, time_limit })
    }

    /// Reads what a connection may hold outside the budgets. Returns whether that is the whole body.
    async fn read_beginning(&mut self) -> Result<bool> {
        in_time(self.time_limit, async {
            while self.bytes.len() <= BEFORE_LOGIN_BYTES_MAX {
                let Some(piece) = self.next_piece().await? else { return Ok(true) };
                self.bytes.extend_from_slice(&piece);
            }
            Ok(false)
        })
        .await
    }

    /// Reads the rest, with a permit for the whole body.
    async fn within(mut self, budget: &ByteBudget) -> Result<(Bytes, BytePermit)> {
        let mut permit = budget.acquire(self.announced.max(self.bytes.len())).await?;
        self.bytes.reserve(permit.bytes() - self.bytes.len());
        in_time(self.time_limit, async {
            while let Some(piece) = self.next_piece().await? {
                let missing = (self.bytes.len() + piece.len()).saturating_sub(permit.bytes());
                // Without waiting, because bodies of unknown length that each hold a part could wait for each other.
                if missing > 0 && !budget.try_grow(&mut permit, missing) {
                    let text = "the node is busy: retry, or send the body uncompressed and with Content-Length";
                    return Err(ApiError::new(ErrorCode::Overloaded, text).into());
                }
                self.bytes.extend_from_slice(&piece);
            }
            Ok((self.bytes.freeze(), permit))
        })
        .await
    }

    async fn next_piece(&mut self) -> Result<Option<Bytes>> {
        let Some(frame) = self.body.frame().await else { return Ok(None) };
        let frame = frame.map_err(|error| Problem::invalid(format!("request body cannot be read: {error}")))?;
        let piece = frame.into_data().unwrap_or_default();
        check_size(self.bytes.len() + piece.len(), self.bytes_max, false)?;
        Ok(Some(piece))
    }
}

/// The rest of a compressed or chunked body is not read just to learn its size.
fn check_size(bytes: usize, bytes_max: usize, is_whole: bool) -> Result<usize> {
    if bytes <= bytes_max {
        return Ok(bytes);
    }
    let size = if is_whole { format!("{bytes} bytes") } else { format!("at least {bytes} bytes, decoded,") };
    let text = format!("request body of {size} exceeds the fixed limit of {bytes_max} bytes");
    Err(Problem::new(StatusCode::PAYLOAD_TOO_LARGE, "body-too-large", text))
}

async fn in_time<T>(limit: Duration, reading: impl Future<Output = Result<T>>) -> Result<T> {
    timeout(limit, reading).await.unwrap_or_else(|_| {
        let text = format!("request body did not arrive within {limit:?}");
        let mut late = Problem::new(StatusCode::REQUEST_TIMEOUT, "body-too-slow", text);
        late.retryable = true;
        Err(late)
    })
}

/// Counts a large answer as memory of readers until its client has taken it. It may bring a permit in its extensions.
pub async fn within_budget(context: &Context, holder: Option<&Holder>, mut response: Response) -> Result<Response> {
    let held = response.extensions_mut().remove::<Arc<BytePermit>>();
    if size_of(response.body()) <= UNCOUNTED_BYTES_MAX {
        return Ok(response);
    }
    let (head, body) = response.into_parts();
    let bytes = body.collect().await.map_err(Problem::internal)?.to_bytes();
    let memory = context.resources.reader_memory.share_of(holder);
    let permit = match held.and_then(Arc::into_inner) {
        // To wait for what the encoding has added, the answer would be without any memory behind all waiting reads.
        Some(held) if held.bytes() < bytes.len() => memory.try_acquire(bytes.len()).unwrap_or(held),
        Some(mut held) => {
            held.shrink_to(bytes.len());
            held
        }
        None => memory.acquire(bytes.len()).await?,
    };
    Ok(Response::from_parts(head, holding(bytes, permit).into()))
}

/// Returns the size of a body; 0 if that is not known in advance.
fn size_of(body: &Body) -> usize {
    usize::try_from(body.size_hint().lower()).unwrap_or(usize::MAX)
}
