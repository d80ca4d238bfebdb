//! The header `grpc-timeout`, by which a client limits the time until the answer begins.

use std::time::Duration;

use tonic::codegen::http::HeaderMap;

/// The most digits that the protocol allows.
const DIGITS_MAX: usize = 8;

/// Returns the time limit of a call; `None` if it has none, or one that cannot be read.
pub(crate) fn timeout_of(headers: &HeaderMap) -> Option<Duration> {
    parse(headers.get("grpc-timeout")?.to_str().ok()?)
}

fn parse(text: &str) -> Option<Duration> {
    let (digits, unit) = text.split_at_checked(text.len().checked_sub(1)?)?;
    let number: u64 = Some(digits).filter(|digits| digits.len() <= DIGITS_MAX)?.parse().ok()?;
    Some(match unit {
        "H" => Duration::from_secs(number * 3_600),
        "M" => Duration::from_secs(number * 60),
        "S" => Duration::from_secs(number),
        "m" => Duration::from_millis(number),
        "u" => Duration::from_micros(number),
        "n" => Duration::from_nanos(number),
        _ => return None,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_unit_is_read_and_nothing_else() {
        let second = Some(Duration::from_secs(1));
        assert_eq!(["1S", "1000m", "1000000u"].map(parse), [second; 3]);
        assert_eq!(parse("5n"), Some(Duration::from_nanos(5)));
        assert_eq!(parse("2H"), parse("120M"));
        assert_eq!(["", "S", "1", "1s", "-1S", "123456789S"].map(parse), [None; 6]);
    }
}
