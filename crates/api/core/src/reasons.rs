//! The pattern of a failure's reason: its main line, with `*` for each number and id. Failures with one cause have one
//! pattern, by which dead letters are grouped and selected.
//!
//! Invariant: the pattern of a pattern is that pattern, so any reason can stand for its pattern in a filter.

/// What stands for a number or an id.
pub const WILDCARD: &str = "*";

/// The length from which a word without digits can be an id.
const ID_BYTES_MIN: usize = 8;

/// Returns the line of a reason that names the cause: the first one, or the last one of a Python traceback.
pub fn main_line(reason: &str) -> &str {
    let mut lines = reason.trim().lines().map(str::trim);
    let is_traceback = lines.clone().any(|line| line.starts_with("File \"") && line.contains("\", line "));
    if is_traceback { lines.next_back() } else { lines.next() }.unwrap_or_default()
}

/// Splits the main line of a reason into words and the characters between them. `true` marks numbers and ids.
pub fn parts(reason: &str) -> impl Iterator<Item = (&str, bool)> {
    let mut rest = main_line(reason);
    std::iter::from_fn(move || {
        let part;
        (part, rest) = rest.split_at(word_bytes(rest).max(rest.chars().next()?.len_utf8()));
        Some((part, is_variable(part)))
    })
}

/// Returns the pattern of a reason, in parts.
pub fn pattern(reason: &str) -> impl Iterator<Item = &str> {
    parts(reason).map(|(part, is_variable)| if is_variable { WILDCARD } else { part })
}

/// Returns the length of the word at the beginning of a text. A word goes on over the punctuation inside of ids, host
/// names, e-mail addresses and numbers, but does not end with it.
fn word_bytes(text: &str) -> usize {
    let mut end = 0;
    let mut previous = ' ';
    for (place, letter) in text.char_indices() {
        let is_before_digit = || text.as_bytes().get(place + 1).is_some_and(u8::is_ascii_digit);
        match letter {
            // Scripts without spaces would make a sentence one word.
            _ if letter.is_alphanumeric() && letter < '\u{e00}' => end = place + letter.len_utf8(),
            '*' => end = place + 1,
            '-' | '_' | '.' | '@' | '+' if end > 0 => {}
            '-' if place == 0 && is_before_digit() => {}
            ',' if previous.is_ascii_digit() && is_before_digit() => {}
            _ => break,
        }
        previous = letter;
    }
    end
}

fn is_variable(word: &str) -> bool {
    let has = |text: &str, is_kind: fn(&u8) -> bool| text.as_bytes().iter().any(is_kind);
    let is_hexadecimal = word.len() >= ID_BYTES_MIN && word.bytes().all(|byte| byte.is_ascii_hexdigit());
    // Such as `cus_NffrFeUfNVxHib`.
    let is_prefixed_id = word.split_once('_').is_some_and(|(prefix, id)| {
        let is_mixed = has(id, u8::is_ascii_lowercase) && has(id, u8::is_ascii_uppercase);
        let is_plain = id.len() >= ID_BYTES_MIN && id.bytes().all(|byte| byte.is_ascii_alphabetic());
        is_mixed && is_plain && !has(prefix, u8::is_ascii_uppercase)
    });
    has(word, u8::is_ascii_digit)
        || word.contains('*')
        || (word.len() > 1 && word.contains('@'))
        || is_hexadecimal
        || is_prefixed_id
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn numbers_and_ids_are_folded_and_words_are_not() {
        for (reason, wanted) in [
            ("order 17 has no address.", "order * has no address."),
            ("timed out after 1.5s at 10.0.0.7:5432", "timed out after * at *:*"),
            ("no user 3f2b8c1e-abcd-4def-aaaa-0123456789ab (anna@example.com)", "no user * (*)"),
            ("GET /orders/1,204/items: balance -12 for cus_NffrFeUfNVxHib", "GET /orders/*/items: balance * for *"),
            (
                "java.lang.NullPointerException in commit deadbeef\n  at line 7",
                "java.lang.NullPointerException in commit *",
            ),
            ("Traceback:\n  File \"a.py\", line 3, in f\nKeyError: 'total'\n", "KeyError: 'total'"),
            ("Größe 12 fehlt, 订单17不存在", "Größe * fehlt, 订单*不存在"),
            ("bad --12", "bad -*"),
            (" \n", ""),
        ] {
            assert_eq!(pattern(reason).collect::<String>(), wanted);
            assert!(pattern(wanted).eq(pattern(reason)), "{wanted}");
        }
    }
}
