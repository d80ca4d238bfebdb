//! The faults in the JSON of a policy, with their places, as Amazon's recorded answers have them.

/// Follows a key whose value is no list of conditions.
pub(super) const NO_LIST: &str = " must be an object or an array";
/// Amazon's parser does not quote a text that it cannot read.
const HIDDEN_SOURCE: &str = "REDACTED (`StreamReadFeature.INCLUDE_SOURCE_IN_LOCATION` disabled)";
/// A longer policy is quoted only in part.
const QUOTED_CHARACTERS_MAX: usize = 500;

/// Returns why a text is no JSON.
pub fn unparsed(text: &str, error: &serde_json::Error) -> String {
    let (line, column) = (error.line(), error.column());
    let found = || text.lines().nth(line.checked_sub(1)?)?.get(column.checked_sub(1)?..)?.chars().next();
    match found().filter(|_| error.to_string().starts_with("key must be a string")) {
        Some(found) => format!(
            "failed to parse JSON. Unexpected character ('{found}' (code {})): was expecting double-quote to start \
             field name{}",
            u32::from(found),
            place(HIDDEN_SOURCE, line, column)
        ),
        None => format!("failed to parse JSON. {error}"),
    }
}

/// Adds the place behind the first character of the value to a fault about one key. The text is JSON without spaces.
pub(super) fn located(text: &str, fault: String) -> String {
    let value_at = |key: &str| {
        let mut values = text.match_indices(key).filter_map(|(at, _)| text.get(at + key.len()..)?.strip_prefix(':'));
        Some(text.len() - values.find(|value| !value.starts_with(['[', '{']))?.len())
    };
    let Some(before) = fault.strip_suffix(NO_LIST).and_then(value_at).and_then(|at| text.get(..at)) else {
        return fault;
    };
    let source = format!("(String)\"{text:.QUOTED_CHARACTERS_MAX$}\"");
    fault + &place(&source, 1, before.chars().count() + 2)
}

fn place(source: &str, line: usize, column: usize) -> String {
    format!("\n at [Source: {source}; line: {line}, column: {column}]")
}
