//! A small client of RESP2, for tests that run where no client library can: in the simulation, and in the chaos run.

use std::io;
use std::time::Duration;

use tokio::io::{AsyncBufReadExt, AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt, BufReader};

use crate::history::Told;

/// An answer.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Value {
    /// A missing string or array.
    Nil,
    /// A status or a string.
    Text(String),
    /// An error, with its code as the first word.
    Error(String),
    /// An integer.
    Number(i64),
    /// An array.
    Items(Vec<Self>),
}

impl Value {
    /// Returns the string.
    ///
    /// # Panics
    /// If the value is of another type.
    #[track_caller]
    pub fn text(&self) -> &str {
        let Self::Text(text) = self else { panic!("{self:?} is no string") };
        text
    }

    /// Returns the integer.
    ///
    /// # Panics
    /// If the value is of another type.
    #[track_caller]
    pub fn number(&self) -> i64 {
        let Self::Number(number) = self else { panic!("{self:?} is no integer") };
        *number
    }

    /// Returns the items of an array; none for any other type.
    #[must_use]
    pub fn items(&self) -> &[Self] {
        if let Self::Items(items) = self { items } else { &[] }
    }

    /// Returns the id and the first value of each entry in a list of entries.
    #[must_use]
    pub fn entries(&self) -> Vec<(String, String)> {
        let pair = |entry: &Self| {
            let [id, fields, ..] = entry.items() else { return None };
            Some((id.text().to_owned(), fields.items().get(1)?.text().to_owned()))
        };
        self.items().iter().filter_map(pair).collect()
    }

    /// Does the same for the answer of a read from one stream.
    #[must_use]
    pub fn read_entries(&self) -> Vec<(String, String)> {
        self.items().first().and_then(|stream| stream.items().last()).map(Self::entries).unwrap_or_default()
    }
}

/// Returns what an answer, or the lack of one, says about the effect of `XADD` or `XACK`.
#[must_use]
pub fn told_by(answer: Option<&Value>) -> Told {
    match answer {
        None => Told::Unknown,
        Some(Value::Error(text)) if text.starts_with("UNKNOWN") => Told::Unknown,
        Some(Value::Error(_) | Value::Number(0)) => Told::Refused,
        Some(_) => Told::Done,
    }
}

trait Link: AsyncRead + AsyncWrite + Unpin + Send {}

impl<T: AsyncRead + AsyncWrite + Unpin + Send> Link for T {}

/// A connection.
pub struct Client {
    link: BufReader<Box<dyn Link>>,
    timeout: Duration,
}

impl std::fmt::Debug for Client {
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        formatter.debug_struct("Client").finish_non_exhaustive()
    }
}

impl Client {
    /// Returns a client that waits for each answer for `timeout` at most.
    pub fn over(link: impl AsyncRead + AsyncWrite + Unpin + Send + 'static, timeout: Duration) -> Self {
        Self { link: BufReader::new(Box::new(link)), timeout }
    }

    /// Sends a command, and returns its answer; `None` if there is none, after which the connection is of no use.
    pub async fn call(&mut self, words: &[&str]) -> Option<Value> {
        let strings: String = words.iter().map(|word| format!("${}\r\n{word}\r\n", word.len())).collect();
        let sent = self.link.write_all(format!("*{}\r\n{strings}", words.len()).as_bytes()).await;
        sent.ok()?;
        self.next().await
    }

    /// Returns the next value, such as a message of a channel.
    pub async fn next(&mut self) -> Option<Value> {
        tokio::time::timeout(self.timeout, self.read()).await.ok()?.ok()
    }

    async fn read(&mut self) -> io::Result<Value> {
        let mut line = String::new();
        self.link.read_line(&mut line).await?;
        let (kind, rest) =
            line.strip_suffix("\r\n").and_then(|line| line.split_at_checked(1)).ok_or(io::ErrorKind::UnexpectedEof)?;
        Ok(match (kind, rest.parse::<usize>()) {
            ("+", _) => Value::Text(rest.to_owned()),
            ("-", _) => Value::Error(rest.to_owned()),
            (":", _) => Value::Number(rest.parse().expect("an integer")),
            ("$" | "*", Err(_)) => Value::Nil,
            ("$", Ok(length)) => {
                let mut bytes = vec![0; length + 2];
                self.link.read_exact(&mut bytes).await?;
                bytes.truncate(length);
                Value::Text(String::from_utf8_lossy(&bytes).into_owned())
            }
            ("*", Ok(count)) => {
                let mut items = Vec::new();
                for _ in 0..count {
                    items.push(Box::pin(self.read()).await?);
                }
                Value::Items(items)
            }
            _ => panic!("{line:?} is not RESP2"),
        })
    }
}
