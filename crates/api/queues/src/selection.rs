//! Parses the conditions with which a request selects messages.

use std::str::FromStr;

use highwater_api_core::{ApiError, Result};
use highwater_notation::condition::ConditionError;

const CONDITIONS_MAX: usize = 16;
const CONDITION_BYTES_MAX: usize = 64 << 10;

pub(crate) fn parse_conditions<C: FromStr<Err = ConditionError>>(texts: &[String]) -> Result<Vec<C>> {
    if texts.len() > CONDITIONS_MAX || texts.iter().map(String::len).sum::<usize>() > CONDITION_BYTES_MAX {
        return Err(ApiError::invalid(format!(
            "a request takes at most {CONDITIONS_MAX} conditions, with {CONDITION_BYTES_MAX} bytes in all"
        )));
    }
    let parse = |text: &String| {
        text.parse().map_err(|error| ApiError::invalid(format!("{text:?} is not a condition: {error}")))
    };
    texts.iter().map(parse).collect()
}
