//! Users' text in the forms in which people get it, so that it cannot act on a terminal or a shell, or reorder a line.
//!
//! Invariant: the escapes are those of JSON, so JSON keeps its meaning when it passes through here.

/// Returns whether a character acts instead of showing: it controls a terminal, ends a line, or sets the direction of the
/// text behind it.
pub fn is_active(letter: char) -> bool {
    letter.is_control() || matches!(letter, '\u{2028}'..='\u{202e}' | '\u{2066}'..='\u{2069}')
}

/// Escapes all active characters, which leaves one line.
pub fn printable(text: &str) -> String {
    let mut shown = String::with_capacity(text.len());
    text.chars().for_each(|letter| push_escaped(&mut shown, letter));
    shown
}

/// Escapes the active characters other than tabs and the ends of lines.
pub fn printable_lines(text: &str) -> String {
    let mut shown = String::with_capacity(text.len());
    let mut letters = text.chars().peekable();
    while let Some(letter) = letters.next() {
        match letter {
            '\n' | '\t' => shown.push(letter),
            '\r' if letters.peek() == Some(&'\n') => shown.push(letter),
            _ => push_escaped(&mut shown, letter),
        }
    }
    shown
}

fn push_escaped(shown: &mut String, letter: char) {
    match letter {
        '\n' | '\r' | '\t' => shown.extend(letter.escape_default()),
        _ if is_active(letter) => shown.push_str(&format!("\\u{:04x}", u32::from(letter))),
        _ => shown.push(letter),
    }
}

/// Returns a name as one word for bash, zsh and fish. It uses backslashes, because a sentence puts a command in quotes, and
/// those would cancel quotes around the name.
pub fn shell_word(name: &str) -> String {
    let mut word = String::new();
    for letter in printable(name).chars() {
        let is_plain = match letter {
            // zsh expands a word that begins with it.
            '=' => !word.is_empty(),
            '-' | '_' | '.' | ',' | ':' | '/' | '@' | '+' => true,
            _ => letter.is_ascii_alphanumeric() || !letter.is_ascii(),
        };
        if !is_plain {
            word.push('\\');
        }
        word.push(letter);
    }
    word
}

#[cfg(test)]
mod tests {
    use super::*;

    const TEXT: &str = "ü\x1b[2J\u{9b}\u{202e}\ra\r\n\tשלום";

    #[test]
    fn active_characters_become_visible() {
        assert_eq!(printable(TEXT), r"ü\u001b[2J\u009b\u202e\ra\r\n\tשלום");
        assert_eq!(printable_lines(TEXT), "ü\\u001b[2J\\u009b\\u202e\\ra\r\n\tשלום");
    }

    #[test]
    fn json_keeps_its_meaning() {
        let json = serde_json::to_string(TEXT).unwrap();
        assert_eq!(printable_lines(&json), r#""ü\u001b[2J\u009b\u202e\ra\r\n\tשלום""#);
    }

    #[test]
    fn a_name_stays_one_word() {
        assert_eq!(shell_word("büro-1.a:b=c"), "büro-1.a:b=c");
        assert_eq!(shell_word("=a $(b);'*\n"), r"\=a\ \$\(b\)\;\'\*\\n");
    }
}
