//! The command line and the units that the benchmarks against a running server share.

use std::error::Error;
use std::time::{SystemTime, UNIX_EPOCH};

pub(crate) type Failure = Box<dyn Error + Send + Sync>;

pub(crate) const MEBIBYTE: f64 = 1024.0 * 1024.0;

/// Returns the arguments `BENCHMARK HOST:PORT [NUMBER]`.
pub(crate) fn arguments() -> Result<(String, String, Option<usize>), Failure> {
    let mut words = std::env::args().skip(1).filter(|word| word != "--bench");
    let (benchmark, server) = (words.next().unwrap_or_default(), words.next().unwrap_or_default());
    Ok((benchmark, server, words.next().map(|number| number.parse()).transpose()?))
}

/// Returns the time of the clock that sets the records' timestamps.
pub(crate) fn now_ms() -> i64 {
    i64::try_from(SystemTime::now().duration_since(UNIX_EPOCH).unwrap().as_millis()).unwrap()
}
