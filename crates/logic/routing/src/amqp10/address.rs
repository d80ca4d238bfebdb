//! RabbitMQ's addresses, in which names are percent-encoded.

use std::borrow::Cow;

use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, percent_decode_str, utf8_percent_encode};

/// The beginning of the address of a queue.
pub const QUEUES: &str = "/queues/";
/// The beginning of the address of an exchange, which a slash and a routing key may follow.
pub const EXCHANGES: &str = "/exchanges/";

const RESERVED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'.').remove(b'_').remove(b'~');

pub fn encoded(name: &str) -> Cow<'_, str> {
    utf8_percent_encode(name, RESERVED).into()
}

/// Returns `None` if the name is not valid UTF-8.
pub fn decoded(segment: &str) -> Option<Cow<'_, str>> {
    percent_decode_str(segment).decode_utf8().ok()
}

pub fn of_queue(name: &str) -> String {
    format!("{QUEUES}{}", encoded(name))
}
