//! The request that moves a node's clock. It is written by hand, so that a test needs no HTTP client and no runtime.

use std::io::{self, Read as _, Write as _};
use std::net::TcpStream;
use std::time::{Duration, SystemTime};

use crate::AdvanceError;

/// Longer than the node itself waits, so that its error arrives.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(60);

pub(crate) fn advance(http_address: &str, by: Duration) -> Result<SystemTime, AdvanceError> {
    let body = format!(r#"{{"by":"{}ms"}}"#, by.as_millis());
    let response = post(http_address, &body).map_err(AdvanceError::NoAnswer)?;
    let (_head, answer) = response.split_once("\r\n\r\n").unwrap_or_default();
    time_in(answer).ok_or_else(|| AdvanceError::Failed(answer.to_owned()))
}

fn post(address: &str, body: &str) -> io::Result<String> {
    let request = format!(
        "POST /v1/clock/advance HTTP/1.1\r\nHost: {address}\r\nConnection: close\r\n\
         Content-Type: application/json\r\nContent-Length: {}\r\n\r\n{body}",
        body.len()
    );
    let mut connection = TcpStream::connect(address)?;
    connection.set_read_timeout(Some(ANSWER_TIMEOUT))?;
    connection.write_all(request.as_bytes())?;
    let mut response = String::new();
    if connection.read_to_string(&mut response)? == 0 {
        return Err(io::ErrorKind::UnexpectedEof.into());
    }
    Ok(response)
}

/// Returns the time in an answer; `None` if the answer is an error.
fn time_in(answer: &str) -> Option<SystemTime> {
    let (_before, rest) = answer.split_once(r#""now_ms":"#)?;
    let ms = rest.split([',', '}']).next()?.parse().ok()?;
    Some(SystemTime::UNIX_EPOCH + Duration::from_millis(ms))
}
