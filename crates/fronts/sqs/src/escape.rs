//! Writes users' text so that it stays text, in JSON and in XML.

/// Appends a JSON string with its quotes.
pub(crate) fn json(out: &mut Vec<u8>, text: &str) {
    if has(text, |byte| (byte < b' ') | (byte == b'"') | (byte == b'\\')) {
        // Writing a string into memory cannot fail.
        drop(serde_json::to_writer(out, text));
    } else {
        append(out, &["\"", text, "\""]);
    }
}

/// Appends the content of an element. What XML cannot express, which is never part of a message, becomes U+FFFD.
pub(crate) fn xml(out: &mut Vec<u8>, text: &str) {
    // U+FFFE and U+FFFF begin with 0xEF.
    if !has(text, |byte| (byte < b' ') | matches!(byte, b'&' | b'<' | b'>' | 0xEF)) {
        return append(out, &[text]);
    }
    let mut buffer = [0; 4];
    for character in text.chars() {
        let escaped = match character {
            '&' => "&amp;",
            '<' => "&lt;",
            '>' => "&gt;",
            // A parser would turn it into a line feed.
            '\r' => "&#xD;",
            '\t' | '\n' | ' '..='\u{FFFD}' | '\u{10000}'.. => character.encode_utf8(&mut buffer),
            _ => "\u{FFFD}",
        };
        append(out, &[escaped]);
    }
}

/// Appends texts as they are.
pub(crate) fn append(out: &mut Vec<u8>, texts: &[&str]) {
    texts.iter().for_each(|text| out.extend_from_slice(text.as_bytes()));
}

/// Like `any`, but without an early end, so that the loop is vectorized.
fn has(text: &str, is_special: impl Fn(u8) -> bool) -> bool {
    text.bytes().fold(false, |is_found, byte| is_found | is_special(byte))
}
