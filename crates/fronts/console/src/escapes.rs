//! The escapes of JSON strings. Many libraries write `ü` as `\u00fc`, which people neither read nor search for.

use std::borrow::Cow;

/// Reads the escape at the beginning of a text. Returns its character and its length.
fn escape(text: &str) -> Option<(char, usize)> {
    let unit = |at: usize| {
        let digits = text.get(at..at + 6)?.strip_prefix("\\u").filter(|digits| !digits.starts_with('+'))?;
        u16::from_str_radix(digits, 16).ok()
    };
    let letter = match *text.as_bytes().get(1)? {
        b'u' => {
            let letter = char::decode_utf16(std::iter::once(unit(0)?).chain(unit(6))).next()?.ok()?;
            return Some((letter, 6 * letter.len_utf16()));
        }
        b'n' => '\n',
        b'r' => '\r',
        b't' => '\t',
        b'b' => '\u{8}',
        b'f' => '\u{c}',
        plain @ (b'"' | b'\\' | b'/') => char::from(plain),
        _ => return None,
    };
    Some((letter, 2))
}

/// Replaces the escapes of the wanted characters. Invalid escapes stay.
fn replaced(text: &str, is_wanted: fn(char) -> bool) -> Cow<'_, str> {
    let (mut result, mut copied, mut next) = (String::new(), 0, 0);
    while let Some(start) = text.split_at(next).1.find('\\').map(|found| next + found) {
        let (before, rest) = text.split_at(start);
        let found = escape(rest);
        next = start + found.map_or(1, |(_, bytes)| bytes);
        if let Some((letter, _)) = found.filter(|(letter, _)| is_wanted(*letter)) {
            result.push_str(before.split_at(copied).1);
            result.push(letter);
            copied = next;
        }
    }
    if copied == 0 { text.into() } else { (result + text.split_at(copied).1).into() }
}

/// Replaces all escapes.
pub(super) fn unescaped(text: &str) -> Cow<'_, str> {
    replaced(text, |_| true)
}

/// Replaces the escapes that JSON does not need. Invisible characters keep theirs, so that they can be seen.
pub(super) fn readable(json: &str) -> Cow<'_, str> {
    replaced(json, |letter| {
        let is_invisible = matches!(letter, '\u{ad}' | '\u{200b}'..='\u{200f}' | '\u{2028}'..='\u{202e}' | '\u{2060}'..='\u{206f}' | '\u{feff}');
        !(is_invisible || letter.is_control() || matches!(letter, '"' | '\\'))
    })
}

/// Returns an extended regular expression for a text however JSON has escaped it; `None` if no library escapes it.
pub(super) fn expression(text: &str) -> Option<String> {
    let is_escaped = |letter: char| !letter.is_ascii() || "\"\\/<>&'".contains(letter);
    let forms = |letter: char| {
        let plain = if ".[]{}()*+?^$|\\".contains(letter) { format!("\\{letter}") } else { letter.to_string() };
        let code = |letter: char| {
            let units: Vec<_> =
                letter.encode_utf16(&mut [0; 2]).iter().map(|unit| format!("\\\\+u{unit:04x}")).collect();
            units.concat()
        };
        let mut cases: Vec<char> =
            letter.to_lowercase().take(1).chain([letter]).chain(letter.to_uppercase().take(1)).collect();
        cases.dedup();
        match is_escaped(letter) {
            true => format!("(\\\\*{plain}|{})", cases.into_iter().map(code).collect::<Vec<_>>().join("|")),
            false => plain,
        }
    };
    text.contains(is_escaped).then(|| text.chars().map(forms).collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_valid_escapes_are_replaced_and_json_stays_json() {
        let text = r#"M\u00fcller \ud83d\ude00 a\/b \"\n\\u00fc \u202e \ud83d \x \u12"#;
        assert_eq!(unescaped(text), "Müller 😀 a/b \"\n\\u00fc \u{202e} \\ud83d \\x \\u12");
        assert_eq!(readable(text), r#"Müller 😀 a/b \"\n\\u00fc \u202e \ud83d \x \u12"#);
        assert_eq!(unescaped("ü\\ü\\"), "ü\\ü\\");
    }

    #[test]
    fn an_expression_has_each_form_of_a_letter() {
        assert_eq!(expression("a.b"), None);
        assert_eq!(expression("ü.").unwrap(), r"(\\*ü|\\+u00fc|\\+u00dc)\.");
    }
}
