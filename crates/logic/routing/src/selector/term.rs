//! Reads the terms of Erlang in which selectors are written, such as `{'=',{'ident',<<"colour">>},<<"red">>}.`

/// The most tuples in each other. Each `AND` or `OR` in a row is one more.
const DEPTH_MAX: usize = 64;

#[derive(Debug)]
pub(super) enum Term {
    Atom(String),
    Integer(i64),
    Float(f64),
    Text(String),
    List(Vec<Term>),
    Tuple(Vec<Term>),
}

impl Term {
    pub(super) fn parse(text: &str) -> Result<Self, String> {
        let text = text.trim_end();
        let mut reader = Reader(text.strip_suffix('.').unwrap_or(text));
        let term = reader.term(0)?;
        if reader.0.trim().is_empty() { Ok(term) } else { Err(reader.unexpected()) }
    }
}

/// Has the text that is not read yet.
struct Reader<'a>(&'a str);

impl Reader<'_> {
    fn term(&mut self, depth: usize) -> Result<Term, String> {
        if depth > DEPTH_MAX {
            return Err(format!("it is nested more than {DEPTH_MAX} levels deep; use IN in place of many ORs"));
        }
        if self.skip("{") {
            self.items("}", depth).map(Term::Tuple)
        } else if self.skip("[") {
            self.items("]", depth).map(Term::List)
        } else if self.skip("'") {
            self.quoted('\'').map(Term::Atom)
        } else if self.skip("<<") {
            let text = if self.skip("\"") { self.quoted('"')? } else { String::new() };
            if self.skip(">>") { Ok(Term::Text(text)) } else { Err(self.unexpected()) }
        } else {
            self.word()
        }
    }

    fn items(&mut self, end: &str, depth: usize) -> Result<Vec<Term>, String> {
        let mut items = Vec::new();
        while !self.skip(end) {
            if !items.is_empty() && !self.skip(",") {
                return Err(self.unexpected());
            }
            items.push(self.term(depth + 1)?);
        }
        Ok(items)
    }

    /// Reads up to a closing quote. A backslash takes the next character as it is.
    fn quoted(&mut self, quote: char) -> Result<String, String> {
        let (mut text, mut characters) = (String::new(), self.0.chars());
        while let Some(character) = characters.next() {
            if character == quote {
                self.0 = characters.as_str();
                return Ok(text);
            }
            text.extend(if character == '\\' { characters.next() } else { Some(character) });
        }
        Err("a quote is not closed".to_owned())
    }

    fn word(&mut self) -> Result<Term, String> {
        let end = self.0.find(|it: char| !it.is_ascii_alphanumeric() && !"_.+-".contains(it)).unwrap_or(self.0.len());
        let (word, rest) = self.0.split_at(end);
        let term = match word.starts_with(|first: char| first.is_ascii_lowercase()) {
            true => Some(Term::Atom(word.to_owned())),
            false => word.parse().map(Term::Integer).ok().or_else(|| word.parse().map(Term::Float).ok()),
        };
        let term = term.ok_or_else(|| self.unexpected())?;
        self.0 = rest;
        Ok(term)
    }

    fn skip(&mut self, token: &str) -> bool {
        self.0 = self.0.trim_start();
        self.0.strip_prefix(token).inspect(|rest| self.0 = rest).is_some()
    }

    fn unexpected(&self) -> String {
        format!("it cannot be read at {:?}", self.0.chars().take(20).collect::<String>())
    }
}
