//! A request with a decoded header, and the envelope of its answer.

use std::net::{IpAddr, SocketAddr};
use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use highwater_service::Client;

use super::api::Api;
use super::wire::{Malformed, Omitted, Reader, Writer};

/// The origin of a connection.
#[derive(Clone, Debug)]
pub(super) struct ConnectionInfo {
    /// The client's address.
    pub(super) peer: SocketAddr,
    /// The name of the listener; `None` for the main listener.
    pub(super) listener: Option<Arc<str>>,
}

/// A request of a client.
#[derive(Debug)]
pub(super) struct Call {
    pub(super) api: Api,
    pub(super) version: i16,
    correlation: i32,
    /// The name that the client gives itself.
    pub(super) client_id: Option<String>,
    /// The client's address.
    pub(super) peer: IpAddr,
    /// The name of the listener that accepted the connection.
    pub(super) listener: Option<Arc<str>>,
    pub(super) body: Reader,
    /// The longest wait for records for which the node has the memory.
    pub(super) wait_max: Duration,
}

/// An invalid request, which ends the connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub(super) enum BadRequest {
    /// The request cannot be decoded.
    #[error("invalid request: {0}")]
    Malformed(#[from] Malformed),
    #[error("unsupported API {key} in version {version}")]
    NotServed {
        /// The number of the API.
        key: i16,
        version: i16,
    },
}

/// The way in which a request ends.
pub(super) enum Outcome {
    /// With an answer, in pieces.
    Answer(Vec<Bytes>),
    /// Without an answer, as the client requested.
    Nothing,
    /// By closing the connection, the only way to report a failure to a client that wants no answer.
    Close,
}

/// An answer that is ready or in progress. Answers leave in the order of their requests.
pub(super) enum Pending {
    Ready(Outcome),
    Later(Pin<Box<dyn Future<Output = Outcome> + Send>>),
}

impl Call {
    /// Reads the header of a request. `omitted` lists the parts that were too large to keep.
    pub(super) fn read(bytes: Bytes, omitted: Vec<Omitted>, connection: &ConnectionInfo) -> Result<Self, BadRequest> {
        let (peer, listener) = (connection.peer.ip(), connection.listener.clone());
        let mut body = Reader::new(bytes, false).without(omitted);
        let (key, version, correlation) = (body.i16()?, body.i16()?, body.i32()?);
        let api = Api::from_key(key).ok_or(BadRequest::NotServed { key, version })?;
        let wait_max = Duration::MAX;
        if !api.serves(version) {
            return match api {
                // A client does not know the served versions before this request, so the answer uses the oldest one
                // (KIP-511).
                Api::ApiVersions => {
                    Ok(Self { api, version, correlation, client_id: None, peer, listener, body, wait_max })
                }
                _ => Err(BadRequest::NotServed { key, version }),
            };
        }
        // The client id has the old encoding in every version.
        let client_id = body.nullable_text()?;
        let mut body = body.flexible(api.is_flexible(version));
        body.tags()?;
        Ok(Self { api, version, correlation, client_id, peer, listener, body, wait_max })
    }

    /// Returns a writer for the body of the answer.
    pub(super) fn writer(&self) -> Writer {
        Writer::new(self.api.is_flexible(self.version))
    }

    /// Returns the envelope for the body of the answer.
    pub(super) fn envelope(&self) -> Envelope {
        let is_flexible = self.api.has_flexible_answer_head(self.version);
        Envelope { correlation: self.correlation, is_flexible }
    }
}

/// Returns for how many milliseconds the client has to pause for what it has used.
pub(super) fn throttle_ms(client: &Client) -> i32 {
    i32::try_from(client.throttle_time().as_millis()).unwrap_or(i32::MAX)
}

/// The header and length of an answer.
#[derive(Clone, Copy, Debug)]
pub(super) struct Envelope {
    correlation: i32,
    is_flexible: bool,
}

impl Envelope {
    /// Assembles the whole answer.
    pub(super) fn seal(self, body: Writer) -> Outcome {
        let no_tags: &[u8] = if self.is_flexible { &[0] } else { &[] };
        let length = size_of::<i32>() + no_tags.len() + body.size_bytes();
        // Answers are limited to far less.
        let length = i32::try_from(length).unwrap_or(i32::MAX);
        Outcome::Answer(body.into_pieces_after([&length.to_be_bytes(), &self.correlation.to_be_bytes(), no_tags]))
    }
}
