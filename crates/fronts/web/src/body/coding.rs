//! Decompresses the body of a request while it is read, so that the limits and the budgets count the decompressed bytes.

use std::io::{self, Write as _};

use axum::body::Body;
use axum::http::{HeaderMap, StatusCode, header};
use bytes::{Buf as _, Bytes};
use flate2::write::MultiGzDecoder;
use futures_util::stream;
use http_body_util::BodyExt as _;
use hyper::body::Body as _;

use crate::problem::{Problem, Result};

/// The most bytes that are decompressed before other tasks get their turn.
const PIECE_BYTES: usize = 128 << 10;

/// Returns the body as it was before it was compressed. Refuses every coding but gzip.
pub fn decoded(headers: &HeaderMap, body: Body) -> Result<Body> {
    let values =
        [header::CONTENT_ENCODING, header::TRANSFER_ENCODING].into_iter().flat_map(|name| headers.get_all(name));
    let names = values.flat_map(|value| value.as_bytes().split(|byte| *byte == b','));
    let mut codings: Vec<_> = names.map(|name| name.trim_ascii().escape_ascii().to_string().to_lowercase()).collect();
    codings.retain(|name| !matches!(name.as_str(), "" | "identity" | "chunked"));
    match codings.join(", ").as_str() {
        _ if body.is_end_stream() => Ok(body),
        "" => Ok(body),
        "gzip" | "x-gzip" => {
            let gzip = Gzip { body, unread: Bytes::new(), decoder: MultiGzDecoder::new(Vec::new()) };
            Ok(Body::from_stream(stream::try_unfold(Box::new(gzip), Gzip::next_piece)))
        }
        other => Err(Problem::new(
            StatusCode::UNSUPPORTED_MEDIA_TYPE,
            "unsupported-encoding",
            format!("request body is encoded as '{other}', which is not supported; send it as it is, or with gzip"),
        )),
    }
}

struct Gzip {
    body: Body,
    /// Compressed bytes that have arrived.
    unread: Bytes,
    decoder: MultiGzDecoder<Vec<u8>>,
}

impl Gzip {
    async fn next_piece(mut self: Box<Self>) -> io::Result<Option<(Bytes, Box<Self>)>> {
        let invalid = |error| io::Error::other(format!("it is declared as gzip, but is not valid gzip: {error}"));
        tokio::task::yield_now().await;
        if self.unread.is_empty() {
            let Some(frame) = self.body.frame().await else {
                self.decoder.try_finish().map_err(invalid)?;
                let rest = std::mem::take(self.decoder.get_mut());
                // The next call finds the body empty, and nothing left in the decoder.
                self.body = Body::empty();
                return Ok((!rest.is_empty()).then(|| (rest.into(), self)));
            };
            self.unread = frame.map_err(io::Error::other)?.into_data().unwrap_or_default();
        }
        // One write produces no more than the decoder's own buffer holds.
        while !self.unread.is_empty() && self.decoder.get_ref().len() < PIECE_BYTES {
            match self.decoder.write(&self.unread).map_err(invalid)? {
                0 => return Err(invalid(io::ErrorKind::InvalidData.into())),
                taken => self.unread.advance(taken),
            }
        }
        Ok(Some((std::mem::take(self.decoder.get_mut()).into(), self)))
    }
}
