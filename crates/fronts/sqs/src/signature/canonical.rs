//! Rebuilds the text that a client has signed from the request that has arrived.

use highwater_service::Proxied;
use http::request::Parts;
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, percent_decode_str, percent_encode};
use ring::digest::{SHA256, digest};

use super::claim::Claim;
use super::{ALGORITHM, TIME_FORMAT, query_of};

const ESCAPED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'.').remove(b'_').remove(b'~');

pub(super) fn texts_to_sign(claim: &Claim, head: &Parts, proxied: Option<Proxied<'_>>, body: &[u8]) -> Vec<String> {
    let (time, scope) = (claim.signed_at.strftime(TIME_FORMAT), &claim.scope);
    let requests = requests(&claim.signed_headers, head, proxied, body);
    requests.iter().map(|request| format!("{ALGORITHM}\n{time}\n{scope}\n{}", hash(request))).collect()
}

/// Returns the canonical requests that the client may have sent, before a proxy changed the host and the path.
pub(super) fn requests(signed_headers: &str, head: &Parts, proxied: Option<Proxied<'_>>, body: &[u8]) -> Vec<Vec<u8>> {
    let (host, prefix) = proxied.map_or((None, None), |proxied| (proxied.host, proxied.prefix));
    // HTTP/2 has the host in the URI.
    let host = host.or_else(|| head.uri.authority().map(http::uri::Authority::as_str));
    let rest = after_path(signed_headers, head, host, body);
    let whole = [prefix.unwrap_or_default(), head.uri.path()].concat();
    // A proxy passes on both `/prefix/` and `/prefix` as `/`, and SDKs differ in which of them they send.
    let bare = prefix.filter(|_| head.uri.path() == "/").map(|prefix| prefix.trim_end_matches('/'));
    let request = |sent| [format!("{}\n{}\n", head.method, path(sent)).as_bytes(), &rest].concat();
    std::iter::once(whole.as_str()).chain(bare).map(request).collect()
}

fn after_path(signed_headers: &str, head: &Parts, host: Option<&str>, body: &[u8]) -> Vec<u8> {
    let mut text = format!("{}\n", query(head)).into_bytes();
    for name in signed_headers.split(';') {
        let value = host.filter(|_| name == "host").map_or_else(|| header(head, name), Vec::from);
        text.extend([name.as_bytes(), b":", &value, b"\n"].concat());
    }
    // Only S3 allows an unsigned body, so the header X-Amz-Content-Sha256 is never taken for the hash.
    text.extend(format!("\n{signed_headers}\n{}", hash(body)).bytes());
    text
}

/// Removes empty and relative segments, and encodes the others a second time.
fn path(path: &str) -> String {
    let mut segments = Vec::new();
    for segment in path.split('/') {
        match segment {
            "" | "." => {}
            ".." => drop(segments.pop()),
            _ => segments.push(encode(segment.as_bytes())),
        }
    }
    segments.extend(path.ends_with('/').then(String::new));
    format!("/{}", segments.join("/"))
}

fn query(head: &Parts) -> String {
    let recode = |text: &str| encode(&percent_decode_str(&text.replace('+', " ")).collect::<Vec<_>>());
    let signed = query_of(head).filter(|(name, _)| *name != "X-Amz-Signature");
    let mut pairs: Vec<_> = signed.map(|(name, value)| [recode(name), recode(value)]).collect();
    pairs.sort_unstable();
    pairs.iter().map(|pair| pair.join("=")).collect::<Vec<_>>().join("&")
}

/// Joins the values of a header, with single spaces between their words.
fn header(head: &Parts, name: &str) -> Vec<u8> {
    let values = head.headers.get_all(name).into_iter().map(|value| {
        let words = value.as_bytes().split(u8::is_ascii_whitespace).filter(|word| !word.is_empty());
        words.collect::<Vec<_>>().join(&b' ')
    });
    values.collect::<Vec<_>>().join(&b',')
}

fn encode(bytes: &[u8]) -> String {
    percent_encode(bytes, ESCAPED).to_string()
}

fn hash(bytes: &[u8]) -> String {
    crate::hex::encode(digest(&SHA256, bytes).as_ref())
}
